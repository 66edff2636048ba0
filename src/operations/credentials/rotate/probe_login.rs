//! Finds out from the StatefulSet whether the probes of the broker's container log in.
//!
//! What the probes do depends on the chart's version and values: `stable` and `bitnami` ask the
//! management API unless that plugin is off or definitions are loaded. A user may also have written
//! probes.

use crate::kube::objects::container::{Container, Probe, VolumeMount};
use crate::kube::objects::pod::PodSpec;

/// The password that a probe logs in with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProbeLogin {
    /// The Secret that contains the password.
    pub(crate) secret: String,
    pub(crate) delivery: PasswordDelivery,
}

/// How the container gets the password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PasswordDelivery {
    /// As a variable or a file that stays as it was when the container started.
    Variable,
    /// As a file with this path, which the kubelet updates when the Secret changes.
    File(String),
}

/// Returns the password that the probes log in with, found by the variables, files and scripts that
/// their commands use. `keys` are the keys under which a Secret can contain the password, and `own`
/// is mqctl's Secret. A password that the kubelet does not update takes precedence.
pub(crate) fn find_probe_login(
    pod: &PodSpec,
    container: &str,
    keys: &[&str],
    own: &str,
) -> Option<ProbeLogin> {
    let broker = pod.container(container)?;
    let probes = Probes::new(broker);

    let mut variables = broker.secret_variables();
    let mut files = password_files(pod, broker, keys);
    files.retain(|file| probes.read(&file.path));

    // If the container uses mqctl's Secret, passwords from other Secrets are not the broker's.
    let mounted = broker.volume_mounts.iter().flat_map(|mount| pod.secret_files(mount));
    let uses_own = mounted.chain(variables.clone()).any(|used| used.secret == own);
    if uses_own {
        variables.retain(|variable| variable.secret == own);
        files.retain(|file| file.secret == own);
    }

    let mut variable =
        variables.iter().find(|used| used.names_of(keys).iter().any(|name| probes.mention(name)));

    // mqctl cannot see what a script does, and assumes that it logs in if a variable contains a
    // password. A whole Secret counts only if it is mqctl's own, because the keys of other Secrets
    // are not known here.
    let runs_script =
        broker.volume_mounts.iter().any(|mount| is_config_map(pod, mount) && probes.run(mount));
    if variable.is_none() && runs_script {
        variable =
            variables.iter().find(|used| used.key.map_or(uses_own, |key| keys.contains(&key)));
    }

    let fixed_file = files.iter().find(|file| file.is_fixed).map(|file| file.secret);
    if let Some(secret) = variable.map(|used| used.secret).or(fixed_file) {
        return Some(ProbeLogin {
            secret: secret.to_owned(),
            delivery: PasswordDelivery::Variable,
        });
    }
    let file = files.into_iter().next()?;
    Some(ProbeLogin { secret: file.secret.to_owned(), delivery: PasswordDelivery::File(file.path) })
}

/// Returns whether a container of the pod sets the broker's password when it starts, as far as its
/// manifest shows it.
pub(crate) fn sets_password(pod: &PodSpec) -> bool {
    pod.all_containers().any(|container| {
        let hook = container.lifecycle.post_start.as_ref().map(Probe::command).unwrap_or_default();
        let commands = container.command() + &hook;
        commands.contains("change_password") || commands.contains("add_user")
    })
}

/// The commands of a container's probes.
struct Probes<'a> {
    commands: String,
    container: &'a Container,
}

impl<'a> Probes<'a> {
    fn new(container: &'a Container) -> Self {
        let probes =
            [&container.startup_probe, &container.liveness_probe, &container.readiness_probe];
        Self { commands: probes.into_iter().flatten().map(Probe::command).collect(), container }
    }

    /// Returns whether a command uses this variable, as in `$NAME`, `${NAME}` or `printenv NAME`. A
    /// longer name that contains it does not count.
    fn mention(&self, name: &str) -> bool {
        self.commands
            .split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .any(|word| word == name)
    }

    /// Returns whether a command names the mounted file, or a file in the mounted folder.
    fn run(&self, mount: &VolumeMount) -> bool {
        self.commands
            .split(|c: char| !c.is_ascii_alphanumeric() && !"/._-".contains(c))
            .any(|path| mount.contains(path))
    }

    /// Returns whether a command contains the path of this file, or uses a variable that contains
    /// it.
    fn read(&self, path: &str) -> bool {
        self.commands.contains(path)
            || self
                .container
                .env
                .iter()
                .any(|variable| variable.value() == Some(path) && self.mention(&variable.name))
    }
}

