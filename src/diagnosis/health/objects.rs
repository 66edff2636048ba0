//! Problems that are visible in Kubernetes and Helm objects.

use serde_json::{Value, json};

use super::Health;
use super::journal;
use crate::diagnosis::finding::{Finding, Fix, pods_do};
use crate::error::code::ErrorCode;
use crate::kube::kubeconfig;
use crate::kube::objects::selector::Selector;
use crate::kube::objects::{Service, ServicePort};
use crate::live::state::{BrokerPod, PodState};
use crate::system::secret::SecretKind;
use crate::text::mqctl;

impl Health<'_> {
    pub(super) fn pod(&self, name: &str) -> Option<&BrokerPod> {
        self.state.pods.iter().find(|pod| pod.name == name)
    }

    pub(super) fn unfinished_operations(&self) -> Vec<Finding> {
        let doctor = Fix::inspect(mqctl!["doctor", self.expected.profile]);
        let mut findings = Vec::new();

        let is_changing = self.state.lease.as_ref().is_some_and(|lease| !lease.is_expired);
        if let Some(release) = self.state.release.get().filter(|release| release.pending())
            && !is_changing
        {
            let title = format!("the Helm release is {}", release.status);
            findings.push(Finding::error(ErrorCode::HelmPending, title).fix(doctor.clone()));
        }

        findings.extend(journal::any_unfinished(self));
        findings.extend(journal::unusable(self));
        for claim in &self.state.claims {
            if claim.metadata.deletion_timestamp.is_some() {
                let title = format!("Kubernetes is deleting {}", claim.metadata.name);
                findings.push(Finding::error(ErrorCode::Terminating, title).fix(doctor.clone()));
            }
        }
        findings
    }

    /// A mismatch matters because a restarted pod takes its credentials from the Secret.
    pub(super) fn secret_mismatch(&self) -> Option<Finding> {
        let in_cluster = self.state.secret.as_ref()?;
        let differs = SecretKind::BOTH.into_iter().any(|kind| {
            let both = self.secrets.get(kind).zip(in_cluster.get(kind));
            both.is_some_and(|(local, stored)| local.fingerprint() != stored.fingerprint())
        });

        let title = "the profile and mqctl's Secret have different credentials";
        let verify = mqctl!["credentials", "show", self.expected.profile];
        let fix = Fix::inspect(kubeconfig::list_contexts()).then(Fix::inspect(verify));
        let finding = Finding::error(ErrorCode::CredMismatch, title)
            .possible_causes(["the kube context points to another cluster"]);
        differs.then(|| finding.fix(fix))
    }

    /// One finding per pod on an unresponsive node. Force-deleting the pod lets it start on another
    /// node with its volume. If the volume can't follow, the next `doctor` run says so.
    ///
    /// Source: Kubernetes documentation, Force Delete StatefulSet Pods.
    pub(super) fn lost_nodes(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for pod in self.state.pods.iter().filter(|pod| pod.state == PodState::NodeLost) {
            let name = &pod.name;
            let node = pod.node.as_deref().unwrap_or("?");
            let title = format!("node {node}, which hosts {name}, is not responding");
            let finding = Finding::error(ErrorCode::NodeLost, title).subjects([name]);

            findings.push(if self.is_reached(name) == Some(true) {
                let wait = mqctl!["doctor", self.expected.profile, "--wait"];
                finding
                    .evidence(format!(
                        "other brokers can still reach {name}, so only the kubelet is \
                         unresponsive"
                    ))
                    .fix(
                        Fix::manual(format!("restart the kubelet on {node}"))
                            .then(Fix::inspect(wait)),
                    )
                    .caution("don't force-delete the pod while its broker is running")
            } else {
                let delete = ["delete", "pod", name, "--force", "--grace-period", "0"];
                finding
                    .evidence("Kubernetes won't replace a StatefulSet pod on its own")
                    .fix(
                        Fix::deleting(self.target.kubectl(&delete), &[name])
                            .note("only if the node is powered off"),
                    )
                    .risk("if the node is still running, two brokers may write to the same volume")
            });
        }
        findings
    }

    pub(super) fn pods_not_ready(&self) -> Option<Finding> {
        let is_ready = |name: &str| self.pod(name).is_some_and(|pod| pod.state == PodState::Ready);
        let pods: Vec<&str> =
            self.expected.pods.iter().map(String::as_str).filter(|pod| !is_ready(pod)).collect();
        if pods.is_empty() {
            return None;
        }

        let title = format!("{} not ready", pods_do(&pods, "is", "are"));
        let finding = Finding::error(ErrorCode::NotReady, title).subjects(pods);
        Some(finding.fix(Fix::inspect(mqctl!["doctor", self.expected.profile])))
    }

    /// Computes the endpoints the way Kubernetes does. This needs no extra permissions, and also
    /// catches a port with no listener behind it.
    pub(super) fn services(&self) -> Option<Finding> {
        let ready: Vec<&BrokerPod> =
            self.state.pods.iter().filter(|pod| pod.state == PodState::Ready).collect();
        if ready.is_empty() {
            return None;
        }

        let name = self.names.client_service();
        let (cause, fix) = match &self.state.client_service {
            None => (
                "it does not exist".to_owned(),
                Fix::operation(mqctl!["upgrade", self.expected.profile]),
            ),
            Some(service) if self.leads_to_successor(service) => return None,
            Some(service) => {
                self.wrong_selector(service, &ready).or_else(|| self.wrong_port(service, &ready))?
            }
        };

        let title = format!("Service {name} doesn't route to any broker");
        let finding = Finding::error(ErrorCode::NoEndpoints, title)
            .subjects([name])
            .evidence(cause)
            .fix(fix.note("restores the Service"));
        Some(finding)
    }

    /// Pointing the Service to the new release is one way to move clients during a migration.
    fn leads_to_successor(&self, service: &Service) -> bool {
        let mut selected = service.spec.selector.values();
        self.state.migration().is_some_and(|mark| selected.any(|value| *value == mark.to))
    }

    /// Returns the cause and the fix.
    fn wrong_selector(&self, service: &Service, ready: &[&BrokerPod]) -> Option<(String, Fix)> {
        let selector = &service.spec.selector;
        let is_selected =
            |pod: &&BrokerPod| selector.is_empty() || service.selects(&pod.object.metadata);
        // A Service without ports only provides a DNS name, so it doesn't need a selector.
        let lacks_selector = selector.is_empty() && !service.spec.ports.is_empty();
        if !lacks_selector && ready.iter().any(is_selected) {
            return None;
        }

        let fix = match &self.state.stateful_set {
            Some(set) => {
                self.patch_service("/spec/selector", &json!(set.spec.selector.match_labels))
            }
            None => Fix::inspect(mqctl!["doctor", self.expected.profile]),
        };
        if lacks_selector {
            return Some((
                "it has no selector, so new pods won't become endpoints".to_owned(),
                fix,
            ));
        }

        Some((format!("no ready pod matches its selector: {}", Selector::of(selector)), fix))
    }

    fn patch_service(&self, field: &str, value: &Value) -> Fix {
        // `add` also replaces an existing field.
        let patch = json!([{"op": "add", "path": field, "value": value}]).to_string();
        let name = self.names.client_service();
        Fix::in_place(
            self.target.kubectl(&["patch", "service", name, "--type", "json", "--patch", &patch]),
        )
    }

    /// Some charts define a TLS port that nothing listens on, so one working AMQP port is enough.
    fn wrong_port(&self, service: &Service, ready: &[&BrokerPod]) -> Option<(String, Fix)> {
        let (pod, serving) = ready.iter().find_map(|pod| {
            let serving = self.answer_of(&pod.name)?.serving.as_ref()?;
            (!serving.amqp_ports.is_empty()).then_some((pod, serving))
        })?;

        let leads_somewhere = |port: &ServicePort| {
            let target = port.target();
            pod.object.spec.long_running_containers().any(|container| {
                let number = container.resolve_port(&target);
                if container.name == self.names.container {
                    serving.amqp_ports.iter().any(|open| open.to_string() == number)
                } else {
                    // A sidecar may be a proxy.
                    container.has_port(number)
                }
            })
        };

        let for_amqp: Vec<&ServicePort> = service
            .spec
            .ports
            .iter()
            .filter(|port| port.name.contains("amqp") || matches!(port.port, 5671 | 5672))
            .collect();
        let first = for_amqp.first()?;
        if for_amqp.iter().any(|port| leads_somewhere(port)) {
            return None;
        }

        let position = service.spec.ports.iter().position(|port| port.name == first.name)?;
        let open = serving.amqp_ports[0];
        let cause = format!(
            "its port {} targets {}, but the brokers listen on {open}",
            first.port,
            first.target()
        );
        Some((
            cause,
            self.patch_service(&format!("/spec/ports/{position}/targetPort"), &json!(open)),
        ))
    }
}
