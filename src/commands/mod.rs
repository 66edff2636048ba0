//! One module per command, containing its arguments, `run` function and output. Commands never
//! import each other; they share flags through `options` and logic through `operations`.

pub(crate) mod abandon;
pub mod backup;
pub(crate) mod clients;
pub(crate) mod connect;
pub mod credentials;
pub(crate) mod ctl;
pub(crate) mod definitions;
pub mod delete;
pub mod doctor;
pub(crate) mod explain;
pub(crate) mod export;
pub mod expose;
pub mod init;
pub(crate) mod inspect;
pub(crate) mod install;
pub(crate) mod list;
pub mod logs;
pub mod migrate;
pub mod options;
pub(crate) mod plan;
pub(crate) mod queues;
pub mod rebuild;
pub mod recover;
pub(crate) mod restart;
pub(crate) mod start;
pub(crate) mod status;
pub(crate) mod stop;
pub mod upgrade;
pub(crate) mod version;
