//! The small test charts: one for each family, and one of no known family.

use serde_json::{Value, json};

use crate::world::{NAME, World};

/// Settings for a small Erlang VM.
const SMALL: [(&str, &str); 2] = [
    ("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"),
    ("RABBITMQ_CTL_ERL_ARGS", "+S 1:1 +sbwt none"),
];
pub(crate) const CHARTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/charts");

/// The family of a small test chart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Family {
    Stable,
    Bitnami,
    /// With the keys and paths of versions before 9.0.0.
    Bitnami8,
    CloudPirates,
    Groundhog2k,
    /// A chart of no known family. The profile describes it, and its probes log in.
    Custom,
}

impl Family {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Stable => "stable",
            Self::Bitnami | Self::Bitnami8 => "bitnami",
            Self::CloudPirates => "cloudpirates",
            Self::Groundhog2k => "groundhog2k",
            Self::Custom => "custom",
        }
    }

    /// Sets the chart in the profile.
    pub(crate) fn set_chart(self, world: &mut World) {
        let chart = match self {
            Self::Custom => custom_chart(&BY_SECRET),
            known => json!({"ref": known.chart(world)}),
        };
        world.set_field("/chart", chart);
        world.set_field("/values", self.values());
    }

    /// Returns the folder of the chart. For an older version, only the version number differs.
    pub(crate) fn chart(self, world: &World) -> String {
        let newest = format!("{CHARTS}/{}-like", self.word());
        if !matches!(self, Self::Bitnami8) {
            return newest;
        }
        let older = world.root().join("bitnami-8").display().to_string();
        let copied = std::process::Command::new("cp").args(["-r", &newest, &older]).status().expect("cp starts");
        assert!(copied.success(), "{newest} is copied");
        let about = format!("{older}/Chart.yaml");
        let text = std::fs::read_to_string(&about).expect("its Chart.yaml").replace("16.0.16", "8.32.2");
        std::fs::write(about, text).expect("another version");
        older
    }

    /// Returns the setting for parallel pods and its value, if the profile must contain it.
    pub(crate) fn line(self) -> Option<(&'static str, &'static str, Value)> {
        match self {
            Self::Stable => {
                Some(("values: {podManagementPolicy: Parallel}", "/values/podManagementPolicy", json!("Parallel")))
            }
            Self::Custom => Some(("values: {pods: {policy: Parallel}}", "/values/pods", json!({"policy": "Parallel"}))),
            Self::Bitnami | Self::Bitnami8 | Self::CloudPirates | Self::Groundhog2k => None,
        }
    }

    /// Returns the value that enables the force boot of the chart.
    pub(crate) fn force_boot(self) -> Option<&'static str> {
        match self {
            Self::Stable => Some("forceBoot.enabled"),
            Self::Bitnami | Self::Bitnami8 | Self::Groundhog2k => Some("clustering.forceBoot"),
            Self::Custom => Some("recovery.force"),
            Self::CloudPirates => None,
        }
    }

    /// Returns the value for environment variables of the broker.
    pub(crate) fn variables(self) -> &'static str {
        match self {
            Self::Stable => "/values/rabbitmq/env",
            Self::Bitnami | Self::Bitnami8 | Self::CloudPirates => "/values/extraEnvVars",
            Self::Groundhog2k | Self::Custom => "/values/env",
        }
    }

    /// Returns whether the probes read the password from an environment variable.
    pub(crate) fn restarts_for_a_password(self) -> bool {
        matches!(self, Self::Stable | Self::Custom)
    }

    /// Returns the parent folder of the data folders.
    pub(crate) fn base(self) -> &'static str {
        match self {
            Self::Stable => "/opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia",
            Self::Bitnami => "/opt/bitnami/rabbitmq/.rabbitmq/mnesia",
            Self::Bitnami8 => "/bitnami/rabbitmq/mnesia",
            Self::CloudPirates | Self::Groundhog2k => "/var/lib/rabbitmq/mnesia",
            Self::Custom => "/data/nodes",
        }
    }

    /// Returns values for small Erlang VMs and fast probes, with the object names of the suite.
    pub(crate) fn values(self) -> Value {
        let env = SMALL;
        let mut values = json!({
            "fullnameOverride": NAME, "readinessProbe": {"initialDelaySeconds": 5, "periodSeconds": 10},
            "resources": {"requests": {"cpu": "50m", "memory": "256Mi"}, "limits": {"memory": "512Mi"}},
        });
        let limit = "total_memory_available_override_value = 512MiB";
        match self {
            Self::Stable => {
                let env: std::collections::BTreeMap<_, _> = env.into_iter().collect();
                values["rabbitmq"] = json!({"env": env, "extraConfiguration": limit});
            }
            Self::Bitnami | Self::Bitnami8 | Self::CloudPirates => {
                values["extraEnvVars"] = listed(env);
                if self != Self::CloudPirates {
                    values["extraConfiguration"] = json!(limit);
                }
            }
            Self::Groundhog2k => {
                values["env"] = listed(env);
                values["startupProbe"] = json!({"initialDelaySeconds": 5, "periodSeconds": 5, "timeoutSeconds": 20});
                values["terminationGracePeriodSeconds"] = json!(40);
            }
            Self::Custom => return custom_values(),
        }
        values
    }
}

fn listed<const N: usize>(variables: [(&str, &str); N]) -> Value {
    variables.map(|(name, value)| json!({"name": name, "value": value})).into_iter().collect()
}

/// The values that pass the secrets to the chart of no known family.
pub(crate) const BY_SECRET: [(&str, &str); 2] = [("passwordSecret", "login.secret"), ("cookieSecret", "login.secret")];
pub(crate) const BY_VALUE: [(&str, &str); 2] = [("password", "login.password"), ("erlangCookie", "login.cookie")];

/// The chart of no family, with the values that the profile names.
pub(crate) fn custom_chart(secrets: &[(&str, &str)]) -> Value {
    let mut keys = json!({
        "replicas": "nodes", "image": "image", "storageClass": "disk.class", "storageSize": "disk.size",
        "username": "login.name", "forceBoot": "recovery.force", "podManagementPolicy": "pods.policy",
    });
    for (key, value) in secrets {
        keys[key] = json!(value);
    }
    json!({"ref": format!("{CHARTS}/custom-like"), "version": "1.2.0", "dialect": "custom", "custom": {"keys": keys}})
}

pub(crate) fn custom_values() -> Value {
    json!({
        "name": NAME, "asks": "login", "env": SMALL.into_iter().collect::<std::collections::BTreeMap<_, _>>(),
        "readinessProbe": {"initialDelaySeconds": 5, "periodSeconds": 10},
        "resources": {"requests": {"cpu": "50m", "memory": "256Mi"}, "limits": {"memory": "512Mi"}},
    })
}
