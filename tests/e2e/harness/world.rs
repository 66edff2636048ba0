//! A test's environment: a namespace, a home directory, a working directory with a profile, and one
//! Helm version.
//!
//! mqctl and pasted commands run as an ordinary user: the namespace's `admin`, with a credential
//! plugin and the recommended kuberc. The test's own setup runs as the cluster administrator.

use std::cell::{Cell, OnceCell, RefCell};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::{Map, Value, json};
use tempfile::TempDir;

use crate::harness::environment::{Helm, KHEPRI, image, version};
use crate::harness::namespace::Namespace;
use crate::harness::remote::User;
use crate::harness::running::{RunResult, Running};
use crate::program;

/// The time limit for each command on a small, busy cluster.
const LIMIT: Duration = Duration::from_secs(600);

/// The release and profile name.
pub(crate) const NAME: &str = "mq";

pub(crate) struct World {
    pub(crate) namespace: Namespace,
    pub(crate) profile: Value,
    /// Overrides the user's kubeconfig.
    pub(crate) kubeconfig: Option<PathBuf>,
    /// Extra environment variables for every command.
    pub(crate) variables: Vec<(&'static str, String)>,
    user: OnceCell<User>,
    is_cluster_admin: Cell<bool>,
    dir: TempDir,
    helm: Helm,
    /// The name and duration of each mqctl command.
    took: RefCell<Vec<String>>,
}

impl World {
    /// Writes the profile and creates nothing in the cluster.
    pub(crate) fn new(test: &str, helm: Helm, tag: &str, replicas: u32) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        for name in ["bin", "home/.kube", "tmp", "work/profiles"] {
            std::fs::create_dir_all(dir.path().join(name)).expect("a subdirectory");
        }
        std::os::unix::fs::symlink(helm.program(), dir.path().join("bin/helm")).expect("a link");
        std::fs::write(dir.path().join("home/.kube/kuberc"), include_str!("../../remote/kuberc"))
            .expect("the kuberc");

        let namespace = Namespace::new(test);
        let profile = profile(&namespace.0, tag, replicas);
        let (variables, user, is_cluster_admin, took) = Default::default();
        let world = Self {
            namespace,
            profile,
            kubeconfig: None,
            variables,
            user,
            is_cluster_admin,
            dir,
            helm,
            took,
        };
        world.write_profile();
        world
    }

    /// Changes the profile on disk.
    pub(crate) fn set_field(&mut self, pointer: &str, value: Value) {
        let (parent, key) = pointer.rsplit_once('/').expect("a JSON pointer");
        self.profile.pointer_mut(parent).expect("a section of the profile")[key] = value;
        self.write_profile();
    }

    /// Adds fields to the profile on disk, like a user pasting in a hint.
    pub(crate) fn add_fields(&mut self, fields: Map<String, Value>) {
        self.read_profile();
        merge(&mut self.profile, Value::Object(fields));
        self.write_profile();
    }

    /// Reloads the profile after mqctl has written it.
    pub(crate) fn read_profile(&mut self) {
        let text = std::fs::read(self.work().join("profiles/mq.yaml")).expect("the profile");
        self.profile = serde_yaml::from_slice(&text).expect("the profile is YAML");
    }

    /// Makes the preStop hook wait for quorum longer than any test runs. An unwanted wait then
    /// shows up as a hang, so tests don't have to time it.
    pub(crate) fn with_patient_pre_stop_hook(mut self) -> Self {
        self.set_field("/values/preStop", json!({"limitSeconds": 540}));
        self
    }

    pub(crate) fn write_profile(&self) {
        // JSON is YAML.
        std::fs::write(self.work().join("profiles/mq.yaml"), self.profile.to_string())
            .expect("the profile");
    }

    pub(crate) fn root(&self) -> PathBuf {
        self.dir.path().to_owned()
    }

    pub(crate) fn work(&self) -> PathBuf {
        self.dir.path().join("work")
    }

    pub(crate) fn secrets_file(&self) -> PathBuf {
        self.work().join("profiles/mq.secrets.yaml")
    }

