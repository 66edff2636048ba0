//! Turns the changes that resolve a finding into commands that suit how the release is managed. A
//! module may only import from the ones listed after it, which is enforced by a test.
//!
//! Three passes go over every finished finding:
//!
//! - `refused`: defers a command that mqctl would refuse right now
//! - `without_profile`: replaces commands that need a profile
//! - `risk`: works out what a fix could lose
//!
//! Some problems have a fix of their own:
//!
//! - `known_message`: for an entry in the catalog
//! - `rollback`: goes back to an earlier revision, if that's safe
//! - `definitions`: changes what the brokers import on every boot
//! - `empty_cookie`: replaces an empty Erlang cookie
//! - `dns`: publishes a waiting pod's hostname
//! - `memory`: gives the broker enough memory, and tells it how much that is
//! - `open_files`: raises the open file limit
//! - `password`: regains access if the brokers reject the profile's password
//! - `plugins`: enables a plugin, or adds it first
//! - `probes`: changes a failing probe
//! - `storage_class`: moves pending claims to another class
//!
//! The rest makes any change:
//!
//! - `dispatch`: picks one of the next four
//! - `profile`: edits the profile
//! - `git`: changes what Argo CD or Flux deploys
//! - `helm`: upgrades a known chart
//! - `objects`: patches the workload
//! - `configuration`: edits rabbitmq.conf
//! - `hostname`: keeps a Deployment's broker from losing its name
//! - `pods`: replaces the pods
//! - `owner`: finds out who manages the release
//! - `change`: says what has to change

pub(super) use change::Change;
pub(super) use dispatch::{COOKIE_FILE, apply, by_hand, reapply, set_variable};
pub(super) use objects::{CHANGE_SERVICE_AT_SOURCE, patch_service};
pub(super) use rollback::previous_version;

mod change;
mod configuration;
pub(super) mod definitions;
mod dispatch;
pub(super) mod dns;
pub(super) mod empty_cookie;
pub(super) mod git;
mod helm;
pub(super) mod hostname;
pub(super) mod known_message;
pub(super) mod memory;
mod objects;
pub(super) mod open_files;
mod owner;
pub(super) mod password;
pub(super) mod plugins;
mod pods;
pub(super) mod probes;
mod profile;
pub(super) mod refused;
pub(super) mod risk;
pub(super) mod rollback;
pub(super) mod storage_class;
pub(super) mod without_profile;
