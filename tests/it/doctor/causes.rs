//! `doctor` quotes the full cause of a failure and suggests a value or command.

use mqctl::error::code::ErrorCode;
use serde_json::json;

use crate::doctor::findings::{at, waits};
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::commands::DOCTOR;
use crate::fixtures::recordings::{Scenario, recorded_scenario};
use crate::harness::objects;
use crate::harness::world::World;

/// A pod's last container crashed with this log.
pub fn crashed(log: &str) -> Scenario {
    let mut scenario = recorded_scenario("healthy-khepri");
    waits(&mut scenario, 2, "CrashLoopBackOff", "back-off 5m0s restarting failed container");
    scenario.pod(2)["status"]["containerStatuses"][0]["restartCount"] = json!(7);
    log.clone_into(&mut scenario.logs[2]);
    log.clone_into(&mut scenario.previous[2]);
    scenario
}

const DENIED: &str = "\
2026-03-02 08:00:01.100000+00:00 [error] <0.210.0> Deprecated features: `transient_nonexcl_queues`: can't deny deprecated feature because it is actively used
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0> BOOT FAILED
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0> ===========
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0> Error during startup: {error,
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0>                           {failed_to_deny_deprecated_features,
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0>                               [transient_nonexcl_queues]}}
2026-03-02 08:00:01.200000+00:00 [error] <0.210.0> ";

const PERMIT: &str =
    "fix:   values: {configuration: deprecated_features.permit.transient_nonexcl_queues = true}";

#[test]
fn names_a_denied_feature_and_the_setting_that_permits_it() {
    let scenario = crashed(DENIED);
    let page = scenario.page();
    assert_eq!(scenario.codes(), [ErrorCode::Deprecated], "{page}");
    let term = "Error during startup: {error,{failed_to_deny_deprecated_features,[transient_nonexcl_queues]}}";
    assert!(page.contains(term) && page.contains(PERMIT), "{page}");
}

#[test]
fn reports_clients_that_need_a_denied_feature() {
    let mut scenario = recorded_scenario("healthy-khepri");
    scenario.logs[0].push_str(
        "\n2026-03-02 09:00:01.1+00:00 [error] <0.900.0> Deprecated features: `transient_nonexcl_queues`: Feature `transient_nonexcl_queues` is deprecated.\
         \n2026-03-02 09:00:01.1+00:00 [error] <0.900.0> By default, this feature is not permitted anymore.",
    );
    let page = scenario.page();
    assert_eq!(scenario.codes(), [ErrorCode::Deprecated], "{page}");
    assert!(
        page.contains("is deprecated. By default, this feature is not permitted anymore.")
            && page.contains(PERMIT),
        "{page}"
    );
}

fn with_errors(lines: &[&str]) -> Scenario {
    let mut scenario = recorded_scenario("healthy-khepri");
    for line in lines {
        scenario.logs[0] += &format!("\n2026-03-02 09:00:01.1+00:00 [error] <0.900.0> {line}");
    }
    scenario
}

#[test]
fn never_advises_to_permit_a_global_prefetch() {
    let denial = "Deprecated features: `global_qos`: Feature `global_qos` is deprecated.";
    let page = with_errors(&[denial, "By default, this feature is not permitted anymore."]).page();
    assert!(page.contains("the brokers accept but apply per consumer"), "{page}");
    assert!(!page.contains("permit.global_qos = true}"), "{page}");
}

#[test]
fn reports_consumers_that_a_permitted_global_prefetch_breaks() {
    let page = with_errors(&[
        "Error on AMQP connection <0.900.0> (10.0.0.1:4711 -> 10.0.0.2:5672, vhost: '/', user: 'user', state: running), channel 1:",
        " operation basic.consume caused a connection exception not_implemented: \"queue 'tasks' in vhost '/' does not support global qos\"",
    ])
    .page();
    assert!(
        page.contains("consumers are being refused") && page.contains("permit.global_qos = false"),
        "{page}"
    );
}

#[test]
fn ignores_a_denied_feature_that_no_client_uses() {
    let denial = "Deprecated features: `management_metrics_collection`: Feature `management_metrics_collection` is deprecated.";
    assert_eq!(
        with_errors(&[denial, "Its use is not permitted per the configuration"]).codes(),
        []
    );
}

#[test]
fn never_advises_to_permit_a_removed_feature() {
    let page =
        crashed(&DENIED.replace("transient_nonexcl_queues", "classic_queue_mirroring")).page();
    assert!(
        page.contains("`classic_queue_mirroring`") && !page.contains("deprecated_features.permit"),
        "{page}"
    );
}

