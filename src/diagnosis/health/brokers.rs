//! Problems with individual brokers.

use std::collections::BTreeSet;

use super::{ExpectedHealth, Health, missing_user};
use crate::context::operation::OperationKind;
use crate::diagnosis::finding::{Finding, Fix, Risk, pods_do};
use crate::error::code::ErrorCode;
use crate::kube::target::Target;
use crate::live::state::PodState;
use crate::rabbitmq::serving::{DamagedFile, DataPlace, OtherData, Serving};
use crate::rabbitmq::{BrokerStatus, alarm};
use crate::system::secret::{Fingerprint, Secret, SecretKind, SecretStore};
use crate::text::plurals::named;
use crate::text::printable::one_line;
use crate::text::{Text, mqctl};
use crate::ui::output::format_bytes;

impl ExpectedHealth {
    pub(super) fn problems_of(
        &self,
        pod: &str,
        answer: &BrokerStatus,
        secrets: &SecretStore,
    ) -> Vec<Finding> {
        let problem = |code, title: String| {
            Finding::error(code, title).fix(Fix::inspect(mqctl!["doctor", self.profile]))
        };
        if answer.running == Some(false) {
            return vec![problem(ErrorCode::NotReady, format!("`{pod}` has not booted"))];
        }

        let mut problems = Vec::new();
        let cookie = answer.cookie.as_deref().and_then(Fingerprint::from_hex);
        let expected_cookie = secrets.get(SecretKind::ErlangCookie).map(Secret::fingerprint);
        if cookie.zip(expected_cookie).is_some_and(|(own, expected)| own != expected)
            && !self.any_cookie
        {
            let title = format!("`{pod}` uses a different Erlang cookie");
            problems.push(problem(ErrorCode::CredMismatch, title));
        }

        let size = self.pods.len();
        if let Some(up) = answer.up.as_ref().map(Vec::len).filter(|up| *up != size) {
            let title = format!(
                "`{pod}` sees {up} of {size} members, so the brokers don't form one cluster"
            );
            problems.push(problem(ErrorCode::NotWhole, title));
        }

        for term in answer.alarms.iter().flatten() {
            let (resource, broker) = alarm::parse(term).unzip();
            let is_disk = resource.as_deref() == Some("disk");
            let code = if is_disk { ErrorCode::DiskAlarm } else { ErrorCode::Mem };
            problems.push(problem(code, alarm::describe(term)).subjects(broker));
        }

        // A broker without users may have lost its metadata, which only `doctor` can tell.
        if answer.accounts.as_ref().is_some_and(|accounts| accounts.count == 0) {
            let title = format!("`{pod}` has no users, so nobody can log in");
            problems.push(problem(ErrorCode::MissingUser, title));
        } else if answer.login == Some(false)
            && answer.external_login().is_none()
            && !self.any_password
        {
            let title = format!("`{pod}` rejected the password for `{}`", self.username);
            let missing =
                missing_user(&self.profile, true, pod, answer).filter(|_| answer.lacks_user());
            problems.push(missing.unwrap_or_else(|| problem(ErrorCode::CredMismatch, title)));
        }
        problems
    }
}

impl<'a> Health<'a> {
    pub(super) fn stopped_by_hand(&self) -> Option<Finding> {
        let stopped = self.answers.iter().filter(|(_, answer)| answer.is_stopped == Some(true));
        let pods: Vec<&str> = stopped.map(|(pod, _)| *pod).collect();
        if pods.is_empty() {
            return None;
        }

        let title = format!("RabbitMQ was stopped on {}", pods.join(", "));
        let finding = Finding::error(ErrorCode::AppStopped, title).subjects(pods);

        let unfinished = self.state.unfinished_of(&self.expected.profile, &self.target.release);
        if let Some(backup) = unfinished.filter(|it| it.kind == OperationKind::Backup) {
            let fix = Fix::operation(backup.abandon).note("starts it again");
            return Some(finding.evidence(backup.description).fix(fix));
        }

        let finding = finding
            .evidence("only the Erlang VM is running, probably after `rabbitmqctl stop_app`")
            .fix(self.recover("starts it again"));
        Some(finding)
    }

