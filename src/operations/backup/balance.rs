//! Accounts for messages that were counted in a backup but aren't in the restored cluster.
//!
//! A missing message can only be explained by evidence about its own queue, or by growth in the
//! queues it dead-letters to. Broker-wide totals only put a cap on such explanations.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use schemars::JsonSchema;
use serde::Serialize;

use super::manifest::Manifest;
use crate::rabbitmq::message_counts::{CountedQueue, MessageCounts, Route};
use crate::rabbitmq::queues::{QueueName, QueueType};

/// The longest it normally takes a broker to stop after a count.
pub(super) const STOPPING_SECONDS: u64 = 30;
/// In milliseconds, like all times here.
const STOPPING: u64 = 1000 * STOPPING_SECONDS;
/// No real chain of dead-letter queues is longer, but one in a forged backup could be.
const MAX_HOPS: usize = 32;

/// What happened to a queue's messages between the backup and the restore.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct Balance {
    #[serde(flatten)]
    pub(super) id: QueueName,
    pub(super) counted: u64,
    /// `None` if the queue does not exist.
    pub(super) restored: Option<u64>,
    pub(super) transient: u64,
    /// Deleted because of a TTL, a length limit or stream retention.
    pub(super) expired: u64,
    pub(super) consumed: u64,
    pub(super) dead_lettered: u64,
    pub(super) missing: u64,
    pub(super) is_lost: bool,
}

/// Returns a balance for each queue in the backup.
pub(super) fn reconcile(manifest: &Manifest, now: &MessageCounts) -> Vec<Balance> {
    let mut books = Ledger::open(manifest, now);
    let mut balances: Vec<Balance> =
        (0..books.accounts.len()).map(|queue| books.explain_locally(queue)).collect();
    books.discarded = books.discarded.saturating_sub(books.discarded_by_inference);

    // Unambiguous routes get first claim on their targets' growth.
    let mut sources: Vec<usize> = (0..balances.len()).collect();
    sources.sort_by_key(|source| !books.accounts[*source].is_route_certain());

    for source in sources {
        let may_precede_stop = books.accounts[source].was_due_at_stop();
        let mut search = Search { may_precede_stop, ..Search::default() };

        let balance = &mut balances[source];
        balance.dead_lettered = books.follow(source, balance.missing, &mut search);
        balance.missing -= balance.dead_lettered;
        balance.is_lost |= balance.missing > 0;
    }
    balances
}

/// A queue, and how many missing messages it can still account for.
struct Account<'a> {
    saved: CountedQueue,
    present: Option<&'a CountedQueue>,
    /// `None` unless dead letters reach a queue.
    route: Option<&'a Route>,
    growth: u64,
    /// Upper bounds on what its consumers processed before the stop, and after the restore.
    in_flight: u64,
    delivered: u64,
    /// Messages removed from a stream by retention.
    trimmed: u64,
    /// Messages that this queue is assumed to have received over ambiguous routes, by source.
    guesses: Vec<(usize, u64)>,
}

struct Ledger<'a> {
    now: &'a MessageCounts,
    accounts: Vec<Account<'a>>,
    positions: BTreeMap<(&'a str, &'a str), usize>,
    /// Deliveries that the restored brokers counted but didn't attribute to a queue.
    anonymous_deliveries: u64,
    /// Messages that expired on the restored brokers without being dead-lettered.
    discarded: u64,
    /// Expirations inferred without consulting `discarded`, which probably includes them.
    discarded_by_inference: u64,
}

/// The state of one search for dead letters.
#[derive(Default)]
struct Search {
    /// The queues on the current path, plus known dead ends.
    closed: BTreeSet<usize>,
    hops: usize,
    /// The messages may have left their queue while the backup was running.
    may_precede_stop: bool,
}

