//! Asks the leader of every queue whether the queue runs and what it contains. A list of queues proves neither.

use serde::Deserialize;

use super::{one_line, with_all_queues};
use crate::tools::kubectl;
use crate::tools::process::{CommandOutput, CommandSpec};
use crate::tools::target::Target;

/// Asks one broker about all queues of its cluster. A classic queue or a stream has a leader if its process is alive. A
/// quorum queue has a leader if one of its members names it. The queues of stopped brokers are not asked, because each
/// call would wait for its time limit.
const SCRIPT: &str = r#"
    Nodes = fun(Q) -> case maps:get(nodes, amqqueue:get_type_state(Q), []) of M when is_map(M) -> maps:keys(M); L -> L end end,
    IsConnected = fun(Q) -> Pid = amqqueue:get_pid(Q), not is_pid(Pid) orelse lists:member(node(Pid), [node() | nodes()]) end,
    Led = fun(Q) -> try IsConnected(Q) andalso case amqqueue:get_pid(Q) of
    P when is_pid(P) -> rpc:call(node(P), erlang, is_process_alive, [P], 5000) =:= true;
    {S, N} -> lists:any(fun(M) -> case ra:members({S, M}, 2000) of {ok, _, {_, _}} -> true; _ -> false end end, [N | Nodes(Q)]);
    _ -> false end catch _:_ -> false end end,
    Name = fun(Q) -> {resource, V, queue, Q1} = amqqueue:get_name(Q), N = <<V/binary, " ", Q1/binary>>,
    case unicode:characters_to_list(N) of L when is_list(L) -> N; _ -> base64:encode(N) end end,
    Stays = fun(Q) -> try amqqueue:is_durable(Q) andalso not amqqueue:is_auto_delete(Q)
    andalso amqqueue:get_exclusive_owner(Q) =:= none catch _:_ -> true end end,
    All = AllQueues(),
    Count = fun(Q) -> case IsConnected(Q) andalso (catch rabbit_amqqueue:stat(Q)) of {ok, N, _} -> N; _ -> 0 end end,
    io:format("mqctl ~s~n", [rabbit_json:encode(#{queues => [Name(Q) || Q <- All, Stays(Q)], leaderless => [Name(Q) || Q <- All, not Led(Q)],
    messages => lists:sum([Count(Q) || Q <- All])})]).
"#;

/// An optional field of the status: queues that are neither durable nor exclusive, as `VHOST NAME`.
pub const TRANSIENT: &str = r#"
    transient => case Q of null -> null; _ -> T(fun() -> [begin {resource, Vhost, queue, Queue} = amqqueue:get_name(X),
    Both = <<Vhost/binary, " ", Queue/binary>>,
    case unicode:characters_to_list(Both) of Text when is_list(Text) -> Both; _ -> base64:encode(Both) end end
    || X <- Q, not amqqueue:is_durable(X), amqqueue:get_exclusive_owner(X) =:= none] end) end,
"#;

/// All queues of the cluster, as one broker reports them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct QueueOverview {
    /// The queues that outlive their clients and a restart, as `VHOST NAME`.
    pub queues: Vec<String>,
    /// The queues without a leader, as `VHOST NAME`. Queues of every kind are included.
    pub leaderless: Vec<String>,
    /// The number of ready messages in all queues that answered.
    pub messages: u64,
}

/// Asks one broker, which then asks each queue.
pub fn question(target: &Target, pod: &str) -> CommandSpec {
    kubectl::eval_erlang(target, pod, vec![one_line(&with_all_queues(SCRIPT))])
}

/// Returns the overview in the output, or `None` if the broker did not answer.
pub fn read(reply: &CommandOutput) -> Option<QueueOverview> {
    super::parse_answer(super::marked_line(reply)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::kubectl::tests::reply;

    #[test]
    fn names_queues_without_a_leader() {
        let text = "mqctl {\"queues\":[\"/ bills\",\"/ orders\"],\"leaderless\":[\"/ orders\"],\"messages\":7}\nok\n";
        let queues = read(&reply(0, text, "")).unwrap();
        assert_eq!((queues.queues.len(), queues.leaderless, queues.messages), (2, vec!["/ orders".to_owned()], 7));
        assert_eq!(read(&reply(69, "", "Error")), None);
    }
}
