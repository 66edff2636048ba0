//! What the doctor reports for failed starts, and for pods without an image, a node or a volume:
//! cause, evidence and fix.

use mqctl::error::code::ErrorCode;
use serde_json::json;

use crate::doctor::causes::crashed;
use crate::doctor::findings::{at, boots, killed, unscheduled, waits};
use crate::fixtures::recordings::{Scenario, recorded_scenario};

/// Checks the only finding: the end of its title, its first evidence, and its fix.
fn told(scenario: &Scenario, code: ErrorCode, case: [&str; 3]) {
    let found = mqctl::diagnosis::doctor::rules::findings(&scenario.picture());
    let [(_, finding)] = &found[..] else { panic!("{case:?}: {}", scenario.page()) };
    let [title, evidence, fix] = case;
    assert_eq!(finding.code, code, "{case:?}");
    assert!(finding.title.ends_with(title), "{title}: {}", finding.title);
    assert!(
        finding.evidence.iter().any(|line| line.ends_with(evidence)),
        "{evidence}: {:?}",
        finding.evidence
    );
    assert_eq!(finding.fix.to_string(), fix, "{title}");
}

/// Logs with the expected findings.
const STARTS: [(&str, [&str; 3]); 13] = [
    (
        "2026-03-02 08:00:01.1+00:00 [error] <0.9.0> Error preparing configuration in phase transform_datatypes:\n\
         2026-03-02 08:00:01.2+00:00 [error] <0.9.0>   - Conf file attempted to set unknown variable: queue_lazy_mode\n\
         2026-03-02 08:00:01.3+00:00 [error] <0.9.0> BOOT FAILED\n\
         2026-03-02 08:00:01.3+00:00 [error] <0.9.0> Error during startup: {error,failed_to_prepare_configuration}",
        [
            "its RabbitMQ version doesn't recognize the setting `queue_lazy_mode`",
            "- Conf file attempted to set unknown variable: queue_lazy_mode",
            "remove `queue_lazy_mode` from values.configuration, or enable the plugin that provides it, then: mqctl upgrade rmq",
        ],
    ),
    (
        "BOOT FAILED\n===========\n\nConfig file generation failed 10:51:14.510 [error] You've tried to set no.such, but there is no setting with that name.\n\n\
         BOOT FAILED\n===========\n\nError description:\n    rabbit:start_it/1 line 448\nexit:generate_config_file",
        [
            "its RabbitMQ version doesn't recognize the setting `no.such`",
            "You've tried to set no.such, but there is no setting with that name.",
            "remove `no.such` from values.configuration, or enable the plugin that provides it, then: mqctl upgrade rmq",
        ],
    ),
    (
        "2026-03-02 08:00:01.1+00:00 [error] <0.9.0> ssl_options.certfile invalid, file does not exist or cannot be read by the node\n\
         2026-03-02 08:00:01.2+00:00 [error] <0.9.0> BOOT FAILED\n\
         2026-03-02 08:00:01.2+00:00 [error] <0.9.0> Error during startup: {error,failed_to_prepare_configuration}",
        [
            "it cannot read the file specified by `ssl_options.certfile`",
            "ssl_options.certfile invalid, file does not exist or cannot be read by the node",
            "mount the file, or remove `ssl_options.certfile` from values.configuration, then: mqctl upgrade rmq",
        ],
    ),
    (
        "BOOT FAILED\n===========\nError during startup: {error,<<\"{no_such_user,<<\\\"ghost\\\">>}\">>}",
        [
            "the definitions file refers to an undefined user `ghost`",
            "Error during startup: {error,<<\"{no_such_user,<<\\\"ghost\\\">>}\">>}",
            "add the user `ghost` to the `load_definitions` file, then: mqctl upgrade rmq",
        ],
    ),
    (
        "BOOT FAILED\n===========\nError during startup: {error,{missing_dependencies,\n   [rabbitmq_top],[]}}",
        [
            "its image doesn't include the plugin `rabbitmq_top`",
            "{error,{missing_dependencies,[rabbitmq_top],[]}}",
            "remove `rabbitmq_top` from the plugins, or use an image that contains it, then: mqctl upgrade rmq",
        ],
    ),
    (
        "mkdir: cannot create directory '/var/lib/rabbitmq/mnesia': Permission denied",
        [
            "it has no permission to write to its volume",
            "mkdir: cannot create directory '/var/lib/rabbitmq/mnesia': Permission denied",
            "values: {podSecurityContext: {fsGroup: 999}}   # in the profile, then: mqctl upgrade rmq",
        ],
    ),
    (
        "BOOT FAILED\n===========\nERROR: distribution port 25672 in use on rmq-2 (by non-Erlang process?)",
        [
            "one of its ports is already in use",
            "ERROR: distribution port 25672 in use on rmq-2 (by non-Erlang process?)",
            "change the port in values.configuration, or remove the container that is using it, then: mqctl upgrade rmq",
        ],
    ),
    (
        "eheap_alloc: Cannot allocate 1048576 bytes of memory (of type \"heap\").\n\nCrash dump is being written to: /erl_crash.dump...done",
        [
            "the Erlang VM cannot allocate enough memory",
            "eheap_alloc: Cannot allocate 1048576 bytes of memory (of type \"heap\").",
            "values: {resources: {limits: {memory: 1024Mi}}}   # in the profile, then: mqctl upgrade rmq   # only if the requested size is plausible",
        ],
    ),
    (
        "2021-02-19 17:25:44.833 [error] <0.269.0> Failed to fetch a list of nodes from Kubernetes API: 403\n\
         BOOT FAILED\n===========\nException during startup:\n\nexit:{error,\"403\"}",
        [
            "its service account is not allowed to list endpoints",
            "Failed to fetch a list of nodes from Kubernetes API: 403",
            "kubectl --namespace rabbitmq create role rmq-peers --verb get,list --resource endpoints && kubectl --namespace rabbitmq \
             create rolebinding rmq-peers --role rmq-peers --serviceaccount rabbitmq:default",
        ],
    ),
    (
        "BOOT FAILED\n===========\nError during startup: {error,{khepri_mnesia_migration_ex,all_mnesia_nodes_must_run,#{}}}",
        [
            "its Khepri migration requires every Mnesia member to be running",
            "{error,{khepri_mnesia_migration_ex,all_mnesia_nodes_must_run,#{}}}",
            "mqctl recover rmq",
        ],
    ),
    (
        "BOOT FAILED\n===========\nException during startup:\n\nerror:{case_clause,{error,{node_not_running,'rabbit@rmq-1'}}}",
        [
            "another broker was unavailable while it was joining",
            "error:{case_clause,{error,{node_not_running,'rabbit@rmq-1'}}}",
            "kubectl --namespace rabbitmq delete pod rmq-2   # restarts it without waiting for the backoff",
        ],
    ),
    (
        "exec /usr/local/bin/docker-entrypoint.sh: exec format error",
        [
            "its node cannot execute its startup program",
            "exec /usr/local/bin/docker-entrypoint.sh: exec format error",
            "if the architecture is wrong, use an image built for the nodes' architecture, then: mqctl upgrade rmq",
        ],
    ),
    (
        "error: RABBITMQ_VM_MEMORY_HIGH_WATERMARK is set but deprecated\nerror: deprecated environment variables detected",
        [
            "its image rejects the environment variable `RABBITMQ_VM_MEMORY_HIGH_WATERMARK`",
            "error: RABBITMQ_VM_MEMORY_HIGH_WATERMARK is set but deprecated",
            "remove `RABBITMQ_VM_MEMORY_HIGH_WATERMARK` from the environment, and use values.configuration instead, then: mqctl upgrade rmq",
        ],
    ),
];

