//! The last step of most plans, which proves that the brokers serve clients.

use crate::engine::health::{self, VerifyHealth};
use crate::engine::{ExpectedHealth, Step};
use crate::profile::Release;
use crate::text::{Text, mqctl, text};

/// The step that checks every broker and logs in.
pub(crate) fn log_in(release: &Release) -> Step {
    let expected = ExpectedHealth::of(release);
    let title = format!("login as {}", expected.username);
    let cluster = if release.profile.replicas == 1 { "1 broker" } else { "one cluster" };

    let step = if expected.any_password {
        Step::reads("check the health", "members, alarms and queues of each broker")
            .done(format!("{cluster}, no alarm"))
    } else {
        Step::reads(title, "also checks members, alarms and Erlang cookie of each broker")
            .done(format!("{cluster}, no alarm, logged in as {}", expected.username))
    };
    step.id(health::STEP).action(VerifyHealth(expected))
}

/// The first line after a plan that leaves all brokers running.
pub(crate) fn ready_line(release: &Release) -> Text {
    text![&release.target.release, " is ready.   ", mqctl!["status", release.profile.name]]
}
