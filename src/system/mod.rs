//! The local machine: processes, time, files, secrets and text formats.

pub(crate) mod atomic_file;
pub(crate) mod certificate;
pub(crate) mod character_codes;
pub(crate) mod clock;
pub(crate) mod conf;
pub(crate) mod digest;
pub mod dns_names;
pub(crate) mod erlang;
pub(crate) mod git;
pub(crate) mod git_ignore;
pub(crate) mod http;
pub(crate) mod input_file;
pub(crate) mod machine;
pub(crate) mod network;
pub(crate) mod parallel;
pub mod parse_error;
pub(crate) mod pattern;
pub mod process;
pub mod secret;
pub mod secrets_file;
pub(crate) mod sops;
pub mod timestamp;
pub mod units;
pub mod yaml;
