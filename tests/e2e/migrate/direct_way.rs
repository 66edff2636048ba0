//! Takes the direct way that `plan --to` offers, and keeps the external address.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::environment::{Helm, KHEPRI, version};
use crate::harness::family::Family;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::migrate::to_builtin::{NEW, RETIRE, assert_healthy, drained, install_and_fill};

const SERVICE: &str = "mq-external";
const USERS_SERVICE: &str = "mq-lb";
const COUNT: usize = 50;

pub(super) fn tests() -> Vec<Test> {
    let setup = Setup::family(Family::Stable, Helm::Three, 1);
    vec![setup.test("the direct way keeps the external address", direct_way).long()]
}

fn direct_way(world: &mut World) {
    world.set_field("/expose", json!({"type": "NodePort", "ports": ["amqp", "management"]}));
    let password = install_and_fill(world, COUNT);
    world.namespace.shell("mq-0", r#"rabbitmqctl set_policy mirror ^e2e '{"ha-mode":"all"}'"#);
    let own_name = format!("--name={USERS_SERVICE}");
    let selector = "--selector=app=rabbitmq,release=mq";
    world.namespace.kubectl(&["expose", "pod", "mq-0", "--port=5672", &own_name, selector]);
    let before = world.namespace.object("service", SERVICE);

    let plan = world.mqctl(&["plan", NAME, "--to", version(KHEPRI)]).everything();
    let offer = command_in(&plan, "mqctl migrate", "--image-tag");
    world.mqctl(&[&offer[1..], &["--yes"]].concat()).expect(0);

    let retired = world.mqctl(&RETIRE).expect(0);
    assert_eq!(retired.stderr.matches("without endpoints").count(), 1, "{}", retired.summary());
    world.namespace.kubectl(&command_in(&retired.stderr, "kubectl", "set selector")[1..]);
    world.namespace.until("the user's Service is switched", Duration::from_secs(30), |_| {
        endpoints(world, USERS_SERVICE) == "mq-next-0"
    });

    world.purge();
    for command in ["upgrade", "expose"] {
        world.mqctl(&[command, NEW, "--yes"]).expect(0);
    }
    world.mqctl(&["plan", NEW, "--detailed-exitcode"]).expect(0);
    assert_healthy(world);

    let after = world.namespace.object("service", SERVICE);
    for field in ["/metadata/uid", "/spec/clusterIP", "/spec/ports"] {
        assert_eq!(after.pointer(field), before.pointer(field), "{field}");
    }
    assert_eq!(endpoints(world, SERVICE), "mq-next-0");
    assert_eq!(world.namespace.object("service", "mq-next-external"), Value::Null);
    drained(world, "mq-next-0", &password, COUNT);

    world.mqctl(&["delete", NEW, "--purge", "--confirm", NEW]).expect(0);
    assert_eq!(world.namespace.object("service", SERVICE), Value::Null);
}

/// The words of the printed command that has `flag`.
#[track_caller]
fn command_in<'a>(output: &'a str, start: &str, flag: &str) -> Vec<&'a str> {
    let lines = output.lines().filter(|line| line.contains(flag));
    let mut commands = lines.filter_map(|line| Some(&line[line.find(start)?..]));
    commands.next().unwrap_or_else(|| panic!("no `{flag}` in {output}")).split(' ').collect()
}

fn endpoints(world: &World, service: &str) -> String {
    let selector = format!("--selector=kubernetes.io/service-name={service}");
    let pods = "--output=jsonpath={.items[*].endpoints[*].targetRef.name}";
    world.namespace.kubectl(&["get", "endpointslices", &selector, pods]).trim().to_owned()
}
