//! Erlang code that exports, imports and deletes definitions.

use std::fmt::Write as _;
use std::io::{self, BufWriter};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use zeroize::Zeroizing;

use super::connections::{ClientFilter, with_connections};
use super::{marked_line, one_line, with_all_queues};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::tools::kubectl;
use crate::tools::process::{CommandOutput, CommandSpec, StdinPart, StdinSource};
use crate::tools::target::Target;

/// The time limit for one call, in seconds. Importing ten thousand quorum queues takes 261.
const LIMIT: u32 = 600;

const REQUIRE_RUNNING: &str = "rabbit:is_running() orelse exit(broker_not_running)";

/// Texts with which kubectl or the RabbitMQ CLI report that a broker is starting or being replaced.
const RESTARTING: [&str; 6] = [
    "container not found",
    "Error from server (NotFound): pods",
    "does not have a host assigned",
    "(ServiceUnavailable)",
    "unable to perform an operation on node",
    "requires the 'rabbit' app to be running",
];

/// Identifies one definition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Identity {
    /// The key of its kind in a definitions file, such as `queues`.
    pub kind: &'static str,
    /// The values of the fields that identify it, such as the virtual host and the name.
    pub names: Vec<String>,
    /// The arguments of a binding.
    pub arguments: Map<String, Value>,
    pub description: String,
}

impl Identity {
    /// Returns the clients that can fail without this entry. `None` if its use does not depend on connections.
    pub(crate) fn clients(&self) -> Option<ClientFilter> {
        let name = |position: usize| self.names.get(position).cloned();
        match self.kind {
            "users" => Some(ClientFilter { user: name(0), vhost: None }),
            "permissions" | "topic_permissions" => Some(ClientFilter { user: name(1), vhost: name(0) }),
            "vhosts" | "exchanges" => Some(ClientFilter { user: None, vhost: name(0) }),
            _ => None,
        }
    }
}

/// What one queue contains.
#[derive(Debug, Deserialize)]
pub(crate) struct QueueContent {
    /// The virtual host and the name.
    pub(crate) names: [String; 2],
    /// The messages and the consumers. `None` for a stream, and for a queue that does not answer.
    pub(crate) counts: Option<(u64, usize)>,
}

/// Returns the value as compressed JSON in the segments of an Erlang binary, such as `16#1f8b:16,16#08:8`.
///
/// With numbers, the broker needs about 100 bytes of memory for each compressed byte. With a string in base64, it
/// needed 340 through `erl_call` and 700 through `rabbitmqctl` (measured on 4.3.6).
pub(crate) fn pack(value: &impl Serialize) -> io::Result<Zeroizing<String>> {
    let mut writer = BufWriter::new(GzEncoder::new(Vec::new(), Compression::fast()));
    serde_json::to_writer(&mut writer as &mut dyn io::Write, value)?;
    let packed = Zeroizing::new(writer.into_inner().map_err(io::IntoInnerError::into_error)?.finish()?);
    let mut segments = Zeroizing::new(String::with_capacity(packed.len() * 3 + 16));
    for chunk in packed.chunks(250) {
        let comma = if segments.is_empty() { "" } else { "," };
        write!(segments, "{comma}16#").map_err(io::Error::other)?;
        chunk.iter().try_for_each(|byte| write!(segments, "{byte:02x}")).map_err(io::Error::other)?;
        write!(segments, ":{}", chunk.len() * 8).map_err(io::Error::other)?;
    }
    Ok(segments)
}

/// Returns the code after a check that the broker runs. The variable `Json` contains the unpacked input.
fn with_input(packed: StdinPart, code: &str) -> Vec<StdinPart> {
    let start = format!("{REQUIRE_RUNNING}, Json = zlib:gunzip(<<");
    vec![one_line(&start), packed, one_line(&format!(">>), {code}."))]
}

fn evaluate(target: &Target, pod: &str, packed: StdinPart, code: &str) -> CommandSpec {
    kubectl::eval_erlang_with_timeout(LIMIT, target, pod, with_input(packed, code))
}

