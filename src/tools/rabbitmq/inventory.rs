//! The queues, messages and clients of a cluster, before and after its messages are migrated. All names are transferred
//! as base64, because the name of a queue may contain any bytes.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

use super::shovels::{PREFIX, Shovel, USER};
use super::{one_line, with_all_queues};
use crate::terminal::printable;
use crate::tools::kubectl;
use crate::tools::process::{CommandOutput, CommandSpec};
use crate::tools::target::Target;

/// Asks one broker for the inventory of its cluster.
///
/// The leader of a quorum queue reports the message counts, because what other brokers know is seconds old. Classic
/// queues report their own counts. The clients include connections of all protocols to all brokers, but not the shovels
/// of a migration, and no connections inside a broker. If one broker does not answer, the list of clients is unknown.
const SCRIPT: &str = r#"
    T = fun(F) -> try F() catch _:_ -> null end end,
    E = fun(F, G) -> case T(F) of null -> T(G); V -> V end end,
    B = fun(X) -> base64:encode(X) end,
    Led = fun(Q, F) -> {ok, {_, N}, _} = ra:leader_query(amqqueue:get_pid(Q), F), N end,
    Noted = fun(Q) -> {_, Node} = amqqueue:get_pid(Q),
    [{_, R, U, _, _}] = rpc:call(Node, ets, lookup, [queue_coarse_metrics, amqqueue:get_name(Q)], 5000), {R, U} end,
    Held = fun(Q) -> case amqqueue:get_type(Q) of rabbit_stream_queue -> {0, 0};
    rabbit_quorum_queue -> E(fun() -> {Led(Q, fun rabbit_fifo:query_messages_ready/1),
    Led(Q, fun rabbit_fifo:query_messages_checked_out/1)} end, fun() -> Noted(Q) end);
    _ -> T(fun() -> [{_, R}, {_, U}] = rabbit_amqqueue:info(Q, [messages_ready, messages_unacknowledged]), {R, U} end) end end,
    Type = fun(Q) -> case amqqueue:get_type(Q) of rabbit_quorum_queue -> <<"quorum">>;
    rabbit_stream_queue -> <<"stream">>; _ -> <<"classic">> end end,
    Stays = fun(Q) -> {resource, _, queue, Named} = amqqueue:get_name(Q), binary:match(Named, <<"amq.">>) =/= {0, 4}
    andalso amqqueue:is_durable(Q) andalso amqqueue:get_exclusive_owner(Q) =:= none end,
    Queue = fun(Q) -> {resource, V, queue, N} = amqqueue:get_name(Q),
    {R, U} = case Held(Q) of {A, C} when is_integer(A), is_integer(C) -> {A, C}; _ -> {null, null} end,
    #{vhost => B(V), name => B(N), type => Type(Q), ready => R, unacked => U} end,
    All = AllQueues(),
    Passing = [R || Q <- All, not Stays(Q), {R, _} <- [Held(Q)], is_integer(R)],
    Nodes = E(fun() -> rabbit_nodes:list_running() end, fun() -> rabbit_nodes:all_running() end),
    Tables = [T(fun() -> rpc:call(N, ets, tab2list, [connection_created], 5000) end) || N <- Nodes],
    Of = fun(K, I) -> proplists:get_value(K, I, null) end,
    Called = fun(I) -> case lists:keyfind(<<"connection_name">>, 1, case Of(client_properties, I) of L when is_list(L) -> L; _ -> [] end) of
    {_, _, C} when is_binary(C) -> C; _ -> <<>> end end,
    Ours = fun(I) -> binary:match(Called(I), <<"Shovel SHOVEL_PREFIX">>) =/= nomatch end,
    Text = fun(X) when is_binary(X) -> X; (X) -> list_to_binary(io_lib:format("~p", [X])) end,
    Peer = fun(I) -> case T(fun() -> list_to_binary(rabbit_misc:ntoa(Of(peer_host, I))) end) of null -> Text(Of(peer_host, I)); H -> H end end,
    Port = fun(I) -> case Of(peer_port, I) of N when is_integer(N) -> N; _ -> null end end,
    Client = fun(I) -> #{host => B(Peer(I)), port => Port(I), user => B(Text(Of(user, I)))} end,
    Clients = case lists:all(fun erlang:is_list/1, Tables) of false -> null;
    true -> [Client(I) || L <- Tables, {_, I} <- L, Of(type, I) =/= direct, not Ours(I)] end,
    Listed = fun(C) -> case T(fun() -> rabbit_runtime_parameters:list_component(C) end) of L when is_list(L) -> L; _ -> [] end end,
    Mine = fun(P) -> binary:match(Of(name, P), <<"SHOVEL_PREFIX">>) =/= nomatch end,
    Shovels = Listed(<<"shovel">>),
    Mover = T(fun() -> case rabbit_auth_backend_internal:lookup_user(<<"SHOVEL_USER">>) of {ok, _} -> true; _ -> false end end),
    Active = case T(fun() -> rabbit_plugins:active() end) of null -> []; Plugins -> [atom_to_binary(P, utf8) || P <- Plugins] end,
    io:format("mqctl ~s~n", [rabbit_json:encode(#{version => list_to_binary(rabbit_misc:version()),
    queues => [Queue(Q) || Q <- All, Stays(Q)], passing => lists:sum(Passing), clients => Clients, plugins => Active, mover => Mover =:= true,
    shovels => [#{vhost => B(Of(vhost, P)), name => B(Of(name, P))} || P <- Shovels, Mine(P)],
    links => length([P || P <- Shovels, not Mine(P)]) + length(Listed(<<"federation-upstream">>))})]).
