//! Profiles: a profile is a file `NAME.yaml` that describes the desired cluster.
//!
//! mqctl reads the file into a `RawProfile`, which has the content of the file, and checks it to get a [`Profile`]. It
//! reports all mistakes of a file at once. A profile never contains a secret, only the source of a secret.

mod broker_settings;
pub(crate) mod default_queue_type;
pub mod definitions;
pub mod draft;
pub(crate) mod edit;
mod errors;
pub mod existing;
pub mod exposure;
pub mod helm;
pub(crate) mod known_cluster;
pub(crate) mod listeners;
mod load;
pub mod parse;
mod ports;
mod relative_path;
mod release;
mod schema;
pub(crate) mod secret_variables;
pub mod shortcuts;
pub mod spec;
#[cfg(test)]
mod tests;
pub mod tls;
pub mod translate;
mod unnamed;
mod validate;

pub use crate::tools::yaml::{Diagnostic, Position};
pub use errors::InvalidProfile;
pub(crate) use load::read_document;
pub use load::{
    LoadError, Namesake, ProfileEntry, ProfileNotFound, SearchPath, decode, find, list, load, load_with, namesake,
};
pub use parse::{read, read_with};
pub(crate) use relative_path::name_of;
pub(crate) use relative_path::relative_to_profile;
pub use release::Release;
pub use schema::schema;
pub use spec::{Credentials, FORMAT, Image, Profile, SecretSource, Storage, Timeouts, Warning};
pub(crate) use unnamed::only_profile;
pub use validate::chart::ChartLookupFn;
pub(crate) use validate::even_replicas_warning;
pub(crate) use validate::values::remove;
