//! Rules for failing probes. A probe is rarely the root cause, so these rules work out why it's
//! failing, and stay silent if another finding already covers that.
//!
//! Source: RabbitMQ documentation, Monitoring, "Health Checks"; Kubernetes documentation, Configure
//! Probes.

use super::declared::listeners;
use super::{access, not_ready, operator};
use crate::diagnosis::catalog::ComputedFix;
use crate::diagnosis::doctor::fixes::probes::{check_port, more_time_to_boot, relax};
use crate::diagnosis::doctor::fixes::{self, Change};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::health::TYPICAL_START_TIME;
use crate::diagnosis::symptoms::probe_failure::ProbeKind;
use crate::diagnosis::symptoms::probe_failure::reason;
use crate::error::code::ErrorCode;
use crate::live::state::PodState;
use crate::rabbitmq::log::stamp;
use crate::rabbitmq::users::GUEST;
use crate::text::plurals::count;

/// How long a kill is reported after the broker comes back, in seconds.
const RECENT: i64 = 3600;

/// Symptom: the pod restarts at regular intervals.
/// Cause: a liveness or startup probe fails before the boot is over, or can't pass at all. Only the
/// kubelet's event proves this. The exit code does not: it is 0 if the broker stops when asked, and
/// 137 or 143 have many other causes.
pub(super) fn kill(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let end = &broker.last_end;
    let kill = broker.probe_failure.as_ref().filter(|kill| kill.ended(end))?;
    let restarts = broker.pod.restarts;
    let is_over = broker.runs() && broker.running_for(snapshot) > RECENT;
    if restarts == 0 || is_over || end.reason == "OOMKilled" {
        return None;
    }
    let has_logged_cause = !broker.runs() && not_ready::logged_cause(snapshot, broker).is_some();
    if has_logged_cause
        || has_old_password(snapshot, broker)
        || listeners::explains_probe(snapshot, kill.probe)
        || operator::lacks_startup_check(snapshot, broker)
    {
        return None;
    }

    // Any probe may fail during boot, so a timeout only counts afterward.
    let had_booted = broker.runs() || broker.logs.previous.contains("Server startup complete");
    let reason = reason(kill.output.as_deref())
        .filter(|found| had_booted || found.message.computed != Some(ComputedFix::LongerTimeout));

    let (pod, probe) = (broker.name(), kill.probe);
    let finding = if let Some(found) = reason {
        let title = format!("the {probe} is restarting {pod}: {}", found.cause());
        Finding::error(ErrorCode::ProbeKill, title)
            .warning_if(!broker.is_in_trouble(snapshot))
            .evidence(format!("kubelet: {}", found.line))
            .possible_causes(&found.message.possible_causes)
            .fix(relax(snapshot, broker, probe, &found))
    } else if had_booted {
        return None;
    } else {
        let title = format!("the {probe} is restarting {pod} before it can finish booting");
        Finding::error(ErrorCode::ProbeKill, title)
            .evidence(format!("kubelet: {}", kill.message))
            .possible_causes(["the boot is slow", "the boot is stuck, so more time won't help"])
            .fix(more_time_to_boot(snapshot, broker, probe)?)
            .caution("each interrupted boot makes the next one longer")
    };

    // The report only shows the last exit of a broker that's still in trouble.
    let has_recovered = !broker.is_in_trouble(snapshot);
    Some(finding.evidence_lines(has_recovered.then(|| count(restarts, "restart"))))
}

