//! What a running broker has recently logged about its clients.

use std::collections::BTreeSet;

use crate::diagnosis::catalog::Name;
use crate::rabbitmq::log::stamp;
use crate::rabbitmq::log::trusted;
use crate::rabbitmq::traffic::ClientId;
use crate::system::timestamp::Timestamp;

/// Messages older than this many seconds are ignored. An ongoing problem gets logged again.
pub(crate) const RECENT: i64 = 600;

pub(crate) fn is_recent(stamp: &str, now: Timestamp) -> bool {
    stamp::time(stamp).is_some_and(|time| now.0 - time.0 < RECENT)
}

/// One entry for each recent login with the wrong username or password.
pub(crate) fn refused_logins(log: &str, now: Timestamp) -> impl Iterator<Item = ClientId> {
    let problems = trusted::logged_problems(log).into_iter();
    problems.filter(move |it| it.is_refusal && is_recent(&it.stamp, now)).filter_map(|refusal| {
        let captures = Name::WrongPassword.pattern().captures(&refusal.text)?;
        let user = captures["user"].to_owned();
        let is_from_broker = refusal.text.starts_with(&captures[0]);
        is_from_broker.then_some(ClientId { address: refusal.address?, user })
    })
}

/// Whether something that happened at these times is still going on, meaning that its next
/// occurrence isn't overdue. A client in a crash loop waits twice as long each time.
pub(crate) fn is_ongoing(times: &BTreeSet<Timestamp>, now: Timestamp) -> bool {
    /// How many seconds a client that retries quickly has to stay quiet.
    const QUIET: i64 = 30;
    /// The same, for one that has only tried once.
    const QUIET_AFTER_ONE: i64 = 120;

    let gaps = times.iter().zip(times.iter().skip(1)).map(|(time, next)| next.0 - time.0);
    let patience = gaps.max().map_or(QUIET_AFTER_ONE, |gap| QUIET.max(2 * gap));
    times.last().is_some_and(|last| now.0 - last.0 <= patience)
}
