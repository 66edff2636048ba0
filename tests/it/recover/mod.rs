//! `mqctl recover` lists the strategies, runs one, and removes its temporary settings.

mod chart_secret;
mod crash_loops;
pub mod evidence;
pub mod force_boot_by_chart;
mod force_boot_interrupted;
mod force_boot_script;
mod helper_pod_admission;
mod helper_pod_consent;
pub mod helper_pods;
mod output;
pub mod permissions;
mod probe;
pub mod prompts;
pub mod queues;
pub mod repair;
pub mod resume;
pub mod stop_order;
mod strategies;
mod together;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, PODS};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;
use crate::recover::evidence::{WAITS, logged, probe, waiting};

pub const AUTO: [&str; 5] = ["recover", "prodmq", "--strategy", "auto", "--yes"];

/// Returns the StatefulSet of the built-in chart or of a chart with ordered pods.
pub fn stateful_set(policy: &str, gate: bool) -> Value {
    let gate = if gate { json!([{"name": "start-gate"}]) } else { json!([]) };
    json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet",
        "metadata": {"annotations": {"mqctl/values": "d"}, "generation": 1, "name": "prodmq", "uid": "u7"},
        "spec": {
            "podManagementPolicy": policy, "replicas": 3,
            "template": {"spec": {"containers": [{"name": "rabbitmq", "image": "rabbitmq:4.0.5-management"}], "initContainers": gate}},
            "updateStrategy": {"type": "RollingUpdate"},
        },
        "status": {"observedGeneration": 1, "updatedReplicas": 3, "readyReplicas": 0},
    })
}

/// All pods wait. `prodmq-0` stopped first, and the others stopped later at the same time.
pub fn trap() -> World {
    let world = waiting();
    world.object("statefulset.prodmq", &stateful_set("Parallel", true));
    let gone = [("prodmq-0", 1_795_337_600)];
    for pod in &PODS[1..] {
        world.object(&format!("pod.{pod}"), &objects::pod(pod, &objects::running(false)));
        world.write(&format!("cluster/probe.{pod}"), &probe(pod, &PODS[1..], &gone, WAITS));
        let waits =
            "2026-11-22 08:57:48.000000+00:00 [info] <0.1.0> Waiting for Mnesia tables for 30000 ms, 9 retries left";
        world.write(&format!("cluster/log.{pod}"), &logged(pod, waits));
    }
    world
}

/// Only `prodmq-0` exists, and waits. All brokers were killed at the same time.
pub fn deadlock() -> World {
    let world = waiting();
    world.object("statefulset.prodmq", &stateful_set("OrderedReady", false));
    for pod in PODS {
        world.write(&format!("cluster/probe.{pod}"), &probe(pod, &PODS, &[], if pod == PODS[0] { WAITS } else { "" }));
    }
    world
}

/// Replaces the files of Mnesia with the feature flags of Khepri.
pub fn khepri(world: &World, pod: &str) {
    let file = format!("cluster/probe.{pod}");
    let text = std::fs::read_to_string(world.path(&file)).unwrap();
    let text = text.replace("[quorum_queue,", "[khepri_db,").replace("1795337000 schema.DAT\n", "");
    world.write(&file, &text);
}

pub fn blank(world: &World, pod: &str) {
    world.write(
        &format!("cluster/probe.{pod}"),
        &format!("\n@@ id\npod={pod} node= now=1795345200\n@@ times\n\n@@ end\n"),
    );
}

/// Returns the output after the evidence, and one line per change of the cluster, except for the Lease.
pub fn story(run: &Transcript) -> String {
    let told = run.stderr.lines().skip_while(|line| !line.starts_with("recovery strategies"));
    let mut lines: Vec<String> = run.stdout.lines().chain(told).map(str::to_owned).collect();
    for call in run.plan_changes() {
        let text = call.to_string().replace(" --context test --namespace rabbitmq ", " TARGET ");
        let line = text.lines().map(|line| line.trim_start_matches([' ', '<'])).collect::<Vec<_>>().join(" ");
        lines.push(match line.split_once("global:set_lock({mqctl_membership") {
            Some((bindings, _)) => format!("{bindings}(a script for the members of queues)"),
            None => line,
        });
    }
    lines.join("\n")
}

