//! A step of a plan: its text, its impact and its actions. Pure.

use std::path::PathBuf;
use std::time::Duration;

use crate::chart::{EmbeddedChart, ResourceNames};
use crate::plan::certificate::{Authority, CertificateRequest, TlsCheck};
use crate::plan::recover::repair_queues::QueueCheck;
use crate::plan::{ExpectedHealth, transfer};
use crate::profile::Release;
use crate::profile::definitions::DefinitionsFile;
use crate::tools::helm::hooks::Hook;
use crate::tools::kubectl;
use crate::tools::process::{CommandSpec, StdinPart};
use crate::tools::rabbitmq::definitions::Identity;
use crate::tools::secret::SecretKind;
use crate::tools::target::Target;

/// How much a step can change or destroy. The highest impact decides which confirmation the user has to give.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Impact {
    ReadOnly,
    /// Only adds data, so it needs no confirmation.
    Additive,
    Modifying,
    Destructive,
}

impl Impact {
    pub fn word(self) -> &'static str {
        match self {
            Self::ReadOnly => "reads",
            Self::Additive => "keeps",
            Self::Modifying => "changes",
            Self::Destructive => "DESTROYS",
        }
    }
}

/// One action of a step.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Generates the missing secrets and writes them into the secrets file, before any other step needs them.
    WriteSecretsFile {
        file: PathBuf,
        generate: Vec<SecretKind>,
        write: Vec<SecretKind>,
    },
    /// Creates mqctl's Secret, and the namespace if it is missing. If another process has created the Secret meanwhile,
    /// it stays as it is.
    CreateSecret {
        with_namespace: bool,
        secret: Vec<StdinPart>,
        /// Secrets that are not stored anywhere yet. They are generated and stored in this Secret first.
        generate: Vec<SecretKind>,
    },
    /// Generates a secret, such as the new password of a rotation.
    Generate(SecretKind),
    /// Uses the new secret of a rotation as the current one too, if the current one is unknown.
    UseNextIfUnset(SecretKind),
    /// Copies the secrets file. Only its owner can read the copy.
    BackUpSecretsFile {
        file: PathBuf,
        copy: PathBuf,
    },
    /// Replaces these secrets in the secrets file.
    ReplaceSecrets {
        file: PathBuf,
        names: Vec<SecretKind>,
    },
    /// Adds the secret values of the chart to this secrets file.
    WriteSecretValues(PathBuf),
    /// Makes the new secret of a rotation the current one, also in the secrets file if it is stored there.
    ActivateNextSecret {
        name: SecretKind,
        file: Option<PathBuf>,
    },
    /// Writes a file that contains no secrets, either completely or not at all.
    WriteFile {
        path: PathBuf,
        text: String,
    },
    /// Extracts one of mqctl's own charts into this folder, where Helm reads it.
    ExtractChart(EmbeddedChart, PathBuf),
    /// Removes the RabbitmqCluster from the owners of the volume claims that exist by then.
    DisownClaims,
    /// Waits until the operator has applied the RabbitmqCluster to the StatefulSet.
    WaitForOperator,
    Run(CommandSpec),
    /// Runs a command and saves its output in a file that only the user can read.
    RunAndSave {
        call: CommandSpec,
        file: PathBuf,
    },
    /// Runs a command whose failure must not stop the plan.
    RunIgnoringErrors(CommandSpec),
    /// Creates helper pods that read volumes, collects their output and deletes them.
    ReadVolumes {
        create: CommandSpec,
        helpers: Vec<String>,
    },
    Wait(Condition),
    /// Writes the users of applications, and fails with the problem that the broker reports.
    WriteUsers(CommandSpec),
    /// Runs a repair of queues, and prints the queues for which it fails.
    RepairQueues(CommandSpec),
    /// Checks that every queue runs with all its members.
    VerifyQueues(QueueCheck),
    /// Counts queues and messages through this pod, before the plan changes anything.
    CountMessages(String),
    /// Waits until the broker in this pod sees a leader for every queue.
    WaitForQueueLeaders(String),
    /// Waits until all brokers run, and every queue has a majority without the broker in this pod.
    WaitForMajorities(String),
    /// Waits like `WaitForMajorities`, but not for queues that have too few members to ever do without this broker.
    WaitForQueueMembers(String),
    /// Runs an import, and repeats it while the cluster is not ready for it.
    ImportDefinitions {
        call: CommandSpec,
        definitions: DefinitionsFile,
        pod: String,
    },
    /// Checks that the broker no longer exports these definitions.
    VerifyDeleted {
        entries: Vec<Identity>,
        pod: String,
    },
    /// Checks that the definitions that the broker exports contain all of these. Imports missing ones again.
    VerifyDefinitions {
        definitions: DefinitionsFile,
        pod: String,
    },
    /// Checks that another import of the file would add and change nothing. Imports remaining differences again.
    CompareDefinitions {
        definitions: DefinitionsFile,
        pod: String,
    },
    /// Counts the messages that move to another cluster, or waits for them.
    CheckTransfer(Box<transfer::TransferCheck>),
    VerifyHealth(ExpectedHealth),
    /// Checks that the brokers, volumes and Services have what the profile names.
    CompareWithProfile(Box<Release>),
    /// Creates the Secret of a certificate authority, from its copy or with a new authority.
    CreateAuthority(Authority),
    IssueCertificate(CertificateRequest),
    VerifyTls(TlsCheck),
    /// Waits for the external address of a Service and tries to connect to it.
    WaitForAddress(AddressCheck),
}

