//! The boundary to Kubernetes. Questions and bookkeeping are requests, in `api`. What a plan shows is
//! a process, built in `kubectl`. Both report an `ApiError`, so nothing above reads the wording of one.

pub mod annotations;
pub mod api;
mod cause;
pub(crate) mod connection;
pub(crate) mod kubeconfig;
pub mod kubectl;
pub mod lease;
pub mod objects;
pub mod op;
pub mod operator;
pub mod owner;
pub mod permissions;
pub mod read;
pub mod secret_mounts;
pub mod target;
pub(crate) mod tools;
pub(crate) mod version;