impl<'a> Ledger<'a> {
    fn open(manifest: &'a Manifest, now: &'a MessageCounts) -> Self {
        let present = now.by_name();
        let ids = manifest.queues.iter().map(|queue| (&*queue.id.vhost, &*queue.id.name));
        let attributed = now.queues.iter().map(|queue| queue.delivered);

        let account =
            |saved: &CountedQueue| Account::new(saved, present.get(&saved.id).copied(), manifest);
        Self {
            now,
            accounts: manifest.queues.iter().map(account).collect(),
            positions: ids.zip(0..).collect(),
            anonymous_deliveries: attributed.fold(now.delivered, u64::saturating_sub),
            discarded: now.discarded,
            discarded_by_inference: 0,
        }
    }

    /// Whatever is left in `missing` can only be explained by dead-lettering.
    fn explain_locally(&mut self, queue: usize) -> Balance {
        let account = &self.accounts[queue];
        let saved = &account.saved;
        let restored = account.present.map(CountedQueue::most);
        let has_expired_itself = account.has_expired_itself(self.now);
        let mut balance = Balance {
            id: saved.id.clone(),
            counted: saved.messages,
            restored,
            is_lost: restored.is_none() && !saved.is_temporary && !has_expired_itself,
            ..Balance::default()
        };

        let mut gone = saved.messages.saturating_sub(restored.unwrap_or(0));
        balance.transient = settle(&mut gone, &mut (saved.messages - saved.persistent()));

        // Expired messages are dead-lettered before the queue itself expires.
        let has_sent_on = account.route.is_some() && saved.is_due_at(self.now.time);
        if has_expired_itself && !has_sent_on {
            balance.expired = mem::take(&mut gone);
        }

        let inferred = settle(&mut gone, &mut account.inferred_expiries(self.now.time));
        self.discarded_by_inference += inferred;
        balance.expired += inferred + self.discard(queue, &mut gone);
        balance.consumed = settle(&mut gone, &mut self.accounts[queue].in_flight);
        balance.consumed += self.consume(queue, &mut gone);
        Balance { missing: gone, ..balance }
    }

    /// Deducts from `gone` the messages that this queue's settings could have deleted, and returns
    /// their count.
    fn discard(&mut self, queue: usize, gone: &mut u64) -> u64 {
        let account = &mut self.accounts[queue];
        if account.route.is_some() {
            0
        } else if account.is_full() {
            mem::take(gone)
        } else if account.saved.is_due_at(self.now.time) {
            settle(gone, &mut self.discarded)
        } else {
            settle(gone, &mut account.trimmed)
        }
    }

    /// Deducts from `gone` the messages that this queue's consumers could have processed since the
    /// restore, and returns their count.
    fn consume(&mut self, queue: usize, gone: &mut u64) -> u64 {
        let account = &mut self.accounts[queue];
        let mut consumed = settle(gone, &mut account.delivered);

        // RabbitMQ only keeps per-queue counts if statistics are enabled, and not for every
        // protocol.
        if account.has_consumers() {
            consumed += settle(gone, &mut self.anonymous_deliveries);
        }
        consumed
    }

    /// Returns how many of these messages from `source` its dead-letter targets account for.
    fn follow(&mut self, source: usize, messages: u64, search: &mut Search) -> u64 {
        let account = &self.accounts[source];
        let Some(route) = account.route else { return 0 };
        if !account.can_dead_letter(self.now.time) {
            return 0;
        }
        if messages == 0 || search.hops == MAX_HOPS || !search.closed.insert(source) {
            return 0;
        }

        let position = |name: &String| self.positions.get(&(&*route.vhost, &**name)).copied();
        let targets: Vec<usize> = route.targets.iter().filter_map(position).collect();

        search.hops += 1;
        let found = if route.is_certain {
            let copies = targets.iter().map(|target| self.receive(*target, messages, search));
            copies.min().unwrap_or(0)
        } else {
            self.distribute(source, messages, &targets, search)
        };
        search.hops -= 1;

        if found == messages {
            search.closed.remove(&source);
        }
        found
    }

