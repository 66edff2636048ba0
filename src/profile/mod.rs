//! A profile is a `NAME.yaml` file that describes the desired cluster.
//!
//! The file is read into a `RawProfile`, which defines the fields and their JSON Schema, and then
//! validated to produce a [`Profile`]. All errors in a file are reported together. A profile never
//! contains secrets, only their sources.

pub use crate::system::yaml::{Diagnostic, Position};
pub use errors::InvalidProfile;
pub(crate) use file::layers::Layers;
pub(crate) use file::load::read_document;
pub use file::load::{LoadError, decode, load, load_with};
pub use file::record::ProfileText;
pub(crate) use file::relative_path::{name_of, relative_to_profile};
pub(crate) use file::search::nearest_dir;
pub use file::search::{
    NameClash, ProfileEntry, ProfileNotFound, SearchPath, find, list, name_clash,
};
pub use file::unnamed::OmittedName;
pub(crate) use file::unnamed::only_profile;
pub use file::{draft, existing};
pub(crate) use file::{edit, known_cluster, record, secret_variables};
pub use parse::{read, read_with};
pub use release::Release;
pub use restored_objects::RestoredObjects;
pub use schema::schema;
pub use spec::{Credentials, FORMAT, Image, Profile, SecretSource, Storage, Timeouts, Warning};
pub use validate::chart::ChartLookupFn;
pub(crate) use validate::credentials::check_username;
pub(crate) use validate::even_replicas_warning;
pub(crate) use validate::image::is_valid_tag;
pub(crate) use validate::known_names::is_known_setting;
pub(crate) use validate::values::remove;

pub mod backup;
mod broker_settings;
pub(crate) mod default_queue_type;
pub mod discovered;
pub(crate) mod errors;
pub mod exemptions;
pub mod exposure;
mod file;
pub mod helm;
pub(crate) mod listeners;
pub mod misread;
pub mod parse;
mod patterns;
pub(crate) mod ports;
mod rehearsal;
mod release;
mod restored_objects;
pub(crate) mod schema;
mod secrets_files;
pub mod shortcuts;
pub mod spec;
#[cfg(test)]
mod tests;
pub mod tls;
pub(crate) mod unexpanded;
mod validate;
