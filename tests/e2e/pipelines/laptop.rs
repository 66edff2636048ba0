//! Everything that the Makefile did, from a laptop with rights in one namespace of a remote
//! cluster. Then a pipeline takes over with the same profile, set up as `docs/ci.md` describes.

use std::fs;

use serde_json::{Map, Value, json};

use crate::harness::amqp::{Broker, Kind};
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::messages::{MESSAGES, drain};
use crate::harness::outage::{deadlock, eval};
use crate::harness::remote::Link;
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};
use crate::shown::Page;

const PASSWORD: &str = "e2e0OwnPassword0of0the0Makefile";
const COOKIE: &str = "E2E0OWN0COOKIE0OF0THE0MAKEFILE";
const VARIABLES: [(&str, &str); 2] = [("RABBITMQ_PASSWORD", PASSWORD), ("RABBITMQ_COOKIE", COOKIE)];

pub(super) fn tests() -> Vec<Test> {
    let setup = Setup::family(Family::Stable, Helm::Three, 2);
    vec![setup.test("from the laptop to a pipeline: stable", story).long()]
}

fn story(world: &mut World) {
    world.link_mqctl();
    select_namespace(world);
    let link = Link::open(world);
    link.slow_down();

    init(world);
    by_hand(world);

    // The same step reinstalls the release, upgrades it, and leaves it alone.
    set_up_pipeline(world);
    let installed = run_pipeline(world);
    world.set_field("/values/resources/requests/cpu", json!("70m"));
    let upgraded = run_pipeline(world);
    assert_ne!(upgraded, installed);
    assert_eq!(run_pipeline(world), upgraded);

    succeeded(world.mqctl(&["doctor", NAME]));

    // The laptop has no variables, even if the profile requires them in the pipeline.
    let page = Page::read("docs/ci.md");
    let sources = page.blocks("yaml").find(|block| block.starts_with("credentials:")).unwrap();
    world.add_fields(serde_yaml::from_str(sources).unwrap());
    for command in ["doctor", "status", "logs", "plan"] {
        succeeded(world.mqctl(&[command, NAME])).assert_stderr(&["using the cluster's Secret"]);
    }
    assert!(eval(world, "mq-0", "erlang:get_cookie().").contains(COOKIE));
    drain(world, PASSWORD);
}

/// Puts the namespace in the user's kube context. `kubectl config` would turn the file into YAML,
/// which the link can't read.
fn select_namespace(world: &World) {
    let file = world.user().kubeconfig();
    let mut kubeconfig: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    kubeconfig["contexts"][0]["context"]["namespace"] = json!(world.namespace.0);
    fs::write(file, kubeconfig.to_string()).unwrap();
}

fn init(world: &mut World) {
    fs::remove_dir_all(world.work().join("profiles")).unwrap();
    let (repository, tag) = Family::Stable.image(Family::Stable.tag());

    let mut command = world.mqctl_command(&["init", NAME, "--replicas", "2", "--yes", "-vv"]);
    command.args(["--chart", &Family::Stable.chart(world)]);
    command.args(["--image-repository", &repository, "--image-tag", &tag]);
    succeeded(World::run(command.envs(VARIABLES)));

    // The only hand edit makes the brokers fit the test cluster.
    world.add_fields(Map::from_iter([("values".to_owned(), Family::Stable.values())]));
    assert_eq!(world.profile["namespace"], world.namespace.0);
}

fn by_hand(world: &mut World) {
    succeeded(world.install());
    for kind in Kind::BOTH {
        Broker::of(&world.namespace, "mq-0", PASSWORD).publish(kind, MESSAGES);
    }

    world.set_field("/values/resources/requests/cpu", json!("60m"));
    succeeded(world.mqctl(&["upgrade", NAME, "--yes"]));
    succeeded(world.mqctl(&["expose", NAME, "--type", "NodePort", "--yes"]));

    deadlock(world, &[&["mq-0"], &["mq-1"]]);
    succeeded(world.mqctl(&["force-boot", NAME, "--broker", "mq-1", "--confirm", NAME]));
    world.assert_healthy();

    succeeded(world.delete());
}

fn set_up_pipeline(world: &World) {
    let page = Page::read("docs/ci.md");
    let account = page.blocks("yaml").find(|block| block.starts_with("apiVersion:")).unwrap();
    fs::write(world.work().join("ci-account.yaml"), account).unwrap();

    let script = page.blocks("bash").next().unwrap().replace("rabbitmq", &world.namespace.0);
    World::run(world.command("bash").args(["-eo", "pipefail", "-c", &script])).expect(0);
}

/// Runs the shell example on a fresh runner, and returns the Helm revision that it leaves.
#[track_caller]
fn run_pipeline(world: &World) -> String {
    let runner = tempfile::tempdir_in(world.root()).unwrap();
    let profile = "profiles/mq.yaml";
    fs::create_dir(runner.path().join("profiles")).unwrap();
    fs::copy(world.work().join(profile), runner.path().join(profile)).unwrap();

    let mut job = world.command("sh");
    job.args(["-c", &Page::read("examples/pipeline.sh").0.replace("prodmq", NAME)]);
    job.current_dir(runner.path()).env("HOME", runner.path()).env("CI", "true");
    job.env("KUBECONFIG", world.root().join("home/ci.kubeconfig")).envs(VARIABLES);
    succeeded(World::run(&mut job));

    let (_, revision) = world.releases().remove(0);
    revision
}

/// Checks that a command succeeded without printing a secret.
#[track_caller]
fn succeeded(ran: RunResult) -> RunResult {
    for (name, secret) in VARIABLES {
        assert!(!ran.everything().contains(secret), "{name} was printed: {}", ran.summary());
    }
    ran.expect(0)
}
