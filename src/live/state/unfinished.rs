//! Detects an operation that an earlier mqctl process left unfinished, and how to resolve it.

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::pod::image_parts;
use super::{BrokerPod, ClusterState};
use crate::context::operation::OperationKind;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::journal::{DeployOptions, Operation, Outcome, RestoreStage};
use crate::profile::Profile;
use crate::rabbitmq::BrokerStatus;
use crate::system::secret::SecretKind::{self};
use crate::system::timestamp::Timestamp;
use crate::text::plurals::count;
use crate::text::printable::one_line;
use crate::text::{Command, Subcommand, Text, mqctl, text};

/// An unfinished operation that no process is working on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Unfinished {
    #[serde(skip)]
    pub kind: OperationKind,
    /// A sentence such as "an upgrade of `prodmq` was interrupted".
    #[serde(rename = "message")]
    pub description: String,
    pub finish: Command,
    pub abandon: Command,
    /// All brokers are serving, and `finish` may stop them or delete something. Anyone in the
    /// namespace can forge such a record, so `abandon` is offered first.
    #[serde(skip)]
    pub is_risky_to_finish: bool,
}

impl ClusterState {
    /// Returns `None` while a running process holds the Lease.
    pub fn unfinished(&self, profile: &Profile) -> Option<Unfinished> {
        let mut unfinished = self.unfinished_of(&profile.name, profile.release.as_str())?;

        // The journal doesn't have the `--repository` that it would take to finish.
        if unfinished.kind == OperationKind::Backup && profile.backup.repository.is_none() {
            unfinished.finish = unfinished.abandon.clone();
        }
        Some(unfinished)
    }

    /// Like [`Self::unfinished`], given the profile and release names.
    pub(crate) fn unfinished_of(&self, name: &str, release: &str) -> Option<Unfinished> {
        if self.lease.as_ref().is_some_and(|lease| !lease.is_expired) {
            return None;
        }
        Some(Unfinished::new(self.operation()?, self, name, release))
    }

