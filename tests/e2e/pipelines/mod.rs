//! mqctl in CI, and its exports for other tools.

mod comment_api;
mod examples;
pub(crate) mod export;
mod runners;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [runners::tests(), examples::tests(), export::tests()].into_iter().flatten().collect()
}
