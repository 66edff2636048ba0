//! mqctl in CI, and its exports for other tools.

mod checkout;
mod comment_api;
pub(crate) mod export;
mod runners;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [checkout::tests(), runners::tests(), export::tests()].into_iter().flatten().collect()
}