#[test]
fn names_the_cause_of_a_failed_start() {
    for (log, case) in STARTS {
        let code = if log.contains("eheap_alloc") { ErrorCode::Mem } else { ErrorCode::NotReady };
        told(&crashed(log), code, case);
    }
}

#[test]
fn suggests_how_to_return_from_a_version_that_is_too_new() {
    let mut scenario = crashed(
        "2026-03-02 08:00:01.1+00:00 [error] <0.566.0> Feature flags: `amqp_filter_set_bug`: unsupported; aborting\n\
         2026-03-02 08:00:01.2+00:00 [error] <0.209.0> BOOT FAILED\n\
         2026-03-02 08:00:01.2+00:00 [error] <0.209.0> Error during startup: {error,unsupported}",
    );
    scenario.pod(2)["spec"]["containers"][0]["image"] = json!("rabbitmq:4.3.8-management");
    let case = [
        "the other brokers do not support its feature flag `amqp_filter_set_bug`",
        "Feature flags: `amqp_filter_set_bug`: unsupported; aborting",
        "image: {tag: 4.0.5-management}   # in the profile, then: mqctl upgrade rmq && mqctl upgrade rmq --to 4.3 --dry-run   # the dry run prints the upgrade path",
    ];
    told(&scenario, ErrorCode::VersionStep, case);
}

