//! The Erlang cookie, the password and application users.

mod adopt;
pub(crate) mod binding;
mod canary;
mod old_passwords;
mod other_namespace;
mod rotate;
mod users;

use crate::harness::runner::Test;

pub(crate) fn tests() -> Vec<Test> {
    [
        users::tests(),
        binding::tests(),
        adopt::tests(),
        rotate::tests(),
        canary::tests(),
        old_passwords::tests(),
        other_namespace::tests(),
    ]
    .into_iter()
    .flatten()
    .collect()
}
