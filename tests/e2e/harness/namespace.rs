//! One namespace as seen through kubectl. Tests check mqctl's output against it.

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::harness::running::polled;

/// The polling interval. Each kubectl process uses a tenth of a second of CPU time.
const PAUSE: Duration = Duration::from_secs(1);

/// Gives each test its own namespace, even if two have the same name.
static COUNT: AtomicUsize = AtomicUsize::new(0);

/// A test's namespace. It's deleted at the end, even if the test fails.
pub(crate) struct Namespace(pub(crate) String);

impl Namespace {
    /// Only picks the name. The namespace is created along with its user, or by mqctl.
    pub(crate) fn new(test: &str) -> Self {
        let fits = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
        let test: String = test.chars().map(fits).take(40).collect();
        let words: Vec<&str> = test.split('-').filter(|word| !word.is_empty()).collect();
        let number = COUNT.fetch_add(1, Ordering::SeqCst);
        Self(format!("e2e-{}-{}-{number}", words.join("-"), std::process::id()))
    }

    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        command.args(["--namespace", &self.0]).args(args).stdin(Stdio::null());
        command
    }

    /// Returns the output of kubectl, or fails the test.
    #[track_caller]
    pub(crate) fn kubectl(&self, args: &[&str]) -> String {
        let output = self.command(args).output().expect("kubectl starts");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "kubectl {args:?} failed: {stderr}");
        String::from_utf8(output.stdout).expect("kubectl prints UTF-8")
    }

    /// Creates or changes objects.
    pub(crate) fn apply(&self, objects: &[Value]) {
        let list = serde_json::json!({"apiVersion": "v1", "kind": "List", "items": objects});
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("objects.json");
        std::fs::write(&file, list.to_string()).expect("a file in it");
        self.kubectl(&["apply", "--filename", &file.display().to_string()]);
    }

    /// Returns the object, or null.
    pub(crate) fn object(&self, kind: &str, name: &str) -> Value {
        let text = self.kubectl(&["get", kind, name, "--ignore-not-found", "--output", "json"]);
        if text.trim().is_empty() {
            Value::Null
        } else {
            serde_json::from_str(&text).expect("kubectl prints JSON")
        }
    }

    /// Returns all objects of these kinds.
    #[track_caller]
    pub(crate) fn list(&self, kinds: &str) -> Vec<Value> {
        let text = self.kubectl(&["get", kinds, "--output", "json"]);
        let list: Value = serde_json::from_str(&text).expect("kubectl prints JSON");
        list["items"].as_array().cloned().expect("kubectl prints a list")
    }

    pub(crate) fn names(&self, kinds: &str) -> Vec<String> {
        let text = self.kubectl(&["get", kinds, "--output", "name"]);
        let mut names: Vec<String> = text.lines().map(str::to_owned).collect();
        names.sort();
        names
    }

    pub(crate) fn exists(&self) -> bool {
        !self
            .kubectl(&["get", "namespace", &self.0, "--ignore-not-found", "--output", "name"])
            .trim()
            .is_empty()
    }

    /// Returns each pod's name, UID and restart count. If they're unchanged, no pod was touched.
    pub(crate) fn pods(&self) -> Vec<(String, String, u64)> {
        let text = |pod: &Value, path: &str| {
            pod.pointer(path).and_then(Value::as_str).unwrap_or_default().to_owned()
        };
        let restarts = |pod: &Value| {
            pod.pointer("/status/containerStatuses/0/restartCount").and_then(Value::as_u64)
        };
        let one = |p: &Value| {
            (text(p, "/metadata/name"), text(p, "/metadata/uid"), restarts(p).unwrap_or(0))
        };
        let mut pods: Vec<_> = self.list("pods").iter().map(one).collect();
        pods.sort();
        pods
    }

    /// Returns each claim's UID and deletion time. If they're unchanged, no claim was deleted.
    pub(crate) fn claim_ids(&self) -> Vec<Value> {
        let id = |claim: &Value| {
            serde_json::json!([claim["metadata"]["uid"], claim["metadata"]["deletionTimestamp"]])
        };
        self.list("persistentvolumeclaims").iter().map(id).collect()
    }

    /// Returns a broker's log, which is empty until its container starts.
    pub(crate) fn log(&self, pod: &str) -> String {
        let printed = |args: &[&str]| {
            let output = self.command(args).output().expect("kubectl starts");
            String::from_utf8_lossy(&output.stdout).into_owned()
        };

        // The groundhog2k chart logs to a file.
        let console = printed(&["logs", pod]);
        if !console.contains("Logging: switching to") || console.contains("are now ACTIVE") {
            return console;
        }
        console + &printed(&["exec", pod, "--", "sh", "-c", "cat /var/log/rabbitmq/*.log"])
    }

    /// Changes an object with a JSON merge patch.
    #[track_caller]
    pub(crate) fn patch(&self, object: &str, patch: &Value) {
        self.kubectl(&["patch", object, "--type", "merge", "--patch", &patch.to_string()]);
    }

    /// Replaces the namespace's quota, and waits for Kubernetes to calculate its usage.
    #[track_caller]
    pub(crate) fn limit(&self, hard: &str) {
        self.kubectl(&["delete", "resourcequota", "limit", "--ignore-not-found"]);
        self.kubectl(&["create", "quota", "limit", "--hard", hard]);
        self.until("the quota is counted", Duration::from_secs(120), |namespace| {
            namespace.object("resourcequota", "limit")["status"]["used"].is_object()
        });
    }

    /// Runs a shell script in a broker's container.
    #[track_caller]
    pub(crate) fn shell(&self, pod: &str, script: &str) -> String {
        self.kubectl(&["exec", pod, "--", "sh", "-c", script])
    }

    /// Waits for a condition in the cluster, and returns how long it took.
    #[track_caller]
    pub(crate) fn until(
        &self,
        what: &str,
        limit: Duration,
        mut condition: impl FnMut(&Self) -> bool,
    ) -> Duration {
        let begun = Instant::now();
        let came = polled(limit, PAUSE, &mut || condition(self));
        assert!(
            came,
            "timed out after {} s waiting until: {what}\n{}",
            limit.as_secs(),
            self.describe()
        );
        begun.elapsed()
    }

    /// Describes the cluster for a failed test.
    fn describe(&self) -> String {
        let get = |args: &[&str]| self.command(args).output().map(|o| o.stdout).unwrap_or_default();
        let pods = get(&["get", "pods,statefulsets,persistentvolumeclaims", "--output", "wide"]);
        String::from_utf8_lossy(&pods).into_owned()
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("--- {} when the test failed\n{}", self.0, self.describe());
        }
        let quietly = |args: &[&str]| {
            self.command(args).stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok()
        };
        // Delete the namespace first so that no controller creates new pods. Then delete the pods,
        // skipping their long grace period.
        quietly(&["delete", "namespace", &self.0, "--ignore-not-found", "--wait=false"]);
        quietly(&["delete", "pods", "--all", "--grace-period", "1", "--wait=false"]);
    }
}

/// Waits until all of this run's namespaces are deleted. To save time, individual tests don't wait.
pub(crate) fn until_all_are_gone() {
    let mine = format!("-{}-", std::process::id());
    let left = || {
        let output =
            Command::new("kubectl").args(["get", "namespaces", "--output", "name"]).output();
        let names =
            output.map(|o| String::from_utf8_lossy(&o.stdout).into_owned()).unwrap_or_default();
        let names = names.lines().filter(|n| n.starts_with("namespace/e2e-") && n.contains(&mine));
        names.map(str::to_owned).collect::<Vec<_>>()
    };
    let gone = polled(Duration::from_secs(180), PAUSE, &mut || left().is_empty());
    assert!(gone, "namespaces that were never deleted: {:?}", left());
}
