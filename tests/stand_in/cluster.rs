//! The cluster's objects and other files.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A Kubernetes object. Tests omit whatever they don't need.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Object {
    pub(crate) kind: String,
    pub(crate) metadata: Metadata,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) data: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) spec: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) status: Value,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Metadata {
    pub(crate) name: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) annotations: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) resource_version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) uid: Option<String>,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

impl Object {
    /// The items of a List, or the object itself.
    pub(crate) fn all_in(mut input: Value) -> Vec<Self> {
        let items = input.get_mut("items").map(Value::take);
        serde_json::from_value(items.unwrap_or_else(|| Value::Array(vec![input])))
            .unwrap_or_default()
    }

    /// Its file name, such as `pod.prodmq-0`.
    pub(crate) fn file(&self) -> String {
        format!("{}.{}", self.kind.to_lowercase(), self.metadata.name)
    }

    /// Sorts the keys, to match how tests write objects.
    pub(crate) fn json(&self) -> String {
        serde_json::to_value(self).unwrap().to_string()
    }
}

pub(crate) struct Cluster {
    world: PathBuf,
}

impl Cluster {
    pub(crate) fn of(world: &Path) -> Self {
        Self { world: world.to_owned() }
    }

    pub(crate) fn in_world(&self, file: &str) -> Option<String> {
        fs::read(self.world.join(file))
            .ok()
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    pub(crate) fn append_to_world(&self, file: &str, text: &str) {
        let mut file =
            fs::File::options().create(true).append(true).open(self.world.join(file)).unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    /// The sorted file names in the world's `dir` directory that start with `prefix`.
    pub(crate) fn files_in(&self, dir: &str, prefix: &str) -> Vec<String> {
        let entries = fs::read_dir(self.world.join(dir)).into_iter().flatten();
        let mut names: Vec<String> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.retain(|name| name.starts_with(prefix));
        names.sort();
        names
    }

    pub(crate) fn files(&self, prefix: &str) -> Vec<String> {
        self.files_in("cluster", prefix)
    }

    /// The raw file contents. Some tests write files that aren't objects.
    pub(crate) fn text(&self, file: &str) -> Option<String> {
        self.in_world(&format!("cluster/{file}"))
    }

    pub(crate) fn has(&self, file: &str) -> bool {
        self.world.join("cluster").join(file).exists()
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        fs::write(self.world.join("cluster").join(file), text).unwrap();
    }

    pub(crate) fn remove(&self, file: &str) {
        fs::remove_file(self.world.join("cluster").join(file)).ok();
    }

    pub(crate) fn json(&self, file: &str) -> Option<Value> {
        serde_json::from_str(&self.text(file)?).ok()
    }

    pub(crate) fn change_json(&self, file: &str, change: impl FnOnce(&mut Value)) {
        if let Some(mut value) = self.json(file) {
            change(&mut value);
            self.write(file, &value.to_string());
        }
    }

    pub(crate) fn object(&self, file: &str) -> Option<Object> {
        serde_json::from_str(&self.text(file)?).ok()
    }

    pub(crate) fn store(&self, object: &Object) {
        self.write(&object.file(), &object.json());
    }

    /// Returns whether the object exists.
    pub(crate) fn change(&self, file: &str, change: impl FnOnce(&mut Object)) -> bool {
        let Some(mut object) = self.object(file) else { return false };
        change(&mut object);
        self.write(file, &object.json());
        true
    }

    /// Creates a pod as the chart defines it.
    pub(crate) fn create_pod(&self, file: &str) {
        if let Some(pod) = self.held_pod(file).or_else(|| self.in_world(&format!("chart/{file}"))) {
            self.write(file, &pod);
        }
    }

    /// What the pod looks like instead, if the hold lists it and the test cares about that.
    pub(crate) fn held_pod(&self, file: &str) -> Option<String> {
        let pod = self.in_world(&format!("while-held.{file}"))?;
        let hold = self.object("configmap.prodmq-hold")?;
        hold.data.get("pods")?.lines().any(|name| file == format!("pod.{name}")).then_some(pod)
    }

    /// Makes all of the chart's pods ready, with brokers that respond to the probe.
    pub(crate) fn start_all_brokers(&self) {
        let pods = self.files_in("chart", "pod.");
        for pod in &pods {
            self.create_pod(pod);
        }

        for file in self.files("probe.") {
            let probe = self.text(&file).unwrap();
            if !probe.lines().any(|line| line.starts_with("mqctl {")) {
                self.write(&file, &format!("{probe}\n@@ vm\nmqctl {{\"running\":true}}\n@@ end\n"));
            }
        }

        for file in self.files("statefulset.") {
            self.change(&file, |set| set.status["readyReplicas"] = pods.len().into());
        }
    }
}
