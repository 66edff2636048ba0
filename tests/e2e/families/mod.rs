//! Third-party charts. If `MQCTL_E2E_CHARTS` is set, every test with a family in its name runs the
//! public chart.

pub(crate) mod adoption;
mod chart_secret;
mod dead_values;
mod deadlock;
mod down;
mod first_boot;
mod from_command;
mod full_shutdown;
mod hints;
mod journey;
mod oldest;
pub(crate) mod plain_helm;
mod secret_values;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [
        journey::tests(),
        adoption::tests(),
        chart_secret::tests(),
        dead_values::tests(),
        deadlock::tests(),
        down::tests(),
        first_boot::tests(),
        from_command::tests(),
        full_shutdown::tests(),
        hints::tests(),
        oldest::tests(),
        secret_values::tests(),
    ]
    .into_iter()
    .flatten()
    .collect()
}
