//! `mqctl stop`, `start`, `restart` and `delete`, and scaling.

mod backlog;
mod delete;
mod expiring_queues;
mod rebuild;
mod restart;
mod scale;
mod scaled_by_hand;
mod skipped_objects;
mod stop_start;
