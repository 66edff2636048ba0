//! Finds a release in the cluster, reads its live state, and previews changes to it. Nothing here
//! modifies the cluster.

pub use observed::Live;
pub(crate) use observed::MAX_BROKERS;
use observed::require_plausible_size;

pub mod applications;
pub(crate) mod boot_definitions;
pub mod client_path;
pub(crate) mod config_edits;
pub mod credentials;
pub(crate) mod data_location;
pub(crate) mod deployed;
pub mod discovery;
pub mod failed_read;
pub(crate) mod gate_and_fence;
pub mod gitops;
pub mod install_options;
pub mod journal;
pub(crate) mod logs;
pub(crate) mod misread;
pub(crate) mod mounted_files;
pub mod nodes;
pub(crate) mod observe;
mod observed;
pub(crate) mod ownership;
pub mod preview;
pub(crate) mod queues;
pub mod recovery;
pub(crate) mod redactor;
pub mod references;
pub(crate) mod refusals;
pub(crate) mod rendered;
pub(crate) mod rescheduling;
pub(crate) mod scaled_away;
pub mod state;
pub(crate) mod stored_revision;