impl Action {
    /// Returns every command by which the action may change something. A command lacks its input if that is computed
    /// only when the action runs. The match has no `_`, so that a new action cannot hide a call from the plan.
    fn calls(&self, target: &Target, names: &ResourceNames) -> Vec<CommandSpec> {
        match self {
            Self::Run(call)
            | Self::RunIgnoringErrors(call)
            | Self::RunAndSave { call, .. }
            | Self::WriteUsers(call)
            | Self::RepairQueues(call)
            | Self::ImportDefinitions { call, .. }
            | Self::Wait(Condition::Succeeds(call) | Condition::AcceptedByBootingNode(call)) => vec![call.clone()],

            Self::CreateSecret { .. } | Self::CreateAuthority(_) => vec![kubectl::create(target, Vec::new())],
            Self::IssueCertificate(_) => vec![kubectl::apply(target, Vec::new())],
            Self::VerifyTls(_) => {
                vec![kubectl::restart::refresh_secret_mounts(target), kubectl::restart::untouch_pods(target)]
            }
            Self::DisownClaims => {
                let claims: Vec<&str> = names.claims.iter().map(String::as_str).collect();
                vec![kubectl::operator::disown_claims(target, &claims)]
            }
            Self::ReadVolumes { create, helpers } => {
                let pods: Vec<String> = helpers.iter().map(|helper| format!("pod/{helper}")).collect();
                vec![create.clone(), kubectl::delete(target, &pods)]
            }

            // These change only files and the memory of mqctl.
            Self::WriteSecretsFile { .. }
            | Self::Generate(_)
            | Self::UseNextIfUnset(_)
            | Self::BackUpSecretsFile { .. }
            | Self::ReplaceSecrets { .. }
            | Self::WriteSecretValues(_)
            | Self::ActivateNextSecret { .. }
            | Self::WriteFile { .. }
            | Self::ExtractChart(..)
            // These at most repeat the import of the same plan.
            | Self::VerifyDefinitions { .. }
            | Self::CompareDefinitions { .. }
            // These only read.
            | Self::Wait(
                Condition::AllReady
                | Condition::Deleted(_)
                | Condition::WaitingForPeers(_)
                | Condition::Booted(_)
                | Condition::Ready(_)
                | Condition::Completed(..),
            )
            | Self::WaitForOperator
            | Self::WaitForAddress(_)
            | Self::WaitForQueueLeaders(_)
            | Self::WaitForMajorities(_)
            | Self::WaitForQueueMembers(_)
            | Self::CompareWithProfile(_)
            | Self::CountMessages(_)
            | Self::CheckTransfer(_)
            | Self::VerifyQueues(_)
            | Self::VerifyDeleted { .. }
            | Self::VerifyHealth(_) => Vec::new(),
        }
    }

    fn waits(&self) -> bool {
        match self {
            Self::Wait(_) | Self::WaitForAddress(_) => true,
            Self::CheckTransfer(it) => it.stage == transfer::TransferStage::Empty,
            _ => false,
        }
    }
}

