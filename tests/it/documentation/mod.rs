//! The README, the guides and the examples match the program.

mod consistency;
mod makefile;
mod pipelines;
mod tour;
