//! The table's rows. They come from mqctl's own command list, so a new command is picked up
//! automatically as `mqctl COMMAND prodmq`. Add an entry here only if it needs different arguments
//! or a different world.

use serde_json::json;

use crate::fixtures::backups::{restorable, with_sound_archives};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::clients::{MAILER_POD, with_misbehaving_clients};
use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::commands::command_paths;
use crate::fixtures::messages::with_dead_letters;
use crate::fixtures::migrations::{on_bitnami, ready_to_migrate};
use crate::fixtures::network::listen_on_node_port;
use crate::fixtures::outages::{all_brokers_waiting, ordered_deadlock, stopped_on_chart};
use crate::fixtures::queues::{with_messages, with_replaceable_broker};
use crate::fixtures::releases::wanting_brokers;
use crate::fixtures::releases::wanting_more_memory;
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Access {
    Reads,
    /// Operates on the release as it is.
    Changes,
    /// Like `Changes`, but runs Helm to do it.
    Redeploys,
    /// Applies the profile or resizes the cluster.
    Deploys,
}

pub(super) struct Row {
    pub(super) args: Vec<String>,
    pub(super) access: Access,
    pub(super) needs_lease: bool,
    world: fn() -> World,
}

impl Row {
    pub(super) fn new(access: Access, line: &str) -> Self {
        let args = line.split(' ').map(str::to_owned).collect();
        Self { args, access, needs_lease: true, world: running }
    }

    pub(super) fn given(self, world: fn() -> World) -> Self {
        Self { world, ..self }
    }

    fn without_lease(self) -> Self {
        Self { needs_lease: false, ..self }
    }

    pub(super) fn world(&self) -> World {
        // The invariants must also hold for a command that fails halfway.
        let world = (self.world)();
        world.allow_unforeseen_calls();
        world
    }

    pub(super) fn run(&self, world: &World, flags: &[&str]) -> Transcript {
        // Flags go first because `ctl` forwards its trailing arguments.
        let args: Vec<&str> = self.args.iter().map(String::as_str).collect();
        world.run(&[&["--timeout", "1s"], flags, &args].concat())
    }
}

pub(super) const CONFIRM: [&str; 3] = ["--yes", "--confirm", "prodmq"];

/// The flag only tells this row apart from the other upgrade.
pub(super) const SCALE_DOWN: &str = "upgrade prodmq --namespace rabbitmq";
pub(super) const SWITCH: &str = "migrate prodmq --chart builtin";
pub(super) const SIDE_BY_SIDE: &str = "migrate prodmq --chart builtin --as prodmq-next";

/// These never look at a release, have no profile yet, or run until Ctrl-C.
const LEFT_OUT: [&str; 7] = ["completions", "connect", "explain", "help", "init", "man", "version"];

const READS: [&str; 10] = [
    "backup list",
    "clients list",
    "credentials show",
    "definitions export",
    "export",
    "inspect",
    "logs",
    "plan",
    "queues list",
    "status",
];

pub(super) fn all() -> Vec<Row> {
    let mut rows = with_arguments();

    let program = mqctl::app::command();
    let paths = command_paths(&program, &[]);
    for path in paths.iter().filter(|path| !path.is_empty()) {
        let is_group =
            paths.iter().any(|other| other.len() > path.len() && other.starts_with(path));
        let has_row = rows.iter().any(|row| row.args.starts_with(path));
        if is_group || has_row || LEFT_OUT.contains(&path[0].as_str()) {
            continue;
        }

        let command = path.join(" ");
        let access = if READS.contains(&&*command) { Access::Reads } else { Access::Changes };
        rows.push(Row::new(access, &format!("{command} prodmq")));
    }
    rows
}