fn is_config_map(pod: &PodSpec, mount: &VolumeMount) -> bool {
    pod.volume(mount)
        .is_some_and(|volume| volume.sources().any(|source| source.config_map.is_some()))
}

struct PasswordFile<'a> {
    path: String,
    secret: &'a str,
    /// Whether the kubelet never updates the file, because it is mounted with `subPath`.
    is_fixed: bool,
}

fn password_files<'a>(
    pod: &'a PodSpec,
    container: &Container,
    keys: &[&str],
) -> Vec<PasswordFile<'a>> {
    let mut files = Vec::new();
    for mount in &container.volume_mounts {
        for used in pod.secret_files(mount) {
            for name in used.names_of(keys) {
                let path = match &mount.sub_path {
                    None => format!("{}/{name}", mount.path()),
                    Some(sub_path) if *sub_path == name => mount.path().to_owned(),
                    Some(_) => continue,
                };
                files.push(PasswordFile {
                    path,
                    secret: used.secret,
                    is_fixed: mount.sub_path.is_some(),
                });
            }
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::kube::objects::parse;

    const KEYS: [&str; 2] = ["rabbitmq-password", "password"];

    fn pod(probe: &str, env: &Value, mount: &Value, volume: &Value) -> PodSpec {
        parse(&json!({
            "containers": [{"name": "metrics"}, {
                "name": "rabbitmq", "env": env, "volumeMounts": [mount],
                "readinessProbe": {"exec": {"command": ["/bin/bash", "-ec", probe]}},
            }],
            "volumes": [volume],
        }))
        .unwrap()
    }

    fn by_variable(probe: &str, key: &str) -> Option<ProbeLogin> {
        let env = json!([{
            "name": "MQ_PASSWORD",
            "valueFrom": {"secretKeyRef": {"name": "mq", "key": key}},
        }]);
        find_probe_login(&pod(probe, &env, &json!({}), &json!({})), "rabbitmq", &KEYS, "mq")
    }

    #[test]
    fn finds_variables_in_shell_scripts() {
        let login = Some(ProbeLogin { secret: "mq".into(), delivery: PasswordDelivery::Variable });
        for probe in [
            "curl -f --user u:$MQ_PASSWORD 127.0.0.1:15672/api",
            "a \"${MQ_PASSWORD}\"",
            "p=$(printenv MQ_PASSWORD)",
        ] {
            assert_eq!(by_variable(probe, "rabbitmq-password"), login, "{probe}");
        }
    }

    #[test]
    fn ignores_other_variables() {
        assert_eq!(by_variable("rabbitmq-diagnostics -q ping", "password"), None);
        assert_eq!(by_variable("cat $MQ_PASSWORD_FILE; cat $OLD_MQ_PASSWORD", "password"), None);
        assert_eq!(by_variable("echo $MQ_PASSWORD", "rabbitmq-erlang-cookie"), None);
    }

    fn by_file(probe: &str, mount: &Value, source: &Value) -> Option<PasswordDelivery> {
        let env = json!([{"name": "PASSWORD_FILE", "value": "/run/mq/rabbitmq-password"}]);
        let mount = [mount, &json!({"name": "v"})]
            .into_iter()
            .flat_map(|part| part.as_object().unwrap().clone())
            .collect();
        let volume = json!({"name": "v", "projected": {"sources": [{"secret": source}]}});
        find_probe_login(&pod(probe, &env, &mount, &volume), "rabbitmq", &KEYS, "mq")
            .map(|login| login.delivery)
    }

    #[test]
    fn finds_a_password_file_by_path_or_variable() {
        let mount = json!({"mountPath": "/run/mq/"});
        let source = json!({"name": "mq"});
        let file = Some(PasswordDelivery::File("/run/mq/rabbitmq-password".into()));
        assert_eq!(
            by_file("curl --user u:$(< $PASSWORD_FILE) 127.0.0.1:15672", &mount, &source),
            file
        );
        assert_eq!(by_file("cat /run/mq/rabbitmq-password", &mount, &source), file);
        assert_eq!(by_file("cat /run/mq/tls.crt", &mount, &source), None);

        let items = json!({"name": "mq", "items": [{"key": "password", "path": "word"}]});
        assert_eq!(
            by_file("cat /run/mq/word", &mount, &items),
            Some(PasswordDelivery::File("/run/mq/word".into()))
        );
        assert_eq!(by_file("cat $PASSWORD_FILE", &mount, &items), None);
    }

    #[test]
    fn file_mounted_with_sub_path_is_not_updated() {
        let mount =
            json!({"mountPath": "/run/mq/rabbitmq-password", "subPath": "rabbitmq-password"});
        assert_eq!(
            by_file("cat $PASSWORD_FILE", &mount, &json!({"name": "mq"})),
            Some(PasswordDelivery::Variable)
        );
    }

    /// Returns the Secret for the login of a container with these variables, one probe and a
    /// mounted ConfigMap.
    fn scripted(probe: &str, env: &Value, sources: &Value) -> Option<String> {
        let mount = json!({"name": "v", "mountPath": "/scripts/"});
        let mut pod =
            pod(probe, env, &mount, &json!({"name": "v", "configMap": {"name": "mq-scripts"}}));
        pod.containers[1].env_from = parse(sources).unwrap();
        let login = find_probe_login(&pod, "rabbitmq", &KEYS, "mq")?;
        assert_eq!(login.delivery, PasswordDelivery::Variable);
        Some(login.secret)
    }

    fn variable(secret: &str, key: &str) -> Value {
        json!({"name": "ANY", "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}})
    }

    #[test]
    fn uses_all_keys_of_env_from() {
        let whole = |probe: &str, sources: Value| scripted(probe, &json!([]), &sources);
        let own = json!({"secretRef": {"name": "mq"}});
        let other = json!({"secretRef": {"name": "settings"}});
        assert_eq!(whole("curl -u u:$password 127.0.0.1", json!([own])).as_deref(), Some("mq"));
        assert_eq!(
            whole("curl -u u:$password 127.0.0.1", json!([other, own])).as_deref(),
            Some("mq")
        );
        assert_eq!(
            whole("curl -u u:$password 127.0.0.1", json!([other])).as_deref(),
            Some("settings")
        );
        assert_eq!(whole("rabbitmq-diagnostics -q ping", json!([own])), None);

        let prefixed = json!([{"prefix": "MQ_", "secretRef": {"name": "mq"}}]);
        assert_eq!(whole("curl -u u:$password 127.0.0.1", prefixed.clone()), None);
        assert_eq!(whole("curl -u u:${MQ_password} 127.0.0.1", prefixed).as_deref(), Some("mq"));
    }

    #[test]
    fn script_logs_in_with_a_password_variable() {
        let own = variable("mq", "password");
        let ldap = variable("ldap", "password");
        let none = json!([]);
        for probe in
            ["/scripts/probe.sh", "exec '/scripts/alive/probe.sh' -v", "sh /scripts/probe.sh; true"]
        {
            assert_eq!(
                scripted(probe, &json!([ldap, own]), &none).as_deref(),
                Some("mq"),
                "{probe}"
            );
            assert_eq!(
                scripted(probe, &json!([ldap]), &none).as_deref(),
                Some("ldap"),
                "it has no other: {probe}"
            );
            assert_eq!(
                scripted(probe, &none, &json!([{"secretRef": {"name": "mq"}}])).as_deref(),
                Some("mq")
            );
            assert_eq!(scripted(probe, &none, &json!([{"secretRef": {"name": "any"}}])), None);
            assert_eq!(
                scripted(probe, &json!([variable("mq", "rabbitmq-erlang-cookie")]), &none),
                None
            );
        }
        for probe in ["/opt/scripts/probe.sh", "/scriptsetter", "rabbitmq-diagnostics -q ping"] {
            assert_eq!(scripted(probe, &json!([own]), &none), None, "{probe}");
        }
    }

    #[test]
    fn finds_mounted_scripts() {
        let logs_in = |mount: Value, volume: Value| {
            let pod = pod("/bin/alive", &json!([variable("mq", "password")]), &mount, &volume);
            find_probe_login(&pod, "rabbitmq", &KEYS, "mq").is_some()
        };
        let mount = json!({"name": "v", "mountPath": "/bin/alive", "subPath": "alive.sh"});
        assert!(logs_in(mount.clone(), json!({"name": "v", "configMap": {"name": "mq"}})));
        assert!(logs_in(
            mount.clone(),
            json!({"name": "v", "projected": {"sources": [{"configMap": {"name": "mq"}}]}})
        ));
        assert!(!logs_in(mount, json!({"name": "v", "emptyDir": {}})));
    }
}
