//! The operation that an earlier mqctl process has left half done, and the ways out.

use serde_json::{Value, json};

use super::{ClusterState, recovery_note};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::operation_record::OperationKind;
use crate::kube::restart::RESTARTING;
use crate::profile::Profile;
use crate::release::finding::{Finding, with_remark};
use crate::system::secret::SecretKind;
use crate::text::{Command, Text, mqctl, text};

/// An operation that is half done, and that no running process works on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfinished {
    pub kind: OperationKind,
    /// A sentence such as "an upgrade of `prodmq` was interrupted".
    pub description: String,
    pub finish: Command,
    /// `None` if the operation has passed the point from which it can only be finished.
    pub abandon: Option<Command>,
}

impl ClusterState {
    /// The operation that is half done. `None` while a running process holds the Lease.
    pub fn unfinished(&self, profile: &Profile) -> Option<Unfinished> {
        self.unfinished_of(&profile.name, profile.release.as_str())
    }

    /// The same, by the names of the profile and of its release.
    pub(crate) fn unfinished_of(&self, name: &str, release: &str) -> Option<Unfinished> {
        if self.lease.as_ref().is_some_and(|lease| !lease.is_expired) {
            return None;
        }
        Some(Unfinished::new(self.operation()?, self, name, release))
    }

    /// The operation in progress. Data that an operation has saved counts even if the Lease was
    /// deleted. A recovery may run within a rotation, and has to be finished first.
    fn operation(&self) -> Option<OperationKind> {
        if self.secret_annotations.restore.is_some() {
            return Some(OperationKind::Restore);
        }
        if self.rebuild().is_some() {
            return Some(OperationKind::Rebuild);
        }
        if self.recovery().is_some() {
            return Some(OperationKind::Recover);
        }
        if let Some(secret) = self.secret_annotations.rotation {
            return Some(OperationKind::rotation_of(secret));
        }

        let copies_volumes = matches!(
            self.recorded_operation(),
            Some(OperationKind::Backup | OperationKind::MoveVolumes)
        );
        if self.awaits_stateful_set().is_some() && !copies_volumes {
            return Some(OperationKind::RecreateStatefulSet);
        }

        let set = self.stateful_set.as_ref();
        let is_half_stopped = set.is_some_and(|set| set.stopped.is_some() && set.replicas > 0);
        self.recorded_operation().or(is_half_stopped.then_some(OperationKind::Stop))
    }

    /// The operation in the record, unless the objects show that it has not begun or has ended.
    pub(crate) fn recorded_operation(&self) -> Option<OperationKind> {
        let set = self.stateful_set.as_ref();

        match self.lease.as_ref()?.operation.clone()? {
            OperationKind::Restart => {
                set?.manifest["metadata"]["annotations"].get(RESTARTING)?;
                Some(OperationKind::Restart)
            }
            OperationKind::Migrate => self.migration().and(Some(OperationKind::Migrate)),
            OperationKind::RotateCookie | OperationKind::StartWithNewCookie => {
                let has_one_cookie = self.secret_annotations.rotation.is_none();
                (has_one_cookie && set?.replicas == 0).then_some(OperationKind::StartWithNewCookie)
            }
            other => Some(other),
        }
    }

    /// Without a profile, `migrate --retire` stops a release, and `delete` cannot finish that.
    fn retires_by_a_stop(&self) -> bool {
        let is_stopped = self.stateful_set.as_ref().is_some_and(|set| set.stopped.is_some());
        self.migration().is_some() && (is_stopped || !self.secret_annotations.exists)
    }

