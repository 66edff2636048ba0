//! A release's Erlang cookie and password. mqctl tries the profile's sources, the secrets file and
//! the cluster, in that order, and generates whatever is still missing and has no source.

pub(crate) use checks::{check_against_brokers, check_against_cluster, warn_if_outdated};
pub(crate) use given::{
    fill_from_variables, for_init, replace_lost_secret, require_usable_password, withhold_variables,
};
pub(crate) use lookup::{local, local_to_compare, on_this_machine, to_compare, without_fallback};
pub(crate) use refusals::require_terminal;
pub(crate) use resolved::source_of;
pub use resolved::{CredentialOrigin, Inherited, ResolvedCredentials};
pub use rotation::UnfinishedRotation;
pub(crate) use rotation::{postpone_password_rotation, require_no_rotation};
pub(crate) use source::{SourceCheck, try_sources};

mod advice;
pub(crate) mod approval;
pub(crate) mod binding_secret;
pub(crate) mod broker_check;
pub(crate) mod chart_secrets;
mod checks;
mod commands;
pub mod compare;
pub(crate) mod for_clients;
pub(crate) mod generated_passwords;
mod given;
mod lookup;
pub(crate) mod old_passwords;
pub(crate) mod outdated;
pub mod pod_secrets;
mod refusals;
mod resolved;
pub(crate) mod retired;
mod rotation;
pub(crate) mod secret_readers;
mod source;
pub mod tls_secret;
pub mod users;
