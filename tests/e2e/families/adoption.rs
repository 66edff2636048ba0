//! Installations without a profile, taken to one by following only what `init` prints.

use serde_json::{Value, json};

use super::plain_helm::{self, COOKIE, PASSWORD, assert_hidden};
use crate::drill::ledger::{Ledger, Loss};
use crate::harness::amqp::{Broker, Kind};
use crate::harness::environment::Helm;
use crate::harness::family::Family;
use crate::harness::messages::MESSAGES;
use crate::harness::outage::{BOOT, ready};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World, merge};

pub(super) fn tests() -> Vec<Test> {
    let rendered = |family: Family, helm, brokers| {
        let name = format!("adopts a rendered chart: {}", family.word());
        Setup::family(family, helm, brokers)
            .test(&name, move |world| rendered(world, family))
            .long()
    };
    let bitnami = || Setup::family(Family::Bitnami, Helm::Four, 1);

    vec![
        rendered(Family::Bitnami, Helm::Four, 1),
        rendered(Family::Groundhog2k, Helm::Three, 1),
        bitnami().test("a subchart gets a profile: bitnami", subchart).long(),
        bitnami().test("guest can leave: bitnami", guest).long(),
    ]
}

/// Starts without a profile, and returns the chart's values, with its credentials.
fn prepare(world: &World, family: Family) -> Value {
    std::fs::remove_file(world.work().join("profiles/mq.yaml")).expect("the profile");
    world.link_mqctl();

    let mut values = plain_helm::values(world, family);
    let login = match family {
        Family::Groundhog2k => json!({"authentication": {
            "user": {"value": "user"}, "password": {"value": PASSWORD}, "erlangCookie": {"value": COOKIE},
        }}),
        _ => json!({"auth": {"password": PASSWORD, "erlangCookie": COOKIE}}),
    };
    merge(&mut values, login);
    values
}

fn until_ready(world: &World) {
    world.namespace.until("the brokers are ready", 2 * BOOT, |namespace| {
        namespace.list("pods").iter().filter(|pod| ready(pod)).count() == world.brokers().len()
    });
}

/// The first printed line that starts with `mqctl` and has these words, without any lead-in.
pub(crate) fn printed(ran: &RunResult, words: &str) -> String {
    let output = ran.everything();
    let line = output.lines().find(|line| line.contains("mqctl ") && line.contains(words));
    let line = line.unwrap_or_else(|| panic!("no `{words}`: {}", ran.summary()));
    line.trim().trim_start_matches("Next: ").trim_start_matches("hint: ").to_owned()
}

pub(crate) fn paste(world: &World, line: &str) -> RunResult {
    let mut shell = world.command("sh");
    let ran = World::run(shell.args(["-c", line]).env("MQCTL_YES", "true"));
    println!("$ {line}\n{}", ran.everything());
    assert_hidden(&ran.everything());
    ran
}

fn rendered(world: &mut World, family: Family) {
    let (values, chart) = (prepare(world, family), family.chart(world));
    std::fs::write(world.work().join("values.json"), values.to_string()).expect("the values");
    let manifest = world.helm(&["template", NAME, &chart, "-f", "values.json"]).expect(0).stdout;

    let file = world.work().join("manifest.yaml");
    std::fs::write(&file, manifest).expect("the manifest");
    world.namespace.kubectl(&["create", "namespace", &world.namespace.0]);
    world.namespace.kubectl(&["apply", "--filename", &file.to_string_lossy()]);
    until_ready(world);
    let (ledger, claims) = (Ledger::open(world), world.namespace.claim_ids());
    drop(ledger.start_traffic());

    let refusal = paste(world, &format!("mqctl init mq -n {}", world.namespace.0)).expect(78);
    let init = printed(&refusal, "-f FILE");
    let (start, rest) = init.split_once("--chart ").expect("a chart");
    let (_, rest) = rest.split_once(' ').expect("more flags");

    let ran =
        paste(world, &format!("{start}--chart {chart} {}", rest.replace("FILE", "values.json")));
    ran.expect(0).assert_stderr(&["Roll out the change", "No loss: "]);

    assert_eq!(world.namespace.claim_ids(), claims);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

fn subchart(world: &mut World) {
    let values = json!({"rabbitmq": prepare(world, Family::Bitnami), "global": {"security": {"allowInsecureImages": true}}});
    std::fs::write(world.work().join("values.json"), values.to_string()).expect("the values");
    let parent = format!(
        "mkdir -p shop/charts && cp -RL {} shop/charts/rabbitmq && \
         printf 'apiVersion: v2\\nname: shop\\nversion: 1.0.0\\n' >shop/Chart.yaml",
        Family::Bitnami.chart(world)
    );
    let mut shell = std::process::Command::new("sh");
    World::run(shell.args(["-c", &parent]).current_dir(world.work())).expect(0);
    world.helm(&["install", NAME, "./shop", "--create-namespace", "-f", "values.json"]).expect(0);
    until_ready(world);
    Broker::of(&world.namespace, "mq-0", PASSWORD).publish(Kind::Classic, MESSAGES);

    let refusal = paste(world, &format!("mqctl init mq -n {}", world.namespace.0)).expect(78);
    paste(world, &printed(&refusal, " doctor ")).expect(0);
    let migration = paste(world, &printed(&refusal, " migrate ")).expect(0);
    assert!(!migration.everything().contains("mqctl init"), "{}", migration.summary());

    let moved = Broker::of(&world.namespace, "mq-next-0", PASSWORD).drain(Kind::Classic);
    assert_eq!(moved.len(), MESSAGES);
}

fn guest(world: &mut World) {
    let mut values = prepare(world, Family::Bitnami);
    values["auth"]["username"] = "guest".into();
    std::fs::write(world.work().join("values.json"), values.to_string()).expect("the values");

    let chart = Family::Bitnami.chart(world);
    let init = format!("mqctl init mq -n {} --chart {chart} -f values.json", world.namespace.0);
    paste(world, &format!("{init} && mqctl install mq")).expect(0);
    let broker = || Broker::of(&world.namespace, "mq-0", PASSWORD).with_user("guest");
    broker().publish(Kind::Classic, MESSAGES);

    // Applications read the chart's Secret, so a converted install creates it too.
    let template = "go-template={{index .data \"rabbitmq-password\" | base64decode}}";
    assert_eq!(world.namespace.kubectl(&["get", "secret", NAME, "--output", template]), PASSWORD);

    paste(world, "mqctl migrate mq --chart builtin --confirm mq").expect(0);
    assert_eq!(broker().drain(Kind::Classic).len(), MESSAGES);
}
