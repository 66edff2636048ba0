//! The pages whose commands run on a real cluster.

mod deleted_namespace;
mod extensions;
mod makefile;
mod throughput;
mod tour;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [
        makefile::tests(),
        tour::tests(),
        throughput::tests(),
        extensions::tests(),
        deleted_namespace::tests(),
    ]
    .into_iter()
    .flatten()
    .collect()
}
