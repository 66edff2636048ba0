//! Shared test helpers: the cluster, the programs, the clients, and ways to stop brokers.

pub(crate) mod amqp;
pub(crate) mod application;
pub(crate) mod endpoints;
pub(crate) mod environment;
pub(crate) mod family;
pub(crate) mod findings;
pub(crate) mod gitops;
pub(crate) mod kills;
pub(crate) mod messages;
pub(crate) mod namespace;
pub(crate) mod nodes;
pub(crate) mod operator;
pub(crate) mod outage;
pub(crate) mod processes;
pub(crate) mod remote;
pub(crate) mod runner;
pub(crate) mod running;
pub(crate) mod setup;
mod shards;
pub(crate) mod terminal;
mod times;
pub(crate) mod watch;
pub(crate) mod world;
