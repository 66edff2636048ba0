//! The last step of most plans, which confirms that the brokers are serving clients.

use crate::engine::health::{self, VerifyHealth};
use crate::engine::{ExpectedHealth, Step, Verb};
use crate::profile::Release;
use crate::rabbitmq::StatusQuery;

/// The step that checks every broker and logs in.
pub(crate) fn log_in(release: &Release) -> Step {
    log_in_and_prefetch(release, None)
}

/// Like [`log_in`], and saves a later step its own call to each broker.
pub(crate) fn log_in_and_prefetch(release: &Release, prefetch: Option<StatusQuery>) -> Step {
    let expected = ExpectedHealth::of(release);
    let cluster = if release.members() == 1 { "The broker" } else { "The cluster" };

    let step = if expected.any_password {
        Step::reads(Verb::CHECK, "cluster health", "membership, alarms and queues on each broker")
            .done(format!("{cluster} is healthy"))
    } else {
        let detail =
            format!("as {}; also checks membership, alarms and Erlang cookies", expected.username);
        Step::reads(Verb::TEST, "the login", detail)
            .done(format!("{cluster} is healthy, and `{}` can log in", expected.username))
    };
    step.id(health::STEP).action(VerifyHealth { expected, prefetch })
}