#[test]
fn reports_a_rejected_cookie_from_the_log() {
    let words =
        "** Connection attempt from node 'rabbit@rmq-2' rejected. Invalid challenge reply. **";
    let rejected = |node: &str| {
        let mut scenario = crashed(
            "2026-11-22 15:00:00.1+00:00 [info] <0.1.0> Starting RabbitMQ 4.0.5 on Erlang 27",
        );
        let time = at(&scenario, -2).replace('T', " ").replace('Z', ".1+00:00");
        let words = words.replace("rabbit@rmq-2", node);
        scenario.logs[0] += &["\n", &time, " [error] <0.7.0> ", &words].concat();
        scenario
    };
    let case = [
        "rmq-2 cannot connect to the other brokers: Erlang cookie mismatch",
        words,
        "mqctl credentials show rmq",
    ];
    told(&rejected("rabbit@rmq-2"), ErrorCode::Cookie, case);
    assert_eq!(
        rejected("rabbitmqcli-12-rabbit@rmq-2").codes(),
        [ErrorCode::NotReady],
        "a CLI is no broker"
    );
}

fn event(scenario: &mut Scenario, kind: &str, name: &str, message: &str) {
    let time = at(scenario, -5);
    scenario.objects.push(
        json!({"kind": "Event", "type": "Warning", "reason": "Failed", "lastTimestamp": time,
        "involvedObject": {"kind": kind, "name": name}, "message": message}),
    );
}

const IMAGES: [(&str, &str); 4] = [
    (
        "rpc error: code = NotFound desc = docker.io/library/rabbitmq:9.9.9: not found",
        "correct the image name and tag, then: mqctl upgrade rmq",
    ),
    (
        "failed to fetch anonymous token: unexpected status: 401 Unauthorized",
        "kubectl --namespace rabbitmq create secret docker-registry SECRET --from-file .dockerconfigjson=config.json, \
         then: values: {image: {pullSecrets: [SECRET]}}   # in the profile, then: mqctl upgrade rmq   # replace SECRET with a name for the new Secret; only if the image is private",
    ),
    (
        "dial tcp: lookup registry-1.docker.io: no such host",
        "image: {repository: REGISTRY/rabbitmq}   # in the profile, then: mqctl upgrade rmq   # replace REGISTRY with a registry that the nodes can reach; only if the nodes have no access to the current registry",
    ),
    (
        "tls: failed to verify certificate: x509: certificate signed by unknown authority",
        "add the registry's CA certificate to the container runtime on each node",
    ),
];

