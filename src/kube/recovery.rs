//! Kubectl commands of a recovery. They hold pods back, and let brokers start that wait for others.

use serde_json::{Value, json};

use super::kubectl::{self, call, exec, patching};
use super::objects::Kind;
use super::op::{Effect, Op};
use super::target::{INSTANCE, Target};
use crate::system::process::StdinPart;
use crate::text::shell;

/// Returns the ConfigMap that makes the start gate of the built-in chart hold these pods back.
pub fn start_gate_config_map(name: &str, target: &Target, pods: &[String]) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "name": name,
            "labels": {INSTANCE: target.release, "app.kubernetes.io/managed-by": "mqctl"},
        },
        "data": {"pods": pods.join("\n") + "\n"},
    })
}

/// Opens the start gate of one pod, which otherwise notices a change of the ConfigMap only after a
/// minute.
pub fn open_start_gate(target: &Target, pod: &str) -> Op {
    Op::in_pod(call(target, &["exec", pod, "--container", "start-gate", "--", "touch", "/tmp/go"]))
}

/// Checks that the StatefulSet starts at this ordinal. API servers before Kubernetes 1.27 drop the
/// field; then the command fails, and no pod may start.
pub fn require_ordinals(target: &Target, set: &str, start: usize) -> Op {
    let condition = format!("--for=jsonpath={{.spec.ordinals.start}}={start}");
    let args = ["wait", &format!("statefulset/{set}"), &condition, "--timeout", "5s"];
    Op::on_objects(call(target, &args), &["list", "watch"], &[Kind::StatefulSet])
        .with_effect(Effect::Isolated)
}

/// Sets the update strategy `OnDelete`. An apply cannot do that while another program owns a field
/// of `rollingUpdate`.
pub fn update_on_delete(target: &Target, set: &str) -> Op {
    let patch = r#"{"spec":{"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}"#;
    let args = ["patch", "statefulset", set, "--type", "merge", "--patch", patch];
    patching(Kind::StatefulSet, call(target, &args))
}

/// Creates the file that makes the broker load its own copy of the metadata at its next start.
/// Fails if the volume has no data of this broker.
pub fn create_force_load_file(target: &Target, pod: &str, base: &str, broker: &str) -> Op {
    run_script(target, pod, force_load_script(base, broker))
}

/// Removes the file that `create_force_load_file` created, in case no start has used it up.
pub fn remove_force_load(target: &Target, pod: &str, base: &str, broker: &str) -> Op {
    run_script(target, pod, in_data_folder(base, broker, "rm -f \"$dir/force_load\""))
}

/// Makes the headless Service resolve the names of pods that are not ready. Otherwise, brokers that
/// wait for each other cannot find each other.
pub fn publish_not_ready_addresses(target: &Target, headless: &str) -> Op {
    kubectl::patch_service(target, headless, &json!({"spec": {"publishNotReadyAddresses": true}}))
}

/// Sets the first ordinal in a field that mqctl manages. The chart does not set this field, so Helm
/// would remove it if only Helm managed it.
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

/// Ends the first process of the container, so that the kubelet restarts the container in the same
/// pod.
pub fn restart_container(target: &Target, pod: &str) -> Op {
    run_script(target, pod, "kill -TERM 1\n".to_owned()).stopping(&[pod])
}

fn run_script(target: &Target, pod: &str, script: String) -> Op {
    Op::in_pod(kubectl::exec_script(target, pod, &target.container, vec![StdinPart::Text(script)]))
}

/// Makes a Khepri broker that waits for a majority continue alone.
pub fn boot_standalone(target: &Target, pod: &str) -> Op {
    exec(target, pod, &["rabbitmqctl", "force_standalone_khepri_boot"])
}

/// Makes a broker that has joined again a member of every quorum queue.
pub fn grow_queues(target: &Target, pod: &str, broker: &str) -> Op {
    exec(target, pod, &["rabbitmq-queues", "grow", broker, "all"])
}

/// Deletes a `PersistentVolumeClaim` without waiting. It disappears together with its pod, and the
/// StatefulSet recreates both.
pub fn delete_claim(target: &Target, claim: &str) -> Op {
    let args = ["delete", "persistentvolumeclaim", claim, "--ignore-not-found", "--wait=false"];
    Op::on_objects(call(target, &args), &["delete"], &[Kind::PersistentVolumeClaim])
        .with_effect(Effect::RecreatesClaim)
}

