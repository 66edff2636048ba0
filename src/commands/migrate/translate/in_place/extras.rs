//! Tells the user's variables, volumes and containers from the ones that only the old chart needs.

use std::path::Path;

use anyhow::Result;
use serde_json::{Value, json};

use super::workload::{ContainerSpec, Workload};
use super::{Drafter, NEEDS_OLD_IMAGE, UNSUPPORTED};
use crate::chart;
use crate::kube::objects;
use crate::kube::objects::container::{Container, VolumeMount};

/// Prefixes of the variables for things that the built-in chart does its own way, or that are also
/// in rabbitmq.conf or on the volumes.
const CHART_VARIABLES: &[&str] = &[
    "BITNAMI_",
    "K8S_",
    "MY_POD_",
    "RABBITMQ_ADVANCED_CONFIG_FILE",
    "RABBITMQ_CLUSTER_REBALANCE",
    "RABBITMQ_COMMUNITY_PLUGINS",
    "RABBITMQ_DEFAULT_PASS",
    "RABBITMQ_DEFAULT_USER",
    "RABBITMQ_DEFINITIONS_FILE",
    "RABBITMQ_ENABLED_PLUGINS",
    "RABBITMQ_ERL_COOKIE",
    "RABBITMQ_FEATURE_FLAGS",
    "RABBITMQ_FORCE_BOOT",
    "RABBITMQ_LDAP_",
    "RABBITMQ_LOAD_DEFINITIONS",
    "RABBITMQ_LOGS",
    "RABBITMQ_MNESIA_",
    "RABBITMQ_NODENAME",
    "RABBITMQ_NODE_NAME",
    "RABBITMQ_PASSWORD",
    "RABBITMQ_PLUGINS",
    "RABBITMQ_SECURE_PASSWORD",
    "RABBITMQ_ULIMIT_NOFILES",
    "RABBITMQ_UPDATE_PASSWORD",
    "RABBITMQ_USERNAME",
    "RABBITMQ_USE_LONGNAME",
];

/// Prefixes of the variables that RabbitMQ reads. Bitnami's scripts read the other `RABBITMQ_` ones.
const SERVER_VARIABLES: [&str; 6] = [
    "RABBITMQ_DEFAULT_VHOST",
    "RABBITMQ_DIST",
    "RABBITMQ_IO_THREAD_POOL_SIZE",
    "RABBITMQ_MAX_NUMBER_OF_",
    "RABBITMQ_SCHEDULER_BIND_TYPE",
    "RABBITMQ_SERVER_",
];

/// The least that the built-in chart asks the node for. Source: its `start-broker.sh`.
const OPEN_FILES: u64 = 65536;

const ERLANG_ARGUMENTS: &str = "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS";

/// Where the old charts mount scratch space, credentials and probe scripts.
const CHART_MOUNTS: [&str; 8] = [
    "/opt/bitnami/rabbitmq/.rabbitmq",
    "/opt/bitnami/rabbitmq/plugins",
    "/opt/bitnami/rabbitmq/secrets",
    "/opt/bitnami/rabbitmq/var/lib/rabbitmq",
    "/opt/bitnami/rabbitmq/var/log/rabbitmq",
    "/tmp",
    "/usr/local/sbin/rabbitmq-api-check",
    "/usr/local/sbin/rabbitmq-health-check",
];

const CONFIGURATION_DIRS: [&str; 4] = [
    "/bitnami/rabbitmq/conf",
    "/etc/rabbitmq",
    "/opt/bitnami/rabbitmq/conf",
    "/opt/bitnami/rabbitmq/etc/rabbitmq",
];

const CERTIFICATE_DIR: &str = "/opt/bitnami/rabbitmq/certs";

/// Directories that mean nothing to the official image.
const IMAGE_DIRS: [&str; 3] = ["/bitnami", "/docker-entrypoint-initdb.d", "/opt/bitnami"];

const CHART_INIT_CONTAINERS: [&str; 2] = ["prepare-plugins-dir", "volume-permissions"];

