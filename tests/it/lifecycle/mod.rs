//! `mqctl stop`, `start`, `restart`, `scale` and `delete`.

mod dead_letters;
mod delete;
mod rebuild;
pub mod restart;
pub mod scale;
mod stop_start;
