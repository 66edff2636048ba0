//! Helm responses and objects for plain Helm releases from two chart families.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::{Value, json};

use crate::charts::external::{CHARTS, release};
use crate::harness::objects::{self, COOKIE, PASSWORD, base64};
use crate::harness::world::{SECRETS_FILE, World};

pub const FILE: &str = "work/profiles/prodmq.yaml";
pub const SECRET: &str = "cluster/secret.prodmq-mqctl-credentials";
/// The arguments that import the release with the `stable` look-alike chart.
pub const STABLE: [&str; 7] =
    ["init", "prodmq", "--from-release", "prodmq", "--chart", "./charts/stable-like", "--yes"];

/// The differences between the two families.
pub struct Family {
    pub chart: &'static str,
    pub version: &'static str,
    password: &'static str,
    cookie: &'static str,
    /// The values passed to `helm install --set`.
    pub given: Value,
}

pub fn stable() -> Family {
    Family {
        chart: "stable",
        version: "6.18.2",
        password: "RABBITMQ_DEFAULT_PASS",
        cookie: "RABBITMQ_ERL_COOKIE",
        given: json!({
            "fullnameOverride": "prodmq", "replicas": 3, "image": {"tag": "4.3.8-management", "debug": true},
            "rabbitmq": {"password": PASSWORD, "erlangCookie": COOKIE, "plugins": "rabbitmq_management"},
            "persistence": {"size": "8Gi"}, "service": {"type": "LoadBalancer"},
        }),
    }
}

pub fn bitnami() -> Family {
    Family {
        chart: "bitnami",
        version: "16.0.16",
        password: "RABBITMQ_PASSWORD",
        cookie: "RABBITMQ_ERL_COOKIE",
        given: json!({
            "fullnameOverride": "prodmq", "replicaCount": 3, "global": {"security": {"allowInsecureImages": true}},
            "auth": {"username": "user", "password": PASSWORD, "erlangCookie": COOKIE, "updatePassword": false},
            "persistence": {"storageClass": "standard"}, "extraConfiguration": "heartbeat = 60\nvm = 1\n",
        }),
    }
}

/// Returns a family whose chart takes all credentials as values and has no Secret.
pub fn groundhog2k(user: &Value) -> Family {
    Family {
        chart: "groundhog2k",
        version: "2.3.6",
        password: "RABBITMQ_DEFAULT_PASS",
        cookie: "ERLANG_COOKIE",
        given: json!({
            "fullnameOverride": "prodmq", "replicaCount": 3, "k8sPeerDiscoveryPlugin": {"enabled": true},
            "authentication": {"user": user, "password": {"value": PASSWORD}, "erlangCookie": {"value": COOKIE}},
            "storage": {"requestedSize": "8Gi"},
        }),
    }
}

impl Family {
    /// Returns the values, including the relevant chart defaults.
    fn all(&self) -> Value {
        let mut all = self.given.clone();
        match self.chart {
            "stable" => all["rabbitmq"]["username"] = "user".into(),
            "groundhog2k" => {}
            _ => all["clustering"] = json!({"forceBoot": false}),
        }
        all
    }