/// The condition that ends a wait.
#[derive(Clone, Debug, PartialEq)]
pub enum Condition {
    /// Every replica runs the newest template and is ready.
    AllReady,
    /// These pods no longer exist.
    Deleted(Vec<String>),
    /// These pods wait for the other brokers of their cluster, or have already passed that point of their boot.
    WaitingForPeers(Vec<String>),
    /// The brokers in these pods have booted, even if their probes fail.
    Booted(Vec<String>),
    /// These pods are ready to serve clients.
    Ready(Vec<String>),
    /// This command succeeds.
    Succeeds(CommandSpec),
    /// A booting broker accepts this command. Meanwhile mqctl shows the state of each pod.
    AcceptedByBootingNode(CommandSpec),
    /// This helper pod has completed. It has its own time limit, because work on a large volume takes longer than a
    /// boot.
    Completed(String, Duration),
}

/// One step of a plan: its text, its impact and its actions.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    pub title: String,
    pub detail: String,
    pub impact: Impact,
    pub actions: Vec<Action>,
    /// The text for the report after the step has succeeded.
    pub done: String,
    /// Lines that are printed below the step, such as the fields that change.
    pub notes: Vec<String>,
    /// Effects on clients and permissions. Unlike the notes, pipelines and JSON show them too.
    pub effects: Vec<String>,
    /// The Helm hooks that the step runs.
    pub hooks: Vec<Hook>,
    /// The text diff, if the step replaces a text file.
    pub diff: Option<String>,
}

impl Step {
    pub(crate) fn new(impact: Impact, title: impl Into<String>, detail: impl Into<String>) -> Self {
        let (title, detail) = (title.into(), detail.into());
        Self {
            done: title.clone(),
            title,
            detail,
            impact,
            actions: Vec::new(),
            notes: Vec::new(),
            effects: Vec::new(),
            hooks: Vec::new(),
            diff: None,
        }
    }

    /// Returns a step that changes the cluster or a file.
    pub(crate) fn changes(title: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::new(Impact::Modifying, title, detail)
    }

    /// Returns a step that may lose data.
    pub(crate) fn destroys(title: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::new(Impact::Destructive, title, detail)
    }

    /// Returns a step that only reads, or waits.
    pub(crate) fn reads(title: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::new(Impact::ReadOnly, title, detail)
    }

    pub(crate) fn action(mut self, action: Action) -> Self {
        self.actions.push(action);
        self
    }

    /// Adds a command.
    pub(crate) fn run(self, call: CommandSpec) -> Self {
        self.action(Action::Run(call))
    }

    /// Adds a command whose failure does not stop the plan.
    pub(crate) fn try_run(self, call: CommandSpec) -> Self {
        self.action(Action::RunIgnoringErrors(call))
    }

    /// Adds a wait.
    pub(crate) fn wait(self, condition: Condition) -> Self {
        self.action(Action::Wait(condition))
    }

    pub(crate) fn done(mut self, done: impl Into<String>) -> Self {
        self.done = done.into();
        self
    }

    pub(crate) fn notes(mut self, notes: Vec<String>) -> Self {
        self.notes = notes;
        self
    }

    pub(crate) fn effects(mut self, effects: Vec<String>) -> Self {
        self.effects = effects;
        self
    }

    /// Returns the lines that every form of the plan shows, because the consent must cover them.
    pub(crate) fn consent_lines(&self) -> impl Iterator<Item = String> {
        self.effects.iter().cloned().chain(self.hooks.iter().map(|hook| format!("runs Helm hook {hook}")))
    }

    /// Returns the word for the impact. A read-only step that waits is shown as `waits`.
    pub fn word(&self) -> &'static str {
        let waits = self.actions.iter().any(Action::waits);
        if waits && self.impact == Impact::ReadOnly { "waits" } else { self.impact.word() }
    }

    /// Returns the commands of the step, without those that only read.
    pub fn calls(&self, target: &Target, names: &ResourceNames) -> Vec<CommandSpec> {
        self.actions.iter().flat_map(|action| action.calls(target, names)).collect()
    }
}

/// A Service whose external address mqctl waits for and then tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressCheck {
    pub service: String,
    /// The profile's name, for a hint.
    pub profile: String,
    pub username: String,
    pub timeout: Duration,
}
