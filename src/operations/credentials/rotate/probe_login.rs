//! Refuses a new password if the brokers' probes log in with the old one. Every pod would become
//! unready at the same time, and the kubelet would then kill all brokers.

use crate::error::{ErrorKind, Failure};
use crate::kube::objects::container::Probe;
use crate::live::Live;
use crate::text::{Text, mqctl, text};

/// What a probe can use to check a broker without logging in.
const WITHOUT_LOGIN: [&str; 4] = ["rabbitmq-diagnostics", "rabbitmqctl", "/dev/tcp/", "beam.smp"];

pub(super) fn require_none(live: &Live) -> Result<(), Failure> {
    if is_possible(live) { Err(failure(live).hint(with_downtime(live))) } else { Ok(()) }
}

pub(crate) fn is_possible(live: &Live) -> bool {
    // During a rollout, the old pods' probes can differ from the template's.
    let pods = live.pods.iter().map(|pod| &pod.object.spec).chain(live.pod_spec());
    pods.filter_map(|pod| pod.container(&live.names().container))
        .flat_map(|broker| [&broker.startup_probe, &broker.liveness_probe, &broker.readiness_probe])
        .flatten()
        .any(may_log_in)
}

pub(super) fn failure(live: &Live) -> Failure {
    let message = format!(
        "the probes of `{}` may log in with the password, so changing it would make every pod \
         unready",
        live.target().release
    );
    Failure::before_changes(ErrorKind::Mismatch, message)
}

/// The commands that change the password while no probe is running.
pub(crate) fn with_downtime(live: &Live) -> Text {
    let name = &live.release().profile.name;
    let change = if live.secret_annotations.exists {
        mqctl!["credentials", "rotate", name]
    } else {
        mqctl!["credentials", "adopt", name, "--new-password"]
    };
    let commands = text![mqctl!["delete", name], " && ", change, " && ", mqctl!["install", name]];
    commands.comment("changes it with downtime, keeping the volumes")
}

/// mqctl can't see what a script does, so any command that it doesn't recognize may log in.
fn may_log_in(probe: &Probe) -> bool {
    let command = probe.command().to_lowercase();
    let is_recognized = WITHOUT_LOGIN.iter().any(|check| command.contains(check));
    let has_credentials = ["pass", "secret", "auth"].iter().any(|word| command.contains(word));

    // The chart for the operator disables a probe that it can't remove by making it run `true`.
    let runs_nothing = matches!(command.trim(), "" | "true");
    !runs_nothing && (!is_recognized || has_credentials)
}