    /// Returns a pod template that takes both secrets from this Secret.
    pub fn template(&self, secret: &str) -> Value {
        let taken = |name: &str, key: &str| json!({"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}});
        let env = [
            taken(self.password, "rabbitmq-password"),
            taken(self.cookie, "rabbitmq-erlang-cookie"),
        ];
        let dir = match self.chart {
            "stable" => "/opt/bitnami/rabbitmq/var/lib/rabbitmq",
            "bitnami" => "/opt/bitnami/rabbitmq/.rabbitmq/mnesia",
            _ => "/var/lib/rabbitmq",
        };
        let broker = json!({
            "name": "rabbitmq",
            "image": "docker.io/library/rabbitmq:4.3.8-management",
            "env": env,
            "volumeMounts": [{"name": self.volume(), "mountPath": dir}],
        });
        json!({"spec": {"containers": [broker]}})
    }

    fn volume(&self) -> &'static str {
        if self.chart == "groundhog2k" { "rabbitmq-volume" } else { "data" }
    }

    /// Returns the rendered StatefulSet.
    pub fn stateful_set(&self, secret: &str) -> Value {
        let mut claim = json!({"metadata": {"name": self.volume()}, "spec": {"resources": {"requests": {"storage": "8Gi"}}}});
        if self.chart == "bitnami" {
            claim["spec"]["storageClassName"] = "standard".into();
        }
        json!({
            "kind": "StatefulSet", "metadata": {"name": "prodmq"},
            "spec": {"replicas": 3, "podManagementPolicy": "OrderedReady", "template": self.template(secret), "volumeClaimTemplates": [claim]},
        })
    }

    pub fn own_secret() -> Value {
        let data = json!({"rabbitmq-password": base64(PASSWORD), "rabbitmq-erlang-cookie": base64(COOKIE)});
        let metadata =
            json!({"name": "prodmq", "annotations": {"meta.helm.sh/release-name": "prodmq"}});
        json!({"kind": "Secret", "metadata": metadata, "data": data})
    }

    /// Returns the manifest of a revision whose pods use this Secret. Includes the chart's Secret
    /// if it's used.
    pub fn manifest(&self, secret: &str) -> String {
        let own = (secret == "prodmq").then(Self::own_secret);
        let objects = own.into_iter().chain([self.stateful_set(secret)]);
        objects.map(|object| format!("---\n{object}\n")).collect::<Vec<_>>().concat()
    }
}

pub fn history(revisions: &[(&str, &str)]) -> String {
    let one = |(n, (status, chart)): (usize, &(&str, &str))| json!({"revision": n + 1, "updated": "2026-11-22T08:57:17Z", "status": status, "chart": chart, "description": "x"});
    Value::from(revisions.iter().enumerate().map(one).collect::<Vec<_>>()).to_string()
}

/// Adds Helm's responses for this release, after any existing ones.
pub fn answers(world: &World, family: &Family, history: &str) {
    world.respond("helm history prodmq *", 0, history, "");
    world.respond("helm get values * --all *", 0, &family.all().to_string(), "");
    world.respond("helm get values *", 0, &family.given.to_string(), "");
    world.write("cluster/manifest", &family.manifest("prodmq"));
    world.write("cluster/template", &family.manifest("prodmq"));
}

/// Three brokers are running with the test secrets from the chart's Secret. No Helm responses are
/// set up yet.
pub fn bare(family: &Family) -> World {
    let world = World::installed();
    [FILE, SECRETS_FILE, SECRET].iter().for_each(|file| world.remove(file));
    symlink(CHARTS, world.path("work/charts")).unwrap();
    world.object("release", &release(family.version));
    world.object("secret.prodmq", &Family::own_secret());
    world.object("runs-with", &objects::broker_credentials(Some(COOKIE), PASSWORD, PASSWORD));
    let mut set = family.stateful_set("prodmq");
    set["metadata"]["namespace"] = "rabbitmq".into();
    set["metadata"]["generation"] = 1.into();
    set["status"] = json!({"observedGeneration": 1, "updatedReplicas": 3, "readyReplicas": 3});
    world.object("statefulset.prodmq", &set);
    world
}

pub fn plain(family: &Family) -> World {
    let world = bare(family);
    answers(&world, family, &history(&[("deployed", &format!("rabbitmq-{}", family.version))]));
    world
}

/// This release's values don't reveal which chart it uses.
pub fn of_unknown_publisher() -> World {
    let world = bare(&stable());
    world.respond("helm get values * --all *", 0, "{}", "");
    answers(&world, &stable(), &history(&[("deployed", "rabbitmq-6.18.2")]));
    world
}

pub fn text(world: &World, file: &str) -> String {
    fs::read_to_string(world.path(file)).unwrap()
}
