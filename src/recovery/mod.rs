//! What volumes, logs and waiting brokers show about an outage, and which strategies can start the cluster again. Pure.

pub mod evidence;
pub mod in_progress;
pub mod last_run;
pub mod metadata_repair;
pub mod node_reading;
pub(crate) mod page;
pub mod queue_faults;
pub mod reason;
pub mod saved_readings;
pub mod shutdown_order;
pub mod strategy;
pub mod strategy_table;
pub mod tried;
