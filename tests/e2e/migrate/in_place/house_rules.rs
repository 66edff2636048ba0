//! A namespace with a `LimitRange` that has a ratio, a required label and a ban on `nodeName`. The
//! brokers pass these rules, so mqctl's own pods have to pass them too.

use std::process::Command;

use serde_json::{Value, json};

use super::{SWITCH, assert_switched, install, mqctl, without_loss};
use crate::drill::ledger::{Ledger, Loss};
use crate::families::plain_helm;
use crate::harness::family::Family;
use crate::harness::namespace::Namespace;
use crate::harness::outage::{AUTO, BOOT};
use crate::harness::world::{NAME, World};

const UPGRADE: [&str; 3] = ["upgrade", NAME, "--yes"];
const DENIED: &str = "the API server would deny the brokers' new pods";

const RULES: [(&str, &str); 2] = [
    ("object.metadata.labels['app.kubernetes.io/name'] != ''", "every pod needs a name label"),
    ("!has(object.spec.nodeName)", "pods may not choose their node"),
];

pub(super) fn run(world: &mut World) {
    let policy = Policy(world.namespace.0.clone());
    create(&world.namespace);
    policy.enforce(&world.namespace, None);

    let resources =
        json!({"requests": {"cpu": "50m", "memory": "384Mi"}, "limits": {"memory": "512Mi"}});
    install(world, Family::Bitnami, json!({"resources": resources}));
    let ledger = Ledger::open(world);
    plain_helm::take_over(world);

    refuse_to_stop_the_broker(world, &policy);
    without_loss(&ledger, || {
        let switched = mqctl(world, &SWITCH).expect(0).everything();
        assert!(!switched.contains("Skipped") && !switched.contains("checked:"), "{switched}");
    });
    assert_switched(world);

    change_memory(world);
    recover(world);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
}

fn create(namespace: &Namespace) {
    let limits = json!({
        "type": "Container",
        "maxLimitRequestRatio": {"memory": "2"},
        "min": {"memory": "300Mi"},
        "max": {"memory": "768Mi"},
    });
    namespace.apply(&[
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace.0}}),
        json!({
            "apiVersion": "v1",
            "kind": "LimitRange",
            "metadata": {"name": "house-rules"},
            "spec": {"limits": [limits]},
        }),
    ]);
}

fn refuse_to_stop_the_broker(world: &World, policy: &Policy) {
    let pods = world.namespace.pods();

    // Only the old chart has a liveness probe by default.
    let has_probe = "has(object.spec.containers[0].livenessProbe)";
    policy.enforce(&world.namespace, Some((has_probe, "a liveness probe is required")));
    let dry_run = [&SWITCH[..], &["--dry-run"]].concat();
    mqctl(world, &dry_run).expect(78).assert_stderr(&[DENIED, "`values.livenessProbe`"]);

    let has_team = "'team' in object.metadata.labels";
    policy.enforce(&world.namespace, Some((has_team, "every pod needs the label team")));
    mqctl(world, &["restart", NAME, "--yes"]).expect(78).assert_stderr(&[DENIED]);

    let by_system = "request.userInfo.username.startsWith('system:serviceaccount:kube-system:')";
    policy.enforce(&world.namespace, Some((by_system, "only controllers may create pods")));
    let plan = mqctl(world, &["restart", NAME, "--dry-run"]).expect(0).everything();
    assert!(plan.contains("couldn't check that the new pods will be admitted"), "{plan}");

    policy.enforce(&world.namespace, None);
    assert_eq!(world.namespace.pods(), pods);
}

fn change_memory(world: &mut World) {
    let set_memory = |world: &mut World, amount: &str| {
        world.read_profile();
        let section = if world.profile["resources"].is_null() { "/values" } else { "" };
        world.set_field(&format!("{section}/resources/limits/memory"), amount.into());
    };
    let pods = world.namespace.pods();

    set_memory(world, "1Gi");
    mqctl(world, &["plan", NAME]).expect(78);
    mqctl(world, &UPGRADE).expect(78).assert_stderr(&[DENIED, "maximum memory usage"]);

    // Neither quota has room for a second pod.
    set_memory(world, "640Mi");
    world.namespace.limit("limits.memory=600Mi");
    mqctl(world, &UPGRADE).expect(78).assert_stderr(&["`limits.memory` must be at least 640"]);
    world.namespace.limit("limits.memory=640Mi");
    mqctl(world, &["plan", NAME]).expect(0);
    assert_eq!(world.namespace.pods(), pods);

    world.namespace.kubectl(&["delete", "resourcequota", "limit"]);
    mqctl(world, &UPGRADE).expect(0).assert_stderr(&["A trial broker started with the change"]);
}

fn recover(world: &World) {
    let namespace = &world.namespace;
    let file = "$(rabbitmqctl eval 'rabbit_feature_flags:enabled_feature_flags_list_file().' | tr -d '\"')";
    namespace.shell("mq-0", &format!("truncate --no-create --size 0 {file}"));
    namespace.kubectl(&["delete", "pod", "mq-0"]);
    namespace.until("the broker crashes", BOOT, |namespace| {
        namespace.object("pod", "mq-0")["status"].to_string().contains("CrashLoopBackOff")
    });

    mqctl(world, &AUTO).expect(0).assert_stderr(&["mq-mqctl-reader-0"]);
    world.assert_healthy();
}

/// A policy with this name, which applies until this value is dropped.
struct Policy(String);

impl Policy {
    /// Enforces [`RULES`], and one more pair of an expression and its message.
    fn enforce(&self, namespace: &Namespace, more: Option<(&str, &str)>) {
        let Self(name) = self;
        let validation = |(rule, message)| json!({"expression": rule, "message": message});
        let validations: Vec<Value> = more.into_iter().chain(RULES).map(validation).collect();

        let constraints = json!({
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace.0}},
            "resourceRules": [
                {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]},
            ],
        });
        let object = |kind: &str, spec: Value| {
            let version = "admissionregistration.k8s.io/v1";
            json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec})
        };
        namespace.apply(&[
            object(
                "ValidatingAdmissionPolicy",
                json!({"matchConstraints": constraints, "validations": validations}),
            ),
            object(
                "ValidatingAdmissionPolicyBinding",
                json!({"policyName": name, "validationActions": ["Deny"]}),
            ),
        ]);

        // This pod breaks the last rule and any additional one, and only the first is reported.
        let (_, expected) = more.unwrap_or(RULES[1]);
        namespace.until(expected, BOOT, |namespace| {
            let mut run = namespace.command(&["run", "test", "--image=none", "--dry-run=server"]);
            run.args([
                "--labels=app.kubernetes.io/name=test",
                r#"--overrides={"spec":{"nodeName":"a"}}"#,
            ]);
            String::from_utf8_lossy(&run.output().expect("kubectl runs").stderr).contains(expected)
        });
    }
}

impl Drop for Policy {
    fn drop(&mut self) {
        let kinds = "validatingadmissionpolicybinding,validatingadmissionpolicy";
        Command::new("kubectl").args(["delete", kinds, &self.0]).output().ok();
    }
}
