//! The built-in chart.

pub(crate) mod features;
mod foreign_volume;
mod ip_families;
mod load;
mod monitoring;
mod mutations;
mod promises;
mod strict;
mod strict_rules;
mod tls;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [
        tls::tests(),
        promises::tests(),
        features::tests(),
        monitoring::tests(),
        strict::tests(),
        mutations::tests(),
        ip_families::tests(),
        foreign_volume::tests(),
        load::tests(),
    ]
    .into_iter()
    .flatten()
    .collect()
}
