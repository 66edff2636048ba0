//! A fix as data. There is deliberately no conversion from a command or from text: whoever suggests
//! a command has to say what kind of action it is, and `risk` goes by that.

use schemars::JsonSchema;
use serde::Serialize;

use super::risk::Risk;
use crate::kube::target::Target;
use crate::text::{Command, Subcommand};

/// One step of a fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::diagnosis) enum Action {
    Manual(String),
    EditProfile(String),
    Run(Command, Impact),
}

/// What running a command does to the release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::diagnosis) enum Impact {
    ReadOnly,
    /// mqctl checks the operation and shows what it would lose before it starts.
    Planned,
    /// Changes an object or a running broker, and leaves the pods alone.
    InPlace,
    DeletesPods(Vec<String>),
    ReplacesPods,
    /// Applies a release record. `rollback` withholds this unless the record passes a review.
    RollsBack {
        revision: u32,
        replaces_pods: bool,
    },
}

impl Impact {
    fn replaces_all_pods(&self) -> bool {
        match self {
            Self::ReadOnly | Self::Planned | Self::InPlace | Self::DeletesPods(_) => false,
            Self::ReplacesPods => true,
            Self::RollsBack { replaces_pods, .. } => *replaces_pods,
        }
    }

    pub(in crate::diagnosis) fn deletes(&self, pod: &str) -> bool {
        matches!(self, Self::DeletesPods(pods) if pods.iter().any(|name| name == pod))
    }

    pub(in crate::diagnosis) fn replaces(&self, pod: &str) -> bool {
        self.replaces_all_pods() || self.deletes(pod)
    }
}

/// The steps that resolve a finding, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct Fix {
    pub(in crate::diagnosis) actions: Vec<Action>,
    pub(in crate::diagnosis) placeholders: Vec<Placeholder>,
    pub(in crate::diagnosis) notes: Vec<String>,
    pub(in crate::diagnosis) alternatives: Vec<Alternative>,
    /// The protections that the steps turn off. They become part of the risk.
    pub(in crate::diagnosis) side_effects: Vec<&'static str>,
    /// The steps keep the name of a Deployment's broker, so they may replace its pod.
    pub(in crate::diagnosis) pins_hostname: bool,
}

/// A word in the steps that you have to replace before running them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub(in crate::diagnosis) struct Placeholder {
    pub(in crate::diagnosis) name: String,
    /// What to replace it with.
    pub(in crate::diagnosis) description: String,
}

/// Another way to resolve the finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub(in crate::diagnosis) struct Alternative {
    #[serde(flatten)]
    pub(in crate::diagnosis) fix: Fix,
    pub(in crate::diagnosis) risk: Risk,
}

impl Fix {
    fn of(action: Action) -> Self {
        Self { actions: vec![action], ..Self::default() }
    }

    pub(in crate::diagnosis) fn run(command: Command, impact: Impact) -> Self {
        Self::of(Action::Run(command, impact))
    }

    /// Something that only the user can do.
    pub(crate) fn manual(instruction: impl Into<String>) -> Self {
        Self::of(Action::Manual(instruction.into()))
    }

    /// A line for the profile, such as `replicas: 3`.
    pub(crate) fn edit_profile(yaml: impl Into<String>) -> Self {
        Self::of(Action::EditProfile(yaml.into()))
    }

    /// A command that changes nothing.
    pub(crate) fn inspect(command: Command) -> Self {
        Self::run(command, Impact::ReadOnly)
    }

    /// An mqctl command with its own plan and safety checks.
    pub(crate) fn operation(command: Command) -> Self {
        Self::run(command, Impact::Planned)
    }

    /// A command that changes something without restarting a broker.
    pub(crate) fn in_place(command: Command) -> Self {
        Self::run(command, Impact::InPlace)
    }

    /// A command that gets all broker pods replaced.
    pub(crate) fn rollout(command: Command) -> Self {
        Self::run(command, Impact::ReplacesPods)
    }

    pub(crate) fn delete_pods(target: &Target, flags: &[&str], pods: &[&str]) -> Self {
        Self::deleting(target.kubectl(&["delete", "pod"]).args(flags).args(pods), pods)
    }

