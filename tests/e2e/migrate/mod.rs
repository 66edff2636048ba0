//! `mqctl migrate` moves messages and definitions to a release of another chart.

pub(crate) mod load;
mod other_charts;
pub(crate) mod to_builtin;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [to_builtin::tests(), other_charts::tests()].into_iter().flatten().collect()
}
