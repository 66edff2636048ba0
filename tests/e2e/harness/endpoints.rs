//! The pods behind the client Service after each change.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::harness::running::{Running, becomes};
use crate::harness::world::{NAME, World};

/// Watches the addresses of the Service with `kubectl get --watch`, which prints a line for each
/// change.
pub(crate) struct Served(Running);

type Pods = BTreeSet<String>;

impl Served {
    pub(crate) fn watch(world: &World) -> Self {
        let service = format!("kubernetes.io/service-name={NAME}");
        // With a jsonpath range, kubectl exits on the second object.
        let line = r#"go-template={{range .endpoints}}{{if .conditions.ready}}{{.targetRef.name}} {{end}}{{end}}{{"\n"}}"#;
        let args = ["get", "endpointslices", "--selector", &service, "--watch", "--output", line];
        Self(Running::start(&mut world.namespace.command(&args)))
    }

    /// Returns the available pods after each change.
    fn moments(&self) -> Vec<Pods> {
        let ready = |line: &str| line.split_whitespace().map(str::to_owned).collect();
        self.0.stdout().lines().map(ready).collect()
    }

    /// Waits until clients can reach all these pods.
    #[track_caller]
    pub(crate) fn until_all(&self, pods: &[&str]) {
        let complete = |moment: &Pods| pods.iter().all(|pod| moment.contains(*pod));
        let came = becomes(Duration::from_secs(60), || self.moments().last().is_some_and(complete));
        assert!(came, "not all are behind the Service:\n{}", self.0.stdout());
    }

    /// Checks that clients could reach the late pods only after another one, and never alone.
    #[track_caller]
    pub(crate) fn assert_others_first(&self, late: &[String]) {
        let moments = self.moments();
        let is_late = |pod: &String| late.contains(pod);
        let first = moments.iter().position(|moment| moment.iter().any(is_late)).expect("all came");
        let before = moments[..first].iter().any(|moment| !moment.is_empty());
        assert!(before, "no pod was behind the Service before {late:?}:\n{}", self.0.stdout());
        let alone = |moment: &Pods| !moment.is_empty() && moment.iter().all(is_late);
        assert!(
            !moments.iter().any(alone),
            "clients could reach only {late:?}:\n{}",
            self.0.stdout()
        );
    }
}