    /// Each message went to one of the targets, but there's no way to tell which.
    fn distribute(
        &mut self,
        source: usize,
        messages: u64,
        targets: &[usize],
        search: &mut Search,
    ) -> u64 {
        let mut found = 0;
        for &target in targets {
            let received = self.receive(target, messages - found, search);
            if received > 0 {
                self.accounts[target].guesses.push((source, received));
                found += received;
            }
        }
        found
    }

    /// Returns how many of these dead letters the queue still holds or is known to have passed on.
    fn receive(&mut self, queue: usize, messages: u64, search: &mut Search) -> u64 {
        let mut gone = messages;
        settle(&mut gone, &mut self.accounts[queue].growth);
        if search.may_precede_stop {
            settle(&mut gone, &mut self.accounts[queue].in_flight);
        }
        self.consume(queue, &mut gone);
        self.discard(queue, &mut gone);
        gone -= self.follow(queue, gone, search);

        // An earlier guess may have claimed growth that was really caused by these messages.
        for (source, guessed) in mem::take(&mut self.accounts[queue].guesses) {
            let elsewhere = self.follow(source, guessed.min(gone), search);
            gone -= elsewhere;
            self.accounts[queue].guesses.push((source, guessed - elsewhere));
        }
        messages - gone
    }
}

impl<'a> Account<'a> {
    fn new(
        saved: &CountedQueue,
        present: Option<&'a CountedQueue>,
        manifest: &'a Manifest,
    ) -> Self {
        let route = saved.route.as_ref().and_then(|id| manifest.routes.get(id));

        let (restored, delivered, first_offset) =
            present.map_or((0, 0, 0), |it| (it.most(), it.delivered, it.first_offset));
        let trimmed = first_offset.saturating_sub(saved.first_offset);

        Self {
            present,
            route: route.filter(|route| !route.targets.is_empty()),
            growth: restored.saturating_sub(saved.persistent()),
            in_flight: saved.in_flight,
            delivered: if saved.kind == QueueType::Stream { 0 } else { delivered },
            trimmed: if saved.has_retention { trimmed } else { 0 },
            guesses: Vec::new(),
            saved: saved.clone(),
        }
    }

    fn is_route_certain(&self) -> bool {
        self.route.is_some_and(|route| route.is_certain)
    }

    fn is_full(&self) -> bool {
        self.present.is_some_and(|queue| queue.is_full)
    }

    /// Reading a stream removes nothing from it.
    fn has_consumers(&self) -> bool {
        let consumers = self.present.map_or(0, |queue| queue.consumers).max(self.saved.consumers);
        consumers > 0 && self.saved.kind != QueueType::Stream
    }

    fn was_due_at_stop(&self) -> bool {
        self.saved.is_due_at(self.saved.counted_at.saturating_add(STOPPING))
    }

    /// Rejected messages already count as deliveries, so there's no need to follow them.
    fn can_dead_letter(&self, time: u64) -> bool {
        self.saved.is_due_at(time) || self.is_full()
    }

    /// Whether RabbitMQ could have deleted the queue because of its `expires` setting.
    fn has_expired_itself(&self, now: &MessageCounts) -> bool {
        let Some(expires) = self.saved.expires else { return false };
        if self.saved.kind == QueueType::Classic {
            return self.present.is_none() && expires <= now.uptime;
        }

        // A client may have redeclared it since.
        self.saved.last_use.unwrap_or(self.saved.counted_at).saturating_add(expires) <= now.time
    }

    /// How many messages could have expired and been dropped, regardless of the restored brokers'
    /// counter. That counter misses unroutable dead letters, and messages that expired between the
    /// count and the stop.
    fn inferred_expiries(&self, time: u64) -> u64 {
        let saved = &self.saved;
        if self.route.is_some() || !saved.is_due_at(time) {
            return 0;
        }

        match saved.message_ttl {
            _ if saved.route.is_some() => u64::MAX,
            Some(ttl) if saved.counted_at.saturating_add(ttl) <= time => u64::MAX,
            _ if !self.was_due_at_stop() => 0,
            Some(ttl) => saved.persistent().saturating_mul(STOPPING).div_ceil(ttl.max(1)),
            None => u64::MAX,
        }
    }
}

