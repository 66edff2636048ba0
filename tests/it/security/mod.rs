//! Someone who controls a namespace, a backup or a pull request must gain nothing when an
//! administrator runs mqctl.

mod journal;
mod untrusted_backups;
mod untrusted_objects;
