//! A command changes what it was asked to change, and keeps the rest. Each update runs twice, the
//! second time with one other flag.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::commands::{self, Access};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::credentials::with_applied_binding;
use crate::fixtures::network::{LOAD_BALANCER_IP, listen_on_node_port};
use crate::fixtures::releases::wanting_more_memory;
use crate::harness::world::{PROFILE, World};

struct Update {
    world: fn() -> World,
    command: &'static str,
    first: &'static str,
    /// Each other flag, and how the names of the settings that it may change end.
    others: &'static [(&'static str, &'static [&'static str])],
}

/// These delete something, move data or bring brokers back. They have no setting to keep.
const NO_UPDATES: [&str; 15] = [
    "abandon",
    "backup create",
    "backup restore",
    "backup verify",
    "clients close",
    "ctl",
    "delete",
    "force-boot",
    "migrate",
    "queues move",
    "queues purge",
    "rebuild",
    "recover",
    "start",
    "stop",
];

const UPDATES: [Update; 9] = [
    Update {
        world: with_balancer,
        command: "expose",
        first: "--ip 127.83.0.1 --source-range 10.0.0.0/8 --annotation internal=true --port management",
        others: &[
            ("--timeout 1s", &[]),
            ("--port amqp", &["/spec/ports"]),
            ("--source-range 10.1.0.0/16", &["/loadBalancerSourceRanges"]),
            ("--annotation pool=lan", &["/annotations/pool"]),
            ("--annotation internal-", &["/annotations/internal"]),
            ("--type NodePort", &["/type", "/loadBalancerIP", "/loadBalancerSourceRanges"]),
        ],
    },
    Update {
        world: with_balancer,
        command: "expose",
        first: "--type NodePort",
        others: &[
            ("--port management", &["/spec/ports"]),
            ("--annotation a=b", &["/annotations/a"]),
        ],
    },
    Update {
        world: || with_applied_binding(installed()),
        command: "credentials rotate",
        first: "--user orders",
        others: &[
            ("--cookie", &["cookie", "Cookie", "/fingerprints"]),
            (
                "--timeout 1s",
                &["credentials/data/password", "-password", "yaml/password", "/fingerprints"],
            ),
        ],
    },
    Update {
        world: World::installed,
        command: "credentials adopt",
        first: "--timeout 1s",
        others: &[("--new-password", &[])],
    },
    Update {
        world: wanting_more_memory,
        command: "install",
        first: "--timeout 1s",
        others: &[("--without-chart", &[])],
    },
    Update {
        world: wanting_more_memory,
        command: "upgrade",
        first: "--timeout 1s",
        others: &[
            ("--enable-feature-flags", &[]),
            ("--recreate-statefulset", &[]),
            ("--adopt-objects", &[]),
        ],
    },
    Update {
        world: || with_doctor_probes(World::installed()),
        command: "restart",
        first: "--timeout 1s",
        others: &[("--yes", &[])],
    },
    Update {
        world: with_definitions,
        command: "definitions sync",
        first: "--timeout 1s",
        others: &[("--prune", &[])],
    },
    Update {
        world: with_definitions,
        command: "definitions import",
        first: "profiles/d.json",
        others: &[("--file profiles/d.json", &[])],
    },
];

/// mqctl has written the Secret itself, so it has every key.
fn installed() -> World {
    let world = World::with_secrets();
    world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    world
}

fn with_balancer() -> World {
    let world = World::installed();
    world.write("balancer", LOAD_BALANCER_IP);
    listen_on_node_port(&world);
    for pod in ["prodmq-0", "prodmq-1", "prodmq-2"] {
        crate::fixtures::cluster::edit_object(&world, &format!("pod.{pod}"), |pod| {
            pod["status"]["hostIP"] = json!("127.0.0.1");
        });
    }
    world
}

fn with_definitions() -> World {
    let world = World::installed();
    let definitions = json!({"vhosts": [{"name": "/"}, {"name": "shop"}]});
    world.profile("prodmq", &format!("{PROFILE}definitions: d.json\n"));
    world.write("work/profiles/d.json", &definitions.to_string());
    world.object("definitions.json", &json!({"vhosts": [{"name": "/"}]}));
    let export = format!("mqctl {definitions}");
    world.respond_after("*definitions:import", "*definitions:export", 0, &export, "");
    world
}

/// Every field of the Services, the Secrets, the StatefulSet's spec and the files by the profile.
fn settings(world: &World) -> BTreeMap<String, Value> {
    let mut settings = BTreeMap::new();
    for (file, bytes) in world.files_below("cluster").into_iter().chain(world.files_below("work")) {
        let is_wanted = ["cluster/service.", "cluster/secret.", "cluster/statefulset.", "work/"];
        if is_wanted.iter().any(|start| file.starts_with(start)) {
            flatten(&file, &serde_yaml::from_slice(&bytes).unwrap(), &mut settings);
        }
    }

    let is_bookkeeping =
        |name: &str| name.contains("/status/") || name.contains("/annotations/mqctl/");
    settings.retain(|name, _| !is_bookkeeping(name));
    settings
}

fn flatten(name: &str, value: &Value, settings: &mut BTreeMap<String, Value>) {
    match value {
        Value::Object(fields) => {
            fields
                .iter()
                .for_each(|(key, value)| flatten(&format!("{name}/{key}"), value, settings));
        }
        _ => drop(settings.insert(name.to_owned(), value.clone())),
    }
}

fn run(world: &World, update: &Update, flags: &str) -> String {
    let timeout = if flags.contains("--timeout") { "" } else { " --timeout 1s" };
    let line = format!("{} prodmq {flags} --confirm prodmq{timeout}", update.command);
    world.run(&line.split(' ').collect::<Vec<_>>()).assert_exit(0).to_string()
}

#[test]
fn one_other_flag_changes_nothing_else() {
    for update in UPDATES {
        let world = (update.world)();
        run(&world, &update, update.first);
        let before = settings(&world);

        for (flag, may_change) in update.others {
            let world = world.copy();
            let transcript = run(&world, &update, flag);
            assert!(!transcript.contains("definitions:import"), "{transcript}");
            let after = settings(&world);

            let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
            let changed = names.into_iter().filter(|name| before.get(*name) != after.get(*name));
            let (expected, others): (Vec<_>, Vec<_>) =
                changed.partition(|name| may_change.iter().any(|end| name.ends_with(end)));
            assert!(others.is_empty(), "{flag} also changed {others:?}\n{transcript}");
            assert_eq!(expected.is_empty(), may_change.is_empty(), "{flag}\n{transcript}");
        }
    }
}

#[test]
fn covers_every_command_that_changes_something() {
    for row in commands::all().iter().filter(|row| row.access != Access::Reads) {
        let line = row.args.join(" ");
        let mut known = UPDATES.iter().map(|update| update.command).chain(NO_UPDATES);
        assert!(known.any(|command| line.starts_with(command)), "{line}");
    }
}
