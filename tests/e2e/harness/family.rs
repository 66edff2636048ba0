//! Each family's chart: a small look-alike, or the real public chart if it's in `MQCTL_E2E_CHARTS`.

use std::sync::Once;

use serde_json::{Value, json};

use crate::harness::environment::{
    BITNAMI_IMAGE, KHEPRI, MNESIA, OLD, add_images, image, public_charts, version,
};
use crate::harness::world::{NAME, World, merge};

/// Settings for a small Erlang VM. Without `+stbt u`, RabbitMQ would pin every broker's only
/// scheduler to the same core.
const SMALL: [(&str, &str); 2] = [
    (
        "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS",
        "+S 1:1 +stbt u +sbwt none +sbwtdcpu none +sbwtdio none",
    ),
    ("RABBITMQ_CTL_ERL_ARGS", "+S 1:1 +sbwt none"),
];
const LOOK_ALIKES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/charts");

/// A chart family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    Stable,
    Bitnami,
    /// With the keys and paths of versions before 9.0.0.
    Bitnami8,
    CloudPirates,
    Groundhog2k,
}

impl Family {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Stable => "stable",
            Self::Bitnami | Self::Bitnami8 => "bitnami",
            Self::CloudPirates => "cloudpirates",
            Self::Groundhog2k => "groundhog2k",
        }
    }

    /// Returns the tag that this family's tests run. The stable chart's probes only work with
    /// RabbitMQ 3.
    pub(crate) const fn tag(self) -> &'static str {
        if matches!(self, Self::Stable) { OLD } else { MNESIA }
    }

    pub(crate) fn look_alike(self) -> String {
        format!("{LOOK_ALIKES}/{}-like", self.word())
    }

    /// Returns the public chart's directory, if the suite is using it.
    fn public_chart(self) -> Option<String> {
        let has_one = self != Self::Bitnami8;
        public_charts().filter(|_| has_one).map(|dir| format!("{dir}/{}", self.word()))
    }

    /// Returns the repository and tag of an image that the chart can run. Two of the public charts
    /// need Bitnami's layout.
    pub(crate) fn image(self, tag: &str) -> (String, String) {
        let needs_layout =
            matches!(self, Self::Stable | Self::Bitnami) && self.public_chart().is_some();
        if needs_layout || tag == BITNAMI_IMAGE {
            ("bitnamilegacy/rabbitmq".to_owned(), version(tag).to_owned())
        } else {
            (image(), tag.to_owned())
        }
    }

    /// Sets the chart, image and values in the profile.
    pub(crate) fn set_chart(self, world: &mut World) {
        // Bitnami's images ended before this version, so only the look-alike can run it.
        if self == Self::Bitnami && world.has_version(KHEPRI) {
            world.set_field("/chart", json!({"ref": self.look_alike()}));
            world.set_field("/values", self.look_alike_values());
            return;
        }

        let chart = json!({"ref": self.chart(world)});
        let (repository, tag) = self.image(world.profile["image"]["tag"].as_str().expect("a tag"));
        if tag == BITNAMI_IMAGE {
            static IMPORT: Once = Once::new();
            IMPORT.call_once(|| add_images(&["chart-images"]));
        }

        world.set_field("/chart", chart);
        world.set_field("/image", json!({"repository": repository, "tag": tag}));
        world.set_field("/values", self.values());
    }

    /// Returns the chart directory. For an older version, only the version number differs.
    pub(crate) fn chart(self, world: &World) -> String {
        let newest = self.public_chart().unwrap_or_else(|| self.look_alike());
        if !matches!(self, Self::Bitnami8) {
            return newest;
        }

        let older = world.root().join("bitnami-8").display().to_string();
        let copied = std::process::Command::new("cp")
            .args(["-r", &newest, &older])
            .status()
            .expect("cp starts");
        assert!(copied.success(), "{newest} is copied");
        let about = format!("{older}/Chart.yaml");
        let text =
            std::fs::read_to_string(&about).expect("its Chart.yaml").replace("16.0.16", "8.32.2");
        std::fs::write(about, text).expect("another version");
        older
    }

    /// Returns the values for the chart that the suite runs.
    pub(crate) fn values(self) -> Value {
        let mut values = self.look_alike_values();
        if self.public_chart().is_some() {
            self.fit_test_cluster(&mut values);
        }
        values
    }

    /// Returns values for small Erlang VMs, fast probes and the suite's object names.
    pub(crate) fn look_alike_values(self) -> Value {
        let env = SMALL;
        let mut values = json!({
            "fullnameOverride": NAME, "readinessProbe": {"initialDelaySeconds": 15, "periodSeconds": 15},
            "resources": {"requests": {"cpu": "50m", "memory": "256Mi"}, "limits": {"memory": "512Mi"}},
        });
        let limit = "total_memory_available_override_value = 512MiB";
        match self {
            Self::Stable => {
                let env: std::collections::BTreeMap<_, _> = env.into_iter().collect();
                // With schedulers set, the chart defines the Erlang VM arguments twice, which Helm
                // 4 rejects.
                values["rabbitmq"] =
                    json!({"env": env, "extraConfiguration": limit, "maxAvailableSchedulers": 0});
            }
            Self::Bitnami | Self::Bitnami8 | Self::CloudPirates => {
                values["extraEnvVars"] = listed(env);
                if self != Self::CloudPirates {
                    values["extraConfiguration"] = json!(limit);
                }
            }
            Self::Groundhog2k => {
                values["env"] = listed(env);
                values["startupProbe"] =
                    json!({"initialDelaySeconds": 15, "periodSeconds": 10, "timeoutSeconds": 20});
                values["terminationGracePeriodSeconds"] = json!(40);
            }
        }
        if self == Self::Bitnami {
            // A profile with its own probe settings would keep the probe that logs in.
            values.as_object_mut().expect("a mapping").remove("readinessProbe");
        }
        values
    }

    /// Makes a public chart use the images that the nodes have, and gives its probes time on a busy
    /// machine.
    fn fit_test_cluster(self, values: &mut Value) {
        if self == Self::Bitnami {
            return;
        }
        values["readinessProbe"]["timeoutSeconds"] = json!(30);
        values["livenessProbe"] =
            json!({"initialDelaySeconds": 300, "periodSeconds": 60, "timeoutSeconds": 30});
        merge(values, self.for_test_nodes());
    }

    /// Returns the helper images and the file limit that a public chart needs on the test nodes.
    pub(crate) fn for_test_nodes(self) -> Value {
        match self {
            // The start command fails if this exceeds the node's hard limit.
            Self::Stable => json!({"rabbitmq": {"ulimitNofiles": "20000"}}),
            Self::CloudPirates => json!({
                "image": {"imagePullPolicy": "IfNotPresent"},
                "initContainer": {"image": {"tag": "1.37.0"}},
            }),
            Self::Groundhog2k => json!({"initImage": {"tag": "stable"}}),
            Self::Bitnami | Self::Bitnami8 => json!({}),
        }
    }
}

fn listed<const N: usize>(variables: [(&str, &str); N]) -> Value {
    variables.map(|(name, value)| json!({"name": name, "value": value})).into_iter().collect()
}
