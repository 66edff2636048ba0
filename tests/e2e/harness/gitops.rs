//! A real Argo CD or Flux for one test, from `tests/cluster/gitops`.

use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::{Value, json};

use super::environment::{cluster_script, has_program};
use super::namespace::Namespace;
use super::outage::BOOT;
use super::runner::Test;
use super::world::{NAME, World};

const APPLICATION: &str = "applications.argoproj.io";
const REFRESH: &str = "argocd.argoproj.io/refresh";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tool {
    /// Tracks its objects by the instance label, which volume claims have too.
    ArgoCd2,
    /// Tracks its objects by an annotation.
    ArgoCd3,
    Flux,
}

impl Tool {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::ArgoCd2 => "argo-cd-2",
            Self::ArgoCd3 => "argo-cd-3",
            Self::Flux => "flux",
        }
    }

    /// Marks the test as long, because it may have to build the tool, and skips it if the tool
    /// can't run here.
    pub(crate) fn needed_by(self, test: Test) -> Test {
        let builder = if self == Self::Flux { "go" } else { "micromamba" };
        test.long().on_test_cluster("ipv4").needs(builder, has_program(builder))
    }
}

/// A controller that can only deploy to one test's namespace. It runs until it's dropped.
pub(crate) struct Controller {
    /// Where its own objects are, such as Applications.
    pub(crate) namespace: Namespace,
    tool: Tool,
    _turn: Option<MutexGuard<'static, ()>>,
}

impl Controller {
    pub(crate) fn start(world: &World, tool: Tool) -> Self {
        Self { namespace: Namespace::new(tool.word()), tool, _turn: None }.launch(world)
    }

    /// Starts Argo CD in `argocd`, which mqctl's hints assume if it can't see the Application. Tests
    /// that need this namespace take turns.
    pub(crate) fn start_in_usual_namespace(world: &World, tool: Tool) -> Self {
        static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
        let turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
        Self { namespace: Namespace("argocd".to_owned()), tool, _turn: Some(turn) }.launch(world)
    }

    fn launch(self, world: &World) -> Self {
        // There's no time limit, because the first start builds the tool.
        let mut start = self.script("start");
        let ran = start.args([self.tool.word(), &world.namespace.0]).output().expect("it starts");
        assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
        self
    }

    fn script(&self, verb: &str) -> Command {
        let cluster = std::env::var("MQCTL_E2E_NAME").expect("tests/cluster/env sets it");
        let mut script = cluster_script("gitops");
        script.args(["--name", &cluster, verb, &self.namespace.0]);
        script
    }

    /// Adds a chart directory to the controller's Helm repository, and returns the repository's URL.
    pub(crate) fn publish(&self, chart: &str) -> String {
        World::run(self.script("publish").arg(chart)).expect(0).stdout.trim().to_owned()
    }

    /// Publishes the chart, and returns an Application for it with pruning and self-healing. Pass it
    /// to `namespace.apply`.
    pub(crate) fn application_for(&self, world: &World, chart: &str, values: &Value) -> Value {
        let about = std::fs::read(format!("{chart}/Chart.yaml")).expect("a chart directory");
        let about: Value = serde_yaml::from_slice(&about).expect("Chart.yaml is YAML");

        json!({
            "apiVersion": "argoproj.io/v1alpha1", "kind": "Application", "metadata": {"name": NAME},
            "spec": {
                "project": "default",
                "destination": {"server": "https://kubernetes.default.svc", "namespace": world.namespace.0},
                "syncPolicy": {"automated": {"prune": true, "selfHeal": true}},
                "source": {
                    "repoURL": self.publish(chart), "chart": about["name"], "targetRevision": about["version"],
                    "helm": {"valuesObject": values},
                },
            },
        })
    }

    /// Returns the live Application, or null.
    pub(crate) fn application(&self) -> Value {
        self.namespace.object(APPLICATION, NAME)
    }

    /// Hands the Application over to an `ApplicationSet` with the default settings.
    pub(crate) fn generate_application(&self) {
        let template = json!({"metadata": {"name": NAME}, "spec": self.application()["spec"]});
        self.namespace.apply(&[json!({
            "apiVersion": "argoproj.io/v1alpha1", "kind": "ApplicationSet", "metadata": {"name": "brokers"},
            "spec": {"generators": [{"list": {"elements": [{"cluster": "here"}]}}], "template": template},
        })]);

        self.namespace.until("the ApplicationSet owns the Application", BOOT, |_| {
            self.application()["metadata"]["ownerReferences"].is_array()
        });
    }

    /// Asks Argo CD to compare the release with its source now. It removes the request once it has.
    pub(crate) fn request_refresh(&self) {
        let request = json!({"metadata": {"annotations": {REFRESH: "normal"}}});
        self.namespace.patch(&format!("{APPLICATION}/{NAME}"), &request);
    }

    /// Waits for a new comparison that finds no difference. A suspended Application keeps its old
    /// status, so it never passes.
    #[track_caller]
    pub(crate) fn until_synced(&self) {
        self.request_refresh();
        self.namespace.until("the Application is synced", BOOT, |_| {
            let application = self.application();
            application["metadata"]["annotations"][REFRESH].is_null()
                && application["operation"].is_null()
                && application["status"]["sync"]["status"] == "Synced"
        });
    }
}

impl Drop for Controller {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let fields = "jsonpath={.items[*].status['conditions', 'resources']}";
            let kind = if self.tool == Tool::Flux { "helmreleases" } else { APPLICATION };
            let mut get = self.namespace.command(&["get", kind, "--output", fields]);
            println!("--- {kind} when the test failed\n{}", World::run(&mut get).stdout);
        }

        let stopped = World::run(&mut self.script("stop"));
        assert!(std::thread::panicking() || stopped.code == Some(0), "{}", stopped.summary());
    }
}
