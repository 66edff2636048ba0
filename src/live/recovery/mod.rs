//! The kubectl commands used in a recovery to hold pods back and to unblock brokers that are
//! waiting for their peers.

use serde_json::{Value, json};

use crate::kube::kubectl::{self, call, exec, patching};
use crate::kube::objects::Kind;
use crate::kube::op::{Effect, Op};
use crate::kube::target::Target;
use crate::system::process::StdinPart;
use crate::text::shell;

/// The key in the start gate's ConfigMap that lists the pods that were given up, one per line.
pub(crate) const GIVEN_UP_KEY: &str = "givenUp";

/// The key that lists the pods that the start gate holds back, one per line.
pub(crate) const HELD_KEY: &str = "pods";

/// Returns the ConfigMap that tells the built-in chart's start gate to hold these pods back.
pub fn start_gate_config_map(name: &str, target: &Target, pods: &[String]) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "labels": target.own_labels()},
        "data": {HELD_KEY: pods.join("\n") + "\n"},
    })
}

/// Holds these pods back beyond the end of a plan. The ConfigMap also repeats the journal's list of
/// `given_up` pods, in case the journal is lost.
pub(crate) fn hold(name: &str, target: &Target, pods: &[String], given_up: &[String]) -> Op {
    let mut gate = start_gate_config_map(name, target, pods);
    gate["data"][GIVEN_UP_KEY] = json!(given_up.join("\n"));

    let manifest = vec![StdinPart::Text(gate.to_string())];
    kubectl::apply(target, &[Kind::ConfigMap.named(name)], manifest)
        .with_effect(Effect::HoldsBrokers)
}

/// Opens one pod's start gate directly, because it would take a minute to notice a ConfigMap
/// change.
pub fn open_start_gate(target: &Target, pod: &str) -> Op {
    Op::in_pod(call(target, &["exec", pod, "--container", "start-gate", "--", "touch", "/tmp/go"]))
}

/// Starts a broker that the start gate is holding until a peer serves clients, and waits for it to
/// leave the gate. Has no effect on any other broker, or on a later start.
pub fn pass_start_gate(target: &Target, pod: &str) -> Op {
    let script = "[ ! -e /tmp/gate ] || echo open >/tmp/gate\n\
         while [ -s /tmp/gate ]; do sleep 0.2; done\n";
    run_script(target, pod, script.to_owned())
}

/// Checks that the StatefulSet starts at this ordinal. Before Kubernetes 1.27, the API server drops
/// the field, in which case this fails and no pod must be started.
pub fn require_ordinals(target: &Target, set: &str, start: usize) -> Op {
    let condition = format!("--for=jsonpath={{.spec.ordinals.start}}={start}");
    let args = ["wait", &Kind::StatefulSet.named(set).to_string(), &condition, "--timeout", "5s"];
    Op::on_objects(call(target, &args), &["list", "watch"], &[Kind::StatefulSet])
        .with_effect(Effect::Isolated)
}

/// Sets the update strategy to `OnDelete`. An apply can't do that while another manager owns a
/// `rollingUpdate` field.
pub fn update_on_delete(target: &Target, set: &str) -> Op {
    let patch = r#"{"spec":{"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}"#;
    let args = ["patch", "statefulset", set, "--type", "merge", "--patch", patch];
    patching(Kind::StatefulSet, call(target, &args))
}

/// Creates the file that makes the broker load its own copy of the metadata the next time it
/// starts. Fails if the volume holds no data for this broker.
pub fn create_force_load_file(target: &Target, pod: &str, base: &str, broker: &str) -> Op {
    run_script(target, pod, force_load_script(base, broker))
}

/// Removes the file from `create_force_load_file`, in case the broker never consumed it.
pub fn remove_force_load(target: &Target, pod: &str, base: &str, broker: &str) -> Op {
    run_script(target, pod, in_data_dir(base, broker, "rm -f \"$dir/force_load\""))
}

/// Makes the headless Service publish DNS records for unready pods. Without them, brokers that are
/// waiting for each other can't connect.
pub fn publish_not_ready_addresses(target: &Target, headless: &str) -> Op {
    kubectl::patch_service(target, headless, &json!({"spec": {"publishNotReadyAddresses": true}}))
}

