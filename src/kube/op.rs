//! An operation: a command that a plan may run, with the permissions that it needs and its effect
//! on the release.

use std::time::Duration;

use super::objects::{Kind, ObjectName, Permission};
use super::target::Target;
use crate::system::process::{CommandSpec, Program, Remote, Retry};

/// A command for a plan step. Steps accept nothing else, so every command in a plan has to declare
/// its permissions and effect. The command builders do that; see [`crate::kube::kubectl`].
#[derive(Clone, Debug, PartialEq)]
pub struct Op {
    command: CommandSpec,
    needs: Needs,
    effect: Effect,
    stopped: StoppedPods,
    affected: Vec<Affected>,
}

/// An object that an operation overwrites, patches or deletes if it exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Affected {
    pub(crate) target: Target,
    pub(crate) object: ObjectName,
    /// Whether it's also acceptable for the release's chart, rather than mqctl, to own the object.
    pub(crate) may_be_of_chart: bool,
}

/// The pods whose brokers an operation stops, either permanently or for a restart.
#[derive(Clone, Debug, PartialEq, Eq)]
enum StoppedPods {
    Named(Vec<String>),
    /// These pods are replaced one at a time.
    Rolled(Vec<String>),
    /// A StatefulSet's pods with this ordinal or higher.
    From {
        stateful_set: String,
        ordinal: u32,
    },
}

/// The permissions that an operation needs in the release's namespace. Getting an object by name
/// isn't listed, because mqctl has already read the release's objects by the time it plans.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Needs {
    Permissions(Vec<Permission>),
    /// Helm may create, change or delete any of the chart's objects.
    AllObjectsOfChart,
}

/// An effect that calls for extra steps, because a controller would undo it or Helm runs hooks
/// around it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Neither the operator nor a Helm hook reacts to the operation.
    Isolated,
    ChangesStatefulSet,
    DeletesStatefulSet,
    /// Undoes a stop or a deletion of the StatefulSet, which any controller would do too.
    StartsBrokers,
    StopsLastBroker,
    /// Holds brokers back beyond the end of the plan, so controllers have to stay suspended.
    HoldsBrokers,
    /// Deletes a PVC that the StatefulSet then recreates.
    RecreatesClaim,
    /// Installs or upgrades a Helm release. The values are on the command's stdin.
    Deploys {
        release: String,
    },
    RollsBack {
        release: String,
        /// `None` for the previous one.
        revision: Option<u64>,
    },
    Uninstalls {
        release: String,
    },
}

impl Op {
    pub fn new(command: CommandSpec, needs: Needs, effect: Effect) -> Self {
        Self {
            command,
            needs,
            effect,
            stopped: StoppedPods::Named(Vec::new()),
            affected: Vec::new(),
        }
    }

