//! What an attacker must not gain. `docs/security.md` names these tests.

mod clients;
mod journal;
mod local;
mod ownership;
mod plans;
mod untrusted_backups;
mod untrusted_objects;
