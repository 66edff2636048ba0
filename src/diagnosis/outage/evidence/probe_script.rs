//! Builds the script that runs in a broker's container or on its volume, and parses the results for
//! `doctor`.

use std::cmp::Reverse;
use std::time::Duration;

use serde::Deserialize;

use super::broker_reading::sections;
use crate::chart::ResourceNames;
use crate::live::state::{BrokerPod, PodState};
use crate::rabbitmq::broker::{self, Call, Interpreter};
use crate::rabbitmq::queues::ClusterQueues;
use crate::rabbitmq::traffic::{Part, QueueSelection, Sample, TrafficQuery};
use crate::rabbitmq::{BrokerStatus, Detail, StatusQuery, membership};
use crate::system::process::{StdinPart, pod_shell};
use crate::system::secret::SecretStore;

const PROBE: &str = include_str!("probe.sh");
/// Without one of these, a volume could look blank or older than it is.
const PROBE_TOOLS: &str = "cat cut date du find head ls sha256sum stat tr uname wc";

/// The sample takes under five seconds, including both readings.
pub(crate) const TRAFFIC: TrafficQuery<'_> = TrafficQuery {
    window: Duration::from_secs(4),
    queues: QueueSelection::Notable,
    parts: &[Part::Connections, Part::Consumers, Part::Pending, Part::Links, Part::Usage],
};

/// What the script found beyond the evidence of an outage.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ProbeResult {
    pub answer: Option<BrokerStatus>,
    /// The container responded, but its Erlang VM timed out.
    pub has_timed_out: bool,
    /// The queues that are missing a leader or member, or `None` if the broker didn't report them.
    pub queues: Option<ClusterQueues>,
    /// `None` if the broker wasn't queried because it isn't running.
    pub traffic: Option<Result<Sample, String>>,
    /// The cookie file's mode in octal, such as `600`.
    pub cookie_mode: Option<String>,
    /// Describes the data directory's owner and mode, if the container can't write to it.
    pub unwritable: Option<String>,
    /// The container's Erlang VMs, starting with the broker's.
    pub vms: Vec<Process>,
    pub open_files: Option<OpenFileLimits>,
    /// The lookups in the container that got an answer.
    pub lookups: Vec<Lookup>,
    /// Another lookup timed out twice, which says nothing about its name.
    pub has_unanswered_lookup: bool,
    /// The `search …` line from the container's `resolv.conf`.
    pub search_domains: String,
}

/// The extra field that `doctor` requests with a broker's status.
#[derive(Deserialize)]
struct DoctorAnswer {
    /// `None` if the broker could not read the queues.
    #[serde(default = "no_impaired_queues")]
    impaired: Option<ClusterQueues>,
}

/// The field is missing if the call did not ask for it.
#[expect(clippy::unnecessary_wraps, reason = "serde requires the field's type")]
fn no_impaired_queues() -> Option<ClusterQueues> {
    Some(ClusterQueues::default())
}

/// A process inside a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Process {
    /// In seconds.
    pub age: u64,
    pub pid: u32,
}

impl Process {
    /// Parses an age and a PID, such as `187 4711`.
    fn parse(line: &str) -> Option<Self> {
        let (age, pid) = line.trim().split_once(' ')?;
        Some(Self { age: age.parse().ok()?, pid: pid.parse().ok()? })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenFileLimits {
    /// The limit that the broker is running with.
    pub current: u64,
    /// The highest limit that its container may set.
    pub hard: u64,
}

impl OpenFileLimits {
    /// Finds the VM's line, such as `1024 524288 4711`.
    fn of(vm: &Process, section: &str) -> Option<Self> {
        let pid = format!(" {}", vm.pid);
        let (current, hard) =
            section.lines().find_map(|line| line.strip_suffix(&pid))?.split_once(' ')?;
        Some(Self { current: current.parse().ok()?, hard: hard.parse().ok()? })
    }
}

/// An attempt to resolve a hostname.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lookup {
    pub source: HostSource,
    pub host: String,
    pub is_found: bool,
}

/// Why a hostname has to resolve.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostSource {
    /// Every cluster has this name, so it shows whether DNS works at all.
    Cluster,
    OwnName,
    Peer,
    /// A key in rabbitmq.conf.
    Setting(String),
}

impl Lookup {
    /// Parses a line such as `ldap.corp auth_ldap.servers.1 2`. Returns `None` if the lookup
    /// timed out, or the image has no `getent`.
    fn parse(line: &str) -> Option<Self> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [host, source, exit_code @ ("0" | "2")] = words[..] else { return None };

        let source = match source {
            "cluster" => HostSource::Cluster,
            "own" => HostSource::OwnName,
            "peer" => HostSource::Peer,
            key => HostSource::Setting(key.to_owned()),
        };
        Some(Self { source, host: host.to_owned(), is_found: exit_code == "0" })
    }
}

