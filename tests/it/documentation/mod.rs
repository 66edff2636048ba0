//! The README, the guides and the examples match the program.

mod commands;
mod consistency;
mod examples;
mod guarantees;
mod makefile;
mod pages;
mod pipelines;
mod profile_reference;
mod profiles;
mod scripts;
mod states;
mod tour;
