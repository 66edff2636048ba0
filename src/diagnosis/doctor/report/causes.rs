//! Groups the findings of `mqctl doctor` by cause.

use std::cmp::Reverse;

use schemars::JsonSchema;
use serde::Serialize;

use crate::diagnosis::doctor::layer::Layer;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::finding::Severity;
use crate::error::code::ErrorCode;

impl Finding {
    /// Returns whether a problem in a lower layer can cause this one. Other findings are listed on
    /// their own.
    fn may_follow(&self) -> bool {
        let follows = matches!(
            self.code,
            ErrorCode::BootMnesia
                | ErrorCode::KhepriLeader
                | ErrorCode::Inconsistent
                | ErrorCode::Dns
                | ErrorCode::ProbeKill
                | ErrorCode::NotReady
                | ErrorCode::Split
                | ErrorCode::Partition
                | ErrorCode::MetadataStore
                | ErrorCode::StreamCoordinator
                | ErrorCode::QqLeaderless
                | ErrorCode::QqMembers
                | ErrorCode::StoppedQ
        );
        follows && !self.forecast
    }
}

/// A finding with its layer and its consequences.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct FindingGroup {
    pub layer: Layer,
    /// A broker or its clients are failing at this moment. These findings come first.
    #[serde(rename = "failingNow")]
    pub failing_now: bool,
    #[serde(flatten)]
    pub finding: Finding,
    pub consequences: Vec<Finding>,
}

impl FindingGroup {
    /// Whether this can wait until an outage is over. Losses, recent incidents and operations in
    /// progress can't, because they may be part of it.
    pub fn is_advice(&self) -> bool {
        let Finding { code, severity, forecast, .. } = self.finding;
        let is_in_progress = matches!(
            code,
            ErrorCode::HelmPending
                | ErrorCode::Locked
                | ErrorCode::Recovery
                | ErrorCode::ScaledToZero
        );
        let is_incident = self.layer == Layer::Applications
            || matches!(
                code,
                ErrorCode::BrokerWarning
                    | ErrorCode::CliHung
                    | ErrorCode::DataLost
                    | ErrorCode::Mem
                    | ErrorCode::NodeWarning
                    | ErrorCode::OtherData
                    | ErrorCode::ProbeKill
                    | ErrorCode::Terminating
                    | ErrorCode::VolumeReplaced
            );

        let is_current = is_in_progress || (is_incident && severity > Severity::Info);
        !self.failing_now && (forecast || !is_current)
    }
}

/// Groups the findings: errors first, then whatever is failing clients. Possible consequences are
/// listed under the first error in the lowest failing layer.
pub fn group_by_cause(mut findings: Vec<(Layer, Finding)>) -> Vec<FindingGroup> {
    // A recovery times out if something else keeps a broker from starting, and so would the next
    // one. In that case, the interrupted recovery sorts with the last layer.
    let is_start_blocked = findings.iter().any(|(layer, finding)| blocks_start(*layer, finding));
    findings.sort_by_key(|(layer, it)| {
        let must_wait = is_start_blocked && it.code == ErrorCode::Recovery;
        let rank = if must_wait { Layer::Deletion } else { *layer };
        (Reverse((it.severity, it.is_failing_now())), it.forecast, rank)
    });

    let lowest = findings.iter().find(|(_, finding)| finding.is_error()).map(|(layer, _)| *layer);
    // `NotReady` is only a symptom, so any other error in the same layer explains it.
    let is_cause_known = findings.iter().any(|(layer, finding)| {
        Some(*layer) == lowest && finding.is_error() && finding.code != ErrorCode::NotReady
    });

    let mut groups = Vec::new();
    let mut consequences = Vec::new();
    for (layer, finding) in findings {
        let is_above_cause = lowest.is_some_and(|lowest| layer > lowest);
        let is_explained = finding.code == ErrorCode::NotReady && is_cause_known;
        if finding.may_follow() && (is_above_cause || is_explained) {
            consequences.push(finding);
        } else {
            let failing_now = finding.is_failing_now();
            groups.push(FindingGroup { layer, failing_now, finding, consequences: Vec::new() });
        }
    }

    if let Some(cause) = groups.iter_mut().find(|group| group.finding.is_error()) {
        cause.consequences = consequences;
    }
    groups
}

/// Whether this keeps a broker from starting, and takes something other than a recovery to fix.
fn blocks_start(layer: Layer, finding: &Finding) -> bool {
    (Layer::Admission..=Layer::Boot).contains(&layer)
        && finding.is_error()
        && finding.fix.changes_something()
        && !finding.fix.runs_recovery()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn codes(findings: Vec<(Layer, Finding)>) -> Vec<(ErrorCode, Vec<ErrorCode>)> {
        let mut codes = Vec::new();
        for group in group_by_cause(findings) {
            let consequences = group.consequences.iter().map(|finding| finding.code).collect();
            codes.push((group.finding.code, consequences));
        }
        codes
    }

    #[test]
    fn lists_independent_findings_separately() {
        let findings = vec![
            (Layer::Broker, Finding::error(ErrorCode::DiskAlarm, "")),
            (Layer::Broker, Finding::error(ErrorCode::StoppedQ, "")),
            (Layer::Image, Finding::error(ErrorCode::Img, "")),
            (Layer::Release, Finding::warning(ErrorCode::TwoNodes, "")),
        ];
        let expected = [
            (ErrorCode::Img, vec![ErrorCode::StoppedQ]),
            (ErrorCode::DiskAlarm, vec![]),
            (ErrorCode::TwoNodes, vec![]),
        ];
        assert_eq!(codes(findings), expected);
    }

    #[test]
    fn a_forecast_is_never_a_consequence() {
        let findings = vec![
            (Layer::Boot, Finding::forecast(ErrorCode::Dns, "")),
            (Layer::Boot, Finding::error(ErrorCode::Inconsistent, "")),
            (Layer::Start, Finding::error(ErrorCode::Cookie, "")),
        ];
        assert_eq!(
            codes(findings),
            [(ErrorCode::Cookie, vec![ErrorCode::Inconsistent]), (ErrorCode::Dns, vec![])]
        );
    }
}
