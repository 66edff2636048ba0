//! The JSON that `status` prints.

use serde_json::{Value, json};

use super::report::StatusReport;
use crate::diagnosis::drift;
use crate::error::code::ErrorCode;
use crate::kube::objects::Service;
use crate::live::state::external_service::ExternalAddress;
use crate::live::state::{ScaledToZero, Unfinished};

impl StatusReport<'_> {
    pub(super) fn to_json(&self) -> Value {
        let state = &self.state;
        let release = state.release.get().map(|release| {
            json!({"revision": release.revision, "status": release.status, "chart": release.chart})
        });
        let locked_by = state.lease.as_ref().map(|lease| {
            json!({"holder": lease.holder, "since": lease.acquired, "dead": lease.is_expired})
        });
        let exposed_by_chart: Value =
            state.open_services.iter().map(|service| self.service_json(service)).collect();

        json!({
            "apiVersion": "mqctl/v1",
            "kind": "Status",
            "target": self.release.target,
            "verdict": self.verdict.word(),
            "state": self.phase().to_string(),
            "problems": self.problems,
            "failedReads": self.failed,
            "release": release,
            "nodes": self.brokers_json(),
            "scaledToZero": self.scaled_to_zero.as_ref().map(ScaledToZero::to_json),
            "exposed": self.external_service().map(|service| self.service_json(service)),
            "exposedByChart": exposed_by_chart,
            "lockedBy": locked_by,
            "unfinished": state.unfinished(&self.release.profile).as_ref().map(Unfinished::to_json),
            "recovery": state.recovery(),
            "rebuildInterrupted": state.journal.rebuild().is_some(),
            "lastBackup": self.last_backup.to_json(),
            "outdatedRecord": self.objects_of_removed_apis(),
            "drift": drift::to_json(&self.drift),
            "warnings": self.warnings_json(),
            "queues": self.queues.total,
            "queueStates": self.queues.states,
            "largestQueues": self.queues.largest,
            "messages": self.messages_json(),
            "clients": self.activity(),
            "credentialsAgree": self.credentials_agree(),
            "volumes": self.volumes_json(),
        })
    }

    fn brokers_json(&self) -> Value {
        let pods = self.release.names.pods.iter();
        pods.zip(&self.answers)
            .map(|(name, answer)| {
                json!({
                    "pod": name,
                    "state": self.pod_state(name).to_string(),
                    "restarts": self.pod(name).map(|pod| pod.restarts),
                    "broker": answer.as_ref().ok(),
                    "message": answer.as_ref().err(),
                })
            })
            .collect()
    }

    fn service_json(&self, service: &Service) -> Value {
        let mut json = match ExternalAddress::from_service(service, &self.state.nodes) {
            Some(address) => address.to_json(&self.release.profile.credentials.username),
            None => json!({
                "type": service.service_type(),
                "addresses": [],
                "ports": [],
                "connections": [],
            }),
        };
        json["sourceRanges"] = json!(service.spec.load_balancer_source_ranges);
        json
    }

    fn warnings_json(&self) -> Value {
        let Some(missing) = &self.queues.missing_copies else { return json!([]) };
        json!([{
            "code": ErrorCode::QqMembers.to_string(),
            "message": missing.message,
            "evidence": missing.details,
            "fix": self.add_members_command(),
        }])
    }

    /// A script could take a partial sum for the total, so that is `null`.
    fn messages_json(&self) -> Value {
        if self.uncounted_queues() > 0 {
            return json!({"ready": null, "unacked": null});
        }
        json!({
            "ready": self.sum(|broker| broker.ready),
            "unacked": self.sum(|broker| broker.unacked),
        })
    }

    fn volumes_json(&self) -> Value {
        let claims = self.state.claims.iter();
        claims
            .map(|claim| {
                json!({
                    "name": claim.metadata.name,
                    "size": claim.size(),
                    "phase": claim.status.phase,
                })
            })
            .collect()
    }
}
