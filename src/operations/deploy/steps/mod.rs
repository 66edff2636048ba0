//! The steps that an install or upgrade may need, one topic per file.

pub(crate) mod adopt_objects;
pub(super) mod carry;
pub(super) mod chart_secret;
pub(crate) mod default_queue_type;
pub(crate) mod definitions;
pub(crate) mod distribution;
pub(crate) mod export;
pub(super) mod headless_service;
pub(crate) mod protection;
pub(crate) mod read_back;
pub(crate) mod reconfigure;
pub(crate) mod record_profile;
pub(crate) mod recreate_statefulset;
pub(crate) mod replaced_secrets;
pub(crate) mod scale;
pub(crate) mod secret_values;
pub(crate) mod store_credentials;
pub(crate) mod trial;
pub(crate) mod upgrade;
pub(crate) mod users;
