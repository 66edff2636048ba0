//! Kubectl commands of a recovery. They hold pods back, recreate the StatefulSet while its pods keep running, and let
//! brokers start that wait for others.

use std::time::Duration;

use serde_json::{Value, json};

use super::annotations::RECOVERY_ANNOTATION;
use super::{call, exec, exec_script};
use crate::tools::process::{CommandSpec, StdinPart};
use crate::tools::target::Target;

/// Applies an object with a field manager for recoveries. The ConfigMap of the evidence contains data of several field
/// managers, and each of them changes only its own.
pub fn apply_note(target: &Target, object: &Value) -> CommandSpec {
    apply_as("mqctl-recovery", target, object)
}

/// Records a strategy that did not help. Like `apply_note`, it has its own field manager.
pub fn note_tried(target: &Target, object: &Value) -> CommandSpec {
    apply_as("mqctl-tried", target, object)
}

/// Saves the StatefulSet that an upgrade recreates, or removes the saved copy. Like `apply_note`, it has its own field
/// manager.
pub fn apply_saved_statefulset(target: &Target, object: &Value) -> CommandSpec {
    apply_as("mqctl-upgrade", target, object)
}

fn apply_as(manager: &str, target: &Target, object: &Value) -> CommandSpec {
    let args = ["apply", "--server-side", "--force-conflicts", "--field-manager", manager];
    call(target, &[&args[..], &["--filename", "-", "--output", "name"]].concat())
        .with_stdin(vec![StdinPart::Text(object.to_string())])
}

/// Returns the ConfigMap that makes the start gate of the built-in chart hold these pods back.
pub fn start_gate_config_map(name: &str, target: &Target, pods: &[String]) -> Value {
    let labels = json!({"app.kubernetes.io/instance": target.release, "app.kubernetes.io/managed-by": "mqctl"});
    let list = pods.join("\n") + "\n";
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "labels": labels}, "data": {"pods": list}})
}

/// Opens the start gate of one pod, which otherwise notices a change of the ConfigMap only after a minute.
pub fn open_start_gate(target: &Target, pod: &str) -> CommandSpec {
    call(target, &["exec", pod, "--container", "start-gate", "--", "touch", "/tmp/go"])
}

/// Deletes the StatefulSet, but keeps its pods running.
pub fn delete_statefulset_keep_pods(target: &Target, set: &str) -> CommandSpec {
    call(target, &["delete", "statefulset", set, "--cascade=orphan", "--ignore-not-found"])
}

/// Records on the StatefulSet that a recovery is in progress, or removes that record if `strategy` is `None`.
pub fn annotate_recovery(target: &Target, set: &str, strategy: Option<&str>) -> CommandSpec {
    let note =
        strategy.map_or_else(|| format!("{RECOVERY_ANNOTATION}-"), |word| format!("{RECOVERY_ANNOTATION}={word}"));
    call(target, &["annotate", "statefulset", set, "--overwrite", &note])
}

/// Checks that the StatefulSet starts at this ordinal. API servers before Kubernetes 1.27 drop the field; then the
/// command fails, and no pod may start.
pub fn require_ordinals(target: &Target, set: &str, start: usize) -> CommandSpec {
    let condition = format!("--for=jsonpath={{.spec.ordinals.start}}={start}");
    call(target, &["wait", &format!("statefulset/{set}"), &condition, "--timeout", "5s"])
}

/// Sets the update strategy `OnDelete`. An apply cannot do that while another program owns a field of `rollingUpdate`.
pub fn update_on_delete(target: &Target, set: &str) -> CommandSpec {
    let patch = r#"{"spec":{"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}"#;
    call(target, &["patch", "statefulset", set, "--type", "merge", "--patch", patch])
}

/// Returns a script that does the same as `rabbitmqctl force_boot` on a stopped broker. It starts no Erlang VM, which
/// would look for other brokers.
pub fn force_load_script(base: &str, node: &str) -> String {
    in_node_folder(base, node, "[ -e \"$dir/schema.DAT\" ] && touch \"$dir/force_load\"")
}

