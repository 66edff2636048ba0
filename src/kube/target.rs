//! The target of a run: the cluster, the namespace and the release.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};

use crate::system::process::{Remote, Retry};
use crate::text::Command;

/// The label that most charts put on their objects. Its value is the release name.
pub const INSTANCE: &str = "app.kubernetes.io/instance";

pub(crate) const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

/// The label with the release name on objects that mqctl creates itself. Earlier versions used
/// [`INSTANCE`] and the chart's release label instead.
pub(crate) const RELEASE: &str = "mqctl/release";

/// The cluster, namespace and release that a run operates on. They're resolved at startup and
/// passed to every child process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Target {
    #[serde(skip)]
    pub kubeconfig: Option<PathBuf>,
    /// The kube context; `None` inside a pod, where kubectl uses its service account.
    pub context: Option<String>,
    pub namespace: String,
    pub release: String,
    /// The StatefulSet name, which depends on the chart.
    #[serde(skip)]
    pub stateful_set: String,
    /// The label key that the chart puts on all its objects, with the release name as the value.
    #[serde(skip)]
    pub label: String,
    /// The label selector for the broker pods. It may match other pods in the release if the
    /// chart's pod labels are unknown.
    #[serde(skip)]
    pub broker_selector: String,
    /// The broker container name, which depends on the chart.
    #[serde(skip)]
    pub container: String,
    /// Whether the RabbitMQ Cluster Operator creates the StatefulSet from a RabbitmqCluster named
    /// after the release.
    #[serde(skip)]
    pub has_operator: bool,
    #[serde(skip)]
    pub origin: Origin,
    /// The pods that this run leaves out, because they're given up and held back. Empty for a run
    /// that may replace them.
    #[serde(skip)]
    pub given_up: Vec<String>,
}

/// How mqctl learned about a release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    #[default]
    Profile,
    /// From objects that Helm installed in the cluster.
    HelmRelease,
    /// From other objects in the cluster. mqctl never runs Helm for these.
    Objects,
}

impl Target {
    pub fn context_name(&self) -> &str {
        self.context.as_deref().unwrap_or("in-cluster")
    }

    pub(crate) fn remote(&self, retry: Retry) -> Remote {
        Remote { context: self.context.clone(), namespace: self.namespace.clone(), retry }
    }

    /// A kubectl command for the user to paste. It specifies this run's cluster and namespace, so
    /// it still works if the current context changes. kubectl ignores the namespace for
    /// cluster-wide objects.
    ///
    /// Each argument is one word, and is quoted if necessary.
    pub fn kubectl(&self, arguments: &[&str]) -> Command {
        self.command_line("kubectl", "--context", arguments)
    }

    /// A Helm command for the user to paste, for the same cluster and namespace as
    /// `kubectl`.
    pub fn helm(&self, arguments: &[&str]) -> Command {
        self.command_line("helm", "--kube-context", arguments)
    }

    /// Returns the kubectl command that runs a program in the broker's container, for the user to
    /// paste.
    pub fn exec(&self, pod: &str, command: &[&str]) -> Command {
        self.kubectl(&["exec", pod, "--container", &self.container, "--"]).args(command)
    }

    /// Returns the command that creates a Service for AMQP in front of all brokers.
    pub(crate) fn expose(&self, pod: &str, service: &str) -> Command {
        let name = format!("--name={service}");
        let selector = format!("--selector={}", self.broker_selector);
        self.kubectl(&["expose", "pod", pod, "--port=5672", &name, &selector])
    }

    fn command_line(&self, program: &str, context_flag: &str, arguments: &[&str]) -> Command {
        Command::new([program])
            .args(self.cluster_flags(context_flag))
            .args(["--namespace", &self.namespace])
            .args(arguments)
    }

    /// The flags that select the cluster. Helm and kubectl have different names for `context_flag`.
    pub(crate) fn cluster_flags(&self, context_flag: &str) -> Vec<String> {
        let mut flags = Vec::new();
        if let Some(file) = &self.kubeconfig {
            flags.extend(["--kubeconfig".to_owned(), file.display().to_string()]);
        }
        if let Some(context) = &self.context {
            flags.extend([context_flag.to_owned(), context.clone()]);
        }
        flags
    }

    /// Returns the first line of a report: the kube context, the namespace and the release.
    pub fn headline(&self) -> String {
        format!("{} / {} / {}", self.context_name(), self.namespace, self.release)
    }

    pub(crate) fn first_pod(&self) -> String {
        let mut pods = (0..=self.given_up.len()).map(|it| format!("{}-{it}", self.stateful_set));
        pods.find(|pod| !self.given_up.contains(pod)).unwrap_or_default()
    }

    pub(crate) fn has_given_up(&self) -> bool {
        !self.given_up.is_empty()
    }

    pub(crate) fn is_given_up_claim(&self, claim: &str) -> bool {
        self.given_up.iter().any(|pod| claim.ends_with(pod))
    }

    /// Returns the label selector for all of the chart's objects.
    pub fn selector(&self) -> String {
        format!("{}={}", self.label, self.release)
    }

    /// Returns whether the broker pods carry the release label. An external chart may label its
    /// pods differently, and in a release without a profile, other workloads may share the label.
    pub(crate) fn labels_pods(&self) -> bool {
        self.origin == Origin::Profile
            && self.broker_selector.split(',').any(|label| label == self.selector())
    }

    /// Returns the label selector for kubectl commands that change the broker pods.
    pub(crate) fn pod_selector(&self) -> String {
        if self.labels_pods() { self.selector() } else { self.broker_selector.clone() }
    }

    /// Returns the labels for objects that mqctl creates itself. They must not include the chart's:
    /// Argo CD 2 prunes anything with an Application's name in [`INSTANCE`] that isn't in Git.
    pub fn own_labels(&self) -> Value {
        json!({MANAGED_BY: "mqctl", RELEASE: self.release})
    }

    /// Returns the label selector for objects with [`Self::own_labels`].
    pub(crate) fn own_selector(&self) -> String {
        format!("{RELEASE}={}", self.release)
    }

    /// Returns the target as `CONTEXT/NAMESPACE/RELEASE`, for logs and scripts.
    pub fn path(&self) -> String {
        format!("{}/{}/{}", self.context_name(), self.namespace, self.release)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adds_cluster_and_namespace_to_commands() {
        let mut target = Target { namespace: "mq".to_owned(), ..Target::default() };
        assert_eq!(target.kubectl(&["get", "pods"]).to_string(), "kubectl --namespace mq get pods");

        target.context = Some("me@prod eu".to_owned());
        target.kubeconfig = Some("/etc/k".into());
        assert_eq!(
            [target.kubectl(&["get", "pods"]), target.helm(&["history", "q"])]
                .map(|command| command.to_string()),
            [
                "kubectl --kubeconfig /etc/k --context 'me@prod eu' --namespace mq get pods",
                "helm --kubeconfig /etc/k --kube-context 'me@prod eu' --namespace mq history q"
            ]
        );
    }

    #[test]
    fn prints_no_name_that_would_be_read_as_a_flag() {
        let target = Target { namespace: "mq".to_owned(), ..Target::default() };
        let delete = target.kubectl(&["delete", "pod", "--all"]).args(["--server=a b", "-s\n"]);
        assert_eq!(
            delete.to_string(),
            "kubectl --namespace mq delete pod INVALID-NAME INVALID-NAME INVALID-NAME"
        );
    }
}
