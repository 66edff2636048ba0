//! Rewrites fixes for a release without a profile, since some mqctl commands need one.

use crate::diagnosis::finding::Finding;
use crate::diagnosis::snapshot::Snapshot;
use crate::error::code::ErrorCode;
use crate::text::{Command, Text, mqctl, text, with_remark};

/// The commands in fixes that apply a profile.
const DEPLOYS: [&str; 2] = ["install", "upgrade"];
/// The other commands in fixes that need one.
const NEED_PROFILE: [&str; 5] = ["credentials", "delete", "plan", "rebuild", "scale"];

pub(crate) fn adapt(snapshot: &Snapshot, finding: &mut Finding) {
    let Some(live) = &snapshot.profile.discovered else { return };
    let names = &snapshot.names;
    let commands = finding.fix.commands();
    let is_one_of = |command: &Command, list: &[&str]| {
        command.of_mqctl().is_some_and(|name| list.contains(&name))
    };
    let deploys = commands.iter().any(|command| is_one_of(command, &DEPLOYS));

    if finding.code == ErrorCode::ScaledToZero && live.is_deployment() {
        finding.fix = live.scale(&snapshot.target, 1).into();
    } else if deploys && finding.code == ErrorCode::NoEndpoints && !live.has_helm_release {
        let expose = snapshot.target.expose(&names.pods[0], names.client_service());
        finding.fix = with_remark(expose, format!("make the same change in {}", live.source()));
    } else if deploys {
        finding.fix = super::reapply(snapshot);
    } else if commands.iter().any(|command| is_one_of(command, &NEED_PROFILE)) {
        let has_known_chart =
            snapshot.cluster.chart_source.as_ref().is_some_and(|it| it.family().is_some());
        finding.fix = if live.is_managed || has_known_chart {
            text![mqctl!["init", live.release], ", then: ", &finding.fix]
        } else {
            let logs = mqctl!["logs", snapshot.profile.name, "--tail", "100"];
            let page = mqctl!["explain", finding.code].offline();
            with_remark(logs, text!["mqctl can't change this release; for the steps, see ", page])
        };
    }
}

/// The fix for a release whose profile is on another machine.
pub(super) fn restore_profile(snapshot: &Snapshot) -> Text {
    let name = &snapshot.target.release;
    let restore = text![mqctl!["init", name], ", then: ", mqctl!["doctor", name]];
    with_remark(restore, "the fix requires the profile")
}
