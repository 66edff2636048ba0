//! `mqctl stop`, `start`, `restart`, `scale` and `delete`.

mod dead_letters;
mod delete;
mod rebuild;
mod restart;
mod scale;
mod stop_start;