"#;

/// The time limit in seconds. Ten thousand quorum queues take a minute.
const LIMIT: u32 = 120;

/// A durable queue that is not exclusive to a client. Queues whose names begin with `amq.` are left out, because no
/// broker accepts such a name from a shovel or an import.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Queue {
    pub vhost: String,
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    /// Messages that are ready for delivery; `None` if the leader did not report them.
    pub ready: Option<u64>,
    /// Messages that are delivered, but not acknowledged yet.
    pub unacked: Option<u64>,
}

/// A client connection. `host` and `user` are encoded as base64.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct ClientConnection {
    host: String,
    port: Option<u16>,
    user: String,
}

/// All queues and clients of a cluster, as one broker reports them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct ClusterInventory {
    pub version: String,
    pub queues: Vec<Queue>,
    /// Messages in queues that do not outlive a restart or their client.
    #[serde(rename = "passing")]
    pub transient_messages: u64,
    /// `None` if a broker did not report its clients.
    pub clients: Option<Vec<ClientConnection>>,
    pub plugins: Vec<String>,
    /// Whether the user exists with which the shovels of a migration log in.
    #[serde(rename = "mover")]
    pub has_migration_user: bool,
    /// The shovels of a migration.
    pub shovels: Vec<Shovel>,
    /// The number of all other shovels and of the federation upstreams.
    #[serde(rename = "links")]
    pub other_links: u64,
}

/// Asks one broker for the inventory of its cluster.
pub fn question(target: &Target, pod: &str) -> CommandSpec {
    let code = with_all_queues(SCRIPT).replace("SHOVEL_PREFIX", PREFIX).replace("SHOVEL_USER", USER);
    kubectl::eval_erlang_with_timeout(LIMIT, target, pod, vec![one_line(&code)])
}

/// Returns the inventory in the output, or `None` if the broker did not answer.
pub fn read(reply: &CommandOutput) -> Option<ClusterInventory> {
    let inventory: ClusterInventory = serde_json::from_str(super::marked_line(reply)?).ok()?;
    // The names become part of Erlang code that the other cluster evaluates, so they must be base64.
    let is_base64 = |name: &String| STANDARD.decode(name).is_ok();
    inventory.queues.iter().all(|queue| is_base64(&queue.vhost) && is_base64(&queue.name)).then_some(inventory)
}

/// Decodes a name for people.
fn shown(word: &str) -> String {
    STANDARD.decode(word).map_or_else(|_| word.to_owned(), |bytes| String::from_utf8_lossy(&bytes).into_owned())
}

impl Queue {
    /// Returns the virtual host and the name, for people.
    pub fn shown(&self) -> String {
        printable::one_line(&self.names().join(" "))
    }

    /// Returns the virtual host and the name, decoded.
    pub fn names(&self) -> [String; 2] {
        [shown(&self.vhost), shown(&self.name)]
    }

    pub fn is_stream(&self) -> bool {
        self.kind == "stream"
    }

    /// Returns whether the leader reports that the queue contains no messages.
    fn is_empty(&self) -> bool {
        (self.ready, self.unacked) == (Some(0), Some(0))
    }

    fn is(&self, other: &Self) -> bool {
        (&self.vhost, &self.name) == (&other.vhost, &other.name)
    }
}

impl ClientConnection {
    /// Describes the connection for people, such as `10.1.2.3:4711 (user shop)`.
    pub fn shown(&self) -> String {
        let port = self.port.map_or_else(String::new, |port| format!(":{port}"));
        printable::one_line(&format!("{}{port} (user {})", shown(&self.host), shown(&self.user)))
    }
}

impl ClusterInventory {
    /// Returns the queues that a shovel can empty.
    pub fn transferable_queues(&self) -> impl Iterator<Item = &Queue> {
        self.queues.iter().filter(|queue| !queue.is_stream())
    }

