//! Runs mqctl from an empty directory against RabbitMQ that someone else installed.

pub(crate) mod installations;

use serde_json::{Value, json};

use crate::drill::advice::{Advised, printed_fix, shell};
use crate::harness::amqp::{Broker, Kind, messages};
use crate::harness::environment::{Helm, KHEPRI, MNESIA};
use crate::harness::findings::problems;
use crate::harness::outage::{BOOT, Removed, halt};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::hints;

const QUEUE: &str = "kept";

/// Two brokers are enough for a deadlock.
pub(crate) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, MNESIA, 2)
            .test("manifests", |world| {
                installations::manifests(world);
                survives_a_shutdown(world, NAME);
            })
            .long(),
        Setup::operator(Helm::Four, MNESIA, 2)
            .test("RabbitmqCluster", |world| {
                installations::rabbitmq_cluster(world);
                survives_a_shutdown(world, "mq-server");
            })
            .long(),
        Setup::builtin(Helm::Four, KHEPRI, 1).test("Deployment", diagnoses_a_deployment).long(),
    ]
}

/// Other tests have releases too, so each command specifies the namespace.
fn mqctl(world: &World, line: &str) -> RunResult {
    let mut args = vec!["-n", &world.namespace.0];
    args.extend(line.split(' '));
    world.mqctl(&args)
}

fn connect(world: &World) -> Broker {
    Broker::connected(world, &["-n", &world.namespace.0])
}

/// Removes all files, runs `doctor` and `status`, and publishes messages.
fn meet(world: &World) {
    std::fs::remove_dir_all(world.work()).expect("the directory");
    std::fs::create_dir(world.work()).expect("an empty directory");
    world.link_mqctl();

    // Not every installation tells the brokers their memory limit.
    let report =
        mqctl(world, "doctor --wait --suppress TWO-NODES --suppress MEM -o json").expect(0).json();
    assert!(problems(&report).is_empty(), "{report:#}");
    assert_eq!(mqctl(world, "status mq -o json").expect(0).json()["credentialsAgree"], true);
    connect(world).fill(QUEUE, Kind::Quorum, 20, None);
}

/// Waits for the finding, and runs its fix as printed.
fn follow_fix(world: &mut World, code: &str) {
    let mut finding = Value::Null;
    world.namespace.until(code, BOOT, |_| {
        finding = mqctl(world, "doctor -o json").json()["findings"][0].clone();
        finding["code"] == code && finding["severity"] == "error"
    });

    let mut advised = Advised::default();
    let fix = printed_fix(&finding, || mqctl(world, "doctor"));
    advised.paste(world, &fix);
    assert!(advised.transcript().ends_with("[exit 0]\n"), "{}", advised.transcript());
}

fn assert_served(world: &World) {
    mqctl(world, "doctor --wait").expect(0);
    assert_eq!(connect(world).empty(QUEUE), messages(Kind::Quorum, 20));
    assert_eq!(std::fs::read_dir(world.work()).expect("the directory").count(), 0);
}

fn survives_a_shutdown(world: &mut World, set: &str) {
    meet(world);

    if world.profile["chart"] == "operator" {
        let pause = "rabbitmq.com/pauseReconciliation=true";
        world.namespace.kubectl(&["label", "rabbitmqcluster/mq", pause]);
    }
    let removed = Removed::new(world, set);
    halt(world, &[&format!("{set}-0"), &format!("{set}-1")]);
    removed.deadlock(world);

    follow_fix(world, if world.is_on_khepri() { "KHEPRI-LEADER" } else { "BOOT-MNESIA" });
    assert_served(world);
}

fn diagnoses_a_deployment(world: &mut World) {
    installations::deployment(world);
    meet(world);

    world.namespace.shell("deployment/mq", "rabbitmq-upgrade drain");
    follow_fix(world, "MAINTENANCE");
    world.namespace.shell("deployment/mq", "rabbitmqctl set_disk_free_limit 900000GB");
    follow_fix(world, "DISK-ALARM");
    world.namespace.kubectl(&["rollout", "status", "deployment/mq", "--timeout=5m"]);
    world.namespace.kubectl(&["delete", "service", "bus"]);
    follow_fix(world, "NO-ENDPOINTS");
    assert_served(world);

    assert!(mqctl(world, "logs").expect(0).stdout.contains("Server startup complete"));
    mqctl(world, "definitions export --file backup.json").expect(0);
    mqctl(world, "doctor --bundle --file bundle.tar.gz").expect(0);

    // The refusals suggest kubectl commands.
    for command in ["stop mq --yes", "start mq --yes"] {
        let refusal = mqctl(world, command).expect(78).stderr;
        let hint = hints::pasteable(&refusal).last();
        World::run(&mut shell(world, hint.expect("a hint"))).expect(0);
    }

    // Without the policy that the fix for the alarm added, `fsGroup` changes the cookie file's mode.
    let pod = json!({"securityContext": {"fsGroupChangePolicy": null}});
    world.namespace.patch("deployment/mq", &json!({"spec": {"template": {"spec": pod}}}));
    follow_fix(world, "COOKIE");
    mqctl(world, "doctor --wait").expect(0);

    become_viewer(world);
    let page = world.mqctl(&["doctor"]).expect(69).stdout;
    assert!(page.contains("pods/exec") && page.contains("checks passed"), "{page}");
}

/// Switches to a user who only has the Kubernetes `view` role in the namespace.
fn become_viewer(world: &mut World) {
    let namespace = &world.namespace;
    namespace.kubectl(&["create", "rolebinding", "view", "--clusterrole=view", "--user=viewer"]);

    let config = namespace.kubectl(&["config", "view", "--minify", "--flatten", "-o", "json"]);
    let mut config: Value = serde_json::from_str(&config).expect("JSON");
    config["users"][0]["user"]["as"] = json!("viewer");
    config["contexts"][0]["context"]["namespace"] = json!(namespace.0);

    let file = world.root().join("viewer.json");
    std::fs::write(&file, config.to_string()).expect("a kubeconfig");
    world.kubeconfig = Some(file);
}
