//! Measures what each RabbitMQ version refuses, and compares that with what `plan --to` forecast on
//! every earlier version. This is the source of the tables in `rabbitmq/habits.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mqctl::rabbitmq::habits::REMOVED_SETTINGS;
use mqctl::rabbitmq::versions::Series;
use serde_json::{Value, json};

use crate::drill::advice::shell;
use crate::families::plain_helm::PASSWORD;
use crate::harness::application::{self, Application};
use crate::harness::environment::{Helm, add_images};
use crate::harness::outage::eval;
use crate::harness::runner::Test;
use crate::harness::world::{NAME, World};

const VERSIONS: [&str; 5] = ["3.13.7", "4.0.5", "4.1.3", "4.2.5", "4.3.6"];
const TIMEOUT: Duration = Duration::from_secs(240);

/// Debian's build of 4.3 permits transient queues. This makes it behave like the official image.
const LIKE_UPSTREAM: &str = "deprecated_features.permit.transient_nonexcl_queues = false";

/// For each scenario of `habits.py`: `works`, `changed` or `refused`.
type Outcomes = BTreeMap<String, String>;

pub(super) fn tests() -> Vec<Test> {
    vec![
        Test::new("forecast: each habit from 3.13 to 4.3", each_habit)
            .long()
            .needs_version("4.2.5"),
    ]
}

