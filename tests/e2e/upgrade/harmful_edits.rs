//! Edits with which a broker boots, but no longer serves its clients.

use serde_json::json;

use crate::drill::ledger::{Ledger, Loss};
use crate::harness::amqp::Broker;
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::family::Family;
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
    ]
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