#[test]
fn starts_the_newest_brokers_first_after_a_tie() {
    assert_snapshot!(story(&trap().run(&AUTO).assert_exit(0)), @r#"
    prodmq is back.   mqctl status prodmq
    recovery strategies
      1   start prodmq-1 and prodmq-2 first, then the others   loses nothing that prodmq-1 knew   about 60 s   recommended
      -   together            refused: loads the copy of prodmq-0: queues and users declared after it stopped would be lost
      -   forget              refused: no volume is lost
      -   force-boot          refused: prodmq-1 and prodmq-2 tie: use `newest-first`, or name one with --node
      -   khepri-standalone   refused: the metadata is in Mnesia
      -   repair              refused: no broker runs without its metadata

       0.0s evidence saved in ConfigMap prodmq-mqctl-evidence
    test/rabbitmq/prodmq: recover: 5 to change, 0 to destroy
       0.0s progress saved in ConfigMap prodmq-mqctl-evidence
       0.0s prodmq-0 held back
       0.0s prodmq-1 waiting for tables of its peers (9 tries left)
       0.0s prodmq-2 waiting for tables of its peers (9 tries left)
       0.0s prodmq-1 released
       0.0s prodmq-1 ready
       0.0s prodmq-2 ready
       0.0s clients are served by prodmq-1, prodmq-2
       0.0s the start gate is open
       0.0s prodmq-0 ready
       0.0s prodmq-1 ready
       0.0s prodmq-2 ready
       0.0s 3 brokers ready
       0.0s all brokers agree, logged in as user
       0.0s 37 queues, each with a leader, 1204 messages
       0.0s all queues checked
       0.0s saved progress deleted
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl-recovery --filename - --output name (ConfigMap "prodmq-mqctl-evidence": "newest-first", first ["prodmq-1","prodmq-2"])
    kubectl TARGET annotate statefulset prodmq --overwrite 'mqctl/recovery=newest-first'
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name { "apiVersion": "v1", "data": { "pods": "prodmq-0\n" }, "kind": "ConfigMap", "metadata": { "labels": { "app.kubernetes.io/instance": "prodmq", "app.kubernetes.io/managed-by": "mqctl" }, "name": "prodmq-hold" } }
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=true' --timeout 10m pod/prodmq-0
    kubectl TARGET exec --stdin prodmq-1 --container rabbitmq -- timeout -k 2 25 rabbitmqctl eval case rabbit:is_running() of true -> runs; false -> case catch rabbit_khepri:is_enabled() of true -> exit(khepri); _ -> ok = rabbit_table:force_load() end end.
    kubectl TARGET delete --ignore-not-found '--wait=true' --timeout 2m configmap/prodmq-hold
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go
    kubectl TARGET annotate statefulset prodmq --overwrite mqctl/recovery-
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl-recovery --filename - --output name { "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "labels": { "app.kubernetes.io/instance": "prodmq", "app.kubernetes.io/managed-by": "mqctl" }, "name": "prodmq-mqctl-evidence" } }
    "#);
}

#[test]
fn recreates_an_ordered_statefulset_as_parallel() {
    assert_snapshot!(abbreviate(&story(&deadlock().run(&AUTO).assert_exit(0))), @r#"
    prodmq is back.   mqctl status prodmq
    recovery strategies
      1   start all together   loses nothing   about 30 s   recommended
      -   newest-first        refused: no broker is known to have stopped earlier
      -   forget              refused: no volume is lost
      -   force-boot          refused: starting all together loses nothing: use `together`
      -   khepri-standalone   refused: the metadata is in Mnesia
      -   repair              refused: no broker runs without its metadata

       0.0s evidence saved in ConfigMap prodmq-mqctl-evidence
    test/rabbitmq/prodmq: recover: 3 to change, 0 to destroy
       0.0s progress saved in ConfigMap prodmq-mqctl-evidence
       0.0s StatefulSet prodmq is Parallel
       0.0s (3 brokers become ready, pass all checks, and the recovery ends)
    kubectl TARGET create '--validate=false' --filename - --output json (2 pods that read volumes)
    kubectl TARGET delete --ignore-not-found '--wait=true' --timeout 2m pod/prodmq-mqctl-reader-1 pod/prodmq-mqctl-reader-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl-recovery --filename - --output name (ConfigMap "prodmq-mqctl-evidence": "together", first [])
    kubectl TARGET annotate statefulset prodmq --overwrite 'mqctl/recovery=together'
    kubectl TARGET delete statefulset prodmq '--cascade=orphan' --ignore-not-found
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    kubectl TARGET annotate statefulset prodmq --overwrite 'mqctl/recovery=together'
    (mqctl deletes the saved progress)
    "#);
}

#[test]
fn resolves_a_khepri_deadlock() {
    let world = deadlock();
    PODS.iter().for_each(|pod| khepri(&world, pod));
    assert_snapshot!(abbreviate(&story(&world.run(&AUTO).assert_exit(0))), @r#"
    prodmq is back.   mqctl status prodmq
    recovery strategies
      1   start all together   loses nothing   about 30 s   recommended
      -   newest-first        refused: on Khepri the order does not matter
      -   forget              refused: on Khepri a blank member rejoins by itself
      -   force-boot          refused: on Khepri a force boot has no effect: use `together`
      -   khepri-standalone   refused: a majority of volumes is left and boots by itself: use `together`
      -   repair              refused: no broker runs without its metadata

       0.0s evidence saved in ConfigMap prodmq-mqctl-evidence
    test/rabbitmq/prodmq: recover: 3 to change, 0 to destroy
       0.0s progress saved in ConfigMap prodmq-mqctl-evidence
       0.0s StatefulSet prodmq is Parallel
       0.0s (3 brokers become ready, pass all checks, and the recovery ends)
    kubectl TARGET create '--validate=false' --filename - --output json (2 pods that read volumes)
    kubectl TARGET delete --ignore-not-found '--wait=true' --timeout 2m pod/prodmq-mqctl-reader-1 pod/prodmq-mqctl-reader-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl-recovery --filename - --output name (ConfigMap "prodmq-mqctl-evidence": "together", first [])
    kubectl TARGET annotate statefulset prodmq --overwrite 'mqctl/recovery=together'
    kubectl TARGET delete statefulset prodmq '--cascade=orphan' --ignore-not-found
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    kubectl TARGET annotate statefulset prodmq --overwrite 'mqctl/recovery=together'
    (mqctl deletes the saved progress)
    "#);
}

#[test]
fn holds_back_the_oldest_broker_without_a_start_gate() {
    let world = trap();
    world.object("statefulset.prodmq", &stateful_set("OrderedReady", false));
    let run = world.run(&AUTO).assert_exit(0);
    assert_snapshot!(abbreviate(&story(&run)), @r#"
    prodmq is back.   mqctl status prodmq
    (the strategies if prodmq-1 and prodmq-2 tie)

       0.0s evidence saved in ConfigMap prodmq-mqctl-evidence
    test/rabbitmq/prodmq: recover: 5 to change, 0 to destroy
       0.0s progress saved in ConfigMap prodmq-mqctl-evidence
       0.0s prodmq-0 held back
       0.0s prodmq-1 ready
       0.0s prodmq-2 ready
       0.0s prodmq-1 released
       0.0s prodmq-1 ready
       0.0s prodmq-2 ready
       0.0s clients are served by prodmq-1, prodmq-2
       0.0s StatefulSet prodmq has all its ordinals
       0.0s (3 brokers become ready, pass all checks, and the recovery ends)
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl-recovery --filename - --output name (ConfigMap "prodmq-mqctl-evidence": "newest-first", first ["prodmq-1","prodmq-2"])
    kubectl TARGET annotate statefulset prodmq --overwrite 'mqctl/recovery=newest-first'
    kubectl TARGET delete statefulset prodmq '--cascade=orphan' --ignore-not-found
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=true' --timeout 10m pod/prodmq-0 pod/prodmq-1 pod/prodmq-2
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 0 replicas, ordinals {"start":1}, update {"type":"RollingUpdate"})
    kubectl TARGET annotate statefulset prodmq --overwrite 'mqctl/recovery=newest-first'
    kubectl TARGET wait statefulset/prodmq '--for=jsonpath={.spec.ordinals.start}=1' --timeout 5s
    kubectl TARGET scale statefulset prodmq --replicas 2
    kubectl TARGET exec --stdin prodmq-1 --container rabbitmq -- timeout -k 2 25 rabbitmqctl eval case rabbit:is_running() of true -> runs; false -> case catch rabbit_khepri:is_enabled() of true -> exit(khepri); _ -> ok = rabbit_table:force_load() end end.
    kubectl TARGET delete statefulset prodmq '--cascade=orphan' --ignore-not-found
    kubectl TARGET apply --server-side --force-conflicts --field-manager helm --filename - (StatefulSet: "Parallel", 3 replicas, ordinals null, update {"type":"RollingUpdate"})
    kubectl TARGET annotate statefulset prodmq --overwrite 'mqctl/recovery=newest-first'
    (mqctl deletes the saved progress)
    "#);
}

#[test]
fn forgets_a_lost_member_only_after_typed_consent() {
    let world = trap();
    blank(&world, "prodmq-1");
    let run = world.run(&AUTO).assert_exit(64);
    assert_eq!(run.changing_verbs(), ["apply"], "the evidence is kept, and nothing else done: {run}");
    assert_snapshot!(story(&run), @r#"
    recovery strategies
      1   start prodmq-2, forget prodmq-1, then let it rejoin   classic queues of prodmq-1 with their messages; and what only they knew   about 90 s   recommended
      -   together            refused: the volume of prodmq-1 is blank: it would start as a separate, empty broker
      -   newest-first        refused: the volume of prodmq-1 is blank: it would start as a separate, empty broker
      -   force-boot          refused: the lost member must be forgotten first: use `forget`
      -   khepri-standalone   refused: the metadata is in Mnesia
      -   repair              refused: no broker runs without its metadata

       0.0s evidence saved in ConfigMap prodmq-mqctl-evidence
    test/rabbitmq/prodmq: recover: 7 to change, 1 to destroy
    warning: no broker can export the definitions first; ~/home/.local/state/mqctl/prodmq contains no backup
    error: this deletes data and needs confirmation, but mqctl runs non-interactively; nothing was changed
    hint: check the plan with --dry-run, then confirm with --confirm prodmq
    see: mqctl explain CONSENT
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    "#);
    let run = world.run(&["recover", "prodmq", "--strategy", "auto", "--confirm", "prodmq"]).assert_exit(0);
    assert_snapshot!(abbreviate(&story(&run)), @r#"
    prodmq is back.   mqctl status prodmq
    recovery strategies
      1   start prodmq-2, forget prodmq-1, then let it rejoin   classic queues of prodmq-1 with their messages; and what only they knew   about 90 s   recommended
      -   together            refused: the volume of prodmq-1 is blank: it would start as a separate, empty broker
      -   newest-first        refused: the volume of prodmq-1 is blank: it would start as a separate, empty broker
      -   force-boot          refused: the lost member must be forgotten first: use `forget`
      -   khepri-standalone   refused: the metadata is in Mnesia
      -   repair              refused: no broker runs without its metadata

    test/rabbitmq/prodmq: recover: 7 to change, 1 to destroy
    warning: no broker can export the definitions first; ~/home/.local/state/mqctl/prodmq contains no backup
       0.0s progress saved in ConfigMap prodmq-mqctl-evidence
       0.0s prodmq-0, prodmq-1 held back
       0.0s prodmq-2 waiting for tables of its peers (9 tries left)
       0.0s prodmq-2 released
       0.0s prodmq-2 ready
       0.0s clients are served by prodmq-2
       0.0s prodmq-1 forgotten
       0.0s prodmq-0 started
       0.0s prodmq-0 ready
       0.0s clients are served by prodmq-0 too
       0.0s the start gate is open
       0.0s (3 brokers become ready)
       0.0s quorum queues have prodmq-1 again
       0.0s all brokers agree, logged in as user
       0.0s 37 queues, each with a leader, 1204 messages
       0.0s all queues checked
       0.0s saved progress deleted
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl-recovery --filename - --output name (ConfigMap "prodmq-mqctl-evidence": "forget", first ["prodmq-2"])
    kubectl TARGET annotate statefulset prodmq --overwrite 'mqctl/recovery=forget'
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name { "apiVersion": "v1", "data": { "pods": "prodmq-0\nprodmq-1\n" }, "kind": "ConfigMap", "metadata": { "labels": { "app.kubernetes.io/instance": "prodmq", "app.kubernetes.io/managed-by": "mqctl" }, "name": "prodmq-hold" } }
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=true' --timeout 10m pod/prodmq-0 pod/prodmq-1
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 25 rabbitmqctl eval case rabbit:is_running() of true -> runs; false -> case catch rabbit_khepri:is_enabled() of true -> exit(khepri); _ -> ok = rabbit_table:force_load() end end.
    kubectl TARGET exec prodmq-2 --container rabbitmq -- timeout -k 2 60 rabbitmqctl forget_cluster_node rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name { "apiVersion": "v1", "data": { "pods": "prodmq-1\n" }, "kind": "ConfigMap", "metadata": { "labels": { "app.kubernetes.io/instance": "prodmq", "app.kubernetes.io/managed-by": "mqctl" }, "name": "prodmq-hold" } }
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go
    kubectl TARGET delete --ignore-not-found '--wait=true' --timeout 2m configmap/prodmq-hold
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go
    kubectl TARGET exec prodmq-1 --container start-gate -- touch /tmp/go
    kubectl TARGET exec prodmq-2 --container rabbitmq -- timeout -k 2 60 rabbitmq-queues grow rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local all
    (mqctl deletes the saved progress)
    "#);
}

const STANDALONE: [&str; 6] = ["recover", "prodmq", "--strategy", "khepri-standalone", "--confirm", "prodmq"];

fn with_one_khepri_volume() -> World {
    let world = trap();
    PODS[..2].iter().for_each(|pod| blank(&world, pod));
    khepri(&world, "prodmq-2");
    world
}

#[test]
fn names_the_streams_that_the_only_volume_cannot_keep() {
    let run = with_one_khepri_volume().run(&[&STANDALONE[..], &["--dry-run"]].concat()).assert_exit(0);
    assert!(run.stdout.contains("streams with members only on prodmq-0, prodmq-1 come back empty"), "{run}");
}

#[test]
fn holds_blank_brokers_back_until_the_streams_run_without_them() {
    let world = with_one_khepri_volume();
    world.respond("kubectl * exec * <*DeleteLostMembers*", 70, "", "1 streams do not run without the lost brokers");

    let run = world.run(&[&STANDALONE[..], &["--timeout", "1s"]].concat()).assert_exit(75);
    assert!(run.stderr.contains("1 streams do not run"), "{run}");
    assert!(world.path("cluster/configmap.prodmq-hold").exists(), "{run}");
}

#[test]
fn is_not_back_with_a_truncated_stream() {
    let world = with_one_khepri_volume();
    world.respond("kubectl * exec * <*IsShorter*", 70, "", "1 streams have lost messages, such as `/ events`");

    let run = world.run(&STANDALONE).assert_exit(1);
    assert!(run.stderr.contains("`/ events`") && !run.stdout.contains("is back"), "{run}");
}

#[test]
fn starts_the_only_khepri_volume_alone() {
    let world = with_one_khepri_volume();
    let run = world.run(&["recover", "prodmq", "--strategy", "auto", "--confirm", "prodmq"]).assert_exit(0);
    assert_snapshot!(abbreviate(&story(&run)), @r#"
    prodmq is back.   mqctl status prodmq
    recovery strategies
      1   continue with prodmq-2 alone, then let prodmq-0 and prodmq-1 rejoin   classic queues of prodmq-0, prodmq-1 come back empty; what only they knew is lost   about 90 s   recommended
      -   together       refused: no majority of volumes is left: blank brokers would form a new, empty cluster
      -   newest-first   refused: on Khepri the order does not matter
      -   forget         refused: on Khepri a blank member rejoins by itself
      -   force-boot     refused: on Khepri a force boot has no effect: use `khepri-standalone`
      -   repair         refused: no broker runs without its metadata

       0.0s evidence saved in ConfigMap prodmq-mqctl-evidence
    test/rabbitmq/prodmq: recover: 7 to change, 3 to destroy
    warning: no broker can export the definitions first; ~/home/.local/state/mqctl/prodmq contains no backup
       0.0s progress saved in ConfigMap prodmq-mqctl-evidence
       0.0s prodmq-0, prodmq-1 held back
       0.0s prodmq-2 goes on alone
       0.0s prodmq-2 ready
       0.0s clients are served by prodmq-2
       0.0s quorum queues shrunk
       0.0s streams shrunk
       0.0s the start gate is open
       0.0s (3 brokers become ready)
       0.0s quorum queues have prodmq-0 again
       0.0s quorum queues have prodmq-1 again
       0.0s streams have their members again
       0.0s streams have kept their messages
       0.0s all brokers agree, logged in as user
       0.0s 37 queues, each with a leader, 1204 messages
       0.0s all queues checked
       0.0s saved progress deleted
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name (ConfigMap "prodmq-mqctl-evidence")
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl-recovery --filename - --output name (ConfigMap "prodmq-mqctl-evidence": "khepri-standalone", first ["prodmq-2"])
    kubectl TARGET annotate statefulset prodmq --overwrite 'mqctl/recovery=khepri-standalone'
    kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name { "apiVersion": "v1", "data": { "pods": "prodmq-0\nprodmq-1\n" }, "kind": "ConfigMap", "metadata": { "labels": { "app.kubernetes.io/instance": "prodmq", "app.kubernetes.io/managed-by": "mqctl" }, "name": "prodmq-hold" } }
    kubectl TARGET delete --ignore-not-found --grace-period 10 '--wait=true' --timeout 10m pod/prodmq-0 pod/prodmq-1
    kubectl TARGET exec prodmq-2 --container rabbitmq -- timeout -k 2 60 rabbitmqctl force_standalone_khepri_boot
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 25 rabbitmqctl eval rabbit_quorum_queue:force_all_queues_shrink_member_to_current_member().
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 180 rabbitmqctl eval Lost = [base64:decode("cmFiYml0QHByb2RtcS0wLnByb2RtcS1oZWFkbGVzcy5yYWJiaXRtcS5zdmMuY2x1c3Rlci5sb2NhbA=="), base64:decode("cmFiYml0QHByb2RtcS0xLnByb2RtcS1oZWFkbGVzcy5yYWJiaXRtcS5zdmMuY2x1c3Rlci5sb2NhbA==")],  global:set_lock({mqctl_membership, self()}, [node()]), Fail = fun(Format, Args) -> exit(unicode:characters_to_binary(io_lib:format(Format, Args))) end,  Retry = fun Retry(F, Tries) -> try ok = F() catch _:_ when Tries > 0 -> timer:sleep(250), Retry(F, Tries - 1) end end, Nodes = fun(Q) -> case maps:get(nodes, amqqueue:get_type_state(Q)) of M when is_map(M) -> maps:keys(M); L -> L end end, IsStream = fun(Q) -> amqqueue:get_type(Q) =:= rabbit_stream_queue end, IsReplicated = fun(Q) -> IsStream(Q) orelse amqqueue:get_type(Q) =:= rabbit_quorum_queue end, Text = fun(X) -> case unicode:characters_to_list(X) of L when is_list(L) -> X; _ -> base64:encode(X) end end, Name = fun(Q) -> {resource, V, queue, N} = amqqueue:get_name(Q), iolist_to_binary([Text(V), " ", Text(N)]) end,  Brokers = fun(On) -> try erpc:call(On, rabbit_nodes, list_members, [], 20000) catch error:{exception, undef, _} -> erpc:call(On, rabbit_nodes, all, [], 20000) end end,  Streams = fun() -> [Queue || Queue <- rabbit_amqqueue:list(), IsStream(Queue)] end,  StreamId = fun(Stream) -> maps:get(name, amqqueue:get_type_state(Stream)) end, LastOffset = fun(Stream) -> Writer = amqqueue:get_pid(Stream), {Offset, _} = maps:get(node(Writer), osiris_writer:query_replication_state(Writer)), Offset end,  DataFolder = try rabbit:data_dir() catch error:undef -> rabbit_mnesia:dir() end, OffsetsFile = filename:join(filename:dirname(DataFolder), "mqctl-stream-offsets"),    Coordinator = {rabbit_stream_coordinator, node()}, IsLost = fun(Broker) -> lists:member(atom_to_binary(Broker, utf8), Lost) end, HasCopy = fun(Stream) -> not lists:all(IsLost, Nodes(Stream)) end,  ShrinkCoordinator = fun() -> {ok, Members, _} = ra:members({local, Coordinator}), lists:any(IsLost, [Broker || {_, Broker} <- Members]) andalso (ok = ra_server_proc:force_shrink_members_to_current_member(Coordinator)), Retry(fun() -> {ok, _, _} = ra:members(Coordinator), ok end, 8) end,   DeleteLostMembers = fun(Stream) -> [{ok, ok, _} = rabbit_stream_coordinator:delete_replica(StreamId(Stream), Broker) || Broker <- Nodes(Stream), IsLost(Broker)] end, Runs = fun(Stream) -> not lists:any(IsLost, Nodes(Stream)) andalso is_integer(catch LastOffset(Stream)) end, Waiting = fun() -> [Name(Stream) || Stream <- Streams(), HasCopy(Stream), not Runs(Stream)] end,  Shrink = fun() -> [Fail("~s runs again", [Broker]) || Broker <- nodes(), IsLost(Broker)], ShrinkCoordinator(), [DeleteLostMembers(Stream) || Stream <- Streams(), HasCopy(Stream)],  catch Retry(fun() -> [] = Waiting(), ok end, 120), case Waiting() of [] -> ok; [First | _] = All -> Fail("~b streams do not run without the lost brokers, such as `~ts`", [length(All), First]) end,  Offsets = maps:from_list([{StreamId(Stream), LastOffset(Stream)} || Stream <- Streams(), HasCopy(Stream)]), ok = file:write_file(OffsetsFile, term_to_binary(Offsets), [sync]) end,   case is_pid(whereis(rabbit_stream_coordinator)) andalso erlang:function_exported(ra_server_proc, force_shrink_members_to_current_member, 1) of true -> Shrink(); false -> ok end.
    kubectl TARGET delete --ignore-not-found '--wait=true' --timeout 2m configmap/prodmq-hold
    kubectl TARGET exec prodmq-0 --container start-gate -- touch /tmp/go
    kubectl TARGET exec prodmq-1 --container start-gate -- touch /tmp/go
    kubectl TARGET exec prodmq-2 --container rabbitmq -- timeout -k 2 60 rabbitmq-queues grow rabbit@prodmq-0.prodmq-headless.rabbitmq.svc.cluster.local all
    kubectl TARGET exec prodmq-2 --container rabbitmq -- timeout -k 2 60 rabbitmq-queues grow rabbit@prodmq-1.prodmq-headless.rabbitmq.svc.cluster.local all
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 180 rabbitmqctl eval Size = 3, Which = too_small,  global:set_lock({mqctl_membership, self()}, [node()]), Fail = fun(Format, Args) -> exit(unicode:characters_to_binary(io_lib:format(Format, Args))) end,  Retry = fun Retry(F, Tries) -> try ok = F() catch _:_ when Tries > 0 -> timer:sleep(250), Retry(F, Tries - 1) end end, Nodes = fun(Q) -> case maps:get(nodes, amqqueue:get_type_state(Q)) of M when is_map(M) -> maps:keys(M); L -> L end end, IsStream = fun(Q) -> amqqueue:get_type(Q) =:= rabbit_stream_queue end, IsReplicated = fun(Q) -> IsStream(Q) orelse amqqueue:get_type(Q) =:= rabbit_quorum_queue end, Text = fun(X) -> case unicode:characters_to_list(X) of L when is_list(L) -> X; _ -> base64:encode(X) end end, Name = fun(Q) -> {resource, V, queue, N} = amqqueue:get_name(Q), iolist_to_binary([Text(V), " ", Text(N)]) end,  Brokers = fun(On) -> try erpc:call(On, rabbit_nodes, list_members, [], 20000) catch error:{exception, undef, _} -> erpc:call(On, rabbit_nodes, all, [], 20000) end end,  DeclaredSize = fun(Queue) -> {Argument, Default} = case amqqueue:get_type(Queue) of rabbit_quorum_queue -> {<<"x-quorum-initial-group-size">>, application:get_env(rabbit, quorum_cluster_size, 3)}; rabbit_stream_queue -> {<<"x-initial-cluster-size">>, 3}; _ -> {none, 1} end, case lists:keyfind(Argument, 1, amqqueue:get_arguments(Queue)) of {_, _, Declared} when is_integer(Declared), Declared > 0 -> Declared; _ -> Default end end,   End = erlang:monotonic_time(second) + 90, Ordinal = fun(B) -> {match, [D]} = re:run(atom_to_list(B), "@[^.]*-([0-9]+)([.]|$)", [{capture, [1], list}]), list_to_integer(D) end, Staying = lists:sort([B || B <- Brokers(node()), Ordinal(B) < Size]), length(Staying) =:= Size orelse Fail("the cluster has ~b of ~b brokers", [length(Staying), Size]), Fresh = fun(Q) -> {ok, Now} = rabbit_amqqueue:lookup(amqqueue:get_name(Q)), Now end,   Add = fun(Q, B) -> {resource, V, queue, N} = amqqueue:get_name(Q), case {IsStream(Q), erlang:function_exported(rabbit_quorum_queue, add_member, 5)} of {true, _} -> rabbit_stream_queue:add_replica(V, N, B); {_, true} -> rabbit_quorum_queue:add_member(V, N, B, voter, 20000); _ -> rabbit_quorum_queue:add_member(V, N, B, 20000) end end,  Delete = fun(Q, B) -> {resource, V, queue, N} = amqqueue:get_name(Q), case IsStream(Q) of true -> rabbit_stream_queue:delete_replica(V, N, B); false -> {Id, _} = amqqueue:get_pid(Q), {ok, _, Leader} = ra:members({Id, node()}), Leader =:= {Id, B} andalso ra:transfer_leadership(Leader, {Id, lists:nth(rand:uniform(Size), Staying)}), rabbit_quorum_queue:delete_member(V, N, B) end end,   Positions = fun(Q) -> case IsStream(Q) of true -> maps:map(fun(_, {Offset, _}) -> Offset end, osiris_writer:query_replication_state(amqqueue:get_pid(Q))); false -> {Id, _} = Recorded = amqqueue:get_pid(Q), {ok, All, {_, Leader}} = ra:members(case lists:member(node(), Nodes(Q)) of true -> {Id, node()}; false -> Recorded end), maps:from_list([begin {ok, {{Index, _}, _}, _} = ra:local_query(M, fun erlang:is_tuple/1, 5000), {B, Index} end || {_, B} = M <- All, lists:member(B, [Leader | Staying])]) end end,  CatchUp = fun(Q, Members) -> Goal = lists:max(maps:values(Positions(Fresh(Q)))), Retry(fun() -> At = Positions(Fresh(Q)), case [B || B <- Members, maps:get(B, At, -2) < Goal] of [] -> ok; Late -> {not_in_sync, Late} end end, 20) end,    Place = fun(Q) -> Before = fun(New) -> [B || B <- Staying, B < New orelse lists:member(B, Nodes(Q))] end, [Retry(fun() -> CatchUp(Q, Before(B)), Add(Fresh(Q), B) end, 8) || B <- Staying -- Nodes(Q)], [Retry(fun() -> CatchUp(Q, Staying), Delete(Fresh(Q), B) end, 8) || B <- Nodes(Q) -- Staying] end, IsChosen = fun(Q) -> Which =:= all orelse length(Nodes(Q)) < min(DeclaredSize(Q), Size) end, Open = fun() -> [Q || Q <- rabbit_amqqueue:list(), IsReplicated(Q), IsChosen(Q), lists:usort(Nodes(Q)) =/= Staying] end, Errors = [{Name(Q), Why} || Q <- Open(), erlang:monotonic_time(second) < End, {failed, Why} <- [try Place(Q) catch _:Reason -> {failed, Reason} end]],   catch Retry(fun() -> [] = Open(), ok end, 8), case Open() of [] -> ok; [First | _] = Left -> Fail("the members of ~b queues are not in place, such as `~ts`: ~0P", [length(Left), Name(First), proplists:get_value(Name(First), Errors, unfinished), 12]) end,   Coordinators = [{rabbit_stream_coordinator, Broker} || Broker <- Staying, is_pid(erpc:call(Broker, erlang, whereis, [rabbit_stream_coordinator], 20000))], GrowCoordinator = fun() -> {ok, CoordinatorMembers, CoordinatorLeader} = ra:members(hd(Coordinators)), case Staying -- [Broker || {_, Broker} <- CoordinatorMembers] of [] -> ok; Missing -> ra:cast_aux_command(CoordinatorLeader, maybe_resize_coordinator_cluster), {missing, Missing} end end, Coordinators =:= [] orelse (catch Retry(GrowCoordinator, 120)) =:= ok orelse Fail("the stream coordinator does not have a member on each broker", []), ok.
    kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- timeout -k 2 180 rabbitmqctl eval ok,  global:set_lock({mqctl_membership, self()}, [node()]), Fail = fun(Format, Args) -> exit(unicode:characters_to_binary(io_lib:format(Format, Args))) end,  Retry = fun Retry(F, Tries) -> try ok = F() catch _:_ when Tries > 0 -> timer:sleep(250), Retry(F, Tries - 1) end end, Nodes = fun(Q) -> case maps:get(nodes, amqqueue:get_type_state(Q)) of M when is_map(M) -> maps:keys(M); L -> L end end, IsStream = fun(Q) -> amqqueue:get_type(Q) =:= rabbit_stream_queue end, IsReplicated = fun(Q) -> IsStream(Q) orelse amqqueue:get_type(Q) =:= rabbit_quorum_queue end, Text = fun(X) -> case unicode:characters_to_list(X) of L when is_list(L) -> X; _ -> base64:encode(X) end end, Name = fun(Q) -> {resource, V, queue, N} = amqqueue:get_name(Q), iolist_to_binary([Text(V), " ", Text(N)]) end,  Brokers = fun(On) -> try erpc:call(On, rabbit_nodes, list_members, [], 20000) catch error:{exception, undef, _} -> erpc:call(On, rabbit_nodes, all, [], 20000) end end,  Streams = fun() -> [Queue || Queue <- rabbit_amqqueue:list(), IsStream(Queue)] end,  StreamId = fun(Stream) -> maps:get(name, amqqueue:get_type_state(Stream)) end, LastOffset = fun(Stream) -> Writer = amqqueue:get_pid(Stream), {Offset, _} = maps:get(node(Writer), osiris_writer:query_replication_state(Writer)), Offset end,  DataFolder = try rabbit:data_dir() catch error:undef -> rabbit_mnesia:dir() end, OffsetsFile = filename:join(filename:dirname(DataFolder), "mqctl-stream-offsets"),  Noted = case file:read_file(OffsetsFile) of {ok, Bytes} -> binary_to_term(Bytes); {error, enoent} -> #{} end, IsShorter = fun(Stream) -> case maps:find(StreamId(Stream), Noted) of {ok, Offset} -> LastOffset(Stream) < Offset; error -> false end end,  case [Name(Stream) || Stream <- Streams(), IsShorter(Stream)] of [] -> file:delete(OffsetsFile), ok; [First | _] = All -> Fail("~b streams have lost messages, such as `~ts`; to accept that, delete the file ~ts", [length(All), First, OffsetsFile]) end.
    (mqctl deletes the saved progress)
    "#);
}