/// RabbitMQ 3.10 encodes bytes that are not UTF-8 as U+FFFD, which would change a routing key without an error. Such an
/// export is left to `rabbitmqctl`, which fails.
const EXPORT: &str = r"
    Json = iolist_to_binary(rabbit_json:encode(rabbit_definitions:all_definitions())),
    binary:match(Json, <<16#fffd/utf8>>) =:= nomatch orelse exit(not_utf8),
    io:put_chars(Json).
";

/// Exports the definitions of the broker's cluster as JSON: users with password hashes, queues and policies, but no
/// messages.
pub fn export(target: &Target, pod: &str) -> CommandSpec {
    let code = format!("{REQUIRE_RUNNING}, {EXPORT}");
    kubectl::erl_call(60, target, pod, vec![one_line(&code)], &["rabbitmqctl", "-q", "export_definitions", "-"])
}

/// Imports definitions, which the source provides packed. A failure contains RabbitMQ's own reason.
pub fn import(target: &Target, pod: &str, definitions: impl StdinSource + 'static) -> CommandSpec {
    let code = "case rabbit_definitions:import_raw(Json) of ok -> ok; {error, Reason} -> exit(Reason) end";
    let code = with_input(StdinPart::Source(Arc::new(definitions)), code);
    kubectl::erl_call(LIMIT, target, pod, code, &["rabbitmqctl", "eval"])
}

/// Imports one kind after the other, and halves a refused list until one entry is left.
const FIND_REFUSED: &str = r#"
    All = rabbit_json:decode(Json),
    Kinds = [<<"vhosts">>, <<"users">>, <<"permissions">>, <<"topic_permissions">>, <<"global_parameters">>,
        <<"exchanges">>, <<"policies">>, <<"parameters">>, <<"queues">>, <<"bindings">>],
    Find = fun Halve(Kind, First, Entries) ->
        Part = iolist_to_binary(rabbit_json:encode(maps:put(Kind, Entries, maps:without(Kinds, All)))),
        case try rabbit_definitions:import_raw(Part) catch _:Crash -> {error, Crash} end of
        ok -> ok;
        {error, Reason} when length(Entries) =< 1 -> io:format("mqctl ~s ~b~n", [Kind, First]), exit(Reason);
        _ -> {Left, Right} = lists:split(length(Entries) div 2, Entries),
            Halve(Kind, First, Left), Halve(Kind, First + length(Left), Right) end end,
    lists:foreach(fun(Key) -> Find(Key, 0, maps:get(Key, All, [])) end, Kinds)
"#;

/// Repeats a refused import in parts, because most reasons of RabbitMQ do not name the entry.
pub(crate) fn find_refused(target: &Target, pod: &str, definitions: impl StdinSource + 'static) -> CommandSpec {
    evaluate(target, pod, StdinPart::Source(Arc::new(definitions)), FIND_REFUSED)
}

/// Returns the kind and the position of the entry that `find_refused` has found.
pub(crate) fn refused_entry(reply: &CommandOutput) -> Option<(String, usize)> {
    let (kind, position) = marked_line(reply)?.split_once(' ')?;
    Some((kind.to_owned(), position.parse().ok()?))
}

/// Defines `Count`, which asks the queue itself. The statistics of a quorum queue are some seconds old, but only they
/// include unacknowledged messages. `rabbit_amqqueue:stat` would report a quorum queue without a leader as empty.
const COUNT: &str = r"
    Count = fun(Queue) -> try
        {ok, Ready, Consumers} = case amqqueue:get_type(Queue) of
            rabbit_classic_queue -> rabbit_amqqueue:stat(Queue);
            rabbit_quorum_queue -> rabbit_fifo_client:stat(amqqueue:get_pid(Queue), 5000) end,
        Totals = [Total || {messages, Total} <- rabbit_amqqueue:info(Queue, [messages]), is_integer(Total)],
        [lists:max([Ready | Totals]), Consumers] catch _:_ -> null end end,
    Entries = rabbit_json:decode(Json),
";

/// The answer is base64, because versions of the CLI differ in how they print text beyond ASCII.
const CONTENTS: &str = r#"
    Wanted = maps:from_list([{{Kind, Names}, true} || #{<<"kind">> := Kind, <<"names">> := Names} <- Entries]),
    Contents = [#{names => [Vhost, Name], counts => Count(Q)} || Q <- AllQueues(),
        {resource, Vhost, queue, Name} <- [amqqueue:get_name(Q)],
        maps:is_key({<<"queues">>, [Vhost, Name]}, Wanted) orelse maps:is_key({<<"vhosts">>, [Vhost]}, Wanted)],
    io:format("mqctl ~s~n", [base64:encode(iolist_to_binary(rabbit_json:encode(Contents)))])
"#;

/// Asks for the content of these queues, and of all queues in these virtual hosts.
pub(crate) fn count_messages(target: &Target, pod: &str, entries: &[Identity]) -> io::Result<CommandSpec> {
    Ok(evaluate(
        target,
        pod,
        StdinPart::Text(pack(&json!(entries))?.to_string()),
        &with_all_queues(&[COUNT, CONTENTS].concat()),
    ))
}

/// Reads the answer to `count_messages`.
pub(crate) fn read_queues(reply: &CommandOutput) -> Result<Vec<QueueContent>, Failure> {
    let queues = marked_line(reply).and_then(|line| serde_json::from_slice(&STANDARD.decode(line).ok()?).ok());
    queues.ok_or_else(|| {
        let reason = super::first_words(&reply.stderr);
        Failure::before_changes(ExitCode::Unreachable, format!("`--prune`: cannot count the messages: {reason}"))
    })
}

/// Checks all queues before the first deletion, and each queue again when it has no bindings left. Parameters come
/// first, because a shovel would declare its queues again.
const DELETE: &str = r#"
    By = <<"mqctl">>, Auth = rabbit_auth_backend_internal,
    Refuse = fun(Entry) -> exit(binary_to_list(<<(maps:get(<<"description">>, Entry))/binary,
        " is in use now; run the command again for a new plan">>)) end,
    Lookup = fun(#{<<"names">> := [V, N], <<"inUse">> := InUse} = Entry) ->
        [begin InUse orelse Count(Q) =:= [0, 0] orelse Refuse(Entry), Q end
        || {ok, Q} <- [rabbit_amqqueue:lookup(rabbit_misc:r(V, queue, N))]] end,
    Table = fun([]) -> #{}; (T) -> rabbit_json:decode(iolist_to_binary(rabbit_json:encode(rabbit_misc:amqp_table(T)))) end,
    Delete = fun(#{<<"kind">> := Kind, <<"names">> := Names} = Entry) -> case {Kind, Names} of
        {<<"parameters">>, [V, C, N]} -> rabbit_runtime_parameters:clear(V, C, N, By);
        {<<"bindings">>, [V, S, T, D, Key]} -> [rabbit_binding:remove(B, By) || {binding, _, K, _, A} = B <-
            rabbit_binding:list_for_source_and_destination(rabbit_misc:r(V, exchange, S), rabbit_misc:r(V, binary_to_atom(T, utf8), D)),
            K =:= Key, Table(A) == maps:get(<<"arguments">>, Entry)];
        {<<"queues">>, _} -> [rabbit_amqqueue:delete(Q, false,
            amqqueue:get_type(Q) =:= rabbit_classic_queue andalso not maps:get(<<"inUse">>, Entry), By) || Q <- Lookup(Entry)];
        {<<"exchanges">>, [V, N]} -> rabbit_exchange:delete(rabbit_misc:r(V, exchange, N), false, By);
        {<<"policies">>, [V, N]} -> rabbit_policy:delete(V, N, By);
        {<<"global_parameters">>, [N]} -> rabbit_runtime_parameters:clear_global(binary_to_atom(N, utf8), By);
        {<<"topic_permissions">>, [V, U, X]} -> Auth:clear_topic_permissions(U, V, X, By);
        {<<"permissions">>, [V, U]} -> Auth:clear_permissions(U, V, By);
        {<<"users">>, [U]} -> Auth:delete_user(U, By);
        {<<"vhosts">>, [V]} -> [Q || Q <- AllQueues(), amqqueue:get_vhost(Q) =:= V] =:= [] orelse Refuse(Entry), rabbit_vhost:delete(V, By) end end,
    lists:foreach(Lookup, [E || #{<<"kind">> := <<"queues">>} = E <- Entries]),
    {Parameters, Others} = lists:partition(fun(#{<<"kind">> := K}) -> K =:= <<"parameters">> end, Entries),
    lists:foreach(Delete, Parameters ++ lists:reverse(Others))
"#;

/// Deletes the entries, last one first. Fails at a queue with messages or consumers and at an entry with connected
/// clients, unless it is in `in_use`. Also fails at a virtual host that still has queues.
pub(crate) fn delete(
    target: &Target,
    pod: &str,
    entries: &[Identity],
    in_use: &[&Identity],
) -> io::Result<CommandSpec> {
    let with_use = |entry: &Identity| {
        let mut value = json!(entry);
        value["inUse"] = in_use.contains(&entry).into();
        value["clients"] = json!(entry.clients());
        value
    };
    let packed = pack(&entries.iter().map(with_use).collect::<Value>())?;
    let code = with_connections(&[COUNT, include_str!("require_no_clients.erl"), DELETE].concat());
    Ok(evaluate(target, pod, StdinPart::Text(packed.to_string()), &with_all_queues(&code)))
}

/// Fails if the answer to an export is a crash that will happen again. Seen on 3.10.8, whose CLI then exits with 0.
pub(crate) fn require_no_crash(answer: &str) -> Result<(), Failure> {
    if !(answer.starts_with("{:badrpc") && answer.contains(":runtime_parameter_definition")) {
        return Ok(());
    }
    let text = "RabbitMQ cannot export its definitions; 3.10 fails at a parameter such as a `federation-upstream-set`";
    Err(Failure::new(ExitCode::Failed, text).hint("rabbitmqctl list_parameters   # in a pod; then clear_parameter"))
}

/// Returns whether the time limit or a signal has ended the CLI, for example because its container stopped.
pub(crate) fn was_ended(reply: &CommandOutput) -> bool {
    matches!(reply.code, Some(124 | 137 | 143))
}

/// Returns the error for a failed call. It has exit code 69 or 75 if a later call may succeed.
pub(crate) fn call_failure(what: &str, reply: &CommandOutput) -> Failure {
    let failure = kubectl::from_output(what, reply);
    let is_restarting = was_ended(reply) || RESTARTING.iter().any(|text| reply.stderr.contains(text));
    if is_restarting { Failure { exit_code: ExitCode::Unreachable, ..failure } } else { failure }
}
