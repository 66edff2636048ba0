//! Installing, changing, stopping and deleting a release, including interruptions and refusals.

mod earlier_versions;
mod expose;
mod first_use;
mod guards;
mod interrupted;
mod journal;
mod journey;
pub(crate) mod killed;
mod lock;
mod objects;
mod obstacles;
mod rebuild;
mod scale;
mod stop_start;
mod unpermitted;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [
        scale::tests(),
        journey::tests(),
        guards::tests(),
        interrupted::tests(),
        journal::tests(),
        earlier_versions::tests(),
        first_use::tests(),
        rebuild::tests(),
        killed::tests(),
        lock::tests(),
        expose::tests(),
        unpermitted::tests(),
        obstacles::tests(),
    ]
    .into_iter()
    .flatten()
    .collect()
}