#[test]
fn quotes_the_registry_error_of_an_image() {
    for (answer, fix) in IMAGES {
        let mut scenario = recorded_scenario("healthy-khepri");
        waits(
            &mut scenario,
            2,
            "ImagePullBackOff",
            "Back-off pulling image \"rabbitmq:4.0.5-management\"",
        );
        event(&mut scenario, "Pod", "rmq-2", answer);
        event(&mut scenario, "Pod", "rmq-2", "Error: ImagePullBackOff");
        told(&scenario, ErrorCode::Img, ["rabbitmq:4.0.5-management", answer, fix]);
    }
}

#[test]
fn quotes_the_registry_error_only_once() {
    let (image, answer) =
        ("\"rabbitmq:4.0.5-management\"", "failed to resolve reference: not found");
    let mut scenario = recorded_scenario("healthy-khepri");
    waits(
        &mut scenario,
        2,
        "ImagePullBackOff",
        &format!("Back-off pulling image {image}: ErrImagePull: {answer}"),
    );
    event(&mut scenario, "Pod", "rmq-2", &format!("Failed to pull image {image}: {answer}"));
    assert_eq!(scenario.page().matches(answer).count(), 1, "{}", scenario.page());
}

#[test]
fn names_the_image_of_an_init_container() {
    let mut scenario = recorded_scenario("healthy-khepri");
    waits(&mut scenario, 2, "PodInitializing", "");
    let message = "dial tcp: lookup registry-1.docker.io: no such host";
    let state = json!({"waiting": {"reason": "ImagePullBackOff", "message": message}});
    let pod = scenario.pod(2);
    pod["spec"]["initContainers"] = json!([{"name": "init", "image": "busybox:1.37"}]);
    pod["status"]["initContainerStatuses"] = json!([{"name": "init", "state": state}]);

    let fix =
        "give init container `init` an image that the nodes can pull, then: mqctl upgrade rmq";
    told(&scenario, ErrorCode::Img, ["busybox:1.37", message, fix]);
}

const PLACES: [(&str, &str); 6] = [
    (
        "1 node(s) had untolerated taint {node-role.kubernetes.io/control-plane: }, 2 Insufficient memory.",
        "add a node with more free memory",
    ),
    (
        "3 node(s) had untolerated taint {dedicated: database}.",
        "values: {tolerations: [{key: dedicated, operator: Exists}]}   # in the profile, then: mqctl upgrade rmq",
    ),
    (
        "3 node(s) had untolerated taint(s).",
        "kubectl --namespace rabbitmq describe nodes   # shows the taints; if one is intentional, add a toleration for it",
    ),
    (
        "3 node(s) were unschedulable.",
        "kubectl --namespace rabbitmq uncordon NODE   # replace NODE with the node's name; for a node that `kubectl get nodes` shows as SchedulingDisabled",
    ),
    (
        "3 node(s) didn't match pod anti-affinity rules.",
        "values: {affinity: {}}   # in the profile, then: mqctl upgrade rmq   # lets brokers share a node; or: add a node",
    ),
    (
        "1 node(s) had untolerated taint {node.kubernetes.io/disk-pressure: }.",
        "kubectl --namespace rabbitmq describe nodes   # shows which node has the disk-pressure condition",
    ),
];

#[test]
fn suggests_a_fix_for_each_scheduling_failure() {
    for (words, fix) in PLACES {
        let mut scenario = recorded_scenario("healthy-khepri");
        unscheduled(&mut scenario, 2, words, 90);
        told(&scenario, ErrorCode::Unschedulable, ["rmq-2", words, fix]);
    }
    let mut scenario = recorded_scenario("healthy-khepri");
    unscheduled(&mut scenario, 2, "3 Insufficient memory.", 90);
    scenario.pod(2)["spec"]["containers"][0]["resources"]["requests"]["memory"] = json!("2Gi");
    let fix = "values: {resources: {requests: {memory: 256Mi}}}   # in the profile, then: mqctl upgrade rmq   # or: add a node with more free memory";
    told(&scenario, ErrorCode::Unschedulable, ["rmq-2", "3 Insufficient memory.", fix]);
}

