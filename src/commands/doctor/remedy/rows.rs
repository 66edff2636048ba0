//! The known messages of RabbitMQ, its images, the kubelet, registries and the scheduler. The first
//! row of a table that matches is used.

use std::sync::LazyLock;

use serde_json::json;

use super::{Case, KnownMessage, more_memory};
use crate::chart::settings::{Place, Setting};
use crate::commands::doctor::finding::with_remark;
use crate::system::pattern::pattern;
use crate::system::units::parse_thousandths;
use crate::text::{Text, mqctl, shell, text};

type Table = LazyLock<Vec<KnownMessage>>;

/// Messages in the logs of brokers that do not start, and messages of the kubelet about their
/// containers.
pub(crate) static START: Table =
    LazyLock::new(|| configuration().into_iter().chain(container()).collect());
/// Error messages of registries.
pub(crate) static IMAGE: Table = LazyLock::new(registry);
/// Reasons why the scheduler finds no node for a pod.
pub(crate) static SCHEDULER: Table = LazyLock::new(scheduler);
/// Reasons why the API server rejects a pod, if no field of the pod causes it.
pub(crate) static ADMISSION: Table = LazyLock::new(admission);
/// Reasons why a volume claim gets no volume.
pub(crate) static CLAIM: Table = LazyLock::new(claim);

