//! Builds the commands that ask brokers, and reads their answers and logs. Nothing here runs a command.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::kubectl;
use super::process::{CommandOutput, CommandSpec, StdinPart};
use super::secret::{SecretKind, SecretStore};
use crate::tools::target::Target;

pub use boot_phase::{BootPhase, phase, phase_at};
pub use definitions::import;
pub use login::{change_password, not_tested, read_secrets};

pub mod alarm;
mod boot_phase;
pub mod broker_log;
pub(crate) mod character_codes;
pub(crate) mod connections;
pub mod definitions;
pub mod inventory;
pub(crate) mod log_stamp;
pub(crate) mod login;
pub(crate) mod membership;
pub(crate) mod open_users;
pub mod queue_repair;
pub mod queue_report;
pub mod queue_states;
pub mod queues;
pub mod settings;
pub mod shovels;
pub(crate) mod tls_login;
pub mod users;
pub mod versions;
pub(crate) mod well_known_passwords;

/// The functions that the status expression uses. One expression returns all fields as one line of JSON, so that the
/// CLI starts one Erlang VM instead of eight. Each field is guarded: 3.10 has no Khepri, and a broker that waits for
/// others has no queues. `all` and `all_running` are the function names of 3.10.
const PREPARE: &str = r"
    T = fun(F) -> try F() catch _:_ -> null end end,
    N = fun(L) -> case L of null -> null; _ -> lists:sort([atom_to_binary(X, utf8) || X <- L]) end end,
    E = fun(F, G) -> case T(F) of null -> T(G); V -> V end end,
    I = fun(F) -> case T(F) of V when is_integer(V) -> V; _ -> null end end,
    R = T(fun() -> rabbit:is_running() end),
    Q = case R of true -> T(fun() -> rabbit_amqqueue:list() end); _ -> null end,
    Backends = T(fun() -> {ok, L} = application:get_env(rabbit, auth_backends), M = fun({A, _}) -> A; (A) -> A end,
    lists:flatten([case M(X) of rabbit_auth_backend_cache ->
    M(application:get_env(rabbitmq_auth_backend_cache, cached_backend, rabbit_auth_backend_internal)); A -> A end || X <- L]) end),
    C = T(fun() -> [{A, B} || {_, A, B, _, _} <- ets:tab2list(queue_coarse_metrics)] end),
";

/// The fields that every broker reports.
const FIELDS: &str = r#"
    node => atom_to_binary(node(), utf8), running => R,
    version => T(fun() -> list_to_binary(rabbit_misc:version()) end),
    khepri => T(fun() -> rabbit_khepri:is_enabled() end),
    members => N(E(fun() -> rabbit_nodes:list_members() end, fun() -> rabbit_nodes:all() end)),
    up => N(E(fun() -> rabbit_nodes:list_running() end, fun() -> rabbit_nodes:all_running() end)),
    alarms => T(fun() -> [list_to_binary(io_lib:format("~0p", [A])) || A <- rabbit:alarms()] end),
    memory => I(fun() -> vm_memory_monitor:get_process_memory() end),
    memoryLimit => I(fun() -> vm_memory_monitor:get_total_memory() end),
    diskFree => I(fun() -> rabbit_disk_monitor:get_disk_free() end),
    uptime => T(fun() -> element(1, erlang:statistics(wall_clock)) div 1000 end),
    queues => case Q of null -> null; _ -> length(Q) end,
    leaders => case Q of null -> null; _ -> length([1 || X <- Q, T(fun() -> amqqueue:qnode(X) end) =:= node()]) end,
    authBackends => N(Backends),
    counted => case C of null -> null; _ -> length(C) end,
    countable => case Q of null -> null; _ -> length([1 || X <- Q, lists:member(amqqueue:get_type(X),
    [rabbit_classic_queue, rabbit_quorum_queue, rabbit_stream_queue])]) end,
    ready => case C of null -> null; _ -> lists:sum([A || {A, _} <- C]) end,
    unacked => case C of null -> null; _ -> lists:sum([B || {_, B} <- C]) end,
    flagsOff => case R of true -> N(T(fun() -> maps:keys(rabbit_feature_flags:list(disabled, stable)) end)); _ -> null end,
    cookie => T(fun() -> binary:encode_hex(crypto:hash(sha256, atom_to_list(erlang:get_cookie()))) end),
    cookieFile => T(fun() -> "" = os:getenv("RABBITMQ_ERLANG_COOKIE", ""), {ok, [[H]]} = init:get_argument(home), {ok, F} = file:read_file(filename:join(H, ".erlang.cookie")),
    binary:encode_hex(crypto:hash(sha256, re:replace(F, "[\r\n]+$", "", [{return, binary}]))) end),
