//! What `status`, `doctor`, `logs`, bundles and the evidence report. Faults that have a fix are
//! covered by the drill.

pub(crate) mod blank_volume;
pub(crate) mod bundle;
mod deprecated;
mod healthy;
mod logs;
mod long_stream;
mod replaced_volume;
pub(crate) mod status;
mod unused_data;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [
        healthy::tests(),
        replaced_volume::tests(),
        blank_volume::tests(),
        long_stream::tests(),
        deprecated::tests(),
        logs::tests(),
        bundle::tests(),
        status::tests(),
        unused_data::tests(),
    ]
    .into_iter()
    .flatten()
    .collect()
}
