//! The RabbitMQ Cluster Operator. Other tests use it too, through `Setup::operator`.

mod life;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    life::tests()
}