    /// What to say about an operation that nobody is known to be working on.
    pub(crate) fn interruption(&self) -> &'static str {
        if self.is_lease_hidden { "is still running or was interrupted" } else { "was interrupted" }
    }

    /// The operation in progress, whether or not a process is working on it. A recovery can run
    /// inside another operation, and must finish first.
    pub(crate) fn operation(&self) -> Option<OperationKind> {
        let recorded = self.journal.operation_kind();
        let is_recovering = self.journal.recovery.is_some() && !self.awaits_replacements();
        if is_recovering && recorded != Some(OperationKind::Restore) {
            return Some(OperationKind::Recover);
        }
        self.operation_around_recovery()
    }

    /// The operation that will still be unfinished after a recovery.
    pub(crate) fn operation_around_recovery(&self) -> Option<OperationKind> {
        use OperationKind::{Backup, MoveVolumes, Rebuild, RecreateStatefulSet, Restore, Stop};

        // The Secret holds both values during a rotation, so it's detected even if the journal is
        // lost.
        let recorded = self.journal.operation_kind();
        let rotation = self.secret_annotations.rotation.map(OperationKind::rotation_of);
        let is_half_stopped = self.journal.stop.is_some()
            && self.stateful_set.as_ref().is_some_and(|set| set.replicas > 0);

        match recorded {
            Some(Restore | Rebuild | Backup | MoveVolumes) => recorded,
            _ if rotation.is_some() => rotation,
            _ if self.awaits_stateful_set().is_some() => Some(RecreateStatefulSet),
            None if is_half_stopped => Some(Stop),
            None if self.is_rollout_paused() => Some(OperationKind::Upgrade),
            _ => recorded,
        }
    }

    fn is_risky_to_finish(&self, kind: &OperationKind) -> bool {
        use OperationKind as Kind;

        // A shutdown or a recovery lowers `replicas`, so the volumes count too.
        let Some(set) = &self.stateful_set else { return false };
        let brokers = self.claims.len().max(set.replicas as usize);
        if set.replicas == 0 || self.ready().count() < brokers {
            return false;
        }

        let journal = &self.journal;
        match kind {
            Kind::Stop
            | Kind::Delete
            | Kind::Purge
            | Kind::Backup
            | Kind::MoveVolumes
            | Kind::Recover
            | Kind::RotateCookie => true,
            Kind::Install | Kind::Upgrade | Kind::RecreateStatefulSet => {
                journal.deploy_options.as_ref().is_some_and(|options| options.prune)
            }

            // These end with new brokers that serve. From then on, nothing is left to stop.
            Kind::Rebuild => journal.rebuild().is_none_or(|rebuild| {
                let mut objects =
                    self.claims.iter().map(|it| &it.metadata.uid).chain([&set.created]);
                objects.any(|object| rebuild.old_objects.contains(object))
            }),
            Kind::Restore => journal.restore().is_none_or(|it| it.stage != RestoreStage::Filled),
            Kind::SwitchChart => set.values_digest.is_none(),

            Kind::InstallWithoutChart
            | Kind::Restart
            | Kind::Start
            | Kind::Migrate
            | Kind::RotatePassword
            | Kind::StartWithNewCookie => false,
        }
    }

    /// A chart switch keeps the names, so the other chart's profile still finds the brokers. But a
    /// recovery would hold them back the wrong way, and a backup would record the wrong chart.
    pub(crate) fn require_own_chart(
        &self,
        profile: &Profile,
        next: Option<&OperationKind>,
    ) -> Result<(), Failure> {
        let Some(chart) = self.foreign_chart(profile) else { return Ok(()) };
        let depends_on_chart = matches!(next, Some(OperationKind::Recover | OperationKind::Backup));
        if !depends_on_chart || self.claims.is_empty() {
            return Ok(());
        }
        if self.journal.chart_switch().is_some() {
            let path = profile.path.display();
            let message = "the brokers are on the built-in chart, but the switch hasn't finished";
            return Err(Failure::before_changes(ErrorKind::Mismatch, message)
                .code(ErrorCode::Unfinished)
                .hint(mqctl!["abandon", profile.name].comment("goes back to the old chart"))
                .hint(format!(
                    "or move {path} aside, put {path}.draft in its place, and try again"
                )));
        }

        let message = format!(
            "`{}` uses chart `{}`, but the profile has {}",
            profile.release,
            one_line(chart),
            profile.chart_title()
        );
        Err(Failure::before_changes(ErrorKind::Mismatch, message)
            .code(ErrorCode::ReleaseTaken)
            .hint(mqctl!["doctor", profile.name].comment("shows the fix")))
    }

    pub(crate) fn is_rollout_paused(&self) -> bool {
        self.stateful_set.as_ref().is_some_and(|set| set.is_paused)
    }

    /// Also true for a rollout that mqctl couldn't pace, and hasn't judged yet.
    pub(crate) fn has_unfinished_rollout(&self) -> bool {
        self.is_rollout_paused() || (self.journal.rollout.is_some() && !self.pods.is_empty())
    }

    /// The image tag of a paused rollout, if it leads to another RabbitMQ series.
    pub(crate) fn paused_version_step(&self, target: &Target) -> Option<&str> {
        let image = self.pod_spec()?.container(&target.container)?.image.as_deref()?;
        let (_, tag) = image_parts(image)?;
        (self.is_rollout_paused() && self.is_other_series(tag)).then_some(tag)
    }

    /// The pods that a rollout hasn't reached yet.
    pub(crate) fn awaiting_rollout(&self) -> Vec<&str> {
        let is_outdated = |pod: &&BrokerPod| {
            self.stateful_set.as_ref().is_some_and(|set| set.is_newer_than(pod))
                || self.journal.outdated_pods.contains(&pod.uid)
        };
        self.pods.iter().filter(is_outdated).map(|pod| pod.name.as_str()).collect()
    }

    /// Loads the journal and drops anything the live objects show is over. A process can be killed
    /// between making a change and recording it, and other programs change the release too.
    pub(super) fn reconcile_journal(&mut self) {
        let Some(mut journal) = self.stored_journal.content().cloned() else { return };
        let set = self.stateful_set.as_ref();

        // After the journal was replaced, only the start gate's ConfigMap remembers them.
        if journal.given_up.is_empty() {
            journal.given_up.clone_from(&self.journal.given_up);
        }

        journal
            .stop
            .take_if(|stop| !set.is_some_and(|set| stop.applies_to(set.replicas, set.generation)));
        if set.is_none() && journal.stateful_set().is_none() {
            journal.migration = None;
        }

        let secrets = &self.secret_annotations;
        journal.operation = match journal.operation {
            Some(Operation::Plain(OperationKind::Migrate)) if journal.migration.is_none() => None,
            // Once the Secret is down to one cookie, all that can be left is to start the brokers.
            Some(Operation::Plain(
                OperationKind::RotateCookie | OperationKind::StartWithNewCookie,
            )) if secrets.rotation.is_none() => {
                let is_stopped = set.is_some_and(|set| set.replicas == 0);
                is_stopped.then_some(Operation::Plain(OperationKind::StartWithNewCookie))
            }
            other => other,
        };

        self.stored_journal = self.stored_journal.with_content(journal.clone());
        self.journal = journal;
    }

    /// Whether the objects show nothing that the unfinished operation would have to put back.
    pub(crate) fn may_have_spent_record(&self) -> bool {
        use OperationKind::{Backup, Recover, Start, Stop};

        let Some(set) = &self.stateful_set else { return false };
        let journal = &self.journal;
        let is_whole = set.all_ready()
            && set.replicas > 0
            && self.lease.as_ref().is_none_or(|lease| lease.is_expired)
            && !(self.is_lease_hidden || self.pods_held_back || self.is_operator_paused())
            && !self.pods.iter().any(|pod| pod.full_stop_announced)
            && journal.saved_stateful_set.is_none()
            && journal.stop.is_none();

        match (self.operation(), &journal.recovery) {
            (Some(Backup | Start | Stop), _) => is_whole,
            (Some(Recover), Some(recovery)) => is_whole && recovery.has_ended_with(&set.manifest),
            // The others either let a deploy finish them, or always have work left.
            _ => false,
        }
    }

    /// Forgets an interrupted operation if the brokers confirm that it left nothing behind, as when a
    /// backup's watchdog has put them back in service.
    pub(crate) fn drop_spent_record(&mut self, answers: &[(&str, &BrokerStatus)]) {
        let size = self.stateful_set.as_ref().map_or(0, |set| set.replicas as usize);
        let in_service = answers.iter().filter(|(_, status)| {
            status.running == Some(true)
                && [&status.up, &status.members]
                    .iter()
                    .all(|it| it.as_ref().map(Vec::len) == Some(size))
                && status.serving.as_ref().is_some_and(|it| it.closed_ports.is_empty())
                && status.impaired_queues().is_some_and(|it| it.stopped_vhosts.is_empty())
        });
        if !self.may_have_spent_record() || in_service.count() < size {
            return;
        }

        if self.journal.recovery.take().is_none() {
            self.journal.operation = None;
        }
        self.stored_journal = self.stored_journal.with_content(self.journal.clone());
        self.has_spent_record = true;
    }

    /// Whether this command finished its work but was killed before releasing its Lease.
    pub(crate) fn was_killed_after(&self, command: Subcommand) -> bool {
        let (Some(lease), Some(last)) = (&self.lease, self.journal.history.last()) else {
            return false;
        };
        let has_succeeded = last.ran(command) && last.outcome == Some(Outcome::Succeeded);

        // A later run of the command would have acquired the Lease after that entry began.
        let is_same_run =
            Timestamp::read(&lease.acquired).is_some_and(|it| it <= last.time.plus(5));
        lease.is_expired && has_succeeded && is_same_run
    }

    /// Goes by the objects too, because not every command asks Helm.
    fn is_uninstalled(&self) -> bool {
        !self.release.is_present() && self.stateful_set.is_none() && self.services.is_empty()
    }

    /// Without a profile, `migrate --retire` stops a release, and `delete` cannot finish that.
    fn retires_by_stopping(&self) -> bool {
        let is_stopped = self.journal.stop.is_some();
        self.migration().is_some() && (is_stopped || self.lacks_secret())
    }

    /// The StatefulSet that an upgrade saved and deleted, if Helm hasn't created the new one yet.
    pub(crate) fn awaits_stateful_set(&self) -> Option<Value> {
        if self.stateful_set.is_some() || !self.release.is_present() {
            return None;
        }
        Some(self.journal.saved_stateful_set.as_ref()?.manifest().clone())
    }
}