/// Symptom: the broker is running, but the Service doesn't route any clients to it.
/// Cause: its readiness probe is failing, for example because it logs in with the wrong password.
pub(super) fn readiness(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let is_unready = broker.runs() && matches!(broker.pod.state, PodState::Booting(_));
    let is_explained = snapshot.problems.iter().any(|problem| {
        use ErrorCode::{DiskAlarm, Listener, Loopback, Maintenance, Mem};
        matches!(problem.code, Maintenance | Listener | Loopback | DiskAlarm | Mem)
            && problem.is_about(broker.name())
    });
    let uptime = broker.status()?.uptime?;
    let is_explained = is_explained
        || has_old_password(snapshot, broker)
        || listeners::explains_probe(snapshot, ProbeKind::Readiness);
    let has_settled =
        uptime >= TYPICAL_START_TIME.unsigned_abs() || fails_after_boot(snapshot, broker);
    if !is_unready || is_explained || !has_settled {
        return None;
    }

    let probe = ProbeKind::Readiness;
    let output = broker.readiness_failure.as_deref()?;
    let title = format!(
        "{} is running but gets no clients because its readiness probe is failing",
        broker.name()
    );

    // The broker responded to mqctl, so the probe must be at fault.
    let finding = match reason(Some(output)) {
        Some(found) => Finding::error(ErrorCode::NotReady, format!("{title}: {}", found.cause()))
            .possible_causes(&found.message.possible_causes)
            .fix(relax(snapshot, broker, probe, &found)),
        None => {
            Finding::error(ErrorCode::NotReady, title).fix(check_port(snapshot, broker, &[probe]))
        }
    };
    Some(finding.evidence(format!("Kubernetes: {output}")))
}

/// Whether the readiness probe has failed well after the boot was complete. A liveness probe may
/// never let the broker run for long.
fn fails_after_boot(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    /// A probe that began during the boot has ended after this many seconds.
    const MARGIN: i64 = 30;

    let completed =
        broker.logs.current.lines().rfind(|line| line.contains("Server startup complete"));
    completed.and_then(stamp::time).is_some_and(|booted| {
        let since = booted.plus(MARGIN).to_string();
        ProbeKind::Readiness
            .last_output(snapshot.cluster.known_events(), broker.name(), &since)
            .is_some()
    })
}

/// Symptom: the container is killed seconds after each start, with `FailedPostStartHook`.
/// Cause: the hook starts together with the broker, and RabbitMQ's tools fail until its node is up.
/// Source: Kubernetes documentation, Container Lifecycle Hooks; seen with 4.0.5.
pub(super) fn start_hook(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    const WAIT: &str = r#"while sleep 5; do rabbitmqctl -q await_startup && exec "$0" "$@"; done"#;

    if !broker.has_failed_hook
        || broker.pod.restarts == 0
        || not_ready::logged_cause(snapshot, broker).is_some()
    {
        return None;
    }

    let hook = &snapshot.template_field("lifecycle")["postStart"]["exec"]["command"];
    let is_ready = broker.pod.state == PodState::Ready;
    let waits = hook[2] == WAIT;
    if waits && is_ready {
        return None;
    }

    let is_too_early = hook.to_string().contains("rabbitmq") && !waits;
    let fix = if is_too_early {
        let wait = Change::Prepend {
            list: "lifecycle/postStart/exec/command",
            items: vec!["sh", "-c", WAIT],
            instruction: "make the postStart hook retry `rabbitmqctl await_startup` until it succeeds",
        };
        fixes::apply(snapshot, &[wait])
    } else {
        fixes::by_hand(snapshot, "correct or remove the postStart hook", None)
    };

    let title = format!("Kubernetes restarted {} because its postStart hook failed", broker.name());
    let finding = Finding::error(ErrorCode::NotReady, title)
        .warning_if(is_ready)
        .evidence_lines(
            is_too_early
                .then_some("the hook calls RabbitMQ's CLI tools before the broker is running"),
        )
        .fix(fix);
    Some(finding)
}

/// The password rule reports this cause, and its fix lets clients log in too.
fn has_old_password(snapshot: &Snapshot, broker: &BrokerSnapshot) -> bool {
    let is_reported = snapshot.profile.credentials.username != GUEST;
    is_reported && broker.refuses_probe_login() && access::refuses_password(snapshot, broker)
}
