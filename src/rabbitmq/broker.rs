//! All broker queries and changes go through here. Each one calls a function in `erlang/`, with
//! JSON in and out.
//!
//! mqctl sends the Erlang source with every call, and the broker interprets it. That way the same
//! code runs on every Erlang version and leaves nothing behind in the broker. `call.sh` is the part
//! that runs in the container, and `mqctl_limits.erl` caps each call's memory and run time.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use strum::{EnumIter, IntoStaticStr};
use zeroize::Zeroizing;

use super::known_failure::KnownFailure;
use super::{source, unavailable};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::system::process::{
    CommandOutput, CommandSpec, Retry, Stdin, StdinPart, StdinSource, compress, pod_shell,
};
use crate::system::secret::SecretStore;

/// Defines the shell functions `while_mqctl_waits`, `call_broker`, `send` and `print_answer`.
const SCRIPT: &str = include_str!("call.sh");
const SCRIPT_TOOLS: &str = "base64 cat cut grep head sed timeout tr";

// The exit codes of `call.sh`.
const UNREACHABLE: i32 = 69;
const FUNCTION_FAILED: i32 = 70;
const TIMED_OUT: i32 = 124;

/// Defines [`Function`] from a table that groups the functions by [`Kind`].
macro_rules! functions {
    ($($kind:ident { $($variant:ident = $name:literal,)* })*) => {
        /// A function that mqctl calls in a broker. Its Erlang module documents the input and
        /// result.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter)]
        pub enum Function {
            $($($variant,)*)*
        }

        impl Function {
            /// `MODULE:FUNCTION`.
            pub fn name(self) -> &'static str {
                match self {
                    $($(Self::$variant => $name,)*)*
                }
            }

            fn kind(self) -> Kind {
                match self {
                    $($(Self::$variant)|* => Kind::$kind,)*
                }
            }
        }
    };
}

functions! {
    Read {
        ReadStatus = "mqctl_status:read",
        ListQueues = "mqctl_queues:list",
        ListClients = "mqctl_clients:list",
        ReadBacklog = "mqctl_backlog:read",
        SampleTraffic = "mqctl_traffic:sample",
        ReadContents = "mqctl_contents:read",
        SampleActivity = "mqctl_activity:sample",
        DiscloseCredentials = "mqctl_credentials:disclose",
        ListOpenUsers = "mqctl_credentials:open_users",
        LogInOverTls = "mqctl_tls:log_in",
        MeasureService = "mqctl_service:measure",
        ReadEffectiveSetup = "mqctl_effective:read",
        ReadUsers = "mqctl_users:read",
        FindQueues = "mqctl_messages:find",
        PeekMessages = "mqctl_messages:peek",
        ListOrigins = "mqctl_origins:list",
        ExportDefinitions = "mqctl_definitions:export",
        ReadInventory = "mqctl_migration:inventory",
        DescribeData = "mqctl_backup:describe",
        CountMessages = "mqctl_backup:count",
        RenewWatchdog = "mqctl_watchdog:renew",
        LocateQueues = "mqctl_survivors:queues",
        FindAnswering = "mqctl_fence:answering",
        ReadEvidence = "mqctl_cluster:evidence",
        AwaitSafeToStop = "mqctl_cluster:await_safe_to_stop",
        InspectRecreation = "mqctl_recreation_check:inspect",
    }
    RepeatableChange {
        ChangePassword = "mqctl_credentials:change_password",
        WriteUsers = "mqctl_users:write",
        DeleteUsers = "mqctl_users:delete",
        ImportDefinitions = "mqctl_definitions:import",
        FindRefusedDefinition = "mqctl_definitions:find_refused",
        DeleteDefinitions = "mqctl_definitions:delete",
        CreateMigrationUser = "mqctl_migration:create_user",
        DeleteMigrationUser = "mqctl_migration:delete_user",
        CreateShovels = "mqctl_migration:create_shovels",
        DeleteShovels = "mqctl_migration:delete_shovels",
        WriteDataId = "mqctl_data_id:write",
        ArmWatchdog = "mqctl_backup:arm_watchdog",
        DisconnectClients = "mqctl_backup:disconnect",
        StopBroker = "mqctl_backup:stop",
        StartBroker = "mqctl_backup:start",
        AwaitLeaders = "mqctl_backup:await_leaders",
        HoldVhosts = "mqctl_holds:hold",
        ReleaseVhosts = "mqctl_holds:release",
        PlaceMembers = "mqctl_members:place",
        LeaveCluster = "mqctl_members:leave",
        ForgetBroker = "mqctl_members:forget",
        ForgetLostBroker = "mqctl_members:forget_lost",
        JoinCluster = "mqctl_members:join",
        BootSurvivors = "mqctl_survivors:boot",
        TakeOverQueues = "mqctl_survivors:take_over",
        CloseFence = "mqctl_fence:close",
        LiftFence = "mqctl_fence:lift",
        VerifyStreams = "mqctl_streams:verify",
        SizesToRestore = "mqctl_members:sizes_to_restore",
        RepairQueues = "mqctl_repair:repair",
        ForceLoad = "mqctl_cluster:force_load",
        RegisterProjections = "mqctl_cluster:register_projections",
        WriteToKhepri = "mqctl_cluster:write_to_khepri",
        SettleKhepriMigration = "mqctl_khepri_migration:settle",
        KeepRetainedMessages = "mqctl_retained:keep",
        LoadMnesia = "mqctl_khepri_migration:load_mnesia",
        RecreateQueues = "mqctl_recreation:advance",
    }
    UnrepeatableChange {
        CloseConnections = "mqctl_connections:close",
        PurgeQueue = "mqctl_messages:purge",
        MoveMessages = "mqctl_move:move",
    }
}

