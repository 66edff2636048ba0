//! What `doctor` finds in states recorded from real clusters.

use std::path::Path;

use mqctl::commands::doctor::page::{CodeFilter, Diagnosis};
use mqctl::diagnosis::doctor::snapshot::{Snapshot, SnapshotInput};
use mqctl::diagnosis::finding::Severity;
use mqctl::diagnosis::outage::evidence::read_brokers::{PodOutput, ProbeOutput};
use mqctl::error::code::ErrorCode;
use mqctl::kube::target;
use mqctl::kube::target::Target;
use mqctl::live::failed_read::{FailedRead, Read};
use mqctl::live::state::{ClusterState, Existence};
use mqctl::profile::Profile;
use mqctl::profile::Release;
use mqctl::rabbitmq::log::Logs;
use mqctl::system::secret::SecretStore;
use mqctl::system::timestamp::Timestamp;
use mqctl::{chart, profile};
use serde_json::{Value, json};

use crate::harness::world::World;

pub const DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/doctor");

/// A recorded state that a test can change.
pub struct Scenario {
    pub objects: Vec<Value>,
    pub release: Value,
    pub now: Timestamp,
    pub replicas: usize,
    /// The probe output, in pod order.
    pub probes: Vec<String>,
    pub logs: Vec<String>,
    pub previous: Vec<String>,
    /// A Lease held by another process.
    pub lease: Value,
}

pub fn recorded(name: &str) -> Scenario {
    let dir = Path::new(DIR).join(name);
    let text = |file: &str| std::fs::read_to_string(dir.join(file)).unwrap_or_default();
    let each = |ending: &str| (0..3).map(|n| text(&format!("rmq-{n}.{ending}"))).collect();

    // The recordings predate the chart's protection against a stale start.
    let mut objects: Vec<Value> = serde_json::from_str(&text("objects.json")).unwrap();
    for set in objects.iter_mut().filter(|object| object["kind"] == "StatefulSet") {
        let broker = &mut set["spec"]["template"]["spec"]["containers"][0];
        if broker["args"].is_null() {
            broker["args"] = json!(["sh", "/mqctl/scripts/start-broker.sh", "rabbitmq-server"]);
        }
    }

    Scenario {
        objects,
        release: json!({"revision": "1", "status": "deployed", "chart": "mqctl-rabbitmq-1.1.0", "updated": "2026-11-22 14:00:00.1 +0000 UTC"}),
        now: Timestamp::read(text("now").trim()).unwrap(),
        replicas: 3,
        probes: each("probe"),
        logs: each("log"),
        previous: each("previous"),
        lease: Value::Null,
    }
}

fn lines(logs: &[String]) -> String {
    let of_pod = |(n, log): (usize, &String)| -> String {
        let prefix = format!("[pod/rmq-{n}/rabbitmq] ");
        log.lines().flat_map(|line| [&prefix, line, "\n"]).collect()
    };
    logs.iter().enumerate().map(of_pod).collect()
}

impl Scenario {
    fn profile(&self) -> Profile {
        let text = format!("format: 1\nnamespace: rabbitmq\nreplicas: {}\n", self.replicas);
        profile::read(&text, Path::new("profiles/rmq.yaml")).unwrap()
    }

    pub fn object(&mut self, kind: &str, name: &str) -> &mut Value {
        let is = |o: &&mut Value| o["kind"] == kind && o["metadata"]["name"] == name;
        self.objects.iter_mut().find(is).unwrap()
    }

    pub fn pod(&mut self, n: usize) -> &mut Value {
        self.object("Pod", &format!("rmq-{n}"))
    }

    pub fn without(&mut self, kind: &str, name: &str) {
        self.objects.retain(|o| !(o["kind"] == kind && o["metadata"]["name"] == name));
    }

    /// Removes the pod and its probe output.
    pub fn gone(&mut self, n: usize) {
        self.without("Pod", &format!("rmq-{n}"));
        self.silent(n);
    }

    pub fn silent(&mut self, n: usize) {
        for texts in [&mut self.probes, &mut self.logs, &mut self.previous] {
            texts[n].clear();
        }
    }

