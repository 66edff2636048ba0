//! Rewrites fixes for a release without a profile, since some mqctl commands need one.

use super::dispatch;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::way_to_profile::Way;
use crate::error::code::ErrorCode;
use crate::live::state::DEPLOY_WITHOUT_PODS;
use crate::text::{Subcommand, mqctl};

/// The commands in fixes that apply a profile.
const DEPLOYS: [Subcommand; 2] = [Subcommand::Install, Subcommand::Upgrade];
/// The other commands in fixes that need one.
const NEED_PROFILE: [Subcommand; 4] =
    [Subcommand::Credentials, Subcommand::Delete, Subcommand::Plan, Subcommand::Rebuild];

pub(crate) fn adapt(snapshot: &Snapshot, finding: &mut Finding) {
    let Some(live) = &snapshot.profile.discovered else { return };

    // The way to the built-in chart creates the profile that it needs.
    if finding.fix.runs_any(&[Subcommand::Init]) && finding.fix.runs_any(&[Subcommand::Migrate]) {
        return;
    }

    let names = &snapshot.names;
    let deploys = finding.fix.runs_any(&DEPLOYS);

    if finding.code == ErrorCode::ScaledToZero && live.is_deployment() {
        finding.fix = Fix::in_place(live.scale(&snapshot.target, 1));
    } else if deploys && finding.code == ErrorCode::NoEndpoints && !live.has_helm_release {
        let expose = snapshot.target.expose(&names.pods[0], names.client_service());
        finding.fix =
            Fix::in_place(expose).note(format!("make the same change in {}", live.source()));
    } else if deploys && !live.is_managed && snapshot.cluster.is_uninstalled_during_hold() {
        finding.fix = Fix::manual(DEPLOY_WITHOUT_PODS)
            .then(Fix::operation(mqctl!["recover", snapshot.profile.name]));
    } else if deploys {
        finding.fix = dispatch::reapply(snapshot);
    } else if finding.fix.runs_any(&NEED_PROFILE) {
        // The other ways restart the brokers or move the messages, which is too much for a fix.
        let way = Way::of(live, &snapshot.cluster, snapshot.records.chart.as_ref());
        finding.fix = if way == Way::TakeOver {
            way.steps(live, &snapshot.profile.name, &snapshot.cluster).then(finding.fix.clone())
        } else {
            let logs = mqctl!["logs", snapshot.profile.name, "--tail", "100"];
            let page = mqctl!["explain", finding.code].offline();
            Fix::inspect(logs)
                .note(format!("mqctl can't change this release; for the steps, see `{page}`"))
        };
    }
}