/// Keeps a `PersistentVolume` when its claim is deleted. That needs a permission in the whole
/// cluster.
pub fn retain_volume(target: &Target, volume: &str) -> Op {
    let patch = r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#;
    Op::unchecked(call(target, &["patch", "persistentvolume", volume, "--patch", patch]))
}

// Shell scripts

/// Returns a script that moves the data of a stopped broker to `mqctl-copy-of-POD.N` in `base`.
pub fn set_data_aside(base: &str, pod: &str) -> String {
    let [base, pod] = [base, pod].map(shell::quote);
    format!("base={base} pod={pod}\n{}", include_str!("set_data_aside.sh"))
}

/// Returns a script that repairs the damaged files of one `kind` in a broker's folder. The volume
/// may be the only place where a helper pod can write the program.
pub fn repair_file(base: &str, broker: &str, kind: &str) -> String {
    let [base, broker] = [base, broker].map(shell::quote);
    let program = include_str!("repair_file.erl");
    format!(
        "set -eu\n\
         cat >{base}/mqctl-repair <<'ERLANG'\n\
         #!/usr/bin/env escript\n\
         {program}ERLANG\n\
         ERL_FLAGS='+S 1:1 +Q 1024' escript {base}/mqctl-repair {kind} {base}/{broker}\n\
         rm {base}/mqctl-repair\n"
    )
}

/// Returns a script that does the same as `rabbitmqctl force_boot` on a stopped broker. It starts
/// no Erlang VM, which would look for other brokers.
pub fn force_load_script(base: &str, broker: &str) -> String {
    in_data_folder(base, broker, "[ -e \"$dir/schema.DAT\" ] && touch \"$dir/force_load\"")
}

/// Returns a script that runs `command` with the broker's data folder in `$dir`. The container's
/// variables take precedence over `base`, the chart's usual folder, and `broker`, the broker's name
/// in the evidence. `broker` is needed because some charts do not set the broker's name with a
/// variable.
fn in_data_folder(base: &str, broker: &str, command: &str) -> String {
    let [base, broker] = [base, broker].map(shell::quote);
    format!(
        "dir=$RABBITMQ_MNESIA_DIR\n\
         if [ -z \"$dir\" ]; then \
         dir=${{RABBITMQ_MNESIA_BASE:-{base}}}/${{RABBITMQ_NODENAME:-{broker}}}; fi\n\
         {command}\n"
    )
}

/// Returns a script that copies a broker's data folder next to the original. It fails if there is
/// not enough space. Older copies stay, because they may contain what an earlier force boot
/// deleted.
pub fn copy_folder(base: &str, broker: &str) -> String {
    let [base, broker] = [base, broker].map(shell::quote);
    format!(
        "set -eu\n\
         folder={base}/{broker} copy={base}/mqctl-copy-of-{broker} n=1\n\
         rm -rf \"$copy.new\"\n\
         while [ -e \"$copy.$n\" ]; do n=$((n + 1)); done\n\
         needs=$(du -sk \"$folder\" | cut -f 1)\n\
         set -- $(df -Pk \"$folder\" | tail -n 1)\n\
         has=$4\n\
         if [ \"$needs\" -ge \"$has\" ]; then \
         echo \"a copy of $folder needs $needs KiB, and $has are free\"; exit 1; fi\n\
         cp -a \"$folder\" \"$copy.new\"\n\
         mv \"$copy.new\" \"$copy.$n\"\n"
    )
}

/// Returns a script that writes the list of a broker's feature flags, either completely or not at
/// all. It first keeps a copy of the old file, and fails if there is no old file.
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

/// Returns a script that lets a broker of RabbitMQ 3 start again after an interrupted schema
/// upgrade. At first, it only removes the lock file, so that the upgrade continues or starts again.
/// If that upgrade fails too, the script restores the copy that RabbitMQ made before the upgrade,
/// and keeps the failed folder. The file `mqctl-unlocked-NODE` next to the folder records that the
/// lock file was already removed since the broker last booted. Source: RabbitMQ 3.x,
/// `rabbit_upgrade.erl`: the copy is complete before the lock file exists.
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
         echo \"the upgrade of $folder failed again, and RabbitMQ made no copy\"; exit 1; fi\n\
         rm -rf \"$copy.new\"\n\
         cp -a \"$backup\" \"$copy.new\"\n\
         rm -f \"$copy.new/schema_upgrade_lock\"\n\
         while [ -e \"$copy.$n\" ]; do n=$((n + 1)); done\n\
         mv \"$folder\" \"$copy.$n\"\n\
         mv \"$copy.new\" \"$folder\"\n\
         rm \"$tried\"\n"
    )
}
