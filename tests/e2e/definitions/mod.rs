//! Users, queues and policies from a file.

mod consent;
pub(crate) mod import_export;
mod passwords;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [import_export::tests(), consent::tests(), passwords::tests()].into_iter().flatten().collect()
}
