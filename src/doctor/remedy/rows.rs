//! The known messages of RabbitMQ, its images, the kubelet, registries and the scheduler. The first row that matches is
//! used.

use std::sync::LazyLock;

use super::{Row, Rule, compiled};

/// Messages in the logs of brokers that do not start, and messages of the kubelet about their containers.
pub(in crate::doctor) static START: LazyLock<Vec<Rule>> =
    LazyLock::new(|| compiled(&[&CONFIGURATION[..], &CONTAINER].concat()));
/// Error messages of registries.
pub(in crate::doctor) static IMAGE: LazyLock<Vec<Rule>> = LazyLock::new(|| compiled(&REGISTRY));
/// Reasons why the scheduler finds no node for a pod.
pub(in crate::doctor) static SCHEDULER: LazyLock<Vec<Rule>> = LazyLock::new(|| compiled(&NODES));

/// Reasons why the API server rejects a pod, if no field of the pod causes it.
pub(in crate::doctor) static ADMISSION: LazyLock<Vec<Rule>> = LazyLock::new(|| {
    compiled(&[
        (
            r#"failed calling webhook "(?<key>[^"]+)""#,
            "",
            "{kubectl} get validatingwebhookconfigurations,mutatingwebhookconfigurations     names the Service behind {key}, which does not answer",
        ),
        (r#"serviceaccount "(?<key>[^"]+)" not found"#, "", "mqctl upgrade {name}"),
    ])
});
/// Reasons why a volume claim gets no volume.
pub(in crate::doctor) static CLAIM: LazyLock<Vec<Rule>> = LazyLock::new(|| {
    compiled(&[(
        "(?i:resourceexhausted|not enough|insufficient|no space|quota|capacity)",
        "",
        "free space in the storage behind the StorageClass, or delete the pending claim and take a smaller `storage.size`{then}",
    )])
});

/// Source: rabbitmq-server, `rabbit_prelaunch_conf`, `rabbit_definitions`, `rabbit_plugins`; cuttlefish,
/// `cuttlefish_error`.
const CONFIGURATION: [Row; 11] = [
    (
        r"(?:unknown variable: |tried to set )(?<key>[\w.$-]*\w)",
        "its version has no setting `{key}`",
        "remove `{key}` from {conf}, or enable the plugin that has it{then}",
    ),
    (
        r"Error transforming datatype for: (?<key>[\w.$-]*\w)",
        "the setting `{key}` has an invalid value",
        "correct `{key}` in {conf}{then}",
    ),
    (
        r"(?<key>\w[\w.$-]*) invalid, file does not exist",
        "the file of the setting `{key}` is not in the container",
        "mount the file, or remove `{key}` from {conf}{then}",
    ),
    (
        r#"\{options,\{(?<key>\w*file),\{?"(?<file>[^"]+)".*enoent"#,
        "the file {file} of the setting `{key}` is not in the container",
        "mount the file, or correct `{key}` in {conf}{then}",
    ),
    (
        r"Syntax error in (?<file>\S+) after line (?<line>[0-9]+)",
        "{file} has a syntax error after line {line}",
        "correct that line in {conf}{then}",
    ),
    (
        r"failed_to_(parse|read)_(advanced_)?configuration_file",
        "RabbitMQ cannot read its configuration",
        "correct {conf}{then}",
    ),
    (r"\bnot_json\b", "the definitions file is not JSON", "correct the file that `load_definitions` names{then}"),
    (
        r#"no_such_(?<kind>user|vhost),<<\\?"(?<key>[^"\\]+)"#,
        "the definitions file refers to the {kind} `{key}`, which it does not define",
        "add the {kind} `{key}` to the file that `load_definitions` names{then}",
    ),
    (
        r"precondition_failed|(importing|parsing) definitions",
        "RabbitMQ refuses the definitions file",
        "correct the file that `load_definitions` names{then}",
    ),
    (
        r"(?:plugins_not_found|missing_dependencies),\s*\[:?(?<key>\w+)",
        "its image has no plugin `{key}`",
        "remove `{key}` from the plugins, or use an image that contains it{then}",
    ),
    (
        r"error: (?<key>RABBITMQ_\w+) is set but deprecated",
        "its image refuses the environment variable `{key}`",
        "remove `{key}` from the environment, and use {conf} instead{then}",
    ),
];

/// Source: rabbitmq-server issues 1779, 8092; Erlang/OTP, `erl_alloc`; docker-library/rabbitmq, `docker-entrypoint.sh`;
/// kubelet, `kuberuntime` and `volumemanager`; RabbitMQ documentation, Cluster Formation and Peer Discovery.
const CONTAINER: [Row; 22] = [
    (
        "all_mnesia_nodes_must_run",
        "its metadata was migrated to Khepri, and the other brokers use Mnesia",
        "mqctl recover {name}",
    ),
    (
        r"\{node_not_running,|\{incompatible_feature_flags,\s*\{badrpc",
        "another broker started or stopped while it joined",
        "{kubectl} delete pod {pod}     starts it again without the back-off",
    ),
    (
        r"Bad cookie in table definition (?<key>\w+)",
        "its metadata belongs to another cluster",
        "mqctl recover {name} --evidence-only",
    ),
    (
        r#"(Failed to fetch a list of nodes from Kubernetes API|Failed to get nodes from k8s)\s*[:-]\s*"?403"#,
        "its service account may not list endpoints",
        "{kubectl} create role {name}-peers --verb get,list --resource endpoints && {kubectl} create rolebinding {name}-peers --role {name}-peers --serviceaccount {account}",
    ),
    (
        "table_attributes_mismatch",
        "another version of RabbitMQ wrote its metadata",
        "set `image.tag` to the version that ran before{then}",
    ),
    (
        r"Cookie file (?<file>\S+) is of type directory",
        "its Erlang cookie {file} is a directory",
        "mount the key of the Secret there as a file, with `subPath`{then}",
    ),
    (r"Read-only file system|\berofs\b", "its root file system is read-only", "{writable}{after}"),
    (
        r"eaddrinuse|\bport [0-9]+ (is )?in use|already running on",
        "another process uses one of its ports",
        "change the port in {conf}, or remove the container that uses it{then}",
    ),
    (r"Cannot (re)?allocate [0-9]+ bytes", "the Erlang VM does not get enough memory", "{memory}{after}"),
    (
        "exec format error",
        "its image is for another processor architecture",
        "use an image for the architecture of the nodes{then}",
    ),
    (
        "ulimit: open files: cannot modify limit",
        "its container may not raise the limit of open files",
        r#"values: {ulimitNofiles: ""}{after}"#,
    ),
    (
        r"image will run as root|image has non-numeric user",
        "Kubernetes cannot confirm that its user is not root",
        "{user}{after}",
    ),
    (
        r#"secret "(?<key>[^"]+)" not found|references non-existent secret key"#,
        "a Secret that it needs does not exist",
        "mqctl recover {name}",
    ),
    (
        r"couldn't find key (?<key>\S+) in Secret (?<secret>\S+)",
        "the Secret {secret} has no key `{key}`",
        "mqctl upgrade {name}",
    ),
    (r#"configmap "(?<key>[^"]+)" not found"#, "the ConfigMap `{key}` does not exist", "mqctl upgrade {name}"),
    (
        r#"Multi-Attach error for volume "(?<key>[^"]+)""#,
        "its volume is still attached to another node",
        "{kubectl} get volumeattachments     if that node is gone for good: {kubectl} taint node NODE node.kubernetes.io/out-of-service=nodeshutdown:NoExecute",
    ),
    (
        r"Unable to attach or mount volumes",
        "its volumes are not mounted in time",
        "{kubectl} get volumeattachments     shows the node that has the volume {volume}",
    ),
    (r"^init container (?<key>\S+) failed", "its init container {key} fails", "{kubectl} logs {pod} --container {key}"),
    (
        "Failed to create pod sandbox",
        "the network of its node does not work",
        "{kubectl} get pods --all-namespaces --field-selector spec.nodeName={node}     shows whether its network plugin runs",
    ),
    (
        r"OCI runtime create failed.* exec|executable file not found",
        "its image does not contain the program that the chart starts",
        "use an `image` that is made for this chart{then}",
    ),
    (
        r"(AttachVolume|MountVolume|MountDevice|WaitForAttach)\S* failed for volume",
        "its volume cannot be mounted",
        "{kubectl} describe persistentvolume {volume}",
    ),
    (
        r"cannot_create_\w+_dir|could_not_write_file|Failed to write PID file|[Pp]ermission denied|\beacces\b|Operation not permitted",
        "it may not write to its volume",
        "{group}",
    ),
];

/// Source: containerd, `remotes/docker`; Kubernetes documentation, Images.
const REGISTRY: [Row; 7] = [
    (r"toomanyrequests|429 Too Many Requests|rate limit", "", "image: {repository: REGISTRY/rabbitmq}{after}"),
    (r"no match for platform|no matching manifest", "", "use an `image` for the architecture of the nodes{then}"),
    ("x509|certificate", "", "add the registry's certificate authority to the container runtime of each node"),
    (
        r"no such host|i/o timeout|connection refused|deadline exceeded|TLS handshake timeout|no route to host|connection reset",
        "",
        "image: {repository: REGISTRY/rabbitmq}{after}",
    ),
    (r"ErrImageNeverPull", "", "values: {image: {pullPolicy: IfNotPresent}}{after}"),
    ("no space left on device", "", "delete unused images on the node, or enlarge its disk"),
    (
        r"(?i:unauthorized|authentication required|no basic auth credentials|403 forbidden|access (to the resource is )?denied|authorization failed)",
        "",
        "{kubectl} create secret docker-registry SECRET --from-file .dockerconfigjson=config.json     then: {login}{after}",
    ),
];

/// Source: Kubernetes, `pkg/scheduler/framework/plugins`: the reasons of each filter.
const NODES: [Row; 10] = [
    (r"Insufficient (?<resource>cpu|memory|ephemeral-storage)", "", "{less}"),
    (
        "volume node affinity conflict|no available volume zone",
        "",
        "{kubectl} describe persistentvolume {volume}     names the node or zone: a node there needs room for the pod",
    ),
    (
        r"were unschedulable|unschedulable: \}",
        "",
        "{kubectl} uncordon NODE     for a node that `kubectl get nodes` shows as SchedulingDisabled",
    ),
    (
        r"taint\S* \{node\.kubernetes\.io/(?<taint>not-ready|unreachable|disk-pressure|memory-pressure|pid-pressure|network-unavailable)",
        "",
        "{kubectl} describe nodes     shows the node with the condition {taint}",
    ),
    (
        r"didn't match pod anti-affinity rules|anti-affinity",
        "",
        "add a node, or allow two brokers on one: values: {affinity: {}}{after}",
    ),
    (
        "topology spread constraints",
        "",
        "add a node to the missing zone, or: values: {topologySpreadConstraints: []}{after}",
    ),
    (
        "node affinity/selector|node selector|node affinity",
        "",
        "{kubectl} get pod {pod} --output jsonpath='{.spec.nodeSelector}{.spec.affinity.nodeAffinity}'     shows the labels that a node needs",
    ),
    (r"Too many pods|max volume count|free ports", "", "add a node"),
    (r"taint\S* \{(?<taint>[^:}= ]+)", "", "{tolerate}{after}"),
    ("persistentvolumeclaim|PersistentVolumeClaim", "", "{kubectl} get persistentvolumeclaims"),
];
