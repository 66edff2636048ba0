//! `mqctl migrate` moves messages and definitions to a release of another chart.

mod direct_way;
pub(crate) mod in_place;
pub(crate) mod load;
mod other_charts;
pub(crate) mod to_builtin;
mod without_profile;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [
        direct_way::tests(),
        in_place::tests(),
        to_builtin::tests(),
        other_charts::tests(),
        without_profile::tests(),
    ]
    .into_iter()
    .flatten()
    .collect()
}
