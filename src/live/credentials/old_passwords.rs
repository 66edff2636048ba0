//! Finds the applications that still have a password from before mqctl changed it.
//!
//! RabbitMQ only checks a password when a client connects, so they work until something closes
//! their connections.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::secret_readers::SecretKey;
use crate::context::Context;
use crate::kube::api::ApiError;
use crate::kube::kubectl;
use crate::kube::objects::pod::{ContainerStatus, Pod};
use crate::kube::target::Target;
use crate::live::applications::{Addresses, Applications, PodScan, Source, Startup, Workload};
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::rabbitmq::traffic::{ClientId, Part, QueueSelection, TrafficQuery};
use crate::system::timestamp::Timestamp;
use crate::text::Command;
use crate::text::printable::one_line;

const QUERY: TrafficQuery<'_> = TrafficQuery {
    window: Duration::ZERO,
    queues: QueueSelection::None,
    parts: &[Part::Connections, Part::Presence],
};

/// The last time that mqctl changed one user's password, going by the history.
#[derive(Clone, Debug)]
pub(crate) struct PasswordChange {
    pub(crate) user: String,
    pub(crate) time: Timestamp,
    /// Where applications find the password.
    places: Vec<SecretKey>,
}

impl PasswordChange {
    pub(crate) fn all(release: &Release, state: &ClusterState) -> Vec<Self> {
        let Release { profile, target, .. } = release;

        let mut changes = Vec::new();
        let user = profile.credentials.username.clone();
        if let Some(time) = state.journal.password_changed(&user, true) {
            let copies = state.secret_annotations.password_copies.iter();
            let copies = copies.filter_map(|copy| copy.split_once('/'));
            let copies = copies.map(|(secret, key)| SecretKey::new(&target.namespace, secret, key));
            let places = SecretKey::of_administrator(release).chain(copies).collect();
            changes.push(Self { user, time, places });
        }
        for user in &profile.users {
            if let Some(time) = state.journal.password_changed(&user.name, false) {
                let places = SecretKey::of_user(release, user);
                changes.push(Self { user: user.name.clone(), time, places });
            }
        }
        changes
    }

    /// The changes that an open connection can be older than.
    pub(crate) fn since_boot(release: &Release, state: &ClusterState) -> Vec<Self> {
        let mut changes = Self::all(release, state);
        changes.retain(|change| change.is_since_boot(release, state));
        changes
    }

    pub(crate) fn is_since_boot(&self, release: &Release, state: &ClusterState) -> bool {
        state.pods.iter().filter(|pod| pod.is_running()).any(|pod| {
            let broker = pod.object.status.container(&release.names.container);
            broker.and_then(running_since).is_none_or(|start| start <= self.time)
        })
    }
}

/// An application that may have a user's old password.
#[derive(Clone, Debug)]
pub(crate) struct Holder {
    /// Its workload, its address, or the namespace that couldn't be searched.
    pub(crate) application: String,
    workload: Option<Workload>,
    pub(crate) user: String,
    pub(crate) changed: Timestamp,
    /// The Secret that a container read a variable from before the change. That can't be updated,
    /// so the application is sure to be locked out.
    pub(crate) secret: Option<String>,
    /// Whether it has a connection from before the change, or one that can't be traced may be its.
    pub(crate) is_connected: bool,
    /// Why a namespace's pods couldn't be listed, if this stands in for all applications there.
    pub(crate) unlisted: Option<ApiError>,
}

impl Holder {
    /// What it has, such as ``has the old password for `shop` ``.
    pub(crate) fn describe(&self) -> String {
        let user = &self.user;
        match (&self.secret, &self.unlisted) {
            (Some(secret), _) => format!(
                "still has the old password for `{user}`, which it read from Secret `{secret}` when it started"
            ),
            (None, Some(reason)) => format!(
                "could still have the old password for `{user}` (cannot list the pods: {})",
                one_line(reason.message())
            ),
            (None, None) => format!("connected as `{user}` before that password changed"),
        }
    }

    /// Whether closing its connections needs the release name. A user who isn't allowed to list the
    /// pods only gets a warning, because trying again wouldn't help.
    pub(crate) fn needs_confirmation(&self) -> bool {
        self.secret.is_some() || self.unlisted.as_ref().is_some_and(|it| !it.is_out_of_reach())
    }

