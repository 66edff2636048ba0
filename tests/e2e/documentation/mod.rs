//! The pages whose commands run on a real cluster.

mod makefile;
mod tour;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [makefile::tests(), tour::tests()].into_iter().flatten().collect()
}
