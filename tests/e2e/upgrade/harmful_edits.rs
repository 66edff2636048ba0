//! Edits with which a broker boots, but no longer serves its clients.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::drill::ledger::{Ledger, Loss};
use crate::harness::amqp::Broker;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::family::Family;
use crate::harness::messages::{drain, with_messages};
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

/// Lines for rabbitmq.conf, and the plugins that they need.
type Edit = (&'static str, &'static [&'static str]);

const EDITS: [Edit; 10] = [
    ("disk_free_limit.absolute = 4000GB", &[]),
    ("auth_backends.1 = ldap\nauth_ldap.servers.1 = 127.0.0.1", &["rabbitmq_auth_backend_ldap"]),
    ("proxy_protocol = true", &[]),
    ("vm_memory_high_watermark.absolute = 50MB", &[]),
    ("auth_mechanisms.1 = EXTERNAL", &["rabbitmq_auth_mechanism_ssl"]),
    ("loopback_users.clerk = true", &[]),
    ("connection_max = 1", &[]),
    ("max_message_size = 16", &[]),
    ("management.tcp.ip = 127.0.0.1", &[]),
    (
        "auth_backends.1.authn = internal\nauth_backends.1.authz = http",
        &["rabbitmq_auth_backend_http"],
    ),
];

pub(super) fn tests() -> Vec<Test> {
    let three = |world: &mut World| none_stays(world, &EDITS[..3]);
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 3)
            .test("ten harmful edits", |world| none_stays(world, &EDITS))
            .long(),
        Setup::family(Family::Bitnami, Helm::Three, 3)
            .test("three harmful edits, bitnami, Helm 3", three)
            .long(),
        Setup::family(Family::Bitnami, Helm::Four, 3)
            .test("three harmful edits, bitnami, Helm 4", three)
            .long(),
        Setup::builtin(Helm::Four, KHEPRI, 2)
            .test("unseen harm: a restart, built-in", restart_stops)
            .long(),
        Setup::family(Family::Bitnami, Helm::Three, 2)
            .test("unseen harm: a restart, bitnami", restart_stops)
            .long(),
        Setup::builtin(Helm::Four, KHEPRI, 2)
            .test("unseen harm: a brief alarm", brief_alarm_is_rolled_back)
            .long(),
    ]
}

/// Somebody has edited the configuration, which only a new pod reads.
fn restart_stops(world: &mut World) {
    const RESTART: [&str; 3] = ["restart", NAME, "--yes"];
    const EDIT: &str = "\ndisk_free_limit.absolute = 900000GB\n";

    let password = with_messages(world);
    let namespace = &world.namespace;
    let pods = namespace.pods();

    let is_builtin = namespace.names("configmaps").iter().any(|name| name.ends_with("mq-config"));
    let (kind, key) = if is_builtin {
        ("configmap", "90-configuration.conf")
    } else {
        ("secret", "rabbitmq.conf")
    };
    let working = namespace.object(kind, "mq-config")["data"][key].clone();
    let text = working.as_str().unwrap_or_default();
    let edited = if is_builtin {
        format!("{text}{EDIT}")
    } else {
        STANDARD.encode([STANDARD.decode(text).unwrap(), EDIT.into()].concat())
    };
    namespace.patch(&format!("{kind}/mq-config"), &json!({"data": {key: edited}}));

    let ran = world.mqctl(&RESTART).expect(78).assert_stderr(&["disk alarm", "undo that edit"]);
    println!("{}", ran.stderr);
    assert_eq!(namespace.pods()[0], pods[0]);

    namespace.patch(&format!("{kind}/mq-config"), &json!({"data": {key: working}}));
    println!("{}", world.mqctl(&RESTART).expect(0).everything());
    world.assert_healthy();
    drain(world, &password);
}

/// The alarm is over before mqctl looks again.
fn brief_alarm_is_rolled_back(world: &mut World) {
    const ALARM: &str = "true = rabbit:is_running(), \
        0.55 = vm_memory_monitor:get_vm_memory_high_watermark(), \
        vm_memory_monitor:set_vm_memory_high_watermark(0.01), \
        vm_memory_monitor:set_vm_memory_high_watermark(0.55).";

    let password = with_messages(world);
    world.set_field("/configuration", json!("vm_memory_high_watermark.relative = 0.55"));

    let upgrade = world.start(&["upgrade", NAME, "--yes"]);
    world.namespace.until("mq-1 has raised an alarm", BOOT, |namespace| {
        let mut raise = namespace.command(&["exec", "mq-1", "--", "rabbitmqctl", "eval", ALARM]);
        World::run(&mut raise).code == Some(0)
    });

    let ran = upgrade.wait(3 * BOOT).expect(78);
    println!("{}", ran.assert_stderr(&["memory alarm", "all brokers are ready again"]).stderr);
    drain(world, &password);
}

fn none_stays(world: &mut World, edits: &[Edit]) {
    // The volume's nominal size must not give the disk limit away.
    world.set_field("/storage/size", json!("8000Gi"));
    world.install();
    let password = world.credentials().password().to_owned();
    let ledger = Ledger::open(world);
    let traffic = ledger.start_traffic();
    let working = world.profile.clone();

    let mut missed = Vec::new();
    for (lines, plugins) in edits {
        let pods = world.namespace.pods();
        match working["values"]["extraConfiguration"].as_str() {
            Some(own) => {
                world.set_field("/values/extraConfiguration", json!(format!("{own}\n{lines}")));
            }
            None => world.set_field("/configuration", json!(lines)),
        }
        world.set_field("/plugins", json!(plugins));

        // With the ledger as the only client, a limit of one connection would harm nobody.
        let broker = Broker::of(&world.namespace, "mq-0", &password);
        let ran =
            broker.held_while(|| broker.held_while(|| world.mqctl(&["upgrade", NAME, "--yes"])));
        println!("\n{lines}\n{}{}", ran.stderr, ran.ending());

        let is_refused = ran.stderr.contains("nothing was changed");
        let is_rolled_back = ran.code == Some(78) && ran.stderr.contains("are ready again");
        let spares_peers = world.namespace.pods()[..2] == pods[..2];

        world.profile = working.clone();
        world.write_profile();
        if !((is_refused || is_rolled_back) && spares_peers) {
            missed.push(*lines);
            world.mqctl(&["upgrade", NAME, "--confirm", NAME]).expect(0);
        }
    }

    drop(traffic);
    assert_eq!(ledger.audit(&Loss::default()), [""; 0]);
    assert_eq!(missed, [""; 0]);
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}
