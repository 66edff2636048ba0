//! Something goes wrong in a broker that runs: an alarm, a credential, a switch that was left on.

use serde_json::json;

use super::{BITNAMI, Fault, ON_3_10, ON_MNESIA, ONE_BROKER, RECOVER_SEES_NOTHING};
use crate::drill::release::Release;
use crate::harness::outage::{BOOT, eval};
use crate::harness::world::NAME;

pub(super) fn rows() -> Vec<Fault> {
    vec![
        Fault {
            repair: Some(|release| set_memory_limit(release, "0.6")),
            known_gaps: &[RECOVER_SEES_NOTHING],
            ..Fault::new(
                "memory alarm",
                ONE_BROKER,
                |release| set_memory_limit(release, "0.000001"),
                "MEM",
            )
        },
        Fault {
            is_core: true,
            ..Fault::new("a broker starts with another cookie", ON_MNESIA, other_cookie, "COOKIE")
        },
        Fault {
            is_core: true,
            known_gaps: &[RECOVER_SEES_NOTHING],
            ..Fault::new("the password was changed by hand", ONE_BROKER, other_password, "CRED-PVC")
        },
        Fault::new("a force_load file was left, 3.10", ON_3_10, force_load_file, "FORCEBOOT-ON"),
        Fault {
            repair: Some(|release| set_disk_limit(release, "50MB")),
            known_gaps: &[RECOVER_SEES_NOTHING],
            ..Fault::new(
                "disk alarm",
                ONE_BROKER,
                |release| set_disk_limit(release, "900TB"),
                "DISK-ALARM",
            )
        },
        Fault::new("a command hangs in a broker, 3.10", ON_3_10, hanging_command, "CLI-HUNG"),
        Fault::new(
            "the force boot value was left on, bitnami",
            BITNAMI,
            force_boot_value,
            "FORCEBOOT-ON",
        ),
    ]
}

fn set_memory_limit(release: &mut Release, fraction: &str) {
    eval(
        &release.world,
        "mq-0",
        &format!("vm_memory_monitor:set_vm_memory_high_watermark({fraction})."),
    );
}

fn set_disk_limit(release: &mut Release, size: &str) {
    eval(&release.world, "mq-0", &format!("rabbit_disk_monitor:set_disk_free_limit(\"{size}\")."));
}

/// One pod starts while the Secret has another cookie than the running brokers.
fn other_cookie(release: &mut Release) {
    let namespace = &release.world.namespace;
    namespace.patch(
        "secret/mq-mqctl-credentials",
        &json!({"stringData": {"erlang-cookie": "ANOTHERCOOKIE0123456789"}}),
    );
    namespace.kubectl(&["delete", "pod", "mq-2"]);
    namespace.until("the others reject it", BOOT, |namespace| {
        namespace.log("mq-2").contains("Invalid challenge reply")
    });
}

fn other_password(release: &mut Release) {
    release.world.namespace.shell("mq-0", "rabbitmqctl -q change_password user told-nobody");
}

fn force_load_file(release: &mut Release) {
    release
        .world
        .namespace
        .shell("mq-1", "cd /var/lib/rabbitmq/mnesia/rabbit@mq-1.*.local && touch force_load");
}

fn hanging_command(release: &mut Release) {
    release
        .world
        .namespace
        .shell("mq-0", "rabbitmqctl -q eval 'timer:sleep(600000).' >/dev/null 2>&1 </dev/null &");
}

/// Somebody has turned the value on with Helm, as the runbook says, and not off again.
fn force_boot_value(release: &mut Release) {
    let world = &release.world;
    let chart = world.profile["chart"]["ref"].as_str().expect("a chart");
    world
        .helm(&["upgrade", NAME, chart, "--reuse-values", "--set", "clustering.forceBoot=true"])
        .expect(0);
    world.namespace.kubectl(&["rollout", "status", "statefulset/mq", "--timeout", "10m"]);
}