/// Creates the file that makes the broker load its own copy of the metadata at its next start. Fails if the volume has
/// no data of this broker.
pub fn create_force_load_file(target: &Target, pod: &str, base: &str, node: &str) -> CommandSpec {
    exec_script(target, pod, &target.container, vec![StdinPart::Text(force_load_script(base, node))])
}

/// Removes the file that `create_force_load_file` created, in case no start has used it up.
pub fn remove_force_load(target: &Target, pod: &str, base: &str, node: &str) -> CommandSpec {
    let script = in_node_folder(base, node, "rm -f \"$dir/force_load\"");
    exec_script(target, pod, &target.container, vec![StdinPart::Text(script)])
}

/// Returns a script that runs `command` with the broker's data folder in `$dir`. The container's variables take
/// precedence over `base`, the chart's usual folder, and `node`, the broker's name in the evidence. `node` is needed
/// because some charts do not set the broker's name with a variable.
fn in_node_folder(base: &str, node: &str, command: &str) -> String {
    let find = format!(
        "dir=$RABBITMQ_MNESIA_DIR\n\
        if [ -z \"$dir\" ]; then dir=${{RABBITMQ_MNESIA_BASE:-{base}}}/${{RABBITMQ_NODENAME:-{node}}}; fi\n"
    );
    format!("{find}{command}\n")
}

/// Makes the headless Service resolve the names of pods that are not ready. Otherwise, brokers that wait for each other
/// cannot find each other.
pub fn publish_not_ready_addresses(target: &Target, headless: &str) -> CommandSpec {
    let patch = json!({"spec": {"publishNotReadyAddresses": true}}).to_string();
    call(target, &["patch", "service", headless, "--field-manager", "mqctl", "--type", "merge", "--patch", &patch])
}

/// Sets the first ordinal in a field that mqctl manages. The chart does not set this field, so Helm would remove it if
/// only Helm managed it.
pub fn own_ordinals_field(target: &Target, set: &str, start: usize) -> CommandSpec {
    let object = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": set},
        "spec": {"ordinals": {"start": start}},
    });
    apply_note(target, &object)
}

/// Ends the first process of the container, so that the kubelet restarts the container in the same pod.
pub fn restart_container(target: &Target, pod: &str) -> CommandSpec {
    exec_script(target, pod, &target.container, vec![StdinPart::Text("kill -TERM 1\n".to_owned())])
}

/// Makes a Khepri broker that waits for a majority continue alone.
pub fn boot_standalone(target: &Target, pod: &str) -> CommandSpec {
    exec(target, pod, &["rabbitmqctl", "force_standalone_khepri_boot"])
}

/// Removes a member from the cluster. The exit code proves nothing: 69 may mean that the member is removed.
pub fn forget(target: &Target, through: &str, node: &str) -> CommandSpec {
    exec(target, through, &["rabbitmqctl", "forget_cluster_node", node])
}

/// Makes a broker that has joined again a member of every quorum queue.
pub fn grow_queues(target: &Target, through: &str, node: &str) -> CommandSpec {
    exec(target, through, &["rabbitmq-queues", "grow", node, "all"])
}

/// Deletes a `PersistentVolumeClaim` without waiting. It disappears together with its pod, and the StatefulSet
/// recreates both.
pub fn delete_claim(target: &Target, claim: &str) -> CommandSpec {
    call(target, &["delete", "persistentvolumeclaim", claim, "--ignore-not-found", "--wait=false"])
}

/// Returns a script that copies a broker's data folder next to the original. It fails if there is not enough space.
/// Older copies stay, because they may contain what an earlier force boot deleted.
pub fn copy_folder(base: &str, node: &str) -> String {
    format!(
        "set -eu\nfolder={base}/{node} copy={base}/mqctl-copy-of-{node} n=1\nrm -rf \"$copy.new\"\n\
         while [ -e \"$copy.$n\" ]; do n=$((n + 1)); done\n\
         needs=$(du -sk \"$folder\" | cut -f 1)\nset -- $(df -Pk \"$folder\" | tail -n 1)\nhas=$4\n\
         if [ \"$needs\" -ge \"$has\" ]; then echo \"a copy of $folder needs $needs KiB, and $has are free\"; exit 1; fi\n\
         cp -a \"$folder\" \"$copy.new\"\nmv \"$copy.new\" \"$copy.$n\"\n"
    )
}