    pub(crate) fn restart(&self, target: &Target) -> Option<Command> {
        self.workload.as_ref()?.restart(target)
    }
}

/// Asks the brokers in `pods` about the clients that are `wanted`. Makes no call without `changes`.
/// If a broker doesn't respond, any pod with an old password may be connected to it. A namespace
/// whose pods can't be listed counts as one more holder.
pub(crate) fn find_holders(
    context: &Context,
    target: &Target,
    pods: &[String],
    changes: &[PasswordChange],
    is_wanted: impl Fn(&ClientId) -> bool,
) -> Vec<Holder> {
    if changes.is_empty() {
        return Vec::new();
    }

    let now = context.now().as_second();
    let mut clients = Applications::ask(context, target, pods, &QUERY).unwrap_or_default();
    clients.traffic.clients.retain(|id, client| {
        client.connections > 0 && is_wanted(id) && changes.iter().any(|it| it.user == id.user)
    });
    if !clients.traffic.clients.is_empty() {
        let scan = PodScan::begin(&context.tools, target);
        clients.addresses = Addresses::of_clients(&context.tools, scan, &clients.traffic);
    }

    let holders = changes.iter().flat_map(|change| {
        let is_incomplete = clients.brokers.len() < pods.len();
        let connections = Connections { is_incomplete, ..Connections::of(&clients, change, now) };
        let (readers, unlisted) = fetch_readers(context, target, change);
        holders_of(change, &connections, &readers, unlisted)
    });
    holders.collect()
}

/// One user's connections, by their age.
#[derive(Default)]
struct Connections {
    /// The applications that connected before the change.
    older: BTreeMap<String, Option<Workload>>,
    /// The pods that have logged in with the new password, as `NAMESPACE/POD`.
    up_to_date: BTreeSet<String>,
    /// Whether a broker failed to report its connections.
    is_incomplete: bool,
}

impl Connections {
    fn of(clients: &Applications, change: &PasswordChange, now: i64) -> Self {
        let addresses = &clients.addresses;

        let mut connections = Self::default();
        for (id, client) in clients.traffic.clients.iter().filter(|(id, _)| id.user == change.user)
        {
            let pod = addresses.pod(&id.address);
            let opened = now.saturating_sub_unsigned(client.connected_for);

            // Ages are only accurate to a second or two, which matters right after a rotation.
            let startup = pod.and_then(|pod| addresses.startup(pod));
            let is_new_pod = matches!(startup, Some(Startup::Started(start)) if start.0 > change.time.0 && start.0 <= opened + 2);
            if opened > change.time.0 || is_new_pod {
                connections.up_to_date.extend(pod.map(str::to_owned));
                continue;
            }

            let workload = match addresses.source(&id.address) {
                // Such a pod is being deleted, for example by the restart that fixes this.
                Source::Pod { name, .. } if !addresses.expects(name) => continue,
                Source::Pod { workload, .. } => Some(workload.clone()),
                _ => None,
            };
            connections.older.insert(one_line(&addresses.application(&id.address)), workload);
        }
        connections
    }
}

/// A pod whose variables have the old password.
struct Reader {
    /// `NAMESPACE/POD`
    pod: String,
    workload: Workload,
    secret: String,
}

/// The namespaces whose pods couldn't be listed, with the reasons.
type Unlisted = BTreeMap<String, ApiError>;

fn fetch_readers(
    context: &Context,
    target: &Target,
    change: &PasswordChange,
) -> (Vec<Reader>, Unlisted) {
    let namespaces: BTreeSet<&String> = change.places.iter().map(|key| &key.namespace).collect();

    let (mut readers, mut unlisted) = (Vec::new(), Unlisted::new());
    for namespace in namespaces {
        let list =
            kubectl::list_all(&Target { namespace: namespace.clone(), ..target.clone() }, "pods");
        let pods = context.tools.read_large::<Pod>(&list).unwrap_or_else(|reason| {
            unlisted.insert(namespace.clone(), reason);
            Vec::new()
        });

        for pod in pods {
            let workload = Workload::of_pod(&pod.metadata);
            let is_broker = *namespace == target.namespace
                && workload == Workload::new("StatefulSet", namespace, &target.stateful_set);
            if is_broker || pod.metadata.deletion_timestamp.is_some() {
                continue;
            }

            let mut places = change.places.iter().filter(|key| key.namespace == *namespace);
            if let Some(key) = places.find(|key| has_old_variable(&pod, key, change.time)) {
                let pod = format!("{namespace}/{}", pod.metadata.name);
                readers.push(Reader { pod, workload, secret: key.secret.clone() });
            }
        }
    }
    (readers, unlisted)
}