#[test]
fn reports_the_lock_file_of_a_schema_upgrade() {
    let scenario = crashed(
        "2026-03-02 08:00:01.1+00:00 [error] <0.223.0> Found lock file at /var/lib/rabbitmq/mnesia/rabbit@rmq-2/schema_upgrade_lock.\n\
         \x20           Either previous upgrade is in progress or has failed.\n\
         2026-03-02 08:00:01.2+00:00 [error] <0.223.0> BOOT FAILED\n\
         2026-03-02 08:00:01.2+00:00 [error] <0.223.0> Exception during startup:\n\
         2026-03-02 08:00:01.2+00:00 [error] <0.223.0> \n\
         2026-03-02 08:00:01.2+00:00 [error] <0.223.0> throw:{error,previous_upgrade_failed}\n",
    );
    let page = scenario.page();
    assert_eq!(scenario.codes(), [ErrorCode::UpgradeLock], "{page}");
    assert!(
        page.contains(
            "Found lock file at /var/lib/rabbitmq/mnesia/rabbit@rmq-2/schema_upgrade_lock"
        ),
        "{page}"
    );
    assert!(!page.contains("in progress: "), "{page}");
}

#[test]
fn quotes_other_startup_errors() {
    let scenario = crashed(
        "2026-03-02 08:00:01.1+00:00 [error] <0.144.0>   - load_definitions invalid, file does not exist\n\
         2026-03-02 08:00:01.2+00:00 [error] <0.144.0> Error during startup: {error,failed_to_prepare_configuration}\n\n\
         Crash dump is being written to: /var/log/rabbitmq/erl_crash.dump...done\n",
    );
    let page = scenario.page();
    assert_eq!(scenario.codes(), [ErrorCode::NotReady], "{page}");
    assert!(
        page.contains("log: Error during startup: {error,failed_to_prepare_configuration}"),
        "{page}"
    );
    assert!(page.contains("log: - load_definitions invalid, file does not exist"), "{page}");
}

/// The fake kubectl prints 400 lines if it is asked for 400, like the real one.
#[test]
fn finds_the_cause_thousands_of_lines_before_the_end() {
    let world = with_doctor_probes(World::installed());
    let mut status = objects::running(false);
    status["containerStatuses"][0]["restartCount"] = 3.into();
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &status));
    world.write("cluster/probe.prodmq-2", "");
    let state = |n: usize| format!("2026-03-02 08:00:02.3+00:00 [error] <0.9.0>     state: {n}\n");
    let log: String = std::iter::once(format!("{DENIED}\n")).chain((0..5000).map(state)).collect();
    let log: String =
        log.lines().flat_map(|line| ["[pod/prodmq-2/rabbitmq] ", line, "\n"]).collect();
    world.write("cluster/log.prodmq-2", &log);
    let run = world.run(&DOCTOR).assert_exit(4);
    assert!(
        run.stdout.contains("{failed_to_deny_deprecated_features,[transient_nonexcl_queues]}"),
        "{run}"
    );
}

/// The API server rejects a pod with this message.
fn refused(words: &str) -> String {
    let mut scenario = recorded_scenario("healthy-khepri");
    scenario.gone(2);
    let message = format!(
        "create Pod rmq-2 in StatefulSet rmq failed error: pods \"rmq-2\" is forbidden: {words}"
    );
    let time = at(&scenario, -5);
    scenario
        .objects
        .push(json!({"kind": "Event", "reason": "FailedCreate", "lastTimestamp": time, "message": message}));
    assert_eq!(scenario.codes(), [ErrorCode::Admission], "{}", scenario.page());
    let page = scenario.page();
    page.split_once("fix:   ").unwrap().1.to_owned()
}