    /// Source: RabbitMQ documentation, Upgrades, "Maintenance Mode".
    pub(super) fn in_maintenance(&self) -> Option<Finding> {
        let pods = self.pods_where(|serving| serving.in_maintenance);
        if pods.is_empty() {
            return None;
        }

        let title = format!("{} in maintenance mode", pods_do(&pods, "is", "are"));
        let finding = Finding::error(ErrorCode::Maintenance, title)
            .subjects(pods)
            .evidence("`rabbitmq-upgrade drain` closed the listeners and all connections")
            .fix(self.recover("turns off maintenance mode"));
        Some(finding)
    }

    pub(super) fn closed_listeners(&self) -> Option<Finding> {
        let is_closed =
            |serving: &Serving| !serving.in_maintenance && !serving.closed_ports.is_empty();
        let pods = self.pods_where(is_closed);
        if pods.is_empty() {
            return None;
        }

        let ports =
            self.serving().filter(|(_, serving)| is_closed(serving)).map(|(pod, serving)| {
                let ports = Text::join(serving.closed_ports.iter().map(u16::to_string), ", ");
                format!("{pod}: not listening on configured port {ports}")
            });
        let title = format!("{} refusing connections", pods_do(&pods, "is", "are"));
        let finding = Finding::error(ErrorCode::Listener, title)
            .subjects(pods)
            .evidence_lines(ports)
            .fix(self.recover("reopens the listeners"));
        Some(finding)
    }

    /// Skips pods with a sidecar, which may be proxying connections to the loopback listener.
    pub(super) fn loopback_listeners(&self) -> Option<Finding> {
        let mut pods = self.pods_where(|serving| {
            let is_loopback = |port| serving.loopback_ports.contains(port);
            !serving.amqp_ports.is_empty() && serving.amqp_ports.iter().all(is_loopback)
        });
        pods.retain(|pod| {
            self.pod(pod).is_some_and(|pod| pod.object.spec.long_running_containers().count() <= 1)
        });
        let restart = Fix::delete_pods(self.target, &[], &[pods.first()?]);

        let title = format!("{} only on localhost", pods_do(&pods, "listens", "listen"));
        let finding = Finding::error(ErrorCode::Loopback, title)
            .subjects(pods)
            .evidence("every AMQP listener is bound to loopback, which other pods can't reach")
            .fix(
                Fix::manual("remove the address from the brokers' listener settings").then(restart),
            )
            .risk("transient messages will be lost in the restart");
        Some(finding)
    }

    /// A virtual host may be closed on purpose, so it's only a problem here if they all are.
    pub(super) fn no_open_vhost(&self) -> Option<Finding> {
        self.serving()
            .find_map(|(pod, serving)| closed_vhosts(self.target, pod, serving))
            .filter(Finding::is_error)
    }

    /// One finding per broker.
    pub(super) fn damaged_files(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (pod, Serving { damaged_files, .. }) in self.serving() {
            let Some(first) = damaged_files.first() else { continue };
            let describe = |file: &DamagedFile| {
                let fault = if file.is_forbidden {
                    "is unreadable (permission denied)"
                } else {
                    "is damaged"
                };
                format!("{} {fault}", one_line(&file.path))
            };

            let title = format!("{pod} cannot read messages in {}", first.owner());
            let losses: BTreeSet<String> =
                damaged_files.iter().filter_map(DamagedFile::loss).collect();
            let finding = Finding::error(ErrorCode::DamagedData, title)
                .subjects([pod])
                .evidence_lines(damaged_files.iter().map(describe))
                .fix(self.recover("keeps a copy"))
                .with_risk(Risk::losses(losses));
            findings.push(finding);
        }
        findings
    }