impl ProbeResult {
    pub fn read(text: &str) -> Self {
        let sections = sections(text);
        let section = |name: &str| sections.get(name).map(String::as_str).unwrap_or_default();

        let json = section("vm").lines().find_map(|line| line.strip_prefix("asked "));
        let answer = json.and_then(|json| serde_json::from_str(json).ok());
        let queues =
            json.and_then(|json| serde_json::from_str::<DoctorAnswer>(json).ok()?.impaired);

        let mut vms: Vec<Process> = section("vms").lines().filter_map(Process::parse).collect();
        vms.sort_by_key(|vm| Reverse(vm.age));

        Self {
            answer,
            has_timed_out: sections.contains_key("timed-out"),
            queues,
            traffic: sections.get("traffic").map(|answer| read_traffic(answer)),
            cookie_mode: section("cookie-mode").split_whitespace().next().map(str::to_owned),
            unwritable: section("unwritable").lines().find(|it| !it.is_empty()).map(str::to_owned),
            open_files: vms.first().and_then(|vm| OpenFileLimits::of(vm, section("open-files"))),
            vms,
            search_domains: section("resolver").to_owned(),
            lookups: section("names").lines().filter_map(Lookup::parse).collect(),
            has_unanswered_lookup: section("names")
                .lines()
                .any(|line| matches!(line.rsplit(' ').next(), Some("124" | "137" | "143"))),
        }
    }
}

fn read_traffic(answer: &str) -> Result<Sample, String> {
    match answer.strip_prefix("mqctl ") {
        Some(json) => {
            serde_json::from_str(json).map_err(|_| "the response is malformed".to_owned())
        }
        None if answer.trim().is_empty() => Err("the broker did not respond in time".to_owned()),
        None => Err(answer.trim().trim_start_matches("Error: ").to_owned()),
    }
}

/// The script for a volume whose broker isn't running.
pub(crate) fn script(pod: &str, names: &ResourceNames) -> String {
    variables(pod, names, "no", &[]) + &pod_shell::define_timeout() + PROBE
}

/// The script for a broker's container, which also queries the broker for outage evidence.
pub(crate) fn script_for_vm(pod: &BrokerPod, names: &ResourceNames) -> Vec<StdinPart> {
    let vm = if pod.state == PodState::Ready { "yes" } else { "waits" };
    with_calls(&pod.name, variables(&pod.name, names, vm, &[]), None)
}

/// The script that also queries the status, and looks up the names that the broker depends on.
pub(crate) fn doctor_script(
    pod: &str,
    names: &ResourceNames,
    username: &str,
    secrets: &SecretStore,
) -> Vec<StdinPart> {
    let status = StatusQuery::default()
        .with([Detail::Impaired, Detail::BrokenExchanges, Detail::Applications])
        .with([
            Detail::Listeners,
            Detail::Accounts,
            Detail::Names,
            Detail::DeclaredPlugins,
            Detail::OrphanedQueues,
            Detail::OpenUsers,
        ])
        .call(username, secrets);
    with_calls(pod, variables(pod, names, "yes", &names.pods), Some(status))
}

/// Sets the variables that `probe.sh` expects, and checks for its tools.
fn variables(pod: &str, names: &ResourceNames, vm: &str, peers: &[String]) -> String {
    const PRINT_LOG: &str = "mqctl_mnesia_log:print";

    let interpreter = Interpreter { functions: vec![PRINT_LOG] }.expression();
    let place = shell_words::quote(&names.data_dir);
    let volume = shell_words::quote(&names.volume);
    let home = names.home.unwrap_or_default();
    let pod = shell_words::quote(pod);
    let peers = peers.join(" ");
    format!(
        "pod={pod}\nplace={place}\nvolume={volume}\nhome={home}\npods='{peers}'\nvm={vm}\n\
         mnesia_log='{interpreter}'\", Call('{PRINT_LOG}', [Dir])\"\n"
    ) + &pod_shell::require_tools(PROBE_TOOLS)
}

/// Defines `ask_broker` for `probe.sh`. All calls share one expression, because sending one may
/// mean starting `rabbitmqctl`.
fn with_calls(pod: &str, variables: String, status: Option<Call<BrokerStatus>>) -> Vec<StdinPart> {
    let (is_doctor, seconds) = if status.is_some() { (true, 40) } else { (false, 25) };
    let mut requests = vec![membership::evidence().request()];
    if let Some(status) = status {
        requests.extend([status.request(), TRAFFIC.call().request().only_if_running()]);
    }

    let start = format!("is_doctor={is_doctor}\nask_broker() {{\nsend {seconds} '");
    let mut script = vec![StdinPart::Text(start)];
    script.extend(broker::expression(pod, requests));
    script.push(StdinPart::Text("'\n}\n".to_owned()));

    script.push(StdinPart::Text(PROBE.to_owned()));
    [vec![StdinPart::Text(variables)], broker::script(script)].concat()
}