const REFUSALS: [(&str, &str); 22] = [
    (
        "unable to validate against any security context constraint: [provider restricted-v2: .spec.securityContext.fsGroup: Invalid value: []int64{999}: 999 is not an allowed group, provider restricted-v2: .containers[0].runAsUser: Invalid value: 999: must be in the ranges: [1000500000, 1000509999]]",
        "`values.podSecurityContext`",
    ),
    (
        "exceeded quota: small, requested: limits.cpu=2, used: limits.cpu=4, limited: limits.cpu=5",
        "`resources`",
    ),
    ("exceeded quota: small, requested: pods=1, used: pods=2, limited: pods=2", "a larger quota"),
    ("failed quota: small: must specify limits.cpu for: rabbitmq", "`resources`"),
    ("maximum memory usage per Container is 768Mi, but limit is 1Gi", "`resources`"),
    (
        r#"violates PodSecurity "restricted:latest": allowPrivilegeEscalation != false (containers "start-gate", "rabbitmq" must set securityContext.allowPrivilegeEscalation=false), unrestricted capabilities (container "rabbitmq" must set securityContext.capabilities.drop=["ALL"]), runAsNonRoot != true (pod or container "rabbitmq" must set securityContext.runAsNonRoot=true), seccompProfile (pod or container "rabbitmq" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")"#,
        "`values.podSecurityContext`",
    ),
    (
        r#"admission webhook "validation.gatekeeper.sh" denied the request: [labels] you must provide labels: {"team", "cost-center"}"#,
        "`values.podLabels`",
    ),
    (
        "admission webhook \"validate.kyverno.svc-fail\" denied the request: require-labels: validation error: the label `team` is required. rule check-team failed at path /metadata/labels/team/",
        "`values.podLabels`",
    ),
    (
        r#"admission webhook "validation.gatekeeper.sh" denied the request: [repos] container <rabbitmq> has an invalid image repo <rabbitmq:4.3.8>, allowed repos are ["registry.example.com/approved/"]"#,
        "`image.repository`",
    ),
    (
        r#"admission webhook "validation.gatekeeper.sh" denied the request: [users] Container rabbitmq is attempting to run as disallowed user 999. Allowed runAsUser: {"ranges": [{"max": 200, "min": 100}], "rule": "MustRunAs"}"#,
        "`values.podSecurityContext`",
    ),
    (
        "ValidatingAdmissionPolicy 'limits' with binding 'limits' denied request: every container needs a CPU limit and a memory limit",
        "`resources`",
    ),
    (
        "ValidatingAdmissionPolicy 'root' with binding 'root' denied request: containers must use a read-only root file system",
        "`values.securityContext`",
    ),
    (
        "ValidatingAdmissionPolicy 'probes' with binding 'probes' denied request: every container needs a liveness probe and a readiness probe",
        "`values.livenessProbe`",
    ),
    ("no PriorityClass with name very-high was found", "`values.priorityClassName`"),
    (
        r#"violates PodSecurity "restricted:latest": runAsUser=0 (pod must not set runAsUser=0)"#,
        "`values.podSecurityContext`",
    ),
    (
        "admission webhook \"validate.kyverno.svc-fail\" denied the request: check-for-labels: 'validation error: The label `owner` is required.'",
        "`values.podLabels`",
    ),
    (
        "ValidatingAdmissionPolicy 'team' with binding 'team' denied request: failed expression: has(object.metadata.labels.team)",
        "`values.podLabels`",
    ),
    (
        "admission webhook \"validate.kyverno.svc-fail\" denied the request: validate-registries: 'validation error: Unknown image registry.'",
        "`image.repository`",
    ),
    (
        r#"admission webhook "validation.gatekeeper.sh" denied the request: [digest] container <rabbitmq> uses an image without a digest <rabbitmq:4.3.8>"#,
        "`image.tag`",
    ),
    (
        "admission webhook \"validate.kyverno.svc-fail\" denied the request: validate-probes: 'Liveness, readiness, or startup probes are required for all containers.'",
        "`values.livenessProbe`",
    ),
    (
        r#"error looking up service account rabbitmq/rmq: serviceaccount "rmq" not found"#,
        "mqctl upgrade rmq",
    ),
    (
        r#"Internal error occurred: failed calling webhook "validate.kyverno.svc-fail": connect: connection refused"#,
        "kubectl --namespace rabbitmq get validatingwebhookconfigurations,mutatingwebhookconfigurations\n      note:  helps you find the unresponsive Service behind validate.kyverno.svc-fail",
    ),
];

#[test]
fn names_the_value_for_a_rejected_field() {
    for (words, fix) in REFUSALS {
        let printed = refused(words);
        assert!(printed.contains(fix), "{words}: {printed}");
    }
}

#[test]
fn reports_a_rejected_claim_as_a_rejected_pod() {
    let mut scenario = recorded_scenario("healthy-khepri");
    scenario.gone(2);
    scenario.without("PersistentVolumeClaim", "data-rmq-2");
    let words = "create Claim data-rmq-2 for Pod rmq-2 in StatefulSet rmq failed error: persistentvolumeclaims \"data-rmq-2\" is forbidden: \
                 exceeded quota: disks, requested: requests.storage=8Gi, used: requests.storage=16Gi, limited: requests.storage=20Gi";
    scenario.objects.push(json!({"kind": "Event", "reason": "FailedCreate", "message": words}));
    let page = scenario.page();
    assert!(page.contains("change `storage.size` in the profile"), "{page}");
}

#[test]
fn reports_a_container_that_cannot_be_created() {
    let mut scenario = recorded_scenario("healthy-khepri");
    waits(&mut scenario, 2, "ContainerCreating", "");
    let (created, now) = (at(&scenario, -150), at(&scenario, -5));
    scenario.pod(2)["metadata"]["creationTimestamp"] = json!(created);
    let words =
        "MountVolume.SetUp failed for volume \"configuration\" : secret \"rmq-rabbitmq\" not found";
    scenario.objects.push(
        json!({"kind": "Event", "type": "Warning", "reason": "FailedMount", "lastTimestamp": now,
        "involvedObject": {"kind": "Pod", "name": "rmq-2"}, "message": words}),
    );
    let page = scenario.page();
    assert_eq!(scenario.codes(), [ErrorCode::NotReady], "{page}");
    assert!(
        page.contains(&format!("Kubernetes: {words}")) && !page.contains("in progress: "),
        "{page}"
    );
}

#[test]
fn install_suggests_a_value_after_a_policy_violation() {
    let world = World::with_secrets();
    let words = "Error: INSTALLATION FAILED: statefulsets.apps \"prodmq\" is forbidden: ValidatingAdmissionPolicy 'root' with binding 'root' \
        denied request: containers need a memory limit";
    world.respond("helm upgrade *", 1, "", words);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(78);
    assert!(run.stderr.contains("hint: change `resources` in the profile"), "{run}");
}
