//! Refuses a new password if the brokers' probes log in with the old one. Every pod would become
//! unready at the same time, and the kubelet would then kill all brokers.

use super::rotation::NewSecretSource;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::container::Probe;
use crate::live::Live;
use crate::profile::Release;
use crate::text::{mqctl, text};

/// What a probe can use to check a broker without logging in.
const WITHOUT_LOGIN: [&str; 4] = ["rabbitmq-diagnostics", "rabbitmqctl", "/dev/tcp/", "beam.smp"];

/// `source` says where the new password comes from.
pub(super) fn require_none(live: &Live, source: NewSecretSource) -> Result<(), Failure> {
    let Release { profile, names, .. } = live.release();

    // During a rollout, the old pods' probes can differ from the template's.
    let pods = live.pods.iter().map(|pod| &pod.object.spec).chain(live.pod_spec());
    let mut probes = pods
        .filter_map(|pod| pod.container(&names.container))
        .flat_map(|broker| [&broker.startup_probe, &broker.liveness_probe, &broker.readiness_probe])
        .flatten();
    if !probes.any(may_log_in) {
        return Ok(());
    }

    let message = format!(
        "the probes of `{}` may log in with the password, so changing it would make every pod \
         unready",
        profile.release
    );
    let mut failure = Failure::before_changes(ErrorKind::Mismatch, message);

    // If no pod is ready, the password is already wrong, and an upgrade would be refused.
    if profile.replaces_login_probes() && live.ready().next().is_some() {
        let upgrade = mqctl!["upgrade", profile.name];
        failure = failure.hint(if source == NewSecretSource::Profile {
            // An upgrade refuses a password that the brokers don't have.
            let upgrade = text!["put the old password back for now, then run: ", upgrade];
            upgrade.comment("replaces these probes; then change it and rotate again")
        } else {
            upgrade.comment("replaces these probes; then run the same command again")
        });
    }

    let change = if live.secret_annotations.exists {
        mqctl!["credentials", "rotate", profile.name]
    } else {
        mqctl!["credentials", "adopt", profile.name, "--new-password"]
    };
    let steps = text![
        mqctl!["delete", profile.name],
        " && ",
        change,
        " && ",
        mqctl!["install", profile.name]
    ];
    Err(failure.hint(steps.comment("changes it with downtime, keeping the volumes")))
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