fn each_habit() {
    add_images(&["3.13.7", "4.1.3"]);
    let mut world = World::new("forecast", Helm::Four, "3.13.7-management", 1);
    world.set_field("/plugins", json!(["rabbitmq_amqp1_0"]));
    world.set_field("/values/resources/limits/memory", json!("1Gi"));
    world.install();

    let mut wrong = Vec::new();
    let mut earlier: Vec<(&str, Outcomes, BTreeMap<&str, Value>)> = Vec::new();
    let mut settings = BTreeSet::new();
    for (position, version) in VERSIONS.into_iter().enumerate() {
        if position > 0 {
            upgrade(&mut world, version);
        }
        wrong.extend(compare_settings(&world, version, &mut settings));

        let outcomes = run_habits(&world);
        for (from, before, forecasts) in &earlier {
            wrong.extend(compare(from, version, before, &outcomes, &forecasts[version]));
        }
        let later = VERSIONS[position + 1..].iter();
        earlier.push((version, outcomes, later.map(|to| (*to, forecast(&world, to))).collect()));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    // A scenario that never works would prove nothing.
    let (_, last, _) = &earlier[VERSIONS.len() - 1];
    for (scenario, outcome) in last {
        let has_worked = earlier.iter().any(|(_, outcomes, _)| outcomes[scenario] == "works");
        assert!(has_worked, "{scenario} works on no version");
        assert_eq!(outcome == "works", scenario.starts_with("harmless."), "{scenario}: {outcome}");
    }
}

fn run_habits(world: &World) -> Outcomes {
    // Only a new queue shows what the broker thinks of its arguments.
    eval(
        world,
        "mq-0",
        "[rabbit_amqqueue:delete(Q, false, false, <<>>) || Q <- rabbit_amqqueue:list()].",
    );

    let credentials = world.credentials();
    let env = [("HOST", NAME), ("PASSWORD", credentials.password())];
    Application { env: &env, ..Application::new("habits", include_str!("habits.py")) }
        .start(&world.namespace);

    let mut outcomes = None;
    world.namespace.until("all scenarios have run", TIMEOUT, |namespace| {
        let log = namespace.log("deployment/habits");
        let line = log.lines().find_map(|line| line.strip_prefix("outcomes "));
        outcomes = line.map(|json| serde_json::from_str(json).expect("JSON"));
        outcomes.is_some()
    });
    println!("{}", world.namespace.log("deployment/habits"));

    // RabbitMQ updates connection statistics every five seconds.
    std::thread::sleep(Duration::from_secs(6));
    outcomes.expect("the outcomes")
}

/// Passes the namespace along with the release name, so that mqctl works without the profile.
fn forecast(world: &World, to: &str) -> Value {
    let release = format!("{}/{NAME}", world.namespace.0);
    world.mqctl(&["plan", &release, "--to", to, "-o", "json"]).expect(0).json()["compatibility"]
        .take()
}

/// Returns the misses and the false alarms.
fn compare(
    from: &str,
    to: &str,
    before: &Outcomes,
    now: &Outcomes,
    forecast: &Value,
) -> Vec<String> {
    let changes = forecast["changes"].as_array().expect("changes");

    let mut wrong = Vec::new();
    for (scenario, _) in before.iter().filter(|(_, outcome)| *outcome == "works") {
        let names_it = |change: &&Value| {
            let mut users = change["applications"].as_array().into_iter().flatten();
            let mut policies = change["policies"].as_array().into_iter().flatten();

            // RabbitMQ 4.0 knows only that some client has used an old address.
            let is_anonymous = from.starts_with("4.0.")
                && change["feature"] == "oldAmqpAddress"
                && scenario.starts_with("oldAmqpAddress.");
            users.any(|application| application["user"] == *scenario)
                || policies.any(|policy| policy["name"] == *scenario)
                || is_anonymous
        };

        let predicted = changes.iter().find(names_it).and_then(|it| it["effect"].as_str());
        let (predicted, measured) = (predicted.unwrap_or("works"), &now[scenario]);
        if predicted != measured {
            wrong.push(format!("{from} to {to}: {scenario} is `{measured}`, not `{predicted}`"));
        }
    }
    wrong
}

/// Upgrades while the scenarios' queues exist, and checks which confirmation that requires.
fn upgrade(world: &mut World, version: &str) {
    let upgrade = |world: &World, consent: &[&str]| {
        world.mqctl(&[&["upgrade", NAME, "--to", version], consent].concat())
    };

    // Mirrored and transient queues aren't just an application problem.
    if version == "4.0.5" {
        upgrade(world, &["--yes"]).expect(78).assert_stderr(&["`mirroring.policy`", "16 MiB"]);
        world.namespace.shell("mq-0", "rabbitmqctl clear_policy mirroring.policy");
    }
    if version == "4.3.6" {
        upgrade(world, &["--yes"]).expect(78).assert_stderr(&["`transientQueue.plain`"]);
        let delete = "[rabbit_amqqueue:delete(Q, false, false, <<>>) || Q <- rabbit_amqqueue:list(), \
                      not amqqueue:is_durable(Q)].";
        eval(world, "mq-0", delete);
        world.set_field("/configuration", json!(LIKE_UPSTREAM));
    }

    // 4.2 doesn't break any of the scenarios.
    if version != "4.2.5" {
        let refusal = upgrade(world, &["--yes"]).expect(64);
        println!("{}", refusal.stderr);
        refusal.assert_stderr(&[
            "What will break",
            &format!("Deployment {}/habits", world.namespace.0),
        ]);
    }

    application::delete(&world.namespace, "habits");
    upgrade(world, &["--confirm", NAME]).expect(0);
    world.read_profile();
}

/// Compares the settings that this version has dropped with mqctl's table, and replaces `earlier`.
fn compare_settings(
    world: &World,
    version: &str,
    earlier: &mut BTreeSet<String>,
) -> Option<String> {
    let list = r#"
        Files = filelib:wildcard(filename:join([code:lib_dir(rabbit), "..", "*", "priv", "schema", "*.schema"])),
        {_, Mappings, _} = cuttlefish_schema:files(Files),
        Aliases = fun(Mapping) -> try cuttlefish_mapping:aliases(Mapping) catch error:undef -> [] end end,
        Wildcard = fun("$" ++ _) -> "*"; (Part) -> Part end,
        [ io:format("key ~s~n", [lists:join(".", lists:map(Wildcard, Key))])
          || Mapping <- Mappings, Key <- [cuttlefish_mapping:variable(Mapping) | Aliases(Mapping)] ],
        ok."#;
    let printed = eval(world, "mq-0", list);
    let keys: BTreeSet<String> =
        printed.lines().filter_map(|line| Some(line.strip_prefix("key ")?.to_owned())).collect();
    assert!(keys.contains("heartbeat"), "{printed}");

    // A later version may cover a key with a wider pattern.
    let covers = |pattern: &String, key: &str| {
        let (pattern, key) =
            (pattern.split('.').collect::<Vec<_>>(), key.split('.').collect::<Vec<_>>());
        pattern.len() == key.len()
            && pattern.iter().zip(key).all(|(it, part)| ["*", part].contains(it))
    };
    let is_kept = |key: &str| keys.iter().any(|pattern| covers(pattern, key));
    let dropped: BTreeSet<&str> =
        earlier.difference(&keys).map(String::as_str).filter(|key| !is_kept(key)).collect();

    let rows =
        REMOVED_SETTINGS.iter().filter(|(series, _)| Series::parse(version) == Some(*series));
    let listed: BTreeSet<&str> =
        rows.flat_map(|(_, keys)| *keys).copied().filter(|key| !key.contains('=')).collect();
    let difference = (!earlier.is_empty() && dropped != listed)
        .then(|| format!("{version} has dropped {dropped:?}, not {listed:?}"));

    *earlier = keys;
    difference
}

/// Runs an old Celery against a RabbitMQ 4.0 that mqctl doesn't manage, and follows the forecast.
pub(crate) fn old_celery(world: &World) {
    const WORKER: &str = "import os, celery\n\
                          celery.Celery(broker=os.environ['URL']).worker_main(['worker', '--pool=solo'])";
    let url = format!("amqp://user:{PASSWORD}@{NAME}//");
    Application { env: &[("URL", &url)], ..Application::new("worker", WORKER) }
        .start(&world.namespace);

    let worker = format!("Deployment {}/worker", world.namespace.0);
    let mut habits = Vec::new();
    world.namespace.until("the worker is in the forecast", TIMEOUT, |_| {
        let forecast = forecast(world, "4.3");
        let changes = forecast["changes"].as_array().expect("changes").iter();
        let of_worker = changes.filter(|change| change["applications"][0]["name"] == worker);
        habits = of_worker.map(|change| change["feature"].clone()).collect();
        habits.len() > 1
    });
    assert_eq!(habits, ["transientQueue", "globalPrefetch"]);

    let before = (world.namespace.pods(), world.releases());
    let page =
        world.mqctl(&["plan", NAME, "-n", &world.namespace.0, "--to", "4.3"]).expect(0).stdout;
    println!("{page}");
    assert!(page.contains("4.0.5 → 4.2.9 → 4.3.8") && page.contains(".celery.pidbox"), "{page}");
    assert_eq!((world.namespace.pods(), world.releases()), before);

    // Commands for later steps are on their own lines, below a condition.
    for command in page.lines().filter_map(|line| line.trim().strip_prefix("fix: kubectl ")) {
        World::run(&mut shell(world, &format!("kubectl {command}"))).expect(0);
    }

    // No command helps with Bitnami's image, which the public chart needs.
    let mut blockers = forecast(world, "4.2")["blockers"].as_array().cloned().expect("blockers");
    blockers.retain(|blocker| !blocker.to_string().contains("Bitnami's free images ended"));
    assert!(blockers.is_empty(), "{blockers:#?}");
    application::delete(&world.namespace, "worker");
}
