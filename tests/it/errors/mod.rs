//! Errors shared by several commands. The tests check the message, the exit code and that nothing
//! changed.

mod busy_server;
mod cluster_failures;
mod invalid_environment;
mod invalid_input;
mod refusals;
mod special_files;
mod unreadable_objects;