/// Source: rabbitmq-server, `rabbit_prelaunch_conf`, `rabbit_definitions`, `rabbit_plugins`;
/// cuttlefish, `cuttlefish_error`.
fn configuration() -> Vec<KnownMessage> {
    vec![
        KnownMessage {
            pattern: pattern(r"(?:unknown variable: |tried to set )(?<key>[\w.$-]*\w)"),
            cause: "its version has no setting `{key}`",
            fix: |case| {
                case.then_upgrade("remove `{key}` from {conf}, or enable the plugin that has it")
            },
        },
        KnownMessage {
            pattern: pattern(r"Error transforming datatype for: (?<key>[\w.$-]*\w)"),
            cause: "the setting `{key}` has an invalid value",
            fix: |case| case.then_upgrade("correct `{key}` in {conf}"),
        },
        KnownMessage {
            pattern: pattern(r"(?<key>\w[\w.$-]*) invalid, file does not exist"),
            cause: "the file of the setting `{key}` is not in the container",
            fix: |case| case.then_upgrade("mount the file, or remove `{key}` from {conf}"),
        },
        KnownMessage {
            pattern: pattern(r#"\{options,\{(?<key>\w*file),\{?"(?<file>[^"]+)".*enoent"#),
            cause: "the file {file} of the setting `{key}` is not in the container",
            fix: |case| case.then_upgrade("mount the file, or correct `{key}` in {conf}"),
        },
        KnownMessage {
            pattern: pattern(r"Syntax error in (?<file>\S+) after line (?<line>[0-9]+)"),
            cause: "{file} has a syntax error after line {line}",
            fix: |case| case.then_upgrade("correct that line in {conf}"),
        },
        KnownMessage {
            pattern: pattern("failed_to_(parse|read)_(advanced_)?configuration_file"),
            cause: "RabbitMQ cannot read its configuration",
            fix: |case| case.then_upgrade("correct {conf}"),
        },
        KnownMessage {
            pattern: pattern(r"\bnot_json\b"),
            cause: "the definitions file is not JSON",
            fix: |case| case.then_upgrade("correct the file that `load_definitions` names"),
        },
        KnownMessage {
            pattern: pattern(r#"no_such_(?<kind>user|vhost),<<\\?"(?<key>[^"\\]+)"#),
            cause: "the definitions file refers to the {kind} `{key}`, which it does not define",
            fix: |case| {
                case.then_upgrade(
                    "add the {kind} `{key}` to the file that `load_definitions` names",
                )
            },
        },
        KnownMessage {
            pattern: pattern("precondition_failed|(importing|parsing) definitions"),
            cause: "RabbitMQ refuses the definitions file",
            fix: |case| case.then_upgrade("correct the file that `load_definitions` names"),
        },
        KnownMessage {
            pattern: pattern(r"(?:plugins_not_found|missing_dependencies),\s*\[:?(?<key>\w+)"),
            cause: "its image has no plugin `{key}`",
            fix: |case| {
                case.then_upgrade(
                    "remove `{key}` from the plugins, or use an image that contains it",
                )
            },
        },
        KnownMessage {
            pattern: pattern(r"error: (?<key>RABBITMQ_\w+) is set but deprecated"),
            cause: "its image refuses the environment variable `{key}`",
            fix: |case| {
                case.then_upgrade("remove `{key}` from the environment, and use {conf} instead")
            },
        },
    ]
}

/// Source: rabbitmq-server issues 1779, 8092; Erlang/OTP, `erl_alloc`; docker-library/rabbitmq,
/// `docker-entrypoint.sh`; kubelet, `kuberuntime` and `volumemanager`; RabbitMQ documentation,
/// Cluster Formation and Peer Discovery.
fn container() -> Vec<KnownMessage> {
    vec![
        KnownMessage {
            pattern: pattern("all_mnesia_nodes_must_run"),
            cause: "its metadata was migrated to Khepri, and the other brokers use Mnesia",
            fix: |case| mqctl!["recover", case.profile_name()].into(),
        },
        KnownMessage {
            pattern: pattern(r"\{node_not_running,|\{incompatible_feature_flags,\s*\{badrpc"),
            cause: "another broker started or stopped while it joined",
            fix: |case| {
                let delete = case.kubectl(&["delete", "pod", case.pod()]);
                with_remark(delete, "starts it again without the back-off")
            },
        },
        KnownMessage {
            pattern: pattern(r"Bad cookie in table definition (?<key>\w+)"),
            cause: "its metadata belongs to another cluster",
            fix: |case| mqctl!["recover", case.profile_name(), "--evidence-only"].into(),
        },
        KnownMessage {
            pattern: pattern(
                "(Failed to fetch a list of nodes from Kubernetes API|Failed to get nodes from k8s)\
                 \\s*[:-]\\s*\"?403",
            ),
            cause: "its service account may not list endpoints",
            fix: allow_peer_discovery,
        },
        KnownMessage {
            pattern: pattern("table_attributes_mismatch"),
            cause: "another version of RabbitMQ wrote its metadata",
            fix: |case| case.then_upgrade("set `image.tag` to the version that ran before"),
        },
        KnownMessage {
            pattern: pattern(r"Cookie file (?<file>\S+) is of type directory"),
            cause: "its Erlang cookie {file} is a directory",
            fix: |case| {
                case.then_upgrade("mount the key of the Secret there as a file, with `subPath`")
            },
        },
        KnownMessage {
            pattern: pattern(r"Read-only file system|\berofs\b"),
            cause: "its root file system is read-only",
            fix: |case| {
                case.upgrade_with_value(Place::Container, &["readOnlyRootFilesystem"], false)
            },
        },
        KnownMessage {
            pattern: pattern(r"eaddrinuse|\bport [0-9]+ (is )?in use|already running on"),
            cause: "another process uses one of its ports",
            fix: |case| {
                case.then_upgrade("change the port in {conf}, or remove the container that uses it")
            },
        },
        KnownMessage {
            pattern: pattern("Cannot (re)?allocate [0-9]+ bytes"),
            cause: "the Erlang VM does not get enough memory",
            fix: |case| more_memory(case.snapshot, case.broker),
        },
        KnownMessage {
            pattern: pattern("exec format error"),
            cause: "its image is for another processor architecture",
            fix: |case| case.then_upgrade("use an image for the architecture of the nodes"),
        },
        KnownMessage {
            pattern: pattern("ulimit: open files: cannot modify limit"),
            cause: "its container may not raise the limit of open files",
            fix: |case| case.upgrade_with(r#"values: {ulimitNofiles: ""}"#),
        },
        KnownMessage {
            pattern: pattern("image will run as root|image has non-numeric user"),
            cause: "Kubernetes cannot confirm that its user is not root",
            fix: |case| case.upgrade_with_value(Place::User, &["runAsUser"], case.user_id()),
        },
        KnownMessage {
            pattern: pattern(
                r#"secret "(?<key>[^"]+)" not found|references non-existent secret key"#,
            ),
            cause: "a Secret that it needs does not exist",
            fix: |case| mqctl!["recover", case.profile_name()].into(),
        },
        KnownMessage {
            pattern: pattern(r"couldn't find key (?<key>\S+) in Secret (?<secret>\S+)"),
            cause: "the Secret {secret} has no key `{key}`",
            fix: |case| mqctl!["upgrade", case.profile_name()].into(),
        },
        KnownMessage {
            pattern: pattern(r#"configmap "(?<key>[^"]+)" not found"#),
            cause: "the ConfigMap `{key}` does not exist",
            fix: |case| mqctl!["upgrade", case.profile_name()].into(),
        },
        KnownMessage {
            pattern: pattern(r#"Multi-Attach error for volume "(?<key>[^"]+)""#),
            cause: "its volume is still attached to another node",
            fix: |case| {
                let out_of_service = "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute";
                let taint = case.kubectl(&["taint", "node", "NODE", out_of_service]);
                let list = case.kubectl(&["get", "volumeattachments"]);
                with_remark(list, text!["if that node is gone for good: ", taint])
            },
        },
        KnownMessage {
            pattern: pattern("Unable to attach or mount volumes"),
            cause: "its volumes are not mounted in time",
            fix: |case| {
                let remark = format!("shows the node that has the volume {}", case.quoted_volume());
                with_remark(case.kubectl(&["get", "volumeattachments"]), remark.trim_end())
            },
        },
        KnownMessage {
            pattern: pattern(r"^init container (?<key>\S+) failed"),
            cause: "its init container {key} fails",
            fix: |case| {
                case.kubectl(&["logs", case.pod(), "--container", case.group("key")]).into()
            },
        },
        KnownMessage {
            pattern: pattern("Failed to create pod sandbox"),
            cause: "the network of its node does not work",
            fix: |case| {
                let node = case.broker.pod.node.as_deref().unwrap_or("NODE");
                let list = case
                    .kubectl(&["get", "pods", "--all-namespaces", "--field-selector"])
                    .args([format!("spec.nodeName={node}")]);
                with_remark(list, "shows whether its network plugin runs")
            },
        },
        KnownMessage {
            pattern: pattern("OCI runtime create failed.* exec|executable file not found"),
            cause: "its image does not contain the program that the chart starts",
            fix: |case| case.then_upgrade("use an `image` that is made for this chart"),
        },
        KnownMessage {
            pattern: pattern(
                r"(AttachVolume|MountVolume|MountDevice|WaitForAttach)\S* failed for volume",
            ),
            cause: "its volume cannot be mounted",
            fix: |case| case.describe_volume().into(),
        },
        KnownMessage {
            pattern: pattern(
                "cannot_create_\\w+_dir|could_not_write_file|Failed to write PID file\
                 |[Pp]ermission denied|\\beacces\\b|Operation not permitted",
            ),
            cause: "it may not write to its volume",
            fix: make_volume_writable,
        },
    ]
}

/// Source: containerd, `remotes/docker`; Kubernetes documentation, Images.
fn registry() -> Vec<KnownMessage> {
    const OTHER_REGISTRY: &str = "image: {repository: REGISTRY/rabbitmq}";

    vec![
        fix_for("toomanyrequests|429 Too Many Requests|rate limit", |case| {
            case.upgrade_with(OTHER_REGISTRY)
        }),
        fix_for("no match for platform|no matching manifest", |case| {
            case.then_upgrade("use an `image` for the architecture of the nodes")
        }),
        fix_for("x509|certificate", |_| {
            "add the registry's certificate authority to the container runtime of each node".into()
        }),
        fix_for(
            "no such host|i/o timeout|connection refused|deadline exceeded|TLS handshake timeout\
             |no route to host|connection reset",
            |case| case.upgrade_with(OTHER_REGISTRY),
        ),
        fix_for("ErrImageNeverPull", |case| {
            case.upgrade_with_value(Place::PullPolicy, &[], "IfNotPresent")
        }),
        fix_for("no space left on device", |_| {
            "delete unused images on the node, or enlarge its disk".into()
        }),
        fix_for(
            "(?i:unauthorized|authentication required|no basic auth credentials|403 forbidden\
             |access (to the resource is )?denied|authorization failed)",
            add_pull_secret,
        ),
    ]
}

/// Source: Kubernetes, `pkg/scheduler/framework/plugins`: the reasons of each filter.
fn scheduler() -> Vec<KnownMessage> {
    vec![
        fix_for("Insufficient (?<resource>cpu|memory|ephemeral-storage)", make_pod_fit),
        fix_for("volume node affinity conflict|no available volume zone", |case| {
            let describe = case.describe_volume();
            if case.volume().is_none() {
                return describe.into();
            }
            with_remark(describe, "names the node or zone: a node there needs room for the pod")
        }),
        fix_for(r"were unschedulable|unschedulable: \}", |case| {
            let uncordon = case.kubectl(&["uncordon", "NODE"]);
            with_remark(uncordon, "for a node that `kubectl get nodes` shows as SchedulingDisabled")
        }),
        fix_for(
            "taint\\S* \\{node\\.kubernetes\\.io/(?<taint>not-ready|unreachable|disk-pressure\
             |memory-pressure|pid-pressure|network-unavailable)",
            |case| {
                let remark = case.fill("shows the node with the condition {taint}");
                with_remark(case.kubectl(&["describe", "nodes"]), remark)
            },
        ),
        fix_for("didn't match pod anti-affinity rules|anti-affinity", |case| {
            let allow = case.upgrade_with("values: {affinity: {}}");
            text!["add a node, or allow two brokers on one: ", allow]
        }),
        fix_for("topology spread constraints", |case| {
            let allow = case.upgrade_with("values: {topologySpreadConstraints: []}");
            text!["add a node to the missing zone, or: ", allow]
        }),
        fix_for("node affinity/selector|node selector|node affinity", |case| {
            let show = case
                .kubectl(&["get", "pod", case.pod(), "--output"])
                .unquoted("jsonpath='{.spec.nodeSelector}{.spec.affinity.nodeAffinity}'");
            with_remark(show, "shows the labels that a node needs")
        }),
        fix_for("Too many pods|max volume count|free ports", |_| "add a node".into()),
        fix_for(r"taint\S* \{(?<taint>[^:}= ]+)", |case| {
            let toleration = json!({"key": case.group("taint"), "operator": "Exists"});
            case.upgrade_with_value(Place::Tolerations, &[], vec![toleration])
        }),
        fix_for("persistentvolumeclaim|PersistentVolumeClaim", |case| {
            case.kubectl(&["get", "persistentvolumeclaims"]).into()
        }),
    ]
}

fn admission() -> Vec<KnownMessage> {
    vec![
        fix_for(r#"failed calling webhook "(?<key>[^"]+)""#, |case| {
            let kinds = "validatingwebhookconfigurations,mutatingwebhookconfigurations";
            // The name comes from an event, and the user may paste the whole line.
            let webhook = shell::quote(case.group("key"));
            let remark = format!("names the Service behind {webhook}, which does not answer");
            with_remark(case.kubectl(&["get", kinds]), remark)
        }),
        fix_for(r#"serviceaccount "(?<key>[^"]+)" not found"#, |case| {
            mqctl!["upgrade", case.profile_name()].into()
        }),
    ]
}

fn claim() -> Vec<KnownMessage> {
    vec![fix_for(
        "(?i:resourceexhausted|not enough|insufficient|no space|quota|capacity)",
        |case| {
            case.then_upgrade(
            "free space in the storage behind the StorageClass, or delete the pending claim and \
             take a smaller `storage.size`",
        )
        },
    )]
}

/// A row for a rule that names the cause itself.
fn fix_for(message: &str, fix: fn(&Case<'_>) -> Text) -> KnownMessage {
    KnownMessage { pattern: pattern(message), cause: "", fix }
}

fn allow_peer_discovery(case: &Case<'_>) -> Text {
    let role = format!("{}-peers", case.profile_name());
    let account = case.broker.pod.object.spec.service_account_name.as_deref().unwrap_or("default");
    let account = format!("{}:{account}", case.snapshot.profile.namespace);

    let create =
        case.kubectl(&["create", "role", &role, "--verb", "get,list", "--resource", "endpoints"]);
    let bind = case
        .kubectl(&["create", "rolebinding", &role, "--role", &role])
        .args(["--serviceaccount", &account]);
    text![create, " && ", bind]
}

fn make_volume_writable(case: &Case<'_>) -> Text {
    let owner = case.user_id();
    let Some(group) = case.broker.pod.object.spec.security_context.fs_group else {
        return case.upgrade_with_value(Place::Pod, &["fsGroup"], owner);
    };
    format!("the storage ignores fsGroup: run `chown -R {owner}:{group}` on the volume's folder")
        .into()
}

fn add_pull_secret(case: &Case<'_>) -> Text {
    let create = case
        .kubectl(&["create", "secret", "docker-registry", "SECRET"])
        .args(["--from-file", ".dockerconfigjson=config.json"]);
    let setting = Setting::pull_secret(case.snapshot.profile.keys(), "SECRET");
    let upgrade = case.snapshot.upgrade_with_setting(setting);
    with_remark(create, text!["then: ", upgrade])
}

/// The pod fits with a smaller request, or on another node. A broker needs a minimum of resources,
/// so a pod that requests no more than that needs another node.
fn make_pod_fit(case: &Case<'_>) -> Text {
    let resource = case.group("resource");
    let add_node = format!("add a node with more free {resource}");
    let minimum = match resource {
        "cpu" => "100m",
        "memory" => "256Mi",
        _ => return add_node.into(),
    };

    let resources = &case.broker.container.resources;
    let requested = resources.request(resource).or_else(|| resources.limit(resource));
    if requested.and_then(parse_thousandths) <= parse_thousandths(minimum) {
        return add_node.into();
    }

    let request_less = case.upgrade_with_value(Place::Resources, &["requests", resource], minimum);
    text![request_less, "; or ", add_node]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pattern_compiles_and_has_the_groups_of_its_cause() {
        for table in [&START, &IMAGE, &SCHEDULER, &ADMISSION, &CLAIM] {
            for KnownMessage { pattern, cause, .. } in table.iter() {
                let mut rest = (*cause).to_owned();
                for group in pattern.capture_names().flatten() {
                    rest = rest.replace(&format!("{{{group}}}"), "");
                }
                assert!(!rest.contains('{'), "{cause}");
            }
        }
    }
}