fn with_arguments() -> Vec<Row> {
    use Access::{Changes, Deploys, Reads, Redeploys};

    vec![
        Row::new(Reads, "list"),
        Row::new(Reads, "doctor prodmq"),
        Row::new(Reads, "doctor prodmq --bundle"),
        Row::new(Reads, "export prodmq values"),
        Row::new(Reads, "backup list prodmq").given(restorable),
        Row::new(Reads, "queues show prodmq emails").given(with_misbehaving_clients),
        Row::new(Reads, "definitions diff prodmq").given(with_definitions),
        Row::new(Deploys, "install prodmq").given(wanting_more_memory),
        Row::new(Deploys, "upgrade prodmq").given(wanting_more_memory),
        Row::new(Deploys, SCALE_DOWN).given(|| with_doctor_probes(wanting_brokers(2))),
        Row::new(Deploys, "rebuild prodmq"),
        Row::new(Deploys, "backup restore prodmq 2026-01-01T02-00-00Z").given(with_sound_archives),
        Row::new(Deploys, SWITCH).given(on_bitnami),
        Row::new(Deploys, SIDE_BY_SIDE).given(ready_to_migrate),
        Row::new(Changes, "start prodmq").given(stopped),
        Row::new(Changes, "delete prodmq"),
        Row::new(Changes, "delete prodmq --purge"),
        Row::new(Changes, "abandon prodmq").given(locked),
        Row::new(Changes, "expose prodmq --type NodePort").given(reachable),
        Row::new(Changes, "credentials rotate prodmq"),
        Row::new(Changes, "credentials rotate prodmq --cookie"),
        Row::new(Changes, "credentials adopt prodmq").given(without_secret),
        Row::new(Changes, "definitions import prodmq --file profiles/definitions.json")
            .given(with_definitions),
        Row::new(Changes, "definitions sync prodmq --prune").given(with_definitions),
        Row::new(Changes, "backup create prodmq").given(restorable),
        Row::new(Changes, "backup verify prodmq").given(restorable).without_lease(),
        Row::new(Changes, "queues purge prodmq orders").given(with_dead_letters),
        Row::new(Changes, "queues move prodmq orders.dead --to orders").given(with_dead_letters),
        Row::new(Reads, "queues peek prodmq orders.dead").given(with_dead_letters),
        Row::new(Changes, &format!("clients close prodmq --pod {MAILER_POD}"))
            .given(with_misbehaving_clients)
            .without_lease(),
        Row::new(Changes, "ctl prodmq -- add_vhost shop").without_lease(),
        Row::new(Changes, "recover prodmq --evidence-only").given(ordered_deadlock),
        Row::new(Changes, "recover prodmq --strategy auto").given(ordered_deadlock),
        Row::new(Changes, "recover prodmq --strategy auto").given(all_brokers_waiting),
        Row::new(Changes, "recover prodmq --strategy auto").given(tie_without_gate),
        Row::new(Changes, "recover prodmq --strategy replace --broker 2")
            .given(with_replaceable_broker),
        Row::new(Changes, "force-boot prodmq --broker 1").given(all_brokers_waiting),
        Row::new(Redeploys, "force-boot prodmq --broker 2 --method chart")
            .given(|| stopped_on_chart("bitnami")),
    ]
}

fn running() -> World {
    with_doctor_probes(with_messages(World::installed()))
}

fn stopped() -> World {
    let world = running();
    world.run(&["stop", "prodmq", "--yes"]).assert_exit(0);
    world
}

fn locked() -> World {
    let world = running();
    world.object("lease.prodmq-mqctl", &objects::foreign_lease(45));
    world
}

fn reachable() -> World {
    let world = running();
    listen_on_node_port(&world);
    world.object("service.prodmq", &objects::service(&json!([{"name": "amqp", "port": 5672}])));
    world
}

fn without_secret() -> World {
    let world = running();
    world.remove("cluster/secret.prodmq-mqctl-credentials");
    world.object(
        "runs-with",
        &objects::broker_credentials(Some(objects::COOKIE), objects::PASSWORD, objects::PASSWORD),
    );
    world
}

fn with_definitions() -> World {
    let world = running();
    let with_queue = |name| json!({"vhosts": [{"name": "/"}], "queues": [{"vhost": "/", "name": name, "durable": true}]});
    world.object("definitions.json", &with_queue("old"));
    world.write("work/profiles/definitions.json", &with_queue("new").to_string());
    world.profile("prodmq", &format!("{PROFILE}definitions: definitions.json\n"));
    world
}

/// Without a start gate, the recovery holds brokers back by leaving their ordinals out.
fn tie_without_gate() -> World {
    let world = all_brokers_waiting();
    world.object("statefulset.prodmq", &stateful_set_with_policy("Parallel", false));
    world
}