/// Sets the start ordinal under mqctl's own field manager. The chart doesn't set this field, so
/// Helm would remove it if it were the only manager.
pub fn own_ordinals_field(target: &Target, set: &str, start: usize) -> Op {
    let object = json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": set},
        "spec": {"ordinals": {"start": start}},
    });
    let manifest = vec![StdinPart::Text(object.to_string())];
    let apply = kubectl::apply_as("mqctl-recovery", target, manifest);
    Op::on_objects(apply, &["create", "patch"], &[Kind::StatefulSet])
}

/// Terminates PID 1, so that the kubelet restarts the container in the same pod. Does nothing once
/// the broker has consumed its `force_load` file, so a repeat can't interrupt the forced boot.
pub fn restart_container(target: &Target, pod: &str, base: &str, broker: &str) -> Op {
    let script = in_data_dir(base, broker, "[ ! -e \"$dir/force_load\" ] || kill -TERM 1");
    run_script(target, pod, script).stopping(&[pod])
}

/// Writes the fence `file`, which names these pods. `code` must be a shell word.
pub(crate) fn store_fence(
    target: &Target,
    pod: &str,
    file: &str,
    pods: &[String],
    code: &str,
) -> Op {
    let pods = pods.join(" ");
    let [file, pods] = [file, &pods].map(shell::quote);
    let script = vec![
        StdinPart::Text(format!("file={file} pods={pods}\n")),
        StdinPart::hidden("script", format!("code={code}\n{}", include_str!("store_fence.sh"))),
    ];
    Op::in_pod(kubectl::exec_script(target, pod, &target.container, script))
}

/// Undoes [`store_fence`].
pub(crate) fn delete_fence(target: &Target, pod: &str, file: &str) -> Op {
    let script = format!(
        "sed -i /mqctl-fence/d \"$HOME/.erlang\" 2>/dev/null\nrm -f {}\n",
        shell::quote(file)
    );
    run_script(target, pod, script)
}

fn run_script(target: &Target, pod: &str, script: String) -> Op {
    Op::in_pod(kubectl::exec_script(target, pod, &target.container, vec![StdinPart::Text(script)]))
}

/// Adds a rejoined broker to every quorum queue.
pub fn grow_queues(target: &Target, pod: &str, broker: &str) -> Op {
    exec(target, pod, &["rabbitmq-queues", "grow", broker, "all"])
}

/// Deletes a `PersistentVolumeClaim` without waiting. It disappears together with its pod, and the
/// StatefulSet recreates both.
#[expect(clippy::disallowed_methods, reason = "a claim doesn't run a broker")]
pub fn delete_claim(target: &Target, claim: &str) -> Op {
    kubectl::delete_any(target, &[Kind::PersistentVolumeClaim.named(claim)], &[], None)
        .with_effect(Effect::RecreatesClaim)
}

/// Keeps a `PersistentVolume` when its claim is deleted. Requires a cluster-wide permission.
pub fn retain_volume(target: &Target, volume: &str) -> Op {
    let patch = r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#;
    Op::unchecked(call(target, &["patch", "persistentvolume", volume, "--patch", patch]))
}

// Shell scripts

/// Returns a script that moves a stopped broker's data to `mqctl-copy-of-POD.N` in `base`.
pub fn set_data_aside(base: &str, pod: &str) -> String {
    let [base, pod] = [base, pod].map(shell::quote);
    format!("base={base} pod={pod}\n{}", include_str!("set_data_aside.sh"))
}

/// Returns a script that repairs one `kind` of damaged file in a broker's data directory. It runs
/// the script `preparation` first, but only once it has recognized the files. The escript is written
/// to the volume, which may be the only writable place in a helper pod.
pub fn repair_file(base: &str, broker: &str, kind: &str, preparation: &str) -> String {
    let [base, broker] = [base, broker].map(shell::quote);
    let program = include_str!("repair_file.erl");
    format!(
        "set -eu\n\
         export ERL_FLAGS='+S 1:1 +Q 1024'\n\
         base={base}\n\
         trap 'rm -f \"$base/mqctl-repair\"' EXIT\n\
         cat >{base}/mqctl-repair <<'ERLANG'\n\
         #!/usr/bin/env escript\n\
         {program}ERLANG\n\
         escript {base}/mqctl-repair check {kind} {base}/{broker}\n\
         {preparation}\
         escript {base}/mqctl-repair {kind} {base}/{broker}\n"
    )
}

/// Returns a script that is equivalent to `rabbitmqctl force_boot` on a stopped broker. It avoids
/// starting an Erlang VM, which would look for other brokers.
pub fn force_load_script(base: &str, broker: &str) -> String {
    in_data_dir(base, broker, "[ -e \"$dir/schema.DAT\" ] && touch \"$dir/force_load\"")
}