    /// An operation that needs each verb on each kind. It counts as changing the StatefulSet if
    /// that is one of the kinds.
    pub(crate) fn on_objects(command: CommandSpec, verbs: &[&'static str], kinds: &[Kind]) -> Self {
        let permissions =
            kinds.iter().flat_map(|kind| verbs.iter().map(|verb| kind.permission(verb)));
        let effect = if kinds.contains(&Kind::StatefulSet) {
            Effect::ChangesStatefulSet
        } else {
            Effect::Isolated
        };

        Self::new(command, Needs::Permissions(permissions.collect()), effect)
    }

    /// An operation whose command is `kubectl exec`.
    pub(crate) fn in_pod(command: CommandSpec) -> Self {
        let permissions = vec![Kind::Pod.permission("get"), ("create", "", "pods/exec")];
        Self::new(command, Needs::Permissions(permissions), Effect::Isolated)
    }

    /// An operation that is exempt from the plan's permission check, such as one that needs
    /// cluster-wide permissions.
    pub(crate) fn unchecked(command: CommandSpec) -> Self {
        Self::new(command, Needs::Permissions(Vec::new()), Effect::Isolated)
    }

    #[must_use]
    pub(crate) fn with_timeout(self, limit: Duration) -> Self {
        Self { command: self.command.with_timeout(limit), ..self }
    }

    /// If this is a Helm command, changes how long it waits for hooks and deletions. The process
    /// never gets less time than before, because killing Helm leaves the release pending.
    pub(crate) fn set_helm_timeout(&mut self, timeout: Duration) {
        let CommandSpec { program: Program::Helm, args, limit, .. } = &mut self.command else {
            return;
        };

        if let Some(value) = args.iter_mut().skip_while(|arg| *arg != "--timeout").nth(1) {
            *value = format!("{}s", timeout.as_secs());
            *limit = (timeout + Duration::from_secs(20)).max(*limit);
        }
    }

    #[must_use]
    pub(crate) fn with_effect(self, effect: Effect) -> Self {
        Self { effect, ..self }
    }

    /// Declares that the operation stops the brokers in these pods, so that the plan can warn about
    /// message loss.
    #[must_use]
    pub(crate) fn stopping(self, pods: &[impl AsRef<str>]) -> Self {
        let names = pods.iter().map(|pod| pod.as_ref().to_owned()).collect();
        Self { stopped: StoppedPods::Named(names), ..self }
    }

    /// Like [`Self::stopping`], for a rolling restart.
    #[must_use]
    pub(crate) fn restarting(self, pods: &[impl AsRef<str>]) -> Self {
        let names = pods.iter().map(|pod| pod.as_ref().to_owned()).collect();
        Self { stopped: StoppedPods::Rolled(names), ..self }
    }

    /// Like [`Self::stopping`], for the target's pods with this ordinal or higher.
    #[must_use]
    pub(crate) fn stopping_from(self, target: &Target, ordinal: u32) -> Self {
        let stateful_set = target.stateful_set.clone();
        Self { stopped: StoppedPods::From { stateful_set, ordinal }, ..self }
    }

    /// Declares that the operation overwrites, patches or deletes these objects. The engine only
    /// runs it if each one either doesn't exist or was created by mqctl for this release.
    #[must_use]
    pub(crate) fn affecting(self, target: &Target, objects: &[ObjectName]) -> Self {
        let affected = objects.iter().map(|object| Affected {
            target: target.clone(),
            object: object.clone(),
            may_be_of_chart: false,
        });
        Self { affected: affected.collect(), ..self }
    }

    /// Also accepts objects that Helm or the operator created for the release.
    #[must_use]
    pub(crate) fn or_of_chart(mut self) -> Self {
        for affected in &mut self.affected {
            affected.may_be_of_chart = true;
        }
        self
    }

    #[must_use]
    pub(crate) fn also_needing(mut self, permission: Permission) -> Self {
        if let Needs::Permissions(permissions) = &mut self.needs {
            permissions.push(permission);
        }
        self
    }

    pub(crate) fn affected(&self) -> &[Affected] {
        &self.affected
    }

    /// Excludes the matching objects from a deletion and returns them. Does nothing for other
    /// operations.
    pub(crate) fn spare(&mut self, matches: impl Fn(&Affected) -> bool) -> Vec<ObjectName> {
        let Some(Remote { retry: Retry::UnlessDeleted { objects, .. }, .. }) =
            &mut self.command.remote
        else {
            return Vec::new();
        };

        let spared = self.affected.extract_if(.., |affected| matches(affected));
        let spared: Vec<ObjectName> = spared.map(|affected| affected.object).collect();
        let stays = |name: &String| spared.iter().all(|object| object.to_string() != *name);
        objects.retain(stays);
        self.command.args.retain(stays);
        spared
    }

    /// Whether a deletion still targets an object, such as `pod/prodmq-0`, after [`Self::spare`].
    pub(crate) fn targets_named_objects(&self) -> bool {
        let retry = self.command.remote.as_ref().map(|remote| &remote.retry);
        matches!(retry, Some(Retry::UnlessDeleted { objects, .. }) if !objects.is_empty())
    }

    pub(crate) fn restarts(&self, pod: &str) -> bool {
        matches!(self.stopped, StoppedPods::Rolled(_)) && self.stops(pod)
    }

    /// Whether the pod goes away, and not only the broker inside it.
    pub(crate) fn removes(&self, pod: &str) -> bool {
        self.stops(pod) && self.command.subcommand.as_deref() != Some("exec")
    }

    pub(crate) fn stops(&self, pod: &str) -> bool {
        match &self.stopped {
            StoppedPods::Named(names) | StoppedPods::Rolled(names) => {
                names.iter().any(|name| name == pod)
            }
            StoppedPods::From { stateful_set, ordinal } => {
                let (set, number) = pod.rsplit_once('-').unwrap_or_default();
                set == stateful_set && number.parse().is_ok_and(|number: u32| number >= *ordinal)
            }
        }
    }

    pub fn command(&self) -> &CommandSpec {
        &self.command
    }

    pub fn needs(&self) -> &Needs {
        &self.needs
    }

    pub fn effect(&self) -> &Effect {
        &self.effect
    }
}

impl Effect {
    /// The release that Helm changes. In a migration, this isn't the plan's own release.
    pub(crate) fn helm_release(&self) -> Option<&str> {
        match self {
            Self::Deploys { release }
            | Self::RollsBack { release, .. }
            | Self::Uninstalls { release } => Some(release),
            _ => None,
        }
    }

    /// Whether it changes the StatefulSet or holds its pods back, other than by deploying a chart.
    pub(crate) fn involves_stateful_set(&self) -> bool {
        match self {
            Self::ChangesStatefulSet
            | Self::DeletesStatefulSet
            | Self::StartsBrokers
            | Self::StopsLastBroker
            | Self::HoldsBrokers
            | Self::Uninstalls { .. } => true,
            Self::Isolated
            | Self::RecreatesClaim
            | Self::Deploys { .. }
            | Self::RollsBack { .. } => false,
        }
    }
}
