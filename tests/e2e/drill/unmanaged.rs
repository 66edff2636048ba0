//! The drill for installations without a profile. Each test installs RabbitMQ in one of the usual
//! ways, then injects one fault after another. The fix from `doctor` is run exactly as printed, and
//! the ledger must match afterward.

use std::time::Duration;

use serde_json::{Value, json};

use super::advice::{Advised, changes_only_live_state, printed_fix};
use super::ledger::{Ledger, Loss};
use crate::discovery::installations;
use crate::families::plain_helm::{self, PASSWORD};
use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::{Helm, KHEPRI, MNESIA, OLD};
use crate::harness::family::Family;
use crate::harness::runner::Test;
use crate::harness::running::{RunResult, polled};
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World, merge};

const LIMIT: Duration = Duration::from_secs(420);
const UNKNOWN_SETTING: &str = "queue_lazy_mode = true";
/// A fix must keep this line without printing it.
const SECRET_SETTING: &str = "default_pass = e2e0ConfigurationSecret";

pub(super) fn tests() -> Vec<Test> {
    let bitnami = |helm| Setup::family(Family::Bitnami, helm, 1);
    let tests = [
        Setup::builtin(Helm::Four, MNESIA, 1).test("no profile: Deployment", deployment),
        Setup::builtin(Helm::Four, MNESIA, 2).test("no profile: StatefulSet", stateful_set),
        Setup::operator(Helm::Four, MNESIA, 1).test("no profile: operator", operator),
        Setup::builtin(Helm::Four, MNESIA, 1).test("no profile: a first attempt", first_attempt),
        Setup::builtin(Helm::Four, MNESIA, 1).test("no profile: declared but absent", declared),
        Setup::builtin(Helm::Four, KHEPRI, 1).test("no profile: the hard steps", hard_steps),
        bitnami(Helm::Four).test("no profile: bitnami", chart),
        bitnami(Helm::Three).test("no profile: bad changes, bitnami", bad_changes),
        bitnami(Helm::Three).test("no profile: subchart, bitnami", subchart),
        bitnami(Helm::Three).with_tag(OLD).test("no profile: version jump, bitnami", version_jump),
    ];
    tests.into_iter().map(Test::long).collect()
}

struct Installation<'a> {
    world: &'a mut World,
    ledger: Option<Ledger>,
}

impl<'a> Installation<'a> {
    fn new(world: &'a mut World) -> Self {
        std::fs::remove_dir_all(world.work().join("profiles")).expect("the profile");
        world.link_mqctl();
        Self { world, ledger: None }
    }

