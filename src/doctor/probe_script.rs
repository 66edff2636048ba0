//! Builds the script that runs in a broker's container or on its volume, and parses what it finds for the doctor. Pure.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::chart::ResourceNames;
use crate::cluster::{Pod, PodState};
use crate::recovery::node_reading::sections;
use crate::tools::process::StdinPart;
use crate::tools::rabbitmq::{self, BrokerStatus};

const PROBE: &str = include_str!("probe.sh");

/// Asks for queues that clients cannot use. This extends the expression of `rabbitmq::status_script` and uses its
/// functions. The list of queues shows the last known leader, so each broker asks Raft for the current leaders of its
/// queues. Classic queues of a stopped broker are only in the list of queues that are down.
const QUEUES: &str = concat!(
    r#"trouble => T(fun() -> O = E(fun() -> rabbit_nodes:list_running() end, fun() -> rabbit_nodes:all_running() end), "#,
    r#"Z = fun(A) -> element(4, amqqueue:get_name(A)) end, "#,
    r#"G = fun(A) -> case maps:get(nodes, amqqueue:get_type_state(A)) of W when is_map(W) -> maps:keys(W); W -> W end end, "#,
    r#"H = fun(A) -> length([1 || B <- G(A), lists:member(B, O)]) end, "#,
    r#"L = [A || A <- Q, amqqueue:get_type(A) =:= rabbit_quorum_queue], "#,
    r#"D = fun() -> [{Z(A), atom_to_binary(amqqueue:qnode(A), utf8)} || V <- rabbit_vhost:list_names(), "#,
    r#"A <- rabbit_amqqueue:list_down(V), amqqueue:get_type(A) =:= rabbit_classic_queue] end, "#,
    r#"#{minority => [Z(A) || A <- L, H(A) * 2 =< length(G(A))], "#,
    r#"unled => maps:from_list([{Z(A), H(A)} || A <- L, lists:member(node(), G(A)), "#,
    r#"ra_leaderboard:lookup_leader(element(1, amqqueue:get_pid(A))) =:= undefined]), "#,
    r#"down => case T(D) of null -> null; F -> maps:from_list(F) end} end), "#,
);

/// The queues that clients cannot use, as one broker reports them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct QueueProblems {
    /// Quorum queues without a majority: half of their members or more are on brokers that do not run.
    pub minority: Vec<String>,
    /// Quorum queues of this broker for which it knows no leader, and how many brokers with a member of the queue run.
    pub unled: BTreeMap<String, usize>,
    /// Classic queues that are down, and the brokers that they belong to; `None` if they could not be listed.
    pub down: Option<BTreeMap<String, String>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct DoctorAnswer {
    trouble: Option<QueueProblems>,
}

/// A process inside a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Process {
    /// Seconds.
    pub age: u64,
    pub pid: u32,
}

/// Parses the age and the process id, such as `187 4711`.
fn process(line: &str) -> Option<Process> {
    let (age, pid) = line.trim().split_once(' ')?;
    Some(Process { age: age.parse().ok()?, pid: pid.parse().ok()? })
}

/// What the script found beyond the evidence of an outage.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ProbeResult {
    pub answer: Option<BrokerStatus>,
    pub queues: QueueProblems,
    /// The mode of the cookie file in octal digits, such as `600`.
    pub cookie_mode: Option<String>,
    /// The Erlang VMs of the container, the broker's own first.
    pub vms: Vec<Process>,
    /// Host names of peers for which the broker finds no address.
    pub unresolved_peers: Vec<String>,
}

impl ProbeResult {
    pub fn read(text: &str) -> Self {
        let sections = sections(text);
        let get = |name: &str| sections.get(name).map(String::as_str).unwrap_or_default();
        let answer = get("vm").lines().find_map(|line| line.strip_prefix("asked "));
        let mut vms: Vec<Process> = get("vms").lines().filter_map(process).collect();
        vms.sort_by_key(|vm| std::cmp::Reverse(vm.age));
        Self {
            answer: answer.and_then(|json| serde_json::from_str(json).ok()),
            queues: answer
                .and_then(|json| serde_json::from_str::<DoctorAnswer>(json).ok()?.trouble)
                .unwrap_or_default(),
            cookie_mode: get("cookie-mode").split_whitespace().next().map(str::to_owned),
            vms,
            unresolved_peers: get("names").lines().filter(|line| !line.is_empty()).map(str::to_owned).collect(),
        }
    }
}

/// Returns the variables of the script that name the pod and its folders.
fn pod_variables(pod: &str, names: &ResourceNames) -> String {
    let quoted = |path| shell_words::quote(path);
    format!("pod={pod}\nplace={}\nvolume={}\n", quoted(&names.data_dir), quoted(&names.volume))
}

/// Returns the script for a volume whose broker does not run.
pub(super) fn script(pod: &str, names: &ResourceNames) -> String {
    format!("{}pods=\nvm=no\nquestion=\n{PROBE}", pod_variables(pod, names))
}

/// Returns the script for a broker's container. It also asks the broker for the evidence of an outage.
pub(super) fn script_for_vm(pod: &Pod, names: &ResourceNames) -> Vec<StdinPart> {
    let vm = if pod.state == PodState::Ready { "yes" } else { "waits" };
    vec![StdinPart::Text(format!("{}pods=\nvm={vm}\nquestion=\n{PROBE}", pod_variables(&pod.name, names)))]
}

/// Returns the script with all questions of the doctor, which need only one start of an Erlang VM. If the broker does
/// not serve clients, the script also looks up the host names of all pods.
pub(super) fn doctor_script(pod: &str, names: &ResourceNames, username: &str, with_login: bool) -> Vec<StdinPart> {
    let all = names.pods.join(" ");
    let mut parts = vec![StdinPart::Text(format!("{}pods='{all}'\nvm=yes\nquestion='", pod_variables(pod, names)))];
    parts.extend(rabbitmq::status_script("asked", QUEUES, username, with_login));
    parts.push(StdinPart::Text(format!("'\n{PROBE}")));
    parts
}
