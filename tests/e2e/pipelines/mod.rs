//! mqctl in CI, and its exports for other tools.

mod checkout;
mod comment_api;
pub(crate) mod export;
mod laptop;
mod runners;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [laptop::tests(), checkout::tests(), runners::tests(), export::tests()]
        .into_iter()
        .flatten()
        .collect()
}