    fn with_ledger(mut self, pods: &[&'static str]) -> Self {
        self.mqctl("doctor --wait").expect(0);
        self.ledger = Some(Ledger::open_on(self.world, pods.to_vec()));
        self
    }

    /// Other tests have releases too, so each command specifies the namespace.
    fn mqctl(&self, line: &str) -> RunResult {
        let args = ["-n", &self.world.namespace.0].into_iter().chain(line.split(' '));
        self.world.mqctl(&args.collect::<Vec<_>>())
    }

    /// Returns the finding that contains these words. An error must be the first finding.
    fn finding(&self, words: &str) -> Option<Value> {
        let report = self.mqctl("doctor -o json");
        assert!(!report.stdout.contains("ConfigurationSecret"), "{}", report.stdout);

        let findings = report.json()["findings"].as_array()?.clone();
        let position = findings.iter().position(|finding| finding.to_string().contains(words))?;
        (position == 0 || findings[position]["severity"] != "error")
            .then(|| findings[position].clone())
    }

    /// Causes a fault while clients publish, and follows the fix of the finding with these words.
    #[track_caller]
    fn remedy(&mut self, words: &str, cause: impl FnOnce(&World)) -> Value {
        let traffic = self.ledger.as_ref().map(Ledger::start_traffic);
        cause(self.world);
        let finding = self.follow(words);
        drop(traffic);

        self.audit(&finding);
        finding
    }

    #[track_caller]
    fn execute_fix(&mut self, words: &str) -> Value {
        let mut finding = None;
        polled(LIMIT, Duration::from_secs(5), &mut || {
            finding = self.finding(words);
            finding.is_some()
        });
        let finding =
            finding.unwrap_or_else(|| panic!("no `{words}`: {}", self.mqctl("doctor").stdout));

        let mut advised = Advised::default();
        let fix = printed_fix(&finding, || self.mqctl("doctor"));
        advised.paste(self.world, &fix);
        assert!(advised.transcript().ends_with("[exit 0]\n"), "{}", advised.transcript());
        finding
    }

    /// Executes the fix, and waits until the release is healthy.
    #[track_caller]
    fn follow(&mut self, words: &str) -> Value {
        let finding = self.execute_fix(words);
        if changes_only_live_state(&finding) {
            // For a Deployment, this refuses, and its hint restarts the broker.
            let restart = format!("mqctl -n {} restart mq", self.world.namespace.0);
            let mut advised = Advised::default();
            assert!(advised.execute(self.world, &restart), "{}", advised.transcript());
        }

        // The old pod may still be ready while Kubernetes begins the rollout.
        let is_fixed = polled(LIMIT, Duration::from_secs(5), &mut || {
            let report = self.mqctl("doctor -o json");
            report.code == Some(0) && !report.stdout.contains(words) && self.is_rolled_out()
        });
        assert!(is_fixed, "{finding:#}\n{}", self.mqctl("doctor").stdout);
        finding
    }

    fn is_rolled_out(&self) -> bool {
        self.world.namespace.list("statefulsets,deployments").iter().all(|workload| {
            let status = &workload["status"];
            status["observedGeneration"] == workload["metadata"]["generation"]
                && status["updatedReplicas"] == workload["spec"]["replicas"]
                && status["readyReplicas"] == workload["spec"]["replicas"]
        })
    }

    #[track_caller]
    fn audit(&self, finding: &Value) {
        let broken = self.ledger.iter().flat_map(|ledger| ledger.audit(&Loss::default()));
        assert_eq!(broken.collect::<Vec<_>>(), [""; 0], "after {finding:#}");
    }
}

fn assert_has(finding: &Value, field: &str, words: &str) {
    assert!(finding[field].as_str().is_some_and(|text| text.contains(words)), "{finding:#}");
}

fn deployment(world: &mut World) {
    installations::deployment_with(world, |pod| {
        pod["hostname"] = Value::Null;
        pod["securityContext"] = Value::Null;
        pod["containers"][1]["resources"]["limits"] = json!({"memory": "480Mi"});
    });
    let mut it = Installation::new(world).with_ledger(&["deployment/mq"]);
    assert_has(&it.finding("is named after its pod").expect("a warning"), "fix", "hostname");

    // Any other fix that replaces the pod has to keep the name too.
    let memory = it.remedy("more memory than the container's limit", |_| {});
    assert_has(&memory, "risk", "the broker restarts");
    assert_eq!(it.finding("NODE-NAME"), None);

    // Anything published under the wrong name would be left behind, so the clients pause.
    drop(it.ledger.as_ref().map(Ledger::start_traffic));
    it.world
        .namespace
        .patch("deployment/mq", &json!({"spec": {"template": {"spec": {"hostname": null}}}}));
    let remedy = it.execute_fix("of queues and messages because");
    it.follow("of queues and messages on its volume");
    it.audit(&remedy);

    let namespace = it.world.namespace.0.clone();
    Broker::connected(it.world, &["-n", &namespace]).fill("moved", Kind::Classic, 20, None);
    it.world.restore_helm();
    it.mqctl("migrate mq --chart builtin --yes").expect(0);
    it.mqctl("migrate mq --retire --yes").expect(0);
    let new = Broker::connected(it.world, &["mq-next"]);
    assert_eq!(new.empty("moved"), messages(Kind::Classic, 20));
}

fn stateful_set(world: &mut World) {
    installations::manifests(world);
    let mut it = Installation::new(world).with_ledger(&["mq-0", "mq-1"]);

    it.remedy("won't start after a full shutdown", |_| {});

    it.remedy("doesn't recognize the setting `queue_lazy_mode`", |world| {
        let settings = world.namespace.object("configmap", "settings");
        let text = settings["data"]["peers.conf"].as_str().expect("settings");
        let text = format!("{text}{SECRET_SETTING}\n{UNKNOWN_SETTING}\n");
        world.namespace.patch("configmap/settings", &json!({"data": {"peers.conf": text}}));
        world.namespace.kubectl(&["delete", "pod", "mq-1"]);
    });
    assert!(
        it.world.namespace.object("configmap", "settings").to_string().contains(SECRET_SETTING)
    );

    it.remedy("that this image doesn't have", |world| {
        let probe = json!({"exec": {"command": ["sh", "-c", "curl-7 localhost"]}, "initialDelaySeconds": 60, "periodSeconds": 2});
        let pod = json!({"containers": [{"name": "server", "livenessProbe": probe}]});
        let patch = json!({"spec": {"template": {"spec": pod}}}).to_string();
        world.namespace.kubectl(&["patch", "statefulset", NAME, "--patch", &patch]);
    });
}

/// Manifests with several common mistakes, each of which hides the next.
fn first_attempt(world: &mut World) {
    // To suggest another StorageClass, mqctl has to list them.
    world.become_cluster_admin();

    let broker = json!({
        "name": "rabbitmq",
        "image": installations::broker_image(world),
        "env": [
            {"name": "RABBITMQ_NODENAME", "value": "rabbit@$(POD).mq"},
            {"name": "RABBITMQ_USE_LONGNAME", "value": "true"},
            {"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
        ],
        "volumeMounts": [{"name": "data", "mountPath": "/var/lib/rabbitmq"}],
    });
    let labels = json!({"app": NAME});
    let claim = json!({"storageClassName": "gp2", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    installations::apply(
        world,
        &[
            json!({
                "apiVersion": "v1", "kind": "Service", "metadata": {"name": NAME},
                "spec": {"clusterIP": "None", "publishNotReadyAddresses": true, "selector": labels, "ports": [{"port": 5672}]},
            }),
            json!({
                "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": NAME},
                "spec": {
                    "replicas": 1, "serviceName": NAME, "selector": {"matchLabels": labels},
                    "template": {"metadata": {"labels": labels}, "spec": {"containers": [broker]}},
                    "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
                },
            }),
        ],
    );

    let mut it = Installation::new(world);
    it.execute_fix("cannot get a volume");
    it.follow("a literal `$(POD)`");

    it.remedy("its postStart hook failed", |world| {
        // The hook always loses its race, because it first looks for the AMQP port (0x1628).
        let hook = json!({"exec": {"command": ["sh", "-c", "grep -q :1628 /proc/net/tcp /proc/net/tcp6 && rabbitmqctl add_vhost shop"]}});
        let pod = json!({"containers": [{"name": "rabbitmq", "lifecycle": {"postStart": hook}}]});
        let patch = json!({"spec": {"template": {"spec": pod}}}).to_string();
        world.namespace.kubectl(&["patch", "statefulset", NAME, "--patch", &patch]);
    });
}

/// A broker that boots without an error, but lacks much of what its manifests declare.
fn declared(world: &mut World) {
    let settings = [
        "default_user = shop",
        "load_definitions = /settings/definitions.json",
        "management.path_prefix = /mq",
        "management.tcp.port = 8080",
        "auth_ldap.servers.1 = ldap.absent.svc.cluster.local.",
    ];
    let files = json!({
        "rabbitmq.conf": settings.join("\n") + "\n",
        "definitions.json": json!({"vhosts": [{"name": "/"}]}).to_string(),
        "plugins": "[rabbitmq_management, rabbitmq_auth_backend_ldap].\n",
    });
    let broker = json!({
        "name": "rabbitmq",
        "image": installations::broker_image(world),
        "env": [
            {"name": "RABBITMQ_CONFIG_FILE", "value": "/settings/rabbitmq.conf"},
            {"name": "RABBITMQ_ENABLED_PLUGINS_FILE", "value": "/settings/plugins"},
            {"name": "RABBITMQ_PLUGINS", "value": "rabbitmq_mqtt"},
        ],
        "readinessProbe": {"httpGet": {"port": 8080, "path": "/api/index.html"}},
        "volumeMounts": [
            {"name": "settings", "mountPath": "/settings"},
            {"name": "data", "mountPath": "/var/lib/rabbitmq"},
        ],
    });
    let volume = json!({"name": "settings", "configMap": {"name": NAME}});
    let claim =
        json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let ports = json!([{"name": "amqp", "port": 5672}, {"name": "ui", "port": 15672}]);
    let labels = json!({"app": NAME});
    installations::apply(
        world,
        &[
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": NAME}, "data": files}),
            json!({
                "apiVersion": "v1", "kind": "Service", "metadata": {"name": NAME},
                "spec": {"selector": labels, "ports": ports},
            }),
            json!({
                "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": NAME},
                "spec": {
                    "replicas": 1, "serviceName": NAME, "selector": {"matchLabels": labels},
                    "template": {"metadata": {"labels": labels}, "spec": {"containers": [broker], "volumes": [volume]}},
                    "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
                },
            }),
        ],
    );

    let mut it = Installation::new(world);
    it.execute_fix("moves the API to /mq/api");
    assert!(polled(LIMIT, Duration::from_secs(5), &mut || {
        it.is_rolled_out() && it.finding("has no users").is_some()
    }));

    // The printed command would prompt for this password.
    it.world.namespace.shell("mq-0", "rabbitmqctl add_user shop e2e0ShopPassword");
    it.follow("no user has any permissions");
    it.follow("port 15672 of Service mq");

    for leftover in ["`rabbitmq_mqtt`", "cannot resolve ldap.absent"] {
        assert_eq!(it.finding(leftover).expect(leftover)["severity"], "info");
    }
}

/// A broker that can't write its log, has an empty cookie on its volume, and is then downgraded.
fn hard_steps(world: &mut World) {
    const COOKIE: &str = "/var/lib/rabbitmq/.erlang.cookie";

    let image = installations::broker_image(world);
    let data = json!({"name": "data", "mountPath": "/var/lib/rabbitmq"});
    let write_cookie = json!({
        "name": "write-cookie", "image": image, "volumeMounts": [data],
        "env": [{"name": "ERLANG_COOKIE", "value": "e2e0FirstErlangCookie"}],
        "command": ["sh", "-c", format!("[ -e {COOKIE} ] || echo $ERLANG_COOKIE >{COOKIE}; chmod 600 {COOKIE}")],
    });
    let broker = json!({
        "name": "rabbitmq", "image": image,
        "securityContext": {"readOnlyRootFilesystem": true},
        "env": [{"name": "RABBITMQ_LOGS", "value": "/var/log/rabbitmq/broker.log"}],
        "readinessProbe": {"tcpSocket": {"port": 5672}, "periodSeconds": 2},
        "volumeMounts": [data],
    });
    let pod = json!({
        "securityContext": {"runAsUser": 999, "fsGroup": 999},
        "initContainers": [write_cookie], "containers": [broker],
    });
    let claim =
        json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let labels = json!({"app": NAME});
    installations::apply(
        world,
        &[
            json!({
                "apiVersion": "v1", "kind": "Service", "metadata": {"name": NAME},
                "spec": {"selector": labels, "ports": [{"port": 5672}]},
            }),
            json!({
                "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": NAME},
                "spec": {
                    "replicas": 1, "serviceName": NAME, "selector": {"matchLabels": labels},
                    "template": {"metadata": {"labels": labels}, "spec": pod},
                    "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
                },
            }),
        ],
    );

    let mut it = Installation::new(world);
    assert_has(&it.follow("read-only"), "fix", "emptyDir");

    let mut it = it.with_ledger(&["mq-0"]);
    it.remedy("cannot use its cookie file", |world| {
        world.namespace.shell("mq-0", &format!(": >{COOKIE}"));
        world.namespace.kubectl(&["delete", "pod", "mq-0"]);
    });

    let downgrade = it.remedy("VERSION-STEP", |world| {
        let older = format!("rabbitmq={}:{MNESIA}", crate::harness::environment::image());
        world.namespace.kubectl(&["set", "image", "statefulset/mq", &older]);
    });
    assert_has(&downgrade, "fix", &image);
}

fn operator(world: &mut World) {
    installations::rabbitmq_cluster(world);
    let mut it = Installation::new(world).with_ledger(&["mq-server-0"]);
    let patch = |world: &World, spec: Value| {
        world.namespace.patch("rabbitmqcluster/mq", &json!({"spec": spec}));
    };

    it.remedy("doesn't recognize the setting `queue_lazy_mode`", |world| {
        let text = format!("{SECRET_SETTING}\n{UNKNOWN_SETTING}");
        patch(world, json!({"rabbitmq": {"additionalConfig": text}}));
    });

    let fix = it.remedy("no node can run", |world| {
        patch(world, json!({"resources": {"requests": {"cpu": "900"}, "limits": {"cpu": "900"}}}));
    });
    assert_has(&fix, "fix", "patch rabbitmqcluster/mq");
}

/// Installs the chart with plain Helm. The fixes refer to a chart by its public address or as
/// `CHART`. Helm looks for a directory with that name first, so symlinks keep it off the network.
fn install(world: &World, chart: &str, values: &Value) {
    for name in ["CHART", mqctl::chart::ChartFamily::Bitnami.public_reference("16.0.16")] {
        let link = world.work().join(name);
        std::fs::create_dir_all(link.parent().expect("a parent")).expect("its directory");
        std::os::unix::fs::symlink(chart, link).expect("a link");
    }

    std::fs::write(world.work().join("values.json"), values.to_string()).expect("the values");
    world
        .helm(&["install", NAME, "CHART", "--create-namespace", "--values", "values.json"])
        .expect(0);
}

fn upgrade(world: &World, values: &Value) {
    std::fs::write(world.work().join("values.json"), values.to_string()).expect("the values");
    world.helm(&["upgrade", NAME, "CHART", "--reuse-values", "--values", "values.json"]).expect(0);
}

fn bitnami_values(world: &World, more: Value) -> Value {
    let mut values = plain_helm::values(world, Family::Bitnami);
    merge(
        &mut values,
        json!({"auth": {"password": PASSWORD}, "readinessProbe": {"periodSeconds": 10}}),
    );
    merge(&mut values, more);
    values
}

fn chart(world: &mut World) {
    let too_small = json!({"limits": {"memory": "384Mi"}});
    let values = bitnami_values(world, json!({"resources": too_small, "extraConfiguration": ""}));
    install(world, &Family::Bitnami.chart(world), &values);
    let mut it = Installation::new(world).with_ledger(&["mq-0"]);

    // One fix both raises the limit and tells the broker about it.
    let memory = it.remedy("more memory than the container's limit", |_| {});
    assert_has(&memory, "fix", "--set resources.limits.memory=1024Mi");
    assert_eq!(it.finding("\"MEM\""), None);

    it.remedy("ports 4369 and 25672", |world| {
        upgrade(world, &json!({"service": {"type": "NodePort"}}));
    });

    let slow = it.remedy("the probe is timing out", |world| {
        let probe = json!({"exec": {"command": ["sleep", "3"]}, "timeoutSeconds": 1});
        upgrade(world, &json!({"customReadinessProbe": probe}));
    });
    assert_has(&slow, "fix", "customReadinessProbe.timeoutSeconds=20");
}

/// Each change breaks the broker. `doctor` shows the evidence and the change, and undoes it.
fn bad_changes(world: &mut World) {
    let values = bitnami_values(world, json!({}));
    install(world, &Family::Bitnami.chart(world), &values);
    let mut it = Installation::new(world).with_ledger(&["mq-0"]);
    let assert_shows = |finding: &Value, facts: &[&str]| {
        let evidence = finding["evidence"].to_string();
        assert!(facts.iter().all(|fact| evidence.contains(fact)), "{facts:?}: {finding:#}");
    };

    let finding = it.remedy("has a syntax error", |world| {
        let existing = values["extraConfiguration"].as_str().expect("settings");
        let text = format!("{existing}\n{SECRET_SETTING}\nheartbeat =");
        upgrade(world, &json!({"extraConfiguration": text}));
    });
    assert_shows(&finding, &[": heartbeat =", "Helm revision 1 to 2", "+ heartbeat ="]);
    assert_has(&finding, "fix", "rollback mq 1");

    let finding = it.remedy("permission denied for role", |world| {
        let image = world.namespace.object("pod", "mq-0")["spec"]["containers"][0]["image"].take();
        let init = json!({
            "name": "fetch-certs", "image": image,
            "command": ["sh", "-c", "echo permission denied \"for role\" mq-prod; exit 3"],
        });
        let patch = json!({"spec": {"template": {"spec": {"initContainers": [init]}}}}).to_string();
        world.namespace.kubectl(&["patch", "statefulset", NAME, "--patch", &patch]);
    });
    assert_shows(&finding, &["`fetch-certs` last exit: code 3", "spec.initContainers"]);
    assert_has(&finding, "fix", "rollout undo");

    it.world.namespace.kubectl(&["delete", "service", "mq"]);
    it.follow("is in the Helm release, but");

    // Now the same rollback would also restore the old password.
    let rotation = json!({"stringData": {"rabbitmq-password": "e2e0ConfigurationSecret2"}});
    it.world.namespace.patch("secret/mq", &rotation);
    it.world.namespace.kubectl(&["delete", "service", "mq"]);
    let page = it.mqctl("doctor").stdout;
    assert!(page.contains("`rabbitmq-password` in Secret/mq"), "{page}");
    assert!(!page.contains("rollback mq") && !page.contains("--reuse-values"), "{page}");
}

fn subchart(world: &mut World) {
    let parent = world.root().join("shop");
    std::fs::create_dir_all(parent.join("charts")).expect("a directory");
    let dependency = json!({"name": "rabbitmq", "version": "16.0.16", "alias": "bus"});
    let about = json!({"apiVersion": "v2", "name": "shop", "version": "1.2.0", "dependencies": [dependency]});
    std::fs::write(parent.join("Chart.yaml"), about.to_string()).expect("Chart.yaml");
    let copy = [
        "-r".to_owned(),
        Family::Bitnami.chart(world),
        format!("{}/charts/rabbitmq", parent.display()),
    ];
    World::run(world.command("cp").args(copy)).expect(0);

    let values = bitnami_values(world, json!({}));
    install(world, &parent.to_string_lossy(), &json!({"global": values["global"], "bus": values}));
    let it = Installation::new(world);
    it.mqctl("doctor --wait").expect(0);
    crate::applications::forecast::old_celery(it.world);
    let mut it = it.with_ledger(&["mq-0"]);

    it.remedy("doesn't recognize the setting `queue_lazy_mode`", |world| {
        let existing = values["extraConfiguration"].as_str().expect("settings");
        let text = format!("{existing}\n{SECRET_SETTING}\n{UNKNOWN_SETTING}");
        upgrade(world, &json!({"bus": {"extraConfiguration": text}}));
    });
    let kept = it.world.helm(&["get", "values", NAME]).expect(0).stdout;
    assert!(kept.contains(SECRET_SETTING), "{kept}");

    let fix = it.remedy("no node can run", |world| {
        upgrade(world, &json!({"bus": {"resources": {"requests": {"cpu": "900"}}}}));
    });
    assert_has(&fix, "fix", "--set bus.resources.requests.cpu=100m");
}

/// The broker first waits for a permission that the values turned off, then runs into a version
/// that needs more feature flags.
fn version_jump(world: &mut World) {
    let image = |tag| {
        let (repository, tag) = Family::Bitnami.image(tag);
        json!({"image": plain_helm::image_values(&repository, &tag)})
    };
    let mut values = bitnami_values(world, image(OLD));
    // Without `debug`, the image discards the log of its first boot.
    merge(&mut values, json!({"rbac": {"create": false}, "image": {"debug": true}}));
    install(world, &Family::Bitnami.chart(world), &values);

    let mut it = Installation::new(world);
    assert_has(&it.follow("is not allowed to list endpoints"), "fix", "--set rbac.create=true");

    let mut it = it.with_ledger(&["mq-0"]);
    let fix = it.remedy("needs the feature flag", |world| upgrade(world, &image(MNESIA)));
    assert_has(&fix, "fix", "rollback mq");
}