    pub fn answers(&mut self, replace: &str, with: &str) {
        assert!(self.probes.iter().any(|probe| probe.contains(replace)), "{replace}");
        self.probes.iter_mut().for_each(|probe| *probe = probe.replace(replace, with));
    }

    /// Makes every broker report these queues.
    pub fn queues(&mut self, answer: &Value) {
        self.answers("\"impaired\":", &format!("\"impaired\":{answer},\"replaced\":"));
    }

    pub fn picture(&self) -> Snapshot {
        let profile = self.profile();
        let names = profile.names();
        let objects: Vec<Value> =
            self.objects.iter().chain([&self.lease]).filter(|o| !o.is_null()).cloned().collect();
        let said = |(pod, text): (&String, &String)| {
            let failure = FailedRead::new(Read::Broker(pod.clone()), "no such container");
            Some(ProbeOutput { text: text.clone(), failure })
        };
        let outputs = PodOutput {
            logs: Logs { current: lines(&self.logs), previous: lines(&self.previous) },
            failed: Vec::new(),
            probes: names.pods.iter().zip(&self.probes).map(said).collect(),
        };
        let release = Existence::read(serde_json::from_value(self.release.clone()).ok());
        let state =
            ClusterState { release, ..ClusterState::from_objects(&objects, &names).unwrap() };
        let target = Target {
            context: profile.context.clone(),
            namespace: profile.namespace.to_string(),
            release: "rmq".into(),
            container: names.container.clone(),
            ..Target::default()
        };
        let input = SnapshotInput { state, objects, outputs, now: self.now };
        Snapshot::new(input, &Release { profile, target, names }, &SecretStore::default())
    }

    /// Returns a fake cluster in this state, with the profile `rmq`.
    pub fn world(&self) -> World {
        let world = World::new();
        world.profile(
            "rmq",
            &format!("format: 1\nnamespace: rabbitmq\nreplicas: {}\n", self.replicas),
        );
        world.object("release", &self.release);
        for object in self.objects.iter().chain([&self.lease]).filter(|object| !object.is_null()) {
            let (kind, name) = (
                object["kind"].as_str().unwrap(),
                object["metadata"]["name"].as_str().unwrap_or("a"),
            );
            world.object(&format!("{}.{name}", kind.to_lowercase()), object);
        }
        for n in 0..3 {
            let of_pod =
                |logs: &[String]| lines(&[vec![String::new(); n], vec![logs[n].clone()]].concat());
            world.write(&format!("cluster/probe.rmq-{n}"), &self.probes[n]);
            world.write(&format!("cluster/log.rmq-{n}"), &of_pod(&self.logs));
            world.write(&format!("cluster/previous.rmq-{n}"), &of_pod(&self.previous));
        }
        world
    }

    pub fn page(&self) -> String {
        let target = Target {
            has_operator: false,
            origin: target::Origin::Profile,
            kubeconfig: None,
            context: Some("test".into()),
            namespace: "rabbitmq".into(),
            release: "rmq".into(),
            stateful_set: "rmq".into(),
            label: target::INSTANCE.to_owned(),
            broker_selector: String::new(),
            container: chart::CONTAINER.to_owned(),
        };
        let picture = self.picture();
        let page = Diagnosis::new(&target, &picture, &CodeFilter::default()).page();
        page.to_string()
    }

    /// Returns the codes of errors and warnings, including their consequences.
    pub fn codes(&self) -> Vec<ErrorCode> {
        let found = mqctl::diagnosis::doctor::rules::findings(&self.picture());
        let serious = found.into_iter().filter(|(_, finding)| finding.severity > Severity::Info);
        serious.map(|(_, finding)| finding.code).collect()
    }
}

#[test]
fn diagnoses_each_recorded_problem() {
    let mut settings = insta::Settings::clone_current();
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.bind(|| {
        for entry in std::fs::read_dir(DIR).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            insta::assert_snapshot!(format!("doctor-{name}"), recorded(&name).page());
        }
    });
}
