//! A release in the cluster: its state, its health, its credentials, and how it differs from its
//! profile.

pub mod applications;
pub(crate) mod approval;
pub mod catalogue;
pub(crate) mod chart_match;
pub mod credentials;
pub mod discovery;
pub mod drift;
pub(crate) mod events;
pub mod external_service;
pub mod finding;
pub(crate) mod generated_passwords;
pub mod health;
pub(crate) mod helm_records;
pub mod journal;
pub mod lint;
pub mod live;
pub(crate) mod observe;
pub(crate) mod ownership;
pub(crate) mod permissions;
pub mod preview;
pub(crate) mod queues;
pub(crate) mod quota;
pub(crate) mod readable;
pub mod references;
pub(crate) mod refusals;
pub(crate) mod render;
pub mod state;
pub mod tls_secret;
pub mod users;
pub mod verdict;
pub(crate) mod volume_settings;