#[derive(PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
enum Kind {
    /// The broker may kill a read at any point. A change stops only where it calls
    /// `mqctl_limits:safe_point`.
    Read,
    /// A second call waits for the first to end, and then does only what's left.
    RepeatableChange,
    /// A second call would affect other messages or clients than the first.
    UnrepeatableChange,
}

impl Function {
    /// Whether it's safe to call the function again after its reply was lost.
    pub fn is_repeatable(self) -> bool {
        self.kind() != Kind::UnrepeatableChange
    }

    /// `input` must be a JSON object. The call has a time limit of 25 seconds.
    pub(super) fn with<T>(self, input: Value) -> Call<T> {
        Call {
            function: self,
            input,
            hidden: Vec::new(),
            limit: Duration::from_secs(25),
            result: PhantomData,
        }
    }

    pub(super) fn without_input<T>(self) -> Call<T> {
        self.with(json!({}))
    }

    /// For testing the Erlang modules, including with input that mqctl would never send.
    pub fn with_test_input(self, input: Value) -> Call<Value> {
        self.with(input)
    }
}

/// A broker's response, or a one-line reason why there is none.
pub type Answer<T> = Result<T, String>;

/// A function with its input. `T` is its result; the default is for calls that only succeed or fail.
#[derive(Debug)]
pub struct Call<T = IgnoredAny> {
    function: Function,
    input: Value,
    /// Input fields that aren't read until the command starts.
    hidden: Vec<(&'static str, StdinPart)>,
    limit: Duration,
    result: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned> Call<T> {
    /// Runs the call in one pod, and leaves it to the caller to handle a missing response.
    ///
    /// # Errors
    /// kubectl can't be started, or the user interrupted mqctl.
    pub(crate) fn ask(&self, tools: &Tools, target: &Target, pod: &str) -> Result<Answer<T>> {
        let reply = tools.run(&self.on(target, pod))?;
        tools.stop_if_interrupted()?;
        Ok(read(&reply))
    }

    /// Like [`Self::ask`], but in several pods in parallel. Returns each pod with its response, in
    /// order.
    pub(crate) fn ask_each(
        &self,
        tools: &Tools,
        target: &Target,
        pods: impl IntoIterator<Item = impl AsRef<str>>,
        secrets: &SecretStore,
    ) -> Result<Vec<(String, Answer<T>)>> {
        let pods: Vec<String> = pods.into_iter().map(|pod| pod.as_ref().to_owned()).collect();
        let commands: Vec<_> = pods.iter().map(|pod| self.on(target, pod)).collect();
        let replies = tools.run_all_with_secrets(&commands, secrets);
        tools.stop_if_interrupted()?;

        pods.into_iter().zip(replies).map(|(pod, reply)| Ok((pod, read(&reply?)))).collect()
    }

    /// Runs a call that must succeed. An error message starts with `operation`.
    pub(crate) fn require(
        &self,
        tools: &Tools,
        target: &Target,
        pod: &str,
        operation: &str,
    ) -> Result<T> {
        // A change that went through is reported even after an interruption.
        let reply = tools.run(&self.on(target, pod))?;
        if !reply.success() {
            tools.stop_if_interrupted()?;
            return Err(failure(operation, &reply).into());
        }
        read(&reply).map_err(|reason| {
            Failure::new(ErrorKind::Failed, format!("{operation}: {reason}")).into()
        })
    }

    /// Parses the output of [`Self::on`], for a caller that runs the command itself.
    #[expect(clippy::unused_self, reason = "the call determines the result type")]
    pub(crate) fn read(&self, reply: &CommandOutput) -> Answer<T> {
        read(reply)
    }
}

impl<T> Call<T> {
    /// Adds a field that never appears in plans or traces, such as a password. `json` must yield a
    /// JSON value.
    #[must_use]
    pub(super) fn hiding(mut self, field: &'static str, json: StdinPart) -> Self {
        self.hidden.push((field, json));
        self
    }

    /// Sets how long mqctl waits. After that, a read is killed, and a change stops at its next safe
    /// point.
    #[must_use]
    pub fn within(mut self, limit: Duration) -> Self {
        self.limit = limit;
        self
    }

    /// The command fails if the function does.
    pub fn on(&self, target: &Target, pod: &str) -> CommandSpec {
        // The script ignores its argument. It's only there so that plans show what the command
        // does.
        let shell = ["sh", "-s", self.function.name()];
        let stdin = script(self.shell_line(pod));

        let retry = match self.function.kind() {
            Kind::Read => Retry::Freely,
            Kind::RepeatableChange => Retry::Idempotent,
            Kind::UnrepeatableChange => Retry::UnlessSent,
        };

        // The script first waits up to 8 seconds for a sign of life.
        kubectl::exec_with_input(target, pod, &shell, stdin)
            .with_timeout(self.limit + Duration::from_secs(15))
            .with_retry(retry)
    }

    /// Wraps the call as an operation for a plan step.
    pub fn op(&self, target: &Target, pod: &str) -> Op {
        Op::in_pod(self.on(target, pod))
    }

    fn shell_line(&self, pod: &str) -> Vec<StdinPart> {
        let mut line = vec![StdinPart::Text(format!("call_broker {} '", self.limit.as_secs()))];
        line.extend(expression(pod, vec![self.request()]));
        line.push(StdinPart::Text("'\n".to_owned()));
        line
    }

    /// For sending several calls in one [`expression`].
    pub(crate) fn request(&self) -> Request {
        Request {
            function: self.function,
            limit: self.limit,
            only_if_running: false,
            input: self.json(),
        }
    }

    fn json(&self) -> Stdin {
        let visible = self.input.to_string();
        let mut parts =
            vec![StdinPart::Text(visible.strip_suffix('}').unwrap_or(&visible).to_owned())];

        let mut separator = if self.input == json!({}) { "" } else { "," };
        for (field, value) in &self.hidden {
            parts.extend([StdinPart::Text(format!("{separator}\"{field}\":")), value.clone()]);
            separator = ",";
        }

        parts.push(StdinPart::Text("}".to_owned()));
        Stdin(parts)
    }
}

/// A call as `mqctl_request.erl` receives it.
pub(crate) struct Request {
    function: Function,
    limit: Duration,
    only_if_running: bool,
    input: Stdin,
}

impl Request {
    /// A broker that is booting or stopped skips the request, and prints no answer for it.
    pub(crate) fn only_if_running(self) -> Self {
        Self { only_if_running: true, ..self }
    }

    /// Serializes the request as an Erlang map.
    fn into_term(self) -> Vec<StdinPart> {
        let Self { function, limit, only_if_running, input } = self;
        let (name, kind): (&str, &str) = (function.name(), function.kind().into());
        let seconds = limit.as_secs();

        let fields = format!(
            "#{{function => '{name}', kind => {kind}, seconds => {seconds}, \
             only_if_running => {only_if_running}, input => <<"
        );
        vec![
            StdinPart::Text(within_single_quotes(&fields)),
            StdinPart::Compressed(input),
            StdinPart::Text(">>}".to_owned()),
        ]
    }
}

/// Passes these requests to `mqctl_request.erl`, for a [`script`] that runs in this pod. The result
/// is escaped for use inside single quotes.
pub(crate) fn expression(pod: &str, requests: Vec<Request>) -> Vec<StdinPart> {
    const ENTRY: &str = "mqctl_request:answer_each";

    let functions = requests.iter().map(|request| request.function.name()).chain([ENTRY]).collect();
    let call = format!(", Call('{ENTRY}', [Call, \"{pod}\", Lifeline, [");
    let terms: Vec<_> = requests.into_iter().map(Request::into_term).collect();

    let mut parts = vec![
        StdinPart::Source(Arc::new(Interpreter { functions })),
        StdinPart::Text(within_single_quotes(&call)),
    ];
    parts.extend(terms.join(&StdinPart::Text(", ".to_owned())));
    parts.push(StdinPart::Text("]]).".to_owned()));
    parts
}

/// Builds the `sh -s` input that runs these commands, which may include an [`expression`].
pub(crate) fn script(commands: Vec<StdinPart>) -> Vec<StdinPart> {
    let functions = pod_shell::require_tools(SCRIPT_TOOLS) + &pod_shell::define_timeout() + SCRIPT;
    let start = [StdinPart::hidden("script", functions), StdinPart::Text("main() {\n".into())];
    let end = [StdinPart::Text("}\nwhile_mqctl_waits main\n".into()), StdinPart::KeepOpen];
    start.into_iter().chain(commands).chain(end).collect()
}

/// A one-line Erlang expression that binds `Call` to a dispatcher for these functions. It's escaped
/// for use inside single quotes in a shell.
#[derive(Debug)]
pub(crate) struct Interpreter {
    pub(crate) functions: Vec<&'static str>,
}

impl Interpreter {
    pub(crate) fn expression(&self) -> String {
        // Turn the module's last function into an anonymous one.
        let module = source::text_of("mqctl_interpreter");
        let (_, load) = module.split_once("\nload(").unwrap_or_default();
        let function = source::code_lines(load).collect::<Vec<_>>().join(" ");

        let source = compress(source::with_dependencies(&self.functions).as_bytes());
        within_single_quotes(&format!(
            "Call = (fun({} end)(zlib:gunzip(<<{}>>))",
            function.trim_end_matches('.'),
            *source
        ))
    }
}

impl StdinSource for Interpreter {
    fn read(&self) -> Result<Zeroizing<String>> {
        Ok(self.expression().into())
    }
}

impl fmt::Display for Interpreter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Erlang modules")
    }
}

