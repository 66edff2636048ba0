//! Runs `docs/leave-bitnami.md` on three brokers with TLS, metrics and a load balancer.

use std::fs;
use std::time::Duration;

use serde_json::json;

use super::identity::Identity;
use super::{assert_switched, install, shop, without_loss};
use crate::drill::advice::shell;
use crate::drill::ledger::Ledger;
use crate::families::plain_helm::assert_hidden;
use crate::harness::environment::{KHEPRI, VIA_4_2, version};
use crate::harness::family::Family;
use crate::harness::running::Running;
use crate::harness::world::{NAME, World};
use crate::program::REPOSITORY;
use crate::shown::Page;

/// The upgrade restarts three brokers twice.
const LIMIT: Duration = Duration::from_secs(1200);

pub(super) fn follow_the_page(world: &World) {
    let page = Page::read("docs/leave-bitnami.md");
    let blocks: Vec<&str> = page.blocks("sh").collect();
    // The page tells those on RabbitMQ 4 to skip the step about mirrors.
    let [init, switch, _mirrors, back_up, upgrade] = blocks[..] else {
        panic!("five blocks: {blocks:?}")
    };

    let authority = create_certificate(world);
    let tls = json!({"enabled": true, "existingSecret": "certificate", "failIfNoPeerCert": false});
    let values = json!({
        "auth": {"tls": tls},
        "metrics": {"enabled": true},
        "service": {"type": "LoadBalancer", "annotations": {"networking.gke.io/load-balancer-type": "Internal"}},
    });
    install(world, Family::Bitnami, values);

    let ledger = Ledger::open(world);
    shop::start(world, &[("AUTHORITY", &authority)]);
    assert_served_and_monitored(world);
    let identity = Identity::of(world);

    fs::remove_dir_all(world.work().join("profiles")).expect("the suite's profile");
    world.link_mqctl();
    paste(world, &format!("{init} --chart {}", Family::Bitnami.chart(world)));

    without_loss(&ledger, || paste(world, switch));
    assert_switched(world);
    identity.assert_kept(world);
    assert_served_and_monitored(world);

    without_loss(&ledger, || {
        paste(world, back_up);
        // The test cluster doesn't have the patch releases that mqctl would pick.
        paste(world, &upgrade.replace("--to 4.3", &format!("--to {KHEPRI} {VIA_4_2}")));
    });
    assert_switched(world);
    for node in world.assert_healthy()["nodes"].as_array().expect("nodes") {
        assert_eq!(node["broker"]["version"], version(KHEPRI));
    }
    assert_served_and_monitored(world);
    shop::assert_new_pod_is_served(world);
}

#[track_caller]
fn paste(world: &World, block: &str) {
    let namespace = format!("--namespace {}", world.namespace.0);
    for command in block.replace("prodmq", NAME).replace("--namespace rabbitmq", &namespace).lines()
    {
        let ran = Running::start(&mut shell(world, command)).wait(LIMIT);
        println!("$ {command}\n{}{}", ran.stderr, ran.stdout);
        assert_hidden(&ran.expect(0).everything());
    }
}

/// Returns the authority's certificate.
fn create_certificate(world: &World) -> String {
    let script = "
        $1 ca ca -1 900 basicConstraints=critical,CA:true keyUsage=keyCertSign
        $1 tls ca -1 300 subjectAltName=DNS:mq,DNS:mq.$0.svc,DNS:mq.$0.svc.cluster.local
        kubectl create namespace $0
        kubectl -n $0 create secret generic certificate --from-file ca.crt,tls.crt,tls.key";
    let issue = format!("{REPOSITORY}/tests/tls/issue");
    World::run(world.admin_command("sh").args(["-ec", script, &world.namespace.0, &issue]))
        .expect(0);

    fs::read_to_string(world.work().join("ca.crt")).expect("the authority")
}

#[track_caller]
fn assert_served_and_monitored(world: &World) {
    shop::until_served(world);

    let scrape = "from urllib.request import urlopen\n\
                  print(urlopen('http://mq:9419/metrics', timeout=60).read().decode())";
    let metrics = shop::python(world, scrape);
    assert!(metrics.contains("rabbitmq_identity_info"), "{metrics}");
}