/// Returns a script that runs `command` with the broker's data directory in `$dir`. The container's
/// environment takes precedence over `base` (the chart's usual directory) and `broker` (the name
/// from the evidence). `broker` is needed because some charts don't set the name through a
/// variable.
fn in_data_dir(base: &str, broker: &str, command: &str) -> String {
    let [base, broker] = [base, broker].map(shell::quote);
    format!(
        "dir=$RABBITMQ_MNESIA_DIR\n\
         if [ -z \"$dir\" ]; then \
         dir=${{RABBITMQ_MNESIA_BASE:-{base}}}/${{RABBITMQ_NODENAME:-{broker}}}; fi\n\
         {command}\n"
    )
}

/// Returns a script that copies a broker's data directory next to the original, or fails if there
/// isn't enough space. Older copies are kept, because they may hold data that an earlier force boot
/// deleted.
pub fn copy_dir(base: &str, broker: &str) -> String {
    let [base, broker] = [base, broker].map(shell::quote);
    format!(
        "set -eu\n\
         folder={base}/{broker} copy={base}/mqctl-copy-of-{broker} n=1\n\
         rm -rf \"$copy.new\"\n\
         while [ -e \"$copy.$n\" ]; do n=$((n + 1)); done\n\
         needs=$(du -sk \"$folder\" | cut -f 1)\n\
         set -- $(df -Pk \"$folder\" | tail -n 1)\n\
         has=$4\n\
         if ! [ \"$needs\" -lt \"$has\" ]; then \
         echo \"a copy of $folder needs $needs KiB, but only $has KiB is free\" \
         | tee /dev/termination-log; exit 1; fi\n\
         cp -a \"$folder\" \"$copy.new\"\n\
         mv \"$copy.new\" \"$copy.$n\"\n"
    )
}

/// Returns a script that atomically replaces a broker's feature flag list. It backs up the old file
/// first, and fails if there isn't one.
pub fn write_feature_flags_script(base: &str, broker: &str, list: &str) -> String {
    let [base, broker] = [base, broker].map(shell::quote);
    format!(
        "set -eu\n\
         file=${{RABBITMQ_MNESIA_BASE:-{base}}}/{broker}-feature_flags\n\
         if ! [ -e \"$file.mqctl\" ]; then \
         cp \"$file\" \"$file.copy\"; mv \"$file.copy\" \"$file.mqctl\"; fi\n\
         cat >\"$file.new\" <<'FLAGS'\n\
         {list}\n\
         FLAGS\n\
         mv \"$file.new\" \"$file\"\n"
    )
}

/// Returns a script that lets a RabbitMQ 3 broker start again after an interrupted schema upgrade.
///
/// The first run only removes the lock file, so that the upgrade resumes or starts over. If that
/// fails too, the next run restores RabbitMQ's pre-upgrade backup and keeps the failed directory.
/// The marker `mqctl-unlocked-NODE` next to the data directory records that the lock has already
/// been removed since the broker last booted.
///
/// Source: RabbitMQ 3.x, `rabbit_upgrade.erl`, where the backup is complete before the lock file is
/// created.
pub fn remove_upgrade_lock(base: &str, broker: &str) -> String {
    let [base, broker] = [base, broker].map(shell::quote);
    format!(
        "set -eu\n\
         folder={base}/{broker} tried={base}/mqctl-unlocked-{broker} \
         copy={base}/mqctl-copy-of-{broker} n=1\n\
         lock=$folder/schema_upgrade_lock backup=$folder-upgrade-backup\n\
         if ! [ -e \"$lock\" ]; then exit 0; fi\n\
         if ! [ -e \"$tried\" ] || [ \"$folder/rabbit_serial\" -nt \"$tried\" ]; then \
         touch \"$tried\"; rm \"$lock\"; exit 0; fi\n\
         if ! [ -d \"$backup\" ]; then \
         echo \"the upgrade of $folder failed again, and RabbitMQ left no backup\"; exit 1; fi\n\
         rm -rf \"$copy.new\"\n\
         cp -a \"$backup\" \"$copy.new\"\n\
         rm -f \"$copy.new/schema_upgrade_lock\"\n\
         while [ -e \"$copy.$n\" ]; do n=$((n + 1)); done\n\
         mv \"$folder\" \"$copy.$n\"\n\
         mv \"$copy.new\" \"$folder\"\n\
         rm \"$tried\"\n"
    )
}