    /// Returns the directory that the built-in chart was extracted to.
    pub(crate) fn chart(&self) -> PathBuf {
        let dir = self.dir.path().join("home/.cache/mqctl/charts");
        let charts: Vec<PathBuf> = std::fs::read_dir(&dir)
            .expect("the cache")
            .map(|e| e.expect("an entry").path())
            .collect();
        assert_eq!(charts.len(), 1, "expected one chart and no leftovers: {charts:?}");
        charts[0].clone()
    }

    /// Returns the ordinary user. The first call creates it, along with the namespace.
    pub(crate) fn user(&self) -> &User {
        self.user.get_or_init(|| User::create(self, "admin"))
    }

    /// Runs later commands with all rights, and without the credential plugin. If no command has
    /// run yet, mqctl also gets to create the namespace.
    pub(crate) fn become_cluster_admin(&self) {
        self.is_cluster_admin.set(true);
    }

    pub(crate) fn become_ordinary_user(&self) {
        self.is_cluster_admin.set(false);
    }

    /// Prepares a program that the user runs.
    pub(crate) fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = self.in_environment(program);
        if let Some(file) = &self.kubeconfig {
            command.env("KUBECONFIG", file);
        } else if !self.is_cluster_admin.get() {
            command.env("KUBECONFIG", self.user().kubeconfig());
        }
        command
    }

    /// Prepares a program for the test's own setup, with all rights and no kubectl preferences.
    pub(crate) fn admin_command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = self.in_environment(program);
        command.env("KUBERC", "off");
        command
    }

    /// Returns a `PATH` with the test's Helm version first.
    pub(super) fn path(&self) -> String {
        format!("{}/bin:{}", self.dir.path().display(), std::env::var("PATH").unwrap_or_default())
    }

    fn in_environment(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        let (root, path) = (self.dir.path(), self.path());
        let foreign = |name: &String| {
            name.starts_with("MQCTL_") || name.starts_with("XDG_") || name == "NO_COLOR"
        };
        std::env::vars().map(|(name, _)| name).filter(foreign).for_each(|name| {
            command.env_remove(name);
        });
        command.env("PATH", path).env("HOME", root.join("home")).env("TMPDIR", root.join("tmp"));
        command.envs(self.variables.clone()).current_dir(self.work());
        command
    }

    /// Adds mqctl to `PATH` for scripts.
    pub(crate) fn link_mqctl(&self) {
        std::os::unix::fs::symlink(program::mqctl(), self.dir.path().join("bin/mqctl"))
            .expect("a link");
    }

    /// Runs a program to completion.
    #[track_caller]
    pub(crate) fn run(command: &mut Command) -> RunResult {
        Running::start(command).wait(LIMIT)
    }

    pub(crate) fn mqctl_command(&self, args: &[&str]) -> Command {
        let mut command = self.command(program::mqctl());
        command.args(args);
        command
    }

    /// Starts mqctl.
    pub(crate) fn start(&self, args: &[&str]) -> Running {
        Running::start(&mut self.mqctl_command(args))
    }

    /// Runs mqctl to completion.
    #[track_caller]
    pub(crate) fn mqctl(&self, args: &[&str]) -> RunResult {
        let ran = self.start(args).wait(LIMIT);
        self.took.borrow_mut().push(format!("{} {:.1}", args[0], ran.took.as_secs_f64()));
        ran
    }

    /// Returns the StatefulSet name. The test charts are set up to use the release name.
    pub(crate) fn stateful_set(&self) -> &'static str {
        let chart = &self.profile["chart"];
        if chart == "operator" || chart["ref"] == "operator" { "mq-server" } else { NAME }
    }

    /// Returns the names of the first three pods.
    pub(crate) fn pods(&self) -> [&'static str; 3] {
        if self.stateful_set() == NAME {
            ["mq-0", "mq-1", "mq-2"]
        } else {
            ["mq-server-0", "mq-server-1", "mq-server-2"]
        }
    }

    pub(crate) fn pod(&self, ordinal: u32) -> &'static str {
        [&self.pods()[..], &["mq-3", "mq-4"]].concat()[ordinal as usize]
    }

    /// Returns the broker pods that the profile asks for, up to five.
    pub(crate) fn brokers(&self) -> Vec<&'static str> {
        let replicas = self.profile["replicas"].as_u64().expect("the suite says how many");
        (0..u32::try_from(replicas).unwrap()).map(|ordinal| self.pod(ordinal)).collect()
    }

    /// Returns the name of a broker's volume claim.
    pub(crate) fn claim(&self, ordinal: u32) -> String {
        let template = if self.stateful_set() == NAME { "data" } else { "persistence" };
        format!("{template}-{}", self.pod(ordinal))
    }

    /// The journal's contents, or null.
    pub(crate) fn journal(&self) -> Value {
        let config_map = self.namespace.object("configmap", "mq-mqctl-journal");
        let content = config_map["data"]["journal.json"].as_str().unwrap_or_default();
        serde_json::from_str(content).unwrap_or_default()
    }

    /// Returns whether the brokers use Khepri after the install.
    pub(crate) fn is_on_khepri(&self) -> bool {
        self.has_version(KHEPRI)
    }

    /// Returns whether the profile has the same RabbitMQ version as this tag, ignoring the image
    /// variant.
    pub(crate) fn has_version(&self, tag: &str) -> bool {
        self.profile["image"]["tag"].as_str().is_some_and(|own| version(own) == version(tag))
    }

    #[track_caller]
    pub(crate) fn install(&self) -> RunResult {
        self.mqctl(&["install", NAME, "--yes", "-vv"]).expect(0)
    }

    #[track_caller]
    pub(crate) fn delete(&self) -> RunResult {
        self.mqctl(&["delete", NAME, "--yes", "-vv"]).expect(0)
    }

    #[track_caller]
    pub(crate) fn purge(&self) -> RunResult {
        self.mqctl(&["delete", NAME, "--purge", "--confirm", NAME, "-vv"]).expect(0)
    }

    /// Restores the real Helm after a Helm-less installation removed it.
    pub(crate) fn restore_helm(&self) {
        let link = self.dir.path().join("bin/helm");
        std::fs::remove_file(&link).expect("the link");
        std::os::unix::fs::symlink(self.helm.program(), link).expect("a link");
    }

    /// Runs Helm in the namespace. It may fail.
    pub(crate) fn helm(&self, args: &[&str]) -> RunResult {
        let program = self.dir.path().join("bin/helm");
        Running::start(
            self.admin_command(program).args(args).args(["--namespace", &self.namespace.0]),
        )
        .wait(LIMIT)
    }

    pub(crate) fn helm_word(&self) -> &'static str {
        self.helm.word()
    }

    /// Returns the status and revision of each release in the namespace.
    pub(crate) fn releases(&self) -> Vec<(String, String)> {
        let states = [
            "--deployed",
            "--failed",
            "--pending",
            "--uninstalling",
            "--uninstalled",
            "--superseded",
        ];
        let listed =
            self.helm(&[&["list", "--output", "json"], &states[..]].concat()).expect(0).json();
        let text = |release: &Value, key: &str| {
            release[key].as_str().expect("helm prints strings").to_owned()
        };
        listed
            .as_array()
            .expect("a list")
            .iter()
            .map(|r| (text(r, "status"), text(r, "revision")))
            .collect()
    }

    /// Returns the credentials from the profile and the Secret.
    #[track_caller]
    pub(crate) fn credentials(&self) -> Credentials {
        let shown = self
            .mqctl(&["credentials", "show", NAME, "--reveal", "--force", "-o", "json"])
            .expect(0)
            .json();
        Credentials { profile: shown["profile"].clone(), cluster: shown["cluster"].clone() }
    }

    /// Checks that `status` reports a healthy cluster with all members.
    #[track_caller]
    pub(crate) fn assert_healthy(&self) -> Value {
        let status = self.mqctl(&["status", NAME, "-o", "json"]).expect(0).json();
        assert_eq!(status["verdict"], "healthy", "{status:#}");
        assert_eq!(status["credentialsAgree"], true, "{status:#}");
        let replicas = self.profile["replicas"].as_u64().expect("the suite says how many");
        let nodes = status["nodes"].as_array().expect("nodes");
        assert_eq!(nodes.len() as u64, replicas, "{status:#}");
        let mut all: Vec<&Value> = nodes.iter().map(|node| &node["broker"]["node"]).collect();
        all.sort_by_key(|name| name.as_str());
        for node in nodes {
            for list in ["members", "up"] {
                let seen: Vec<&Value> =
                    node["broker"][list].as_array().into_iter().flatten().collect();
                assert_eq!(seen, all, "`{list}` of {}: {status:#}", node["pod"]);
            }
            assert_eq!(node["broker"]["login"], true, "{status:#}");
        }
        let releases = self.releases();
        assert!(releases.len() == 1 && releases[0].0 == "deployed", "{releases:?}");
        status
    }

    /// The ready messages that `status` counts. Queues only report them a few seconds after boot.
    #[track_caller]
    pub(crate) fn ready_messages(&self) -> Value {
        let mut ready = Value::Null;
        self.namespace.until("all queues report their messages", Duration::from_secs(60), |_| {
            ready = self.assert_healthy()["messages"]["ready"].take();
            !ready.is_null()
        });
        ready
    }

    /// Checks that a rejected command didn't change the cluster or any files.
    #[track_caller]
    pub(crate) fn assert_nothing_changed(&self) {
        if self.user.get().is_some() {
            let mut objects =
                self.namespace.names("statefulsets,services,secrets,configmaps,leases");
            objects.retain(|name| name != "configmap/kube-root-ca.crt");
            assert_eq!(objects, [""; 0], "objects were created");
        } else {
            assert!(!self.namespace.exists(), "namespace {} was created", self.namespace.0);
        }
        assert!(!self.secrets_file().exists(), "the secrets file was written");
    }
}