/// Deletes pods with a short grace period, because their brokers would use up the whole one. Scale the StatefulSet down
/// first, or it recreates the pods.
pub fn delete_pods_with_short_grace(target: &Target, pods: &[String]) -> CommandSpec {
    call(target, &delete_soon(&["--wait=false"], &objects(pods)))
}

/// Deletes pods whose brokers serve no clients, and waits until they are gone. The grace period is short: a container
/// that has just started does not react to SIGTERM, and would use up the whole one. If the StatefulSet controller has
/// already begun to delete a pod, the pod's own grace period counts.
pub fn delete_pods_and_wait(target: &Target, pods: &[String]) -> CommandSpec {
    call(target, &delete_soon(&["--wait=true", "--timeout", "10m"], &objects(pods)))
        .with_timeout(Duration::from_secs(620))
}

fn delete_soon<'a>(wait: &[&'a str], objects: &'a [String]) -> Vec<&'a str> {
    let args = ["delete", "--ignore-not-found", "--grace-period", "10"].into_iter().chain(wait.iter().copied());
    args.chain(objects.iter().map(String::as_str)).collect()
}

fn objects(pods: &[String]) -> Vec<String> {
    pods.iter().map(|pod| format!("pod/{pod}")).collect()
}

/// Returns a script that writes the list of a broker's feature flags, either completely or not at all. It first keeps a
/// copy of the old file, and fails if there is no old file.
pub fn write_feature_flags_script(base: &str, node: &str, list: &str) -> String {
    format!(
        "set -eu\nfile=${{RABBITMQ_MNESIA_BASE:-{base}}}/{node}-feature_flags\n\
         if ! [ -e \"$file.mqctl\" ]; then cp \"$file\" \"$file.copy\"; mv \"$file.copy\" \"$file.mqctl\"; fi\n\
         cat >\"$file.new\" <<'FLAGS'\n{list}\nFLAGS\nmv \"$file.new\" \"$file\"\n"
    )
}

/// Returns a script that lets a broker of RabbitMQ 3 start again after an interrupted schema upgrade. At first, it only
/// removes the lock file, so that the upgrade continues or starts again. If that upgrade fails too, the script restores
/// the copy that RabbitMQ made before the upgrade, and keeps the failed folder. The file `mqctl-unlocked-NODE` next to
/// the folder records that the lock file was already removed since the broker last booted.
/// Source: RabbitMQ 3.x, `rabbit_upgrade.erl`: the copy is complete before the lock file exists.
pub fn remove_upgrade_lock(base: &str, node: &str) -> String {
    format!(
        "set -eu\nfolder={base}/{node} tried={base}/mqctl-unlocked-{node} copy={base}/mqctl-copy-of-{node} n=1\n\
         lock=$folder/schema_upgrade_lock backup=$folder-upgrade-backup\n\
         if ! [ -e \"$lock\" ]; then exit 0; fi\n\
         if ! [ -e \"$tried\" ] || [ \"$folder/rabbit_serial\" -nt \"$tried\" ]; then touch \"$tried\"; rm \"$lock\"; exit 0; fi\n\
         if ! [ -d \"$backup\" ]; then echo \"the upgrade of $folder failed again, and RabbitMQ made no copy\"; exit 1; fi\n\
         rm -rf \"$copy.new\"\ncp -a \"$backup\" \"$copy.new\"\nrm -f \"$copy.new/schema_upgrade_lock\"\n\
         while [ -e \"$copy.$n\" ]; do n=$((n + 1)); done\n\
         mv \"$folder\" \"$copy.$n\"\nmv \"$copy.new\" \"$folder\"\nrm \"$tried\"\n"
    )
}
