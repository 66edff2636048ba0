//! The fields of a broker's status with which `mqctl status` shows queues by state, and the largest ones.

use serde::{Deserialize, Serialize};

use super::queue_states::{self, ClusterQueues};

/// How many of the largest queues mqctl shows.
pub const LARGEST: usize = 3;

/// Each broker has the metrics of the queues that it leads. Only the first running broker reads the states, because it
/// asks all others for them. The list of queues leaves out the classic queues of stopped brokers.
const FIELDS: &str = r"
    largest => T(fun() -> Valid = fun(X) -> case unicode:characters_to_list(X) of L when is_list(L) -> X; _ -> base64:encode(X) end end,
    [#{vhost => Valid(V), name => Valid(Name), messages => M} || {M, V, Name} <- lists:sublist(lists:reverse(lists:sort(
    [{A + B, V, Name} || {{resource, V, queue, Name}, A, B, _, _} <- ets:tab2list(queue_coarse_metrics), A + B > 0])), LARGEST)] end),
    queueReport => case R =:= true andalso
    T(fun() -> lists:min(E(fun() -> rabbit_nodes:list_running() end, fun() -> rabbit_nodes:all_running() end)) end) =:= node() of
    true -> #{impaired => T(fun() -> IMPAIRED end), total => T(fun() -> length(lists:usort([amqqueue:get_name(X)
    || X <- Q ++ [D || V <- rabbit_vhost:list_names(), D <- rabbit_amqqueue:list_down(V)]])) end)}; _ -> null end,
";

/// Returns the optional fields `largest` and `queueReport` of the status.
pub fn fields() -> String {
    FIELDS.replace("LARGEST", &LARGEST.to_string()).replace("IMPAIRED", &queue_states::expression("impaired"))
}

/// The queues of the whole cluster. A field is `None` if the broker could not read it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct QueueReport {
    pub total: Option<u64>,
    /// The queues that lack a leader or a member.
    pub impaired: Option<ClusterQueues>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct QueueSize {
    pub vhost: String,
    pub name: String,
    /// Ready and unacknowledged messages.
    pub messages: u64,
}