/// The built-in chart's volumes, apart from the one for the data.
const TAKEN_VOLUME_NAMES: [&str; 9] =
    ["config", "credentials", "hold", "home", "pod", "scratch", "scripts", "streams", "tls"];

impl Drafter<'_> {
    pub(super) fn variables(&mut self) {
        let Workload { broker, broker_spec, .. } = self.workload;
        self.carry("values.extraEnvFrom", &broker_spec.env_from);
        if broker.variable("RABBITMQ_LOGS").is_some_and(|file| file != "-") {
            self.note("the brokers will log to the console instead of a file");
        }
        let open_files = broker.variable("RABBITMQ_ULIMIT_NOFILES").and_then(|it| it.parse().ok());
        if let Some(limit) = open_files.filter(|limit: &u64| *limit > OPEN_FILES) {
            self.warn(&format!("the open-files limit may drop from {limit} to {OPEN_FILES}"));
        }
        if broker.variable("RABBITMQ_LOAD_DEFINITIONS") == Some("yes") {
            self.note("on blank volumes, only the users in your definitions file will exist");
        }

        // Go backward, because the last duplicate wins, and a variable can refer to earlier ones.
        let mut seen = Vec::new();
        let mut kept = Vec::new();
        for (variable, written) in broker.env.iter().zip(&broker_spec.env).rev() {
            let name = variable.name.as_str();
            let is_among = |prefixes: &[&str]| prefixes.iter().any(|it| name.starts_with(it));
            let is_used = self.carried.contains(&format!("$({name})"));
            if seen.contains(&name) || name == "HOME" || (is_among(CHART_VARIABLES) && !is_used) {
                continue;
            }
            seen.push(name);

            let what = format!("variable `{name}`");
            let value = variable.value().unwrap_or_default();
            let is_for_scripts = name.starts_with("RABBITMQ_") && !is_among(&SERVER_VARIABLES);
            if name == "RABBITMQ_CTL_ERL_ARGS" {
                self.note(&format!("the built-in chart sets its own {what}"));
            } else if (is_for_scripts && !is_used) || self.needs_old_image(value) {
                self.leave_behind(&what, NEEDS_OLD_IMAGE);
            } else if name == ERLANG_ARGUMENTS && variable.value().is_some() {
                self.erlang_arguments(&what, value);
            } else if let Some(Value::Array(vetted)) =
                self.vet(&what, "values.extraEnv", &json!([written]))
            {
                kept.extend(vetted);
            }
        }

        kept.reverse();
        if !kept.is_empty() {
            self.set("values.extraEnv", kept);
        }
    }

    fn erlang_arguments(&mut self, what: &str, arguments: &str) {
        let arguments = arguments.replace("$(MY_POD_NAME)", "$(MQCTL_POD_NAME)");
        if arguments.contains("-proto_dist") {
            let why = "the built-in chart detects IPv6, and has `tls.betweenNodes` for encryption";
            self.leave_behind(what, why);
        } else if arguments.replace("$(MQCTL_POD_NAME)", "").contains("$(") {
            self.leave_behind(what, "`erlangArguments` can't refer to other variables");
        } else {
            self.carry("values.erlangArguments", &json!(arguments));
        }
    }

    /// Whether the text names a file that the new pods won't have.
    pub(super) fn needs_old_image(&self, text: &str) -> bool {
        let mounts = &self.workload.broker.volume_mounts;
        let is_mounted = |path| mounts.iter().any(|it| it.contains(path) && !self.is_replaced(it));

        let mut words = text.split(|c: char| c.is_whitespace() || "\"':=,".contains(c));
        words.any(|word| is_under(word, &IMAGE_DIRS) && !is_mounted(word))
    }

    /// Whether the built-in chart has its own equivalent of one of the broker's mounts.
    fn is_replaced(&self, mount: &VolumeMount) -> bool {
        mount.path() == self.source.old.names.volume
            || CHART_MOUNTS.contains(&mount.path())
            || is_configuration(mount)
    }

    pub(super) fn mounts(&mut self) {
        let Workload { broker, broker_spec, .. } = self.workload;
        for (mount, written) in broker.volume_mounts.iter().zip(&broker_spec.volume_mounts) {
            let path = mount.path();
            let is_used = self.carried.contains(path);
            if self.is_replaced(mount) || (path == CERTIFICATE_DIR && !is_used) {
                continue;
            }

            let what = format!("the mount at `{path}`");
            if is_under(path, &IMAGE_DIRS) && !is_used {
                self.leave_behind(&what, NEEDS_OLD_IMAGE);
            } else if let Some(mount) = self.carry_volume(&what, mount, written) {
                self.extend(&what, "values.extraVolumeMounts", &json!([mount]));
            }
        }
    }

    /// Adds the volume for a mount, and returns the mount for the new pods.
    fn carry_volume(&mut self, what: &str, mount: &VolumeMount, written: &Value) -> Option<Value> {
        if mount.name == self.source.old.names.claim_template() {
            return Some(written.clone());
        }
        let Some(mut volume) = self.workload.volume(&mount.name).cloned() else {
            self.leave_behind(what, UNSUPPORTED);
            return None;
        };

        let mut written = written.clone();
        if TAKEN_VOLUME_NAMES.contains(&mount.name.as_str()) {
            for named in [&mut volume, &mut written] {
                chart::set(named, &["name"], format!("extra-{}", mount.name).into());
            }
        }

        let added = chart::find_in(&self.fields, &["values", "extraVolumes"]);
        let mut added = added.and_then(Value::as_array).into_iter().flatten();
        let is_present = added.any(|other| other["name"] == volume["name"])
            || self.extend(what, "values.extraVolumes", &json!([volume]));
        is_present.then_some(written)
    }

    pub(super) fn other_containers(&mut self) -> Result<()> {
        for container in &self.workload.pod.init_containers {
            self.other_container("values.initContainers", container)?;
        }
        for container in &self.workload.pod.containers {
            self.other_container("values.sidecars", container)?;
        }
        Ok(())
    }

    fn other_container(&mut self, path: &str, written: &Value) -> Result<()> {
        let broker = &self.workload.broker;
        let container: Container = objects::read(written)?;
        let spec: ContainerSpec = objects::read(written)?;
        if container.name == broker.name || CHART_INIT_CONTAINERS.contains(&container.name.as_str())
        {
            return Ok(());
        }

        let what = format!("container `{}`", container.name);
        if container.image == broker.image
            || container.volume_mounts.iter().any(|mount| self.shares_old_files(mount))
        {
            self.leave_behind(&what, NEEDS_OLD_IMAGE);
            return Ok(());
        }

        let mut mounts = Vec::new();
        for (mount, written) in container.volume_mounts.iter().zip(&spec.volume_mounts) {
            let Some(mount) = self.carry_volume(&what, mount, written) else { return Ok(()) };
            mounts.push(mount);
        }

        // The chart's defaults would add a memory limit and a read-only file system.
        let mut new = json!({"resources": {}, "securityContext": {}});
        for (key, value) in written.as_object().into_iter().flatten() {
            new[key] = if key == "volumeMounts" { json!(mounts) } else { value.clone() };
        }
        if spec.security_context.run_as_user == Some(0) {
            chart::set(&mut new, &["securityContext", "runAsNonRoot"], false.into());
        }

        self.extend(&what, path, &json!([new]));
        Ok(())
    }

    /// Whether another container uses a directory of the old broker's, such as its logs or plugins.
    fn shares_old_files(&self, mount: &VolumeMount) -> bool {
        self.workload.broker.volume_mounts.iter().any(|own| {
            let overlaps = own.name == mount.name
                && (mount.sub_path.is_none() || own.sub_path == mount.sub_path);
            let still_works = own.path() == "/tmp" || own.path() == self.source.old.names.volume;
            overlaps && self.is_replaced(own) && !still_works
        })
    }
}

pub(super) fn is_configuration(mount: &VolumeMount) -> bool {
    is_under(mount.path(), &CONFIGURATION_DIRS)
}

fn is_under(path: &str, dirs: &[&str]) -> bool {
    dirs.iter().any(|dir| Path::new(path).starts_with(dir))
}