impl Drop for World {
    /// Prints how long the commands took.
    fn drop(&mut self) {
        println!("       {}: {}", self.namespace.0, self.took.borrow().join(", "));
    }
}

/// The output of `credentials show --reveal`. Only a failed test prints it, and its cluster is
/// temporary.
#[derive(Debug, PartialEq)]
pub(crate) struct Credentials {
    pub(crate) profile: Value,
    pub(crate) cluster: Value,
}

impl Credentials {
    pub(crate) fn password(&self) -> &str {
        self.profile["password"]["value"].as_str().expect("a password")
    }

    /// Checks that both places have the same credentials.
    #[track_caller]
    pub(crate) fn agree(self) -> Self {
        for key in ["erlangCookie", "password"] {
            assert!(
                self.profile[key]["value"].as_str().is_some_and(|text| text.len() == 32),
                "{self:?}"
            );
        }
        assert_eq!(self.profile, self.cluster);
        self
    }
}

/// Recursively merges one document into another.
pub(crate) fn merge(target: &mut Value, addition: Value) {
    match addition {
        Value::Object(fields) => {
            fields.into_iter().for_each(|(key, value)| merge(&mut target[key], value));
        }
        other => *target = other,
    }
}

/// Returns a profile for small pods, so that several clusters fit on two cores.
fn profile(namespace: &str, tag: &str, replicas: u32) -> Value {
    json!({
        "format": 1, "namespace": namespace, "replicas": replicas,
        "image": {"repository": image(), "tag": tag},
        "storage": {"size": "1Gi"},
        "values": {
            "erlangArguments": "+S 1:1 +stbt u +sbwt none +sbwtdcpu none +sbwtdio none",
            // Many tests stop brokers that a queue needs, and can't wait for the grace period.
            "preStop": {"limitSeconds": 60},
            "resources": {"requests": {"cpu": "50m", "memory": "256Mi"}, "limits": {"memory": "512Mi"}},
        },
        "timeouts": {"install": "8m", "boot": "8m"},
    })
}
