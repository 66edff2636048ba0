//! The file of a profile: where it is, and how mqctl reads, creates and changes it.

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