#[test]
fn quotes_the_provisioner_of_an_unbound_claim() {
    let mut scenario = recorded_scenario("healthy-khepri");
    unscheduled(&mut scenario, 2, "pod has unbound immediate PersistentVolumeClaims.", 90);
    scenario.object("PersistentVolumeClaim", "data-rmq-2")["status"]["phase"] = json!("Pending");
    let words = "storageclass.storage.k8s.io \"fast\" not found";
    event(&mut scenario, "PersistentVolumeClaim", "data-rmq-2", words);
    let fix = "kubectl --namespace rabbitmq get storageclasses   # then set `storage: {class: …}` \
         in the profile";
    told(&scenario, ErrorCode::PvcPending, ["rmq-2 cannot get a volume", words, fix]);
}

const CONTAINERS: [(&str, &str, &str); 3] = [
    ("secret \"rmq-rabbitmq\" not found", "a required Secret does not exist", "mqctl recover rmq"),
    (
        "container has runAsNonRoot and image will run as root",
        "Kubernetes cannot verify that it runs as a non-root user",
        "values: {podSecurityContext: {runAsUser: 999}}   # in the profile, then: mqctl upgrade rmq",
    ),
    (
        "Multi-Attach error for volume \"pvc-1\" Volume is already exclusively attached to one node",
        "its volume is still attached to another node",
        "kubectl --namespace rabbitmq get volumeattachments   # or: kubectl --namespace rabbitmq \
         taint node NODE node.kubernetes.io/out-of-service=nodeshutdown:NoExecute   # replace NODE with that node, if it's gone for good",
    ),
];

#[test]
fn suggests_a_fix_for_a_container_that_cannot_be_created() {
    for (words, what, fix) in CONTAINERS {
        let mut scenario = recorded_scenario("healthy-khepri");
        waits(&mut scenario, 2, "CreateContainerConfigError", words);
        told(&scenario, ErrorCode::NotReady, [what, words, fix]);
    }
}

#[test]
fn names_a_failed_init_container_with_its_log() {
    let mut scenario = recorded_scenario("healthy-khepri");
    waits(&mut scenario, 2, "PodInitializing", "");
    let created = at(&scenario, -150);
    scenario.pod(2)["metadata"]["creationTimestamp"] = json!(created);
    scenario.pod(2)["status"]["initContainerStatuses"] = json!([{"name": "chown", "ready": false, "restartCount": 4,
        "state": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 1m20s restarting failed container"}},
        "lastState": {"terminated": {"reason": "Error", "exitCode": 1}}}]);

    let world = scenario.world();
    for (log, words) in [
        ("the vault is sealed", "logs rmq-2 --container chown"),
        ("/opt/bitnami/scripts/liblog.sh: No such file", "lacks the Bitnami scripts"),
    ] {
        world.write("cluster/log.rmq-2", &format!("[pod/rmq-2/chown] {log}\n"));
        let run = world.run(&["doctor", "rmq"]).assert_exit(4);
        for expected in ["`chown` last exit: code 1, 4 restarts", log, words] {
            assert!(run.stdout.contains(expected), "{expected}: {run}");
        }
    }
}

#[test]
fn warnings_do_not_hide_why_a_broker_is_down() {
    let mut scenario = crashed("exec /usr/local/bin/docker-entrypoint.sh: exec format error");
    let force = json!([{"name": "RABBITMQ_FORCE_BOOT", "value": "yes"}]);
    scenario.pod(2)["spec"]["containers"][0]["env"] = force;
    assert!(scenario.codes().contains(&ErrorCode::NotReady), "{}", scenario.page());
    assert!(scenario.codes().len() > 1, "{}", scenario.page());
}