/// Subtracts the smaller of the two numbers from both, and returns it.
fn settle(gone: &mut u64, explanation: &mut u64) -> u64 {
    let explained = (*gone).min(*explanation);
    *gone -= explained;
    *explanation -= explained;
    explained
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const BACKUP: u64 = 1_800_000_000_000;
    const MINUTE: u64 = 60_000;
    const HOUR: u64 = 60 * MINUTE;

    /// A queue name, its message counts at backup time and after the restore, and extra fields for
    /// both.
    type Row = (&'static str, u64, Option<u64>, Value);

    fn plain(name: &'static str, before: u64, after: u64) -> Row {
        (name, before, Some(after), json!({}))
    }

    /// A route is named after its targets: `a+b` reaches both, and `a|b` one of them.
    fn delay(name: &'static str, before: u64, after: u64, route: &str) -> Row {
        (name, before, Some(after), json!({"firstExpiry": BACKUP + MINUTE, "route": route}))
    }

    /// What's missing after restoring an hour-old backup, given the restored brokers' totals.
    fn missing(rows: &[Row], totals: Value) -> Vec<(String, u64)> {
        let mut manifest = Manifest::default();
        let mut now: MessageCounts = serde_json::from_value(totals).unwrap();
        (now.time, now.uptime) = (BACKUP + HOUR, MINUTE);

        for (name, before, after, fields) in rows {
            let mut queue = json!({
                "vhost": "/", "name": name, "type": "classic", "messages": before, "transient": 0,
                "unacked": 0, "consumers": 0, "isTemporary": false, "hasRetention": false,
                "countedAt": BACKUP,
            });
            queue.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
            let queue: CountedQueue = serde_json::from_value(queue).unwrap();

            if let Some(id) = &queue.route {
                let targets = id.split(['+', '|']).map(str::to_owned).collect();
                let route = Route { vhost: "/".into(), targets, is_certain: !id.contains('|') };
                manifest.routes.insert(id.clone(), route);
            }
            now.queues.extend(after.map(|messages| CountedQueue { messages, ..queue.clone() }));
            manifest.queues.push(queue);
        }

        let lost = reconcile(&manifest, &now).into_iter().filter(|balance| balance.is_lost);
        lost.map(|balance| (balance.id.name, balance.missing)).collect()
    }

    #[track_caller]
    fn assert_missing(rows: &[Row], expected: &[(&str, u64)]) {
        // Even totals this large must not explain anything on their own.
        let found = missing(rows, json!({"delivered": 9999, "discarded": 9999}));
        let found: Vec<_> = found.iter().map(|(name, count)| (name.as_str(), *count)).collect();
        assert_eq!(found, expected);
    }

    #[test]
    fn dead_letters_must_show_up_in_their_target() {
        assert_missing(&[delay("delay", 600, 0, "due"), plain("due", 5, 605)], &[]);
        assert_missing(&[delay("delay", 600, 0, "due"), plain("due", 5, 95)], &[("delay", 510)]);

        let unrelated = [delay("delay", 600, 0, "due"), plain("due", 0, 0), plain("other", 0, 600)];
        assert_missing(&unrelated, &[("delay", 600)]);
    }

    #[test]
    fn follows_a_chain_and_ends_in_a_loop() {
        let chain = |end| [delay("a", 600, 0, "b"), delay("b", 100, 200, "c"), plain("c", 0, end)];
        assert_missing(&chain(500), &[]);
        assert_missing(&chain(450), &[("a", 50)]);

        assert_missing(&[delay("a", 10, 0, "b"), delay("b", 0, 4, "a")], &[("a", 6)]);
    }

    #[test]
    fn a_queue_without_due_messages_has_sent_none() {
        let work = ("work", 50, Some(0), json!({"route": "parked"}));
        assert_missing(&[work, plain("parked", 0, 50)], &[("work", 50)]);
    }

    #[test]
    fn sources_share_the_growth_of_their_target() {
        let rows = [delay("a", 100, 0, "due"), delay("b", 100, 0, "due"), plain("due", 0, 130)];
        assert_missing(&rows, &[("b", 70)]);
    }

    #[test]
    fn each_target_of_a_fanout_needs_its_copy() {
        let rows = |route| [delay("a", 100, 0, route), plain("x", 0, 60), plain("y", 0, 100)];
        assert_missing(&rows("x+y"), &[("a", 40)]);
        assert_missing(&rows("x|y"), &[]);
    }

    #[test]
    fn corrects_a_wrong_guess_about_an_uncertain_route() {
        let rows = |y| {
            let sources = [delay("a", 100, 0, "x|y"), delay("b", 100, 0, "x|z")];
            [sources.to_vec(), vec![plain("x", 0, 100), plain("y", 0, y), plain("z", 0, 0)]]
                .concat()
        };
        assert_missing(&rows(100), &[]);
        assert_missing(&rows(70), &[("b", 30)]);
    }

    #[test]
    fn only_a_queue_with_due_messages_can_have_expired_them() {
        let queue = |fields| [("cache", 100, Some(0), fields)];
        assert_missing(&queue(json!({})), &[("cache", 100)]);
        assert_missing(&queue(json!({"messageTtl": 2 * HOUR})), &[("cache", 100)]);
        assert_missing(&queue(json!({"firstExpiry": BACKUP + MINUTE})), &[]);
        assert_eq!(missing(&queue(json!({"messageTtl": MINUTE})), json!({})), []);

        let due_first = json!({"messageTtl": 2 * HOUR, "firstExpiry": BACKUP + MINUTE});
        assert_eq!(missing(&queue(due_first), json!({"discarded": 30})), [("cache".into(), 70)]);
    }

    #[test]
    fn a_target_with_a_ttl_excuses_only_what_the_brokers_saw_expire_there() {
        let ttl = json!({"messageTtl": MINUTE});
        let rows = [
            delay("delay", 600, 0, "due"),
            ("due", 0, Some(0), ttl.clone()),
            ("cache", 500, Some(0), ttl),
        ];
        assert_eq!(missing(&rows, json!({"discarded": 600})), [("delay".into(), 500)]);
    }

    #[test]
    fn only_the_consumers_of_a_queue_can_have_consumed_from_it() {
        let queue = |fields| [("orders", 100, Some(0), fields)];
        assert_missing(&queue(json!({"delivered": 70, "inFlight": 10})), &[("orders", 20)]);
        assert_missing(&queue(json!({"consumers": 1})), &[]);

        let target = ("due", 0, Some(100), json!({"delivered": 500}));
        assert_missing(&[delay("delay", 600, 0, "due"), target], &[]);
    }

    #[test]
    fn consumers_cannot_have_taken_dead_letters_before_these_fell_due() {
        let rows = |due| {
            let source = ("delay", 50, Some(0), json!({"firstExpiry": due, "route": "work"}));
            [source, ("work", 0, Some(0), json!({"inFlight": 60}))]
        };
        assert_missing(&rows(BACKUP), &[]);
        assert_missing(&rows(BACKUP + MINUTE), &[("delay", 50)]);
    }

    #[test]
    fn a_queue_with_expires_must_have_been_unused_for_that_long() {
        let queue = |kind, expires, after| {
            [("session", 9, after, json!({"type": kind, "expires": expires}))]
        };
        assert_missing(&queue("quorum", 30 * MINUTE, None), &[]);
        assert_missing(&queue("quorum", 2 * HOUR, None), &[("session", 9)]);
        assert_missing(&queue("classic", 30 * MINUTE, None), &[("session", 9)]);
        assert_missing(&queue("classic", 1000, None), &[]);
        assert_missing(&queue("classic", 1000, Some(0)), &[("session", 9)]);
    }
}
