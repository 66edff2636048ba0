//! Fixes for a probe that fails although the broker is fine.

use super::change::Change;
use super::dispatch;
use crate::chart::settings::Place;
use crate::chart::{ChartRef, LIVENESS_DELAY_SECONDS};
use crate::diagnosis::catalog::{ComputedFix, Match};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::Fix;
use crate::diagnosis::forecast::lint::{self, ChartSetting};
use crate::diagnosis::symptoms::probe_failure::ProbeKind;

/// The recommended probe timeout, in seconds. A probe starts an Erlang VM, which is slow on a busy
/// node.
const TIMEOUT: u32 = 20;

const PROBES: [ProbeKind; 3] = [ProbeKind::Startup, ProbeKind::Liveness, ProbeKind::Readiness];

/// Raises the probe's timeout if that could help, and otherwise replaces it with a port check.
pub(crate) fn relax(
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
    probe: ProbeKind,
    found: &Match,
) -> Fix {
    let timeout = |kind: ProbeKind| {
        kind.of(&broker.container).and_then(|probe| probe.timeout_seconds).unwrap_or(1)
    };
    if found.message.computed != Some(ComputedFix::LongerTimeout) || timeout(probe) >= TIMEOUT {
        return check_port(snapshot, broker, &[probe]);
    }

    let is_hasty = |kind: &ProbeKind| timeout(*kind) < TIMEOUT;
    let runs_command = |kind: ProbeKind| {
        let declared = snapshot.template_container().and_then(|container| kind.of(container));
        declared.is_some_and(|probe| !probe.command().is_empty())
    };
    let slow = PROBES
        .into_iter()
        .filter(|&kind| kind == probe || (runs_command(kind) && runs_command(probe)));
    let changes =
        slow.filter(is_hasty).map(|kind| Change::field(place(kind), &["timeoutSeconds"], TIMEOUT));
    change_probe(snapshot, probe, &changes.collect::<Vec<_>>())
}

fn place(probe: ProbeKind) -> Place {
    match probe {
        ProbeKind::Startup => Place::StartupProbe,
        ProbeKind::Liveness => Place::LivenessProbe,
        ProbeKind::Readiness => Place::ReadinessProbe,
    }
}

/// Connecting to the AMQP port doesn't require a login, a CLI tool or an Erlang VM.
pub(crate) fn check_port(
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
    probes: &[ProbeKind],
) -> Fix {
    let serving = broker.status().and_then(|answer| answer.serving.as_ref());
    let port =
        serving.and_then(|serving| serving.amqp_ports.first()).map_or(5672, |it| (*it).into());

    let setting = |kind| match kind {
        ProbeKind::Startup => ChartSetting::PortForStartup,
        ProbeKind::Liveness => ChartSetting::PortForLiveness,
        ProbeKind::Readiness => ChartSetting::PortForReadiness,
    };

    // Another probe with the same check would be the next to fail.
    let check = |kind| {
        let definition = snapshot.template_field(place(kind).field());
        definition.get("exec").or(definition.get("httpGet"))
    };
    let is_alike = |a, b| a == b || (check(a).is_some() && check(a) == check(b));
    let failing = PROBES.into_iter().filter(|&kind| probes.iter().any(|&it| is_alike(kind, it)));
    let changes: Vec<Change> = failing.map(|kind| Change::Chart(setting(kind), port)).collect();
    change_probe(snapshot, probes[0], &changes)
}

/// The built-in chart has no values for its probes, so someone must have changed them in the
/// cluster.
fn change_probe(snapshot: &Snapshot, probe: ProbeKind, changes: &[Change]) -> Fix {
    match (&snapshot.profile.chart, probe) {
        (ChartRef::Builtin, ProbeKind::Liveness) => {
            dispatch::apply(snapshot, &[Change::Chart(ChartSetting::LivenessDelay, 0)])
        }
        (ChartRef::Builtin, _) => dispatch::reapply(snapshot),
        _ => dispatch::apply(snapshot, changes),
    }
}

/// Returns `None` if the probe already allows more time than any boot takes.
pub(crate) fn more_time_to_boot(
    snapshot: &Snapshot,
    broker: &BrokerSnapshot,
    kind: ProbeKind,
) -> Option<Fix> {
    let probe = kind.of(&broker.container);
    if probe.is_some_and(|probe| probe.seconds_until_failure() >= LIVENESS_DELAY_SECONDS.into()) {
        return None;
    }

    let (setting, number) = lint::tolerant_probe(kind, probe);
    Some(change_probe(snapshot, kind, &[Change::Chart(setting, number)]))
}
