//! Who was using the brokers before a change, and its form in the journal.

use std::collections::BTreeSet;

use crate::live::applications::{Applications, Source};
use crate::live::journal::baselines::{SavedClient, SavedClients, fitting};
use crate::rabbitmq::traffic::{Client, ClientId, Traffic};
use crate::system::timestamp::Timestamp;

const MAX_SAVED_BYTES: usize = 64 << 10;
/// In seconds. A consumer that has held a message this long isn't just passing it through.
const LONG_JOB: u64 = 5;
/// In seconds. A newer connection may have been opened for a single request.
pub(super) const SETTLED_AFTER: u64 = 3;

#[derive(Default)]
pub(super) struct Attendance {
    pub(super) time: Timestamp,
    pub(super) applications: Applications,
    /// The clients that may be in a long job, and won't notice a restart until it's done.
    pub(super) working: BTreeSet<ClientId>,
    /// Whether this comes from the journal, and so may be forged.
    pub(super) is_restored: bool,
    /// How many clients the journal had no room for.
    pub(super) omitted: usize,
}

impl Attendance {
    pub(super) fn new(applications: Applications, time: Timestamp) -> Self {
        Self { time, working: working(&applications.traffic), applications, ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.applications.traffic.clients.is_empty()
    }

    /// One look can't tell a steady publisher from a burst, or a new consumer from a brief visit.
    pub(super) fn needs_second_look(&self) -> bool {
        let mut clients = self.applications.traffic.clients.values();
        clients.any(|client| client.publishes_steadily || is_new_consumer(client))
    }

    /// Stops expecting what clients have given up on their own, before any broker stopped.
    pub(super) fn confirm(&mut self, later: &Traffic) {
        self.note_work(later);

        for (id, client) in &mut self.applications.traffic.clients {
            let later = later.clients.get(id);
            if later.is_some_and(|later| later.published == client.published) {
                client.publishes_steadily = false;
            }
            if is_new_consumer(client) {
                let stayed = later.filter(|later| later.connected_for > client.connected_for);
                client
                    .consumes
                    .retain(|queue| stayed.is_some_and(|it| it.consumes.contains(queue)));
            }
        }
    }

    pub(super) fn note_work(&mut self, traffic: &Traffic) {
        self.working.extend(working(traffic));
    }

    pub(super) fn save(&self) -> SavedClients {
        let Applications { traffic, addresses, .. } = &self.applications;

        // If there isn't room for everyone, consumers matter most.
        let mut all = Vec::from_iter(&traffic.clients);
        all.sort_by_key(|(_, client)| (client.consumes.is_empty(), !client.publishes_steadily));

        let clients = all.iter().map(|&(id, client)| SavedClient {
            id: id.clone(),
            pod: match addresses.source(&id.address) {
                Source::Pod { name, workload } => Some((name.clone(), workload.clone())),
                _ => None,
            },
            connections: client.connections.try_into().unwrap_or(u16::MAX),
            connected_for: client.connected_for,
            publishes_steadily: client.publishes_steadily,
            is_working: self.working.contains(id),
            consumes: client.consumes.clone(),
            temporary: &client.consumes & &traffic.temporary_queues,
            non_durable: &client.consumes & &traffic.non_durable_queues,
        });
        let clients = fitting(clients.filter(SavedClient::is_valid), MAX_SAVED_BYTES);
        let omitted = self.omitted.saturating_add(all.len() - clients.len());
        SavedClients { time: self.time, clients, omitted }
    }

    pub(super) fn restore(SavedClients { time, clients, omitted }: SavedClients) -> Self {
        let mut restored = Self { time, omitted, is_restored: true, ..Self::default() };
        let Applications { traffic, addresses, .. } = &mut restored.applications;

        for saved in clients {
            if let Some((pod, workload)) = saved.pod {
                addresses.remember(&saved.id.address, pod, workload);
            }
            restored.working.extend(saved.is_working.then(|| saved.id.clone()));
            traffic.temporary_queues.extend(saved.temporary);
            traffic.non_durable_queues.extend(saved.non_durable);

            let client = Client {
                connections: saved.connections.into(),
                connected_for: saved.connected_for,
                published: saved.publishes_steadily.into(),
                publishes_steadily: saved.publishes_steadily,
                consumes: saved.consumes,
                ..Client::default()
            };
            traffic.clients.insert(saved.id, client);
        }
        restored
    }
}

fn is_new_consumer(client: &Client) -> bool {
    client.connected_for < SETTLED_AFTER && !client.consumes.is_empty()
}

fn working(traffic: &Traffic) -> BTreeSet<ClientId> {
    let mut working = BTreeSet::new();
    for queue in traffic.queues.values() {
        // Only AMQP 0-9-1 channels say what they hold.
        let has_unknown_holder = queue.counts.as_ref().is_some_and(|counts| counts.unacked > 0)
            && queue.flows.iter().all(|flow| flow.held == 0);

        for flow in &queue.flows {
            let Some(id) = &flow.client else { continue };
            let holds_message = flow.held > 0 || (has_unknown_holder && flow.consumers > 0);

            // Any busy consumer holds messages. That's no excuse if it finishes one every second.
            let age = traffic.clients.get(id).map_or(0, |client| client.connected_for);
            let is_quick = flow.oldest < LONG_JOB && flow.acknowledged.total > age;
            if holds_message && !is_quick {
                working.insert(id.clone());
            }
        }
    }
    working
}