    /// The StatefulSet that an upgrade has saved and deleted, if Helm has not created the new one.
    pub(crate) fn awaits_stateful_set(&self) -> Option<Value> {
        if self.stateful_set.is_some() || !self.release.is_present() {
            return None;
        }
        recovery_note::saved_statefulset(self.evidence.get()?)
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
        let unlock = Some(mqctl!["unlock", name]);
        let with_abandon = |subject, command: Command| {
            (subject, command.clone(), Some(command.args(["--abandon"])))
        };

        let (subject, finish, mut abandon) = match &kind {
            OperationKind::Install => ("an installation", mqctl!["install", name], unlock),
            OperationKind::InstallWithoutChart => {
                ("an installation", mqctl!["install", name, "--without-chart"], unlock)
            }
            OperationKind::Upgrade => ("an upgrade", mqctl!["upgrade", name], unlock),
            OperationKind::RecreateStatefulSet => (
                "the recreation of the StatefulSet",
                mqctl!["upgrade", name, "--recreate-statefulset"],
                unlock,
            ),
            OperationKind::Scale(brokers) => {
                ("the scaling", mqctl!["scale", name, brokers], unlock)
            }
            OperationKind::Restart => ("a restart", mqctl!["restart", name], unlock),
            OperationKind::Migrate => ("the migration", mqctl!["migrate", name], unlock),
            OperationKind::Stop => ("a stop", mqctl!["stop", name], Some(mqctl!["start", name])),
            OperationKind::Start => ("a start", mqctl!["start", name], Some(mqctl!["stop", name])),
            OperationKind::Delete if state.retires_by_a_stop() => {
                ("the retirement", mqctl!["migrate", name, "--retire"], unlock)
            }
            OperationKind::Delete => {
                ("the deletion", mqctl!["delete", name], Some(mqctl!["install", name]))
            }
            OperationKind::Purge => {
                ("the purge", mqctl!["delete", name, "--purge"], Some(mqctl!["install", name]))
            }
            OperationKind::Rebuild => with_abandon("a rebuild", mqctl!["rebuild", name]),
            OperationKind::Backup => {
                ("a backup that stops brokers", mqctl!["backup", "create", name, "--abandon"], None)
            }
            OperationKind::Restore => {
                let restore = mqctl!["backup", "restore", name];
                let note = state.secret_annotations.restore.as_ref();
                let finish = note.map_or(restore.clone(), |note| note.backup.restore_command(name));
                ("a restore", finish, Some(restore.args(["--abandon"])))
            }
            OperationKind::MoveVolumes => {
                ("the move of the volumes", mqctl!["upgrade", name], None)
            }
            OperationKind::Recover => with_abandon(recovery.as_str(), mqctl!["recover", name]),
            OperationKind::RotatePassword => {
                with_abandon("the rotation of the password", mqctl!["credentials", "rotate", name])
            }
            OperationKind::RotateCookie => with_abandon(
                "the rotation of the Erlang cookie",
                mqctl!["credentials", "rotate", name, "--cookie"],
            ),
            OperationKind::StartWithNewCookie => {
                ("the rotation of the Erlang cookie", mqctl!["start", name], None)
            }
        };

        // If pods get the new password before the brokers, the Secret no longer has the old one.
        if kind == OperationKind::RotatePassword && state.secret_annotations.rotating.is_some() {
            abandon = None;
        }

        let description = format!("{subject} of `{release}` was interrupted");
        Self { kind, description, finish, abandon }
    }

    /// The error for a command that cannot run until the operation is finished or abandoned.
    pub(crate) fn refusal(&self) -> Failure {
        let is_recovery = self.kind == OperationKind::Recover;
        let failure = Failure::before_changes(ErrorKind::Mismatch, &self.description)
            .code(if is_recovery { ErrorCode::Recovery } else { ErrorCode::Unfinished })
            .hint(self.finish.clone().comment("finishes it"));

        match &self.abandon {
            Some(abandon) => failure.hint(abandon.clone().comment("abandons it")),
            None => failure,
        }
    }

    pub(crate) fn finding(&self) -> Finding {
        let finish = self.finish.clone();
        let fix = match self.abandon.clone() {
            Some(abandon) => with_remark(finish, text!["or abandon it: ", abandon]),
            None => finish.into(),
        };

        let finding = Finding::error(ErrorCode::Unfinished, &self.description)
            .evidence("mqctl's record of the operation; no process works on it")
            .fix(fix);
        if matches!(
            self.kind,
            OperationKind::Rebuild | OperationKind::Restore | OperationKind::Purge
        ) {
            return finding.risk("finishing it deletes the old volumes with their messages");
        }
        finding
    }

    /// The description and both ways out, in one line.
    pub(crate) fn text(&self) -> Text {
        let line = text![&self.description, "; finish it: ", self.finish.clone()];
        match &self.abandon {
            Some(abandon) => text![line, "; or abandon it: ", abandon.clone()],
            None => line,
        }
    }

    pub(crate) fn to_json(&self) -> Value {
        json!({"message": self.description, "finish": self.finish, "abandon": self.abandon})
    }
}