fn within_single_quotes(text: &str) -> String {
    text.replace('\'', r"'\''")
}

/// The JSON that a function returned, unparsed.
pub(super) fn answer(reply: &CommandOutput) -> Option<&str> {
    reply.stdout.lines().find_map(|line| line.strip_prefix("mqctl "))
}

/// Parses the result of a function.
pub(super) fn read<T: DeserializeOwned>(reply: &CommandOutput) -> Answer<T> {
    unavailable::require_essentials(answer(reply).unwrap_or_default())?;
    read_partial(reply)
}

/// Like [`read`], for a caller that reports the result's [`unavailable`] facts.
pub(crate) fn read_partial<T: DeserializeOwned>(reply: &CommandOutput) -> Answer<T> {
    if let Some(json) = answer(reply) {
        return serde_json::from_str(json)
            .map_err(|error| format!("could not parse the broker's response: {error}"));
    }
    if reply.timed_out || reply.code == Some(TIMED_OUT) {
        return Err("the broker did not respond in time".to_owned());
    }

    // Whatever precedes the error may come from a wrapper around kubectl.
    let lines: Vec<&str> = kubectl::error_lines(&reply.stderr).map(str::trim).collect();
    let start = lines.iter().position(|line| line.to_lowercase().starts_with("error"));
    let line = lines.into_iter().skip(start.unwrap_or(0)).find(|line| *line != "Error:");
    let reason = line.unwrap_or("the broker did not respond").trim_start_matches("Error: ");
    Err(reason.to_owned())
}

