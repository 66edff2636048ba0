//! Builds the script that runs in a broker's container or on its volume, and parses what it finds for the doctor. Pure.

use serde::Deserialize;

use crate::chart::ResourceNames;
use crate::cluster::{Pod, PodState};
use crate::recovery::node_reading::sections;
use crate::tools::process::StdinPart;
use crate::tools::rabbitmq::broker::{self, Call, Function, Interpreter};
use crate::tools::rabbitmq::queues::ClusterQueues;
use crate::tools::rabbitmq::{BrokerStatus, Detail, StatusQuery};
use crate::tools::secret::SecretStore;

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
            answer: answer.and_then(|json| serde_json::from_str(json).ok()),
            queues: answer.and_then(|json| serde_json::from_str::<DoctorAnswer>(json).ok()?.impaired),
            cookie_mode: get("cookie-mode").split_whitespace().next().map(str::to_owned),
            vms,
            unresolved_peers: get("names").lines().filter(|line| !line.is_empty()).map(str::to_owned).collect(),
        }
    }
}

/// The definitions that `probe.sh` expects, without its functions.
fn variables(pod: &str, names: &ResourceNames, vm: &str, peers: &[String]) -> String {
    const PRINT_LOG: &str = "mqctl_mnesia_log:print";

    let interpreter = Interpreter { functions: vec![PRINT_LOG] }.expression();
    let place = shell_words::quote(&names.data_dir);
    let volume = shell_words::quote(&names.volume);
    let peers = peers.join(" ");
    format!(
        "pod={pod}\nplace={place}\nvolume={volume}\npods='{peers}'\nvm={vm}\n\
         mnesia_log='{interpreter}'\", Call('{PRINT_LOG}', [Folder])\"\n"
    )
}

/// The script for a volume whose broker does not run.
pub(super) fn script(pod: &str, names: &ResourceNames) -> String {
    variables(pod, names, "no", &[]) + PROBE
}

/// The script for a broker's container. It also asks the broker for the evidence of an outage.
pub(super) fn script_for_vm(pod: &Pod, names: &ResourceNames) -> Vec<StdinPart> {
    let vm = if pod.state == PodState::Ready { "yes" } else { "waits" };
    with_calls(variables(&pod.name, names, vm, &[]), None)
}

/// The script that also asks for the status. If the broker does not serve clients, it looks up the names of all pods.
pub(super) fn doctor_script(pod: &str, names: &ResourceNames, username: &str, secrets: &SecretStore) -> Vec<StdinPart> {
    let status = StatusQuery::default().with([Detail::Impaired]).call(username, secrets);
    with_calls(variables(pod, names, "yes", &names.pods), Some(status))
}

fn with_calls(variables: String, status: Option<Call>) -> Vec<StdinPart> {
    let text = |text: &str| vec![StdinPart::Text(text.to_owned())];
    [
        vec![StdinPart::Text(variables + broker::SCRIPT)],
        text("ask_evidence() {\n"),
        Function::ReadEvidence.without_input().shell_line(),
        text("}\nask_status() {\n"),
        status.map_or_else(|| text("true\n"), |call| call.shell_line()),
        text("}\n"),
        text(PROBE),
    ]
    .concat()
}
