//! Finding, reading, creating and editing profile files.

pub mod draft;
pub(crate) mod edit;
pub mod existing;
pub(crate) mod known_cluster;
pub(super) mod layers;
pub(super) mod load;
pub(crate) mod record;
pub(super) mod relative_path;
pub(super) mod search;
pub(crate) mod secret_variables;
pub(super) mod unnamed;