/// Why a function failed. `None` if it succeeded or never finished.
pub(crate) fn refusal(reply: &CommandOutput) -> Option<&str> {
    if reply.code != Some(FUNCTION_FAILED) {
        return None;
    }
    kubectl::container_error(&reply.stderr)
}

/// The error for a failed call. Its kind is transient if a later call may succeed.
pub(crate) fn failure(operation: &str, reply: &CommandOutput) -> Failure {
    let failure = kubectl::from_output(operation, reply);
    if is_down(reply) {
        return Failure { kind: ErrorKind::Unreachable, ..failure };
    }
    failure
}

/// Whether a call failed because the broker is stopped, restarting or hung.
pub(super) fn is_down(reply: &CommandOutput) -> bool {
    // When a container stops, its shell is killed by a signal.
    let was_cut_off = matches!(reply.code, Some(UNREACHABLE | TIMED_OUT | 137 | 143));
    let is_stopped = KnownFailure::of(&reply.stderr) == Some(KnownFailure::NotRunning);
    was_cut_off || is_stopped || kubectl::is_pod_restarting(reply)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl::tests::reply;
    use crate::system::secret::SecretKind;

    #[test]
    fn hidden_fields_complete_the_input() {
        let password = || StdinPart::JsonSecret(SecretKind::Password);
        let call: Call =
            Function::ChangePassword.with(json!({"username": "a"})).hiding("password", password());
        assert_eq!(call.json().to_string(), r#"{"username":"a","password":(password)}"#);

        let call: Call = Function::ChangePassword
            .without_input()
            .hiding("one", password())
            .hiding("two", password());
        assert_eq!(call.json().to_string(), r#"{"one":(password),"two":(password)}"#);
    }

    #[test]
    fn says_why_there_is_no_answer() {
        let reason = |code, stderr| read::<Value>(&reply(code, "", stderr)).unwrap_err();
        assert_eq!(reason(69, "Error: unable to connect\ncommand terminated"), "unable to connect");
        assert_eq!(reason(124, ""), "the broker did not respond in time");
    }
}