impl OperationKind {
    pub(crate) fn rotation_of(secret: SecretKind) -> Self {
        if secret == SecretKind::ErlangCookie { Self::RotateCookie } else { Self::RotatePassword }
    }
}

impl Unfinished {
    pub(crate) fn new(
        kind: OperationKind,
        state: &ClusterState,
        name: &str,
        release: &str,
    ) -> Self {
        let recovery = format!("a recovery ({})", state.recovery().unwrap_or_default());
        let (subject, mut finish) = match &kind {
            OperationKind::Install => ("an installation", mqctl!["install", name]),
            OperationKind::InstallWithoutChart => {
                ("an installation", mqctl!["install", name, "--without-chart"])
            }
            OperationKind::Upgrade if state.is_uninstalled() => {
                ("an upgrade", mqctl!["install", name])
            }
            OperationKind::Upgrade => ("an upgrade", mqctl!["upgrade", name]),
            OperationKind::RecreateStatefulSet => {
                ("the StatefulSet replacement", mqctl!["upgrade", name, "--recreate-statefulset"])
            }
            OperationKind::Restart => ("a restart", mqctl!["restart", name]),
            OperationKind::Migrate => ("the migration", mqctl!["migrate", name]),
            OperationKind::SwitchChart => ("the chart switch", mqctl!["migrate", name]),
            OperationKind::Stop => ("a shutdown", mqctl!["stop", name]),
            OperationKind::Start => ("a startup", mqctl!["start", name]),
            OperationKind::Delete if state.retires_by_stopping() => {
                ("the retirement", mqctl!["migrate", name, "--retire"])
            }
            OperationKind::Delete => ("the deletion", mqctl!["delete", name]),
            OperationKind::Purge => ("the purge", mqctl!["delete", name, "--purge"]),
            OperationKind::Rebuild => ("a rebuild", mqctl!["rebuild", name]),
            OperationKind::Backup => ("a backup", mqctl!["backup", "create", name]),
            OperationKind::Restore => match state.journal.restore() {
                Some(restore) => ("a restore", restore.backup.restore_command(name)),
                None => ("a restore", mqctl!["backup", "restore", name]),
            },
            OperationKind::MoveVolumes => ("the volume move", mqctl!["upgrade", name]),
            OperationKind::Recover => (recovery.as_str(), mqctl!["recover", name]),
            OperationKind::RotatePassword => {
                ("the password rotation", mqctl!["credentials", "rotate", name])
            }
            OperationKind::RotateCookie => {
                ("the Erlang cookie rotation", mqctl!["credentials", "rotate", name, "--cookie"])
            }
            OperationKind::StartWithNewCookie => {
                ("the Erlang cookie rotation", mqctl!["start", name])
            }
        };

        let preposition = match kind {
            OperationKind::RecreateStatefulSet
            | OperationKind::MoveVolumes
            | OperationKind::SwitchChart
            | OperationKind::RotatePassword
            | OperationKind::RotateCookie
            | OperationKind::StartWithNewCookie => "for",
            _ => "of",
        };
        let abandon = mqctl!["abandon", name];
        let ending = state.interruption();
        let mut description = format!("{subject} {preposition} `{release}` {ending}");

        if kind.may_move_volumes() {
            finish = finish.args(state.journal.deploy_options.iter().flat_map(DeployOptions::args));
        }
        if kind.deploys() && state.is_rollout_paused() {
            let mut subject = "rollout";
            if state.journal.is_rolling_back() {
                subject = "rollback";
                finish = abandon.clone();
            }
            let left = match state.awaiting_rollout().len() {
                0 => String::new(),
                brokers => format!(" with {} to go", count(brokers, "broker")),
            };
            description = format!(
                "the {subject} of `{release}` is paused{left} (plain Helm won't resume it)"
            );
        }
        let is_risky_to_finish = state.is_risky_to_finish(&kind);
        Self { kind, description, finish, abandon, is_risky_to_finish }
    }

    /// The error for a command that cannot run until the operation is finished or abandoned.
    pub(crate) fn refusal(&self) -> Failure {
        let is_recovery = self.kind == OperationKind::Recover;
        let hints = self.in_order(
            self.finish.clone().comment("finishes it"),
            self.abandon.clone().comment("abandons it"),
        );
        Failure { hints, ..Failure::before_changes(ErrorKind::Mismatch, &self.description) }
            .code(if is_recovery { ErrorCode::Recovery } else { ErrorCode::Unfinished })
    }

    /// The description and both commands, on one line.
    pub(crate) fn text(&self) -> Text {
        let ways = self.in_order(
            text!["; to finish it: ", self.finish.clone()],
            text!["; to abandon it: ", self.abandon.clone()],
        );
        text![&self.description, Text::join(ways, "")]
    }

    /// `abandon` is also what finishes a rollback, so that has only one way. So does a backup
    /// without a repository.
    fn in_order(&self, finish: Text, abandon: Text) -> Vec<Text> {
        if self.finish == self.abandon {
            return vec![if self.kind == OperationKind::Backup { abandon } else { finish }];
        }
        if self.is_risky_to_finish { vec![abandon, finish] } else { vec![finish, abandon] }
    }
}
