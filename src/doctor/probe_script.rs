//! Builds the script that runs in a broker's container or on its volume, and parses what it finds for the doctor. Pure.

use serde::Deserialize;

use crate::chart::ResourceNames;
use crate::cluster::{Pod, PodState};
use crate::recovery::node_reading::sections;
use crate::tools::process::StdinPart;
use crate::tools::rabbitmq::queue_states::{self, ClusterQueues};
use crate::tools::rabbitmq::{self, BrokerStatus};

const PROBE: &str = include_str!("probe.sh");

/// The field that the doctor adds to the status of a broker.
#[derive(Deserialize)]
struct DoctorAnswer {
    /// `None` if the broker could not read the queues.
    #[serde(default = "no_impaired_queues")]
    impaired: Option<ClusterQueues>,
}

/// An answer without the field comes from a question without it.
#[expect(clippy::unnecessary_wraps, reason = "serde needs the type of the field")]
fn no_impaired_queues() -> Option<ClusterQueues> {
    Some(ClusterQueues::default())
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
    /// The queues of the cluster that lack a leader or a member; `None` if the broker did not report them.
    pub queues: Option<ClusterQueues>,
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
            answer: answer.and_then(|json| rabbitmq::parse_answer(json).ok()),
            queues: answer.and_then(|json| rabbitmq::parse_answer::<DoctorAnswer>(json).ok()?.impaired),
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
    parts.extend(rabbitmq::status_script("asked", &queue_states::status_field(), username, with_login));
    parts.push(StdinPart::Text(format!("'\n{PROBE}")));
    parts
}