"#;

/// The field `users`. A cluster may have many users, so it contains only the profile's administrator, `guest`, and the
/// users that mqctl has created.
const USERS: &str = r#"
    users => case R of true -> T(fun() -> lists:append([case rabbit_auth_backend_internal:lookup_user(X) of
    {ok, U} -> [#{name => X, tags => N(internal_user:get_tags(U))}]; _ -> [] end || X <- [base64:decode("USERNAME"), <<"guest">>]
    ++ lists:usort([proplists:get_value(user, Row) || Row <- rabbit_auth_backend_internal:list_users(),
    Tag <- proplists:get_value(tags, Row), lists:prefix("mqctl:", rabbit_data_coercion:to_list(Tag))])]) end); _ -> null end,
"#;

/// An optional field of the status: names of virtual hosts and users, and all policies, in the format of an export.
pub const DEFINED: &str = r"
    defined => case R of true -> T(fun() -> #{vhosts => [#{name => V} || V <- rabbit_vhost:list_names()],
    users => [#{name => proplists:get_value(user, U)} || U <- rabbit_auth_backend_internal:list_users()],
    policies => [begin Policy = maps:from_list(P), D = maps:get(definition, Policy),
    Policy#{definition := case is_map(D) of true -> D; _ -> maps:from_list(D) end} end || P <- rabbit_policy:list()]} end);
    _ -> null end,
";

/// Returns the code without its line breaks. Some versions of `rabbitmqctl eval` read only the first line of their input.
fn one_line(code: &str) -> StdinPart {
    StdinPart::Text(code.trim().lines().map(str::trim).collect::<Vec<_>>().join(" "))
}

/// Returns the script after the definition of `AllQueues`, in one line and without comments.
fn with_all_queues(script: &str) -> String {
    without_comments(&[include_str!("all_queues.erl"), script].concat())
}

/// Returns the script in one line. A comment would swallow the rest of that line.
fn without_comments(script: &str) -> String {
    let lines = script.lines().map(str::trim);
    lines.filter(|line| !line.starts_with('%')).collect::<Vec<_>>().join(" ")
}

/// Returns the expression that asks a broker for its status. The answer follows the word `mark`. `more` contains
/// optional fields, such as `DEFINED`. `with_login` also tests the password, which must be known.
pub fn status_script(mark: &str, more: &str, username: &str, with_login: bool) -> Vec<StdinPart> {
    let user = STANDARD.encode(username);
    let users = USERS.replace("USERNAME", &user);
    let mut parts = vec![one_line(&format!(
        r#"{PREPARE} io:format("{mark} ~s~n", [rabbit_json:encode(#{{{FIELDS} {users} {more}"#
    ))];
    parts.extend(if with_login { login::check(&user) } else { vec![StdinPart::Text("login => null".to_owned())] });
    parts.push(StdinPart::Text("})])".to_owned()));
    parts
}

/// Returns the commands that ask these pods for their status. They also test the password if `secrets` contains it.
pub fn status_commands<'a>(
    target: &Target,
    pods: impl IntoIterator<Item = &'a str>,
    username: &str,
    secrets: &SecretStore,
) -> Vec<CommandSpec> {
    status_commands_with(target, pods, username, secrets, "")
}

/// Returns the same commands as `status_commands`, but with optional fields such as `DEFINED`.
pub fn status_commands_with<'a>(
    target: &Target,
    pods: impl IntoIterator<Item = &'a str>,
    username: &str,
    secrets: &SecretStore,
    more: &str,
) -> Vec<CommandSpec> {
    let with_login = secrets.get(SecretKind::Password).is_some();
    let question = |pod| {
        let mut parts = status_script("mqctl", more, username, with_login);
        parts.push(StdinPart::Text(".".to_owned()));
        kubectl::eval_erlang(target, pod, parts)
    };
    pods.into_iter().map(question).collect()
}

/// Returns the pod of a broker, for example `q-0` for `rabbit@q-0.q-headless.n.svc…`.
pub(crate) fn pod_of(node: &str) -> String {
    let host = node.split_once('@').map_or(node, |(_, host)| host);
    host.split('.').next().unwrap_or(host).to_owned()
}

/// The status that one broker reports. A field is `None` if the broker could not report it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BrokerStatus {
    pub node: String,
    pub running: Option<bool>,
    pub version: Option<String>,
    pub khepri: Option<bool>,
    pub members: Option<Vec<String>>,
    pub up: Option<Vec<String>>,
    pub alarms: Option<Vec<String>>,
    /// Bytes.
    pub memory: Option<u64>,
    /// The memory that the broker believes it may use in total, in bytes.
    pub memory_limit: Option<u64>,
    /// Bytes.
    pub disk_free: Option<u64>,
    /// Seconds.
    pub uptime: Option<u64>,
    /// Queues of the whole cluster.
    pub queues: Option<u64>,
    /// Queues whose leader is on this broker.
    pub leaders: Option<u64>,
    /// Ready messages in the queues whose leader is on this broker.
    pub ready: Option<u64>,
    pub unacked: Option<u64>,
    /// Queues whose leader is on this broker and that have reported their message counts.
    #[serde(skip_serializing)]
    pub counted: Option<u64>,
    /// Queues of the whole cluster that report their message counts.
    #[serde(skip_serializing)]
    pub countable: Option<u64>,
    /// Stable feature flags that are not enabled.
    pub flags_off: Option<Vec<String>>,
    /// SHA-256 of the Erlang cookie that the broker runs with, in hexadecimal. It is never printed completely.
    #[serde(skip_serializing)]
    pub cookie: Option<String>,
    /// SHA-256 of the cookie in the file that the broker would read at its next start. Absent if the variable
    /// `RABBITMQ_ERLANG_COOKIE` overrides that file.
    #[serde(skip_serializing)]
    pub cookie_file: Option<String>,
    /// Whether the internal authentication backend accepts the password; `None` if this was not tested.
    pub login: Option<bool>,
    /// The authentication backends, such as `rabbit_auth_backend_ldap`.
    pub auth_backends: Option<Vec<String>>,
    /// The profile's administrator and `guest`, if they exist, and the users that mqctl has created.
    #[serde(skip_serializing)]
    pub users: Option<Vec<BrokerUser>>,
    /// The definitions of the cluster in the format of an export; only if the question contained `DEFINED`.
    #[serde(skip_serializing)]
    pub defined: Option<Value>,
    #[serde(skip_serializing)]
    pub transient: Option<Vec<String>>,
    /// The Erlang applications that run, among them the plugins; only if the question contained
    /// `BrokerSettings::fields`.
    #[serde(skip_serializing)]
    pub applications: Option<Vec<String>>,
    /// The settings of that question that the broker does not run with.
    #[serde(skip_serializing)]
    pub differing_settings: Option<Vec<settings::DifferingSetting>>,
    /// The largest queues whose leader is on this broker; only if the question contained `queue_report::fields`.
    #[serde(skip_serializing)]
    pub largest: Option<Vec<queue_report::QueueSize>>,
    #[serde(skip_serializing)]
    pub queue_report: Option<queue_report::QueueReport>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct BrokerUser {
    pub name: String,
    pub tags: Vec<String>,
}

impl BrokerStatus {
    /// Returns whether the answer contains everything that a healthy broker must report.
    pub fn is_whole(&self) -> bool {
        self.running == Some(false) || (self.running.is_some() && self.up.is_some() && self.alarms.is_some())
    }

    pub fn store(&self) -> &'static str {
        if self.khepri == Some(true) { "Khepri" } else { "Mnesia" }
    }
}

/// Returns the status in the output of the CLI, or the reason why there is none.
///
/// # Errors
/// The output has no line with the marker word, because the Erlang VM did not answer, or the line is not valid JSON.
pub fn read(reply: &CommandOutput) -> Result<BrokerStatus, String> {
    read_json(reply)
}

fn read_json<T: DeserializeOwned>(reply: &CommandOutput) -> Result<T, String> {
    match marked_line(reply) {
        Some(json) => parse_answer(json).map_err(|e| format!("the broker's answer is not JSON: {e}")),
        None if reply.timed_out || reply.code == Some(124) => Err("the broker did not answer in 25 s".to_owned()),
        None => Err(first_words(&reply.stderr)),
    }
}

/// Parses the JSON that a broker has printed. Newer versions of the CLI take each byte for a character and encode it
/// again, so that `café` arrives as `cafÃ©`. This function undoes that.
pub(crate) fn parse_answer<T: DeserializeOwned>(json: &str) -> serde_json::Result<T> {
    let bytes: Option<Vec<u8>> = json.chars().map(|c| u8::try_from(c).ok()).collect();
    serde_json::from_str(bytes.as_deref().and_then(|bytes| str::from_utf8(bytes).ok()).unwrap_or(json))
}

/// Returns what follows the marker word. The CLI may print other lines, too.
pub(crate) fn marked_line(reply: &CommandOutput) -> Option<&str> {
    reply.stdout.lines().find_map(|line| line.trim().strip_prefix("mqctl "))
}

fn first_words(stderr: &str) -> String {
    let line = stderr.lines().find(|l| !matches!(l.trim(), "" | "Error:")).unwrap_or("the broker did not answer");
    line.trim().trim_start_matches("Error: ").to_owned()
}

/// Returns the JSON of exported definitions, or an empty text. The CLI of 3.10 prints a warning before the JSON.
pub fn definitions_json(answer: &str) -> &str {
    answer.find('{').map_or("", |at| &answer[at..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::kubectl::tests::reply;

    #[test]
    fn finds_the_answer_between_warnings() {
        let stdout = "RABBITMQ_ERLANG_COOKIE env variable support is deprecated\nmqctl {\"node\":\"rabbit@q-0\",\"running\":true,\"login\":true}\nok\n";
        let answer = read(&reply(0, stdout, "")).unwrap();
        assert_eq!(
            (answer.node.as_str(), answer.running, answer.login, answer.queues),
            ("rabbit@q-0", Some(true), Some(true), None)
        );
    }

    #[test]
    fn reads_names_that_are_encoded_once_or_twice() {
        for (printed, name) in [("cafÃ©", "café"), ("café", "café"), ("ä¸\u{ad}", "中"), ("中", "中")] {
            assert_eq!(parse_answer::<String>(&format!("\"{printed}\"")).unwrap(), name);
        }
    }

    #[test]
    fn skips_warnings_before_definitions() {
        let warning =
            "RABBITMQ_ERLANG_COOKIE env variable support is deprecated and will be REMOVED in a future version.\n";
        assert_eq!(definitions_json(&format!("{warning}{{\"users\":[]}}\n")), "{\"users\":[]}\n");
        assert_eq!((definitions_json("{}"), definitions_json(warning)), ("{}", ""));
    }

    #[test]
    fn quotes_the_error_of_rabbitmqctl() {
        assert_eq!(
            read(&reply(69, "", "\nError: unable to perform an operation on node\nmore")).unwrap_err(),
            "unable to perform an operation on node"
        );
        assert_eq!(read(&reply(69, "", "Error:\nnot running\n")).unwrap_err(), "not running");
        assert!(read(&reply(124, "", "")).unwrap_err().contains("25 s"));
    }
}