    /// Returns the names of the streams. A shovel cannot empty a stream, because reading removes no messages from it.
    pub fn streams(&self) -> Vec<String> {
        self.queues.iter().filter(|queue| queue.is_stream()).map(Queue::shown).collect()
    }

    /// Returns the queues whose leader did not report their messages.
    pub fn unresponsive_queues(&self) -> Vec<String> {
        self.transferable_queues()
            .filter(|queue| queue.ready.is_none() || queue.unacked.is_none())
            .map(Queue::shown)
            .collect()
    }

    /// Returns the queues that contain messages, or may contain some.
    pub fn non_empty_queues(&self) -> Vec<String> {
        self.transferable_queues().filter(|queue| !queue.is_empty()).map(Queue::shown).collect()
    }

    /// Returns the number of ready and unacknowledged messages in all queues that a shovel can empty.
    pub fn messages(&self) -> u64 {
        self.transferable_queues().map(|queue| queue.ready.unwrap_or(0) + queue.unacked.unwrap_or(0)).sum()
    }

    /// Returns the number of ready messages. Unacknowledged messages are not included, because some of them may already
    /// be in the other cluster.
    pub fn ready(&self) -> u64 {
        self.transferable_queues().filter_map(|queue| queue.ready).sum()
    }

    /// Returns whether all queues are empty and no client is connected. If a broker did not report either, the cluster
    /// counts as used.
    pub fn is_unused(&self) -> bool {
        self.non_empty_queues().is_empty() && self.clients.as_ref().is_some_and(Vec::is_empty)
    }

    /// Returns the queues that the other cluster does not have.
    pub fn lacking_in(&self, other: &Self) -> Vec<String> {
        let missing = self.queues.iter().filter(|queue| !other.queues.iter().any(|existing| existing.is(queue)));
        missing.map(Queue::shown).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::kubectl::tests::reply;
    use serde_json::{Value, json};

    fn inventory(queues: &Value, clients: &Value) -> ClusterInventory {
        let text = json!({"version": "4.0.5", "queues": queues, "clients": clients});
        read(&reply(0, &format!("deprecated\nmqctl {text}\nok\n"), "")).unwrap()
    }

    /// Returns a queue in the virtual host `/`. `counts` are its ready and its unacknowledged messages.
    fn queue(name: &str, kind: &str, counts: &Value) -> Value {
        json!({"vhost": "Lw==", "name": STANDARD.encode(name), "type": kind, "ready": counts[0], "unacked": counts[1]})
    }

    #[test]
    fn counts_messages_and_unresponsive_queues() {
        let queues = json!([
            queue("a", "quorum", &json!([3, 2])),
            queue("b", "classic", &json!([null, null])),
            queue("log", "stream", &json!([0, 0])),
        ]);
        let inventory = inventory(&queues, &json!([]));
        assert_eq!((inventory.messages(), inventory.ready()), (5, 3));
        assert_eq!(
            (inventory.non_empty_queues(), inventory.unresponsive_queues()),
            (vec!["/ a".to_owned(), "/ b".to_owned()], vec!["/ b".to_owned()])
        );
        assert_eq!(inventory.streams(), ["/ log"]);
        assert!(!inventory.is_unused());
    }

    #[test]
    fn unused_requires_an_answer_from_each_broker() {
        let queues = json!([queue("a", "quorum", &json!([0, 0]))]);
        assert!(inventory(&queues, &json!([])).is_unused());
        assert!(!inventory(&queues, &Value::Null).is_unused(), "a node did not say who is connected");
        let client = json!({"host": STANDARD.encode("10.1.2.3"), "port": 4711, "user": STANDARD.encode("shop")});
        let connected = inventory(&queues, &json!([client]));
        assert!(!connected.is_unused());
        assert_eq!(connected.clients.unwrap()[0].shown(), "10.1.2.3:4711 (user shop)");
        assert_eq!(read(&reply(69, "", "Error")), None);
    }

    #[test]
    fn compares_queues_by_virtual_host_and_name() {
        let here =
            inventory(&json!([queue("a", "quorum", &json!([0, 0])), queue("b", "quorum", &json!([0, 0]))]), &json!([]));
        let existing = inventory(&json!([queue("b", "quorum", &json!([0, 0]))]), &json!([]));
        assert_eq!(here.lacking_in(&existing), ["/ a"]);
        let elsewhere = Queue { vhost: STANDARD.encode("shop"), ..existing.queues[0].clone() };
        assert_eq!(existing.lacking_in(&ClusterInventory { queues: vec![elsewhere], ..here }), ["/ b"]);
    }
}
