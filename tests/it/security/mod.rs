//! What an attacker must not be able to do. `docs/security.md` refers to these tests.

mod clients;
mod journal;
mod local;
mod ownership;
mod plans;
mod untrusted_backups;
mod untrusted_objects;
