//! Runs processes and reads files, secrets and YAML. Contains the commands for Helm, kubectl and RabbitMQ. Does not
//! depend on profiles, charts or plans.

pub(crate) mod atomic_file;
pub(crate) mod certificate;
pub(crate) mod digest;
pub(crate) mod erlang;
pub(crate) mod git;
pub mod helm;
pub(crate) mod input_file;
pub mod kubectl;
pub(crate) mod machine;
pub(crate) mod network;
pub(crate) mod pattern;
pub(crate) mod pause;
pub mod process;
pub mod rabbitmq;
pub mod secret;
pub mod secrets_file;
pub mod target;
pub mod timestamp;
pub mod units;
pub mod verdict;
pub mod yaml;