    /// One finding per directory, because each needs its own command.
    pub(super) fn other_data(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (pod, serving) in self.serving() {
            findings.extend(
                serving.other_data.iter().map(|data| unused_database(self.target, pod, data)),
            );
        }
        findings.retain(Finding::is_error);
        findings
    }

    pub(super) fn pods_where(&self, condition: impl Fn(&Serving) -> bool) -> Vec<&'a str> {
        self.serving().filter(|(_, serving)| condition(serving)).map(|(pod, _)| pod).collect()
    }

    /// Skips terminating pods, because their preStop hook drains the broker.
    pub(super) fn serving(&self) -> impl Iterator<Item = (&'a str, &'a Serving)> {
        self.running()
            .filter(|(pod, _)| self.pod(pod).is_none_or(|pod| pod.state != PodState::Terminating))
            .filter_map(|(pod, answer)| Some((pod, answer.serving.as_ref()?)))
    }
}

/// The finding for a database that the broker ignores. It's only a warning if no chart would have
/// put it there.
pub(crate) fn unused_database(target: &Target, pod: &str, data: &OtherData) -> Finding {
    let OtherData { path, bytes, place } = data;
    let (parent, name) = path.rsplit_once('/').unwrap_or((".", path));
    let aside = format!("{parent}/mqctl-ignored-{name}");
    let set_aside = target.exec(pod, &["mv", "--", path, &aside]);

    let (name, path) = (one_line(name), one_line(path));
    let (evidence, way_back, left_behind) = match place {
        DataPlace::Beside => (
            format!("the data belongs to the node name `{name}`"),
            format!("give the broker its old node name, `{name}`"),
            "under its current name",
        ),
        DataPlace::OtherLayout | DataPlace::Elsewhere => (
            format!("the data is in `{path}`, where this chart doesn't look for it"),
            "delete the release without --purge, and install it with the chart and values that \
             wrote the data"
                .to_owned(),
            "since",
        ),
    };
    let fix = Fix::in_place(set_aside).note("only sets the data aside").or_risking(
        Fix::manual(format!("to get the messages back, {way_back}")),
        format!("the broker leaves behind what it has stored {left_behind}"),
    );

    let title =
        format!("{pod} is ignoring {} of queues and messages on its volume", format_bytes(*bytes));
    let risk = "this gives up those queues and messages: their files stay on the volume, but no \
         broker will deliver them";
    Finding::error(ErrorCode::OtherData, title)
        .warning_if(*place == DataPlace::Elsewhere)
        .subjects([pod])
        .evidence(evidence)
        .fix(fix)
        .risk(risk)
}

/// The finding for virtual hosts that accept no connections. It's only a warning as long as others
/// do.
///
/// Source: RabbitMQ documentation, Virtual Hosts, "Limits".
pub(crate) fn closed_vhosts(target: &Target, pod: &str, serving: &Serving) -> Option<Finding> {
    // Lifting mqctl's own limit would let clients publish to a queue that isn't there.
    let recreation = serving.recreation.iter().filter(|it| it.keeps_clients_out);
    let is_own =
        |vhost: &String| recreation.clone().flat_map(|it| &it.queues).any(|it| it.vhost == *vhost);
    let closed: &Vec<String> =
        &serving.closed_vhosts.iter().filter(|it| !is_own(it)).cloned().collect();
    if closed.is_empty() {
        return None;
    }
    let open = |vhost| {
        let flag = format!("--vhost={vhost}");
        Fix::in_place(target.exec(pod, &["rabbitmqctl", "clear_vhost_limits", &flag]))
    };

    let names: Vec<String> = closed.iter().map(|vhost| format!("`{}`", one_line(vhost))).collect();
    let title = format!("clients cannot connect to virtual host {}", named(&names));
    let finding = Finding::error(ErrorCode::VhostClosed, title)
        .warning_if(closed.len() < serving.vhosts)
        .subjects(closed)
        .evidence("its `max-connections` limit is 0")
        .fix(closed.iter().map(open).collect())
        .risk("this also clears its `max-queues` limit");
    Some(finding)
}
