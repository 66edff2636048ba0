//! The Erlang cookie, the password and application users.

mod adopt;
pub(crate) mod binding;
mod canary;
mod rotate;
mod users;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [users::tests(), binding::tests(), adopt::tests(), rotate::tests(), canary::tests()]
        .into_iter()
        .flatten()
        .collect()
}