#[test]
fn suggests_a_value_for_a_probe_that_interrupts_startup() {
    let mut scenario = crashed("");
    scenario.pod(2)["spec"]["containers"][0]["livenessProbe"] = json!({"periodSeconds": 30});
    scenario.pod(2)["status"]["containerStatuses"][0]["lastState"] = json!({"terminated": {"exitCode": 137, "startedAt": "2026-11-22T15:00:00Z", "finishedAt": "2026-11-22T15:03:00Z"}});
    scenario.objects.push(killed("rmq-2", "2026-11-22T15:02:40Z"));
    let case = [
        "the livenessProbe is restarting rmq-2 before it can finish booting",
        "Container rabbitmq failed liveness probe, will be restarted",
        "values: {livenessProbe: {enabled: false}}   # in the profile, then: mqctl upgrade rmq",
    ];
    told(&scenario, ErrorCode::ProbeKill, case);
}

#[test]
fn finds_a_missing_khepri_leader_from_the_log_alone() {
    let mut scenario = recorded_scenario("healthy-khepri");
    boots(&mut scenario, 2, 400);
    let time = at(&scenario, -390).replace('T', " ").replace('Z', ".1+00:00");
    scenario.logs[2] =
        format!("{time} [info] <0.1.0> starting Ra system: coordination in directory: /x");
    assert_eq!(scenario.codes(), [ErrorCode::KhepriLeader], "{}", scenario.page());
}

#[test]
fn describes_a_volume_only_by_its_name() {
    let words = "MountVolume.SetUp failed for volume \"data\"";
    for (volume, object) in [("pv-2", "persistentvolume pv-2"), ("", "pod rmq-2")] {
        let mut scenario = recorded_scenario("healthy-khepri");
        waits(&mut scenario, 2, "CreateContainerConfigError", words);
        scenario.object("PersistentVolumeClaim", "data-rmq-2")["spec"]["volumeName"] =
            json!(volume);
        let fix = format!("kubectl --namespace rabbitmq describe {object}");
        told(&scenario, ErrorCode::NotReady, ["its volume cannot be mounted", words, &fix]);
    }
}

#[test]
fn ignores_a_deleted_claim_without_a_volume() {
    let mut scenario = recorded_scenario("healthy-khepri");
    let deleted = at(&scenario, -5);
    let claim = scenario.object("PersistentVolumeClaim", "data-rmq-2");
    claim["metadata"]["deletionTimestamp"] = json!(deleted);
    claim["spec"]["volumeName"] = json!("");
    assert!(!scenario.codes().contains(&ErrorCode::Terminating), "{}", scenario.page());
}

#[test]
fn reports_one_hanging_command_in_the_singular() {
    let mut scenario = recorded_scenario("hung-commands-had-it-killed");
    scenario.probes[0] = scenario.probes[0].replace("290 955\n", "");
    let title = "1 hung command is using memory in rmq-0";
    assert!(scenario.page().contains(title), "{}", scenario.page());
}

#[test]
fn json_separates_steps_from_alternatives() {
    let mut scenario = recorded_scenario("healthy-khepri");
    unscheduled(&mut scenario, 2, "3 node(s) didn't match Pod's node affinity/selector.", 90);
    scenario.object("StatefulSet", "rmq")["spec"]["template"]["spec"]["nodeSelector"] =
        json!({"disk": "fast"});

    let finding = json!(mqctl::diagnosis::doctor::rules::findings(&scenario.picture())[0].1);
    assert!(!finding["steps"].to_string().contains("label node"), "{finding:#}");

    let alternative = &finding["alternatives"][0];
    let label = "kubectl --namespace rabbitmq label node NODE disk=fast";
    assert_eq!(alternative["steps"], json!([{"command": label}]));
    assert_eq!(alternative["placeholders"][0]["name"], "NODE");
}
