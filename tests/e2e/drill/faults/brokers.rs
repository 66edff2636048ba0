//! Something goes wrong in a running broker: an alarm, a credential, or a setting that was left on.

use serde_json::json;

use super::{BITNAMI, Fault, ON_3_10, ON_MNESIA, ONE_BROKER};
use crate::drill::release::Release;
use crate::harness::outage::{BOOT, eval};
use crate::harness::world::NAME;

pub(super) fn rows() -> Vec<Fault> {
    vec![
        Fault {
            says: &["warning: memory alarm on mq-0"],
            ..Fault::new("memory alarm", ONE_BROKER, fill_memory, "MEM")
        },
        Fault::new("a broker starts with another cookie", ON_MNESIA, other_cookie, "COOKIE"),
        Fault {
            is_core: true,
            ..Fault::new("the password was changed by hand", ONE_BROKER, other_password, "CRED-PVC")
        },
        Fault::new("a force_load file was left, 3.10", ON_3_10, force_load_file, "FORCEBOOT-ON"),
        Fault {
            says: &["warning: memory alarm on mq-2"],
            ..Fault::new("low watermarks raise alarms, bitnami", BITNAMI, low_watermarks, "MEM")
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

/// The broker holds on to a binary that puts it just above its watermark.
fn fill_memory(release: &mut Release) {
    let fill = "Free = vm_memory_monitor:get_memory_limit() - vm_memory_monitor:get_process_memory(), \
                persistent_term:put(ballast, binary:copy(<<1>>, Free + 50000000)).";
    eval(&release.world, "mq-0", fill);
}

fn low_watermarks(release: &mut Release) {
    for pod in release.world.brokers() {
        eval(&release.world, pod, "vm_memory_monitor:set_vm_memory_high_watermark(0.000001).");
    }
}

/// One pod starts while the Secret's cookie differs from the running brokers'.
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
        .shell("mq-1", "cd /var/lib/rabbitmq/mnesia/rabbit@mq-1.mq-headless && touch force_load");
}

fn hanging_command(release: &mut Release) {
    release
        .world
        .namespace
        .shell("mq-0", "rabbitmqctl -q eval 'timer:sleep(600000).' >/dev/null 2>&1 </dev/null &");
}

/// Someone turned the value on with Helm, as the runbook says, and never turned it off.
fn force_boot_value(release: &mut Release) {
    let world = &release.world;
    let chart = world.profile["chart"]["ref"].as_str().expect("a chart");
    world
        .helm(&["upgrade", NAME, chart, "--reuse-values", "--set", "clustering.forceBoot=true"])
        .expect(0);
    world.namespace.kubectl(&["rollout", "status", "statefulset/mq", "--timeout", "10m"]);
}
