//! `mqctl credentials`, and how mqctl keeps the Erlang cookie and the password secret.

pub mod adopt;
mod adopt_chart_secret;
mod adopt_new_password;
pub mod bindings;
pub mod certificate;
mod command_approval;
mod copies;
pub mod leaks;
mod linked_file;
mod manual_password;
mod retired;
mod rotate;
mod rotate_login_probes;
mod show;
mod users;
mod variables;