    /// Deletes pods that may be replaced at once. kubectl can mistake the new pod for the old one
    /// and wait forever (kubernetes/kubernetes issue 135562).
    pub(crate) fn delete_stuck_pods(target: &Target, pods: &[&str]) -> Self {
        Self::delete_pods(target, &["--ignore-not-found", "--wait=false"], pods)
    }

    /// Like [`Self::delete_pods`], for a command that's already built.
    pub(crate) fn deleting(command: Command, pods: &[&str]) -> Self {
        Self::run(command, Impact::DeletesPods(pods.iter().map(|&pod| pod.to_owned()).collect()))
    }

    /// Appends the steps of another fix, if there is one.
    pub(crate) fn then(mut self, next: impl Into<Option<Self>>) -> Self {
        let Some(next) = next.into() else { return self };
        self.actions.extend(next.actions);
        self.placeholders.extend(next.placeholders);
        self.notes.extend(next.notes);
        self.alternatives.extend(next.alternatives);
        self.side_effects.extend(next.side_effects);
        self.pins_hostname |= next.pins_hostname;
        self
    }

    pub(crate) fn note(mut self, note: impl Into<String>) -> Self {
        self.notes.push(note.into());
        self
    }

    /// `description` completes "replace NAME with …".
    pub(crate) fn placeholder(mut self, name: &str, description: impl Into<String>) -> Self {
        self.placeholders
            .push(Placeholder { name: name.to_owned(), description: description.into() });
        self
    }

    /// Offers another fix instead of this one.
    pub(crate) fn or(self, other: Self) -> Self {
        self.with_alternative(other, Risk::of_actions())
    }

    /// Like [`Self::or`], for a fix that loses more than its actions imply.
    pub(crate) fn or_risking(self, other: Self, loss: impl Into<String>) -> Self {
        self.with_alternative(other, Risk::loss(loss))
    }

    pub(crate) fn without_alternatives(self) -> Self {
        Self { alternatives: Vec::new(), ..self }
    }

    pub(in crate::diagnosis) fn with_alternative(mut self, mut fix: Self, risk: Risk) -> Self {
        let further = std::mem::take(&mut fix.alternatives);
        self.alternatives.push(Alternative { fix, risk });
        self.alternatives.extend(further);
        self
    }

    pub fn is_empty(&self) -> bool {
        self.actions.is_empty()
    }

    pub(in crate::diagnosis) fn commands(&self) -> impl Iterator<Item = (&Command, &Impact)> {
        self.actions.iter().filter_map(|action| match action {
            Action::Run(command, impact) => Some((command, impact)),
            Action::Manual(_) | Action::EditProfile(_) => None,
        })
    }

    /// Whether the fix does more than show something.
    pub(crate) fn changes_something(&self) -> bool {
        self.actions.iter().any(|action| !matches!(action, Action::Run(_, Impact::ReadOnly)))
    }

    /// Whether a step runs one of these mqctl subcommands.
    pub(crate) fn runs_any(&self, subcommands: &[Subcommand]) -> bool {
        let mut names = self.commands().filter_map(|(command, _)| command.subcommand());
        names.any(|name| subcommands.contains(&name))
    }

    /// Whether a step recovers, rebuilds or restores the cluster.
    pub(crate) fn runs_recovery(&self) -> bool {
        self.runs_any(&[
            Subcommand::Recover,
            Subcommand::ForceBoot,
            Subcommand::Rebuild,
            Subcommand::Backup,
        ])
    }

    pub(in crate::diagnosis) fn replaces(&self, pod: &str) -> bool {
        self.commands().any(|(_, impact)| impact.replaces(pod))
    }

    pub(crate) fn replaces_all_pods(&self) -> bool {
        self.commands().any(|(_, impact)| impact.replaces_all_pods())
    }

    /// The line for the profile, if that's the only step.
    pub(crate) fn profile_line(&self) -> Option<&str> {
        match &self.actions[..] {
            [Action::EditProfile(line)] => Some(line),
            _ => None,
        }
    }
}

impl FromIterator<Self> for Fix {
    fn from_iter<I: IntoIterator<Item = Self>>(steps: I) -> Self {
        steps.into_iter().fold(Self::default(), Self::then)
    }
}