/// Kubernetes reads a container's variables again whenever it restarts that container.
fn has_old_variable(pod: &Pod, key: &SecretKey, changed: Timestamp) -> bool {
    let statuses =
        || pod.status.container_statuses.iter().chain(&pod.status.init_container_statuses);
    pod.spec.long_running_containers().any(|container| {
        let start = statuses().find(|it| it.name == container.name).and_then(running_since);
        start.is_some_and(|start| start <= changed) && key.is_among(&container.secret_variables())
    })
}

fn running_since(container: &ContainerStatus) -> Option<Timestamp> {
    Timestamp::read(container.state.running.as_ref()?.started_at.as_deref()?)
}

fn holders_of(
    change: &PasswordChange,
    connections: &Connections,
    readers: &[Reader],
    unlisted: Unlisted,
) -> Vec<Holder> {
    let holder = |application: &String, workload: Option<&Workload>| Holder {
        application: application.clone(),
        workload: workload.cloned(),
        user: change.user.clone(),
        changed: change.time,
        secret: None,
        is_connected: true,
        unlisted: None,
    };

    let mut holders = BTreeMap::new();
    for (application, workload) in &connections.older {
        holders.insert(application.clone(), holder(application, workload.as_ref()));
    }

    // A service mesh hides which pod a connection comes from.
    let has_untraced = connections.is_incomplete || connections.older.values().any(Option::is_none);
    for reader in readers.iter().filter(|it| !connections.up_to_date.contains(&it.pod)) {
        let application = one_line(&reader.workload.to_string());
        let found = Holder {
            secret: Some(one_line(&reader.secret)),
            is_connected: has_untraced || connections.older.contains_key(&application),
            ..holder(&application, Some(&reader.workload))
        };
        holders.insert(application, found);
    }

    for (namespace, reason) in unlisted {
        let application = one_line(&format!("an application in namespace `{namespace}`"));
        let mut connected = connections.older.values().flatten();
        let unknown = Holder {
            is_connected: has_untraced || connected.any(|it| it.namespace == namespace),
            unlisted: Some(reason),
            ..holder(&application, None)
        };
        holders.insert(application, unknown);
    }
    holders.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_may_be_connected_to_a_broker_that_did_not_respond() {
        let time = Timestamp::read("2027-01-01T00:00:00Z").unwrap();
        let change = PasswordChange { user: "shop".to_owned(), time, places: Vec::new() };
        let readers = [Reader {
            pod: "apps/shop-0".to_owned(),
            workload: Workload::new("StatefulSet", "apps", "shop"),
            secret: "login".to_owned(),
        }];

        for is_incomplete in [false, true] {
            let connections = Connections { is_incomplete, ..Connections::default() };
            let holders = holders_of(&change, &connections, &readers, Unlisted::new());
            assert_eq!(holders[0].is_connected, is_incomplete);
        }
    }

    #[test]
    fn an_unlisted_namespace_matters_if_it_has_an_old_connection() {
        let time = Timestamp::read("2027-01-01T00:00:00Z").unwrap();
        let change = PasswordChange { user: "shop".to_owned(), time, places: Vec::new() };
        let shop = Workload::new("StatefulSet", "apps", "shop");
        let older = BTreeMap::from([(shop.to_string(), Some(shop))]);
        let connections = Connections { older, ..Connections::default() };

        let judge = |namespace: &str, reason: ApiError| {
            let unlisted = Unlisted::from([(namespace.to_owned(), reason)]);
            let holders = holders_of(&change, &connections, &[], unlisted);
            let unknown = holders.iter().find(|it| it.unlisted.is_some()).unwrap();
            (unknown.is_connected, unknown.needs_confirmation())
        };
        assert_eq!(judge("apps", ApiError::Other("broken".to_owned())), (true, true));
        assert_eq!(judge("apps", ApiError::Forbidden("denied".to_owned())), (true, false));
        assert!(!judge("other", ApiError::Other("broken".to_owned())).0);
    }
}
