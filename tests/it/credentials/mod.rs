//! `mqctl credentials`, and how mqctl keeps the Erlang cookie and the password secret.

mod adopt;
mod adopt_chart_secret;
mod adopt_new_password;
mod bindings;
mod certificate;
mod command_approval;
mod copies;
mod leaks;
mod linked_file;
mod manual_password;
mod old_passwords;
mod other_namespace;
mod retired;
mod rotate;
mod rotate_login_probes;
mod show;
mod users;
mod variables;
