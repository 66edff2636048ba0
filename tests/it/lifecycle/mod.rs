//! `mqctl stop`, `start` and `delete`.

mod delete;
mod stop_start;
