//! Changes which brokers have members of the queues, and removes a broker from its cluster. All commands can be
//! repeated.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::one_line;
use super::queue_states::QueueMembers;
use crate::tools::process::CommandSpec;
use crate::tools::target::Target;
use crate::tools::{erlang, kubectl};

/// The time limit of one call in seconds. `place_members.erl` begins no further queue after half of it.
const LIMIT: u32 = 180;

/// The quorum queues and streams that `place_members` changes.
#[derive(Clone, Copy)]
pub(crate) enum Placement {
    AllQueues,
    /// Those with fewer members than they were declared with, although there are brokers for more.
    QueuesWithTooFewMembers,
}

/// Gives quorum queues and streams one member on each of the first `size` brokers, and deletes all other members.
/// `pod` is one of these brokers. The command fails as long as queues are left.
pub(crate) fn place_members(target: &Target, pod: &str, size: u32, placement: Placement) -> CommandSpec {
    let which = match placement {
        Placement::AllQueues => "all",
        Placement::QueuesWithTooFewMembers => "too_small",
    };
    let script = concat!(include_str!("../declared_size.erl"), include_str!("place_members.erl"));
    eval(target, pod, &format!("Size = {size}, Which = {which}"), script)
}

/// Stops the broker in this pod, makes the cluster of the broker `peer` forget it, and renames its data folder. The
/// command fails and the broker runs on if it has a member of a queue, or a classic queue that is not in `lost`.
pub(crate) fn leave(target: &Target, pod: &str, peer: &str, lost: &[&QueueMembers]) -> CommandSpec {
    let lost: Vec<String> = lost.iter().map(|queue| binary(&format!("{} {}", queue.vhost, queue.name))).collect();
    let bindings = format!("Peer = binary_to_atom({}), Lost = [{}]", binary(peer), lost.join(", "));
    eval(target, pod, &bindings, include_str!("leave.erl"))
}

/// Removes the brokers in `lost` from the stream coordinator and from each stream that has another member. The command
/// fails until these streams run. `pod` has a volume with data.
pub(crate) fn shrink_streams(target: &Target, pod: &str, lost: &[String]) -> CommandSpec {
    let lost: Vec<String> = lost.iter().map(|broker| binary(broker)).collect();
    let script = concat!(include_str!("stream_offsets.erl"), include_str!("shrink_streams.erl"));
    eval(target, pod, &format!("Lost = [{}]", lost.join(", ")), script)
}

/// Fails if a stream has fewer messages than it had after `shrink_streams` in the same pod.
pub(crate) fn verify_streams(target: &Target, pod: &str) -> CommandSpec {
    eval(target, pod, "ok", concat!(include_str!("stream_offsets.erl"), include_str!("verify_streams.erl")))
}

fn binary(text: &str) -> String {
    format!("base64:decode(\"{}\")", STANDARD.encode(text))
}

fn eval(target: &Target, pod: &str, bindings: &str, script: &str) -> CommandSpec {
    let code = erlang::without_comments(&format!("{bindings},\n{}{script}", include_str!("prepare.erl")));
    kubectl::eval_erlang_with_timeout(LIMIT, target, pod, vec![one_line(&code)])
}
