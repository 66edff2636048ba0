//! The reasons why a step can be destructive.

/// What a destructive step does, from least to most serious. A plan asks for confirmation with the
/// most serious one. There's no default, so every step has to give its real reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Danger {
    UnexplainedDifferences,
    DiscardsJournal,
    DisconnectsClients,
    BreaksApplications,
    LocksClientsOut,
    StrandsBroker,
    RemovesMaskedContent,
    OverwritesSecrets,
    DeletesSecret,
    DeletesUsers,
    DeletesDefinitions,
    UnknownCommand,
    SwitchesData,
    MayLoseData,
    DeletesData,
}

impl Danger {
    /// Completes the sentence "… and needs confirmation".
    pub(super) fn reason(self) -> &'static str {
        match self {
            Self::UnexplainedDifferences => "this accepts unexplained differences",
            Self::DiscardsJournal => "this discards mqctl's journal",
            Self::DisconnectsClients => "this disconnects clients",
            Self::BreaksApplications => "this can break applications",
            Self::LocksClientsOut => "this can lock clients out",
            Self::StrandsBroker => "this can leave a broker unable to start",
            Self::RemovesMaskedContent => "this removes masked content",
            Self::OverwritesSecrets => "this overwrites secret values",
            Self::DeletesSecret => "this deletes a Secret",
            Self::DeletesUsers => "this deletes users",
            Self::DeletesDefinitions => "this deletes definitions that may be in use",
            Self::UnknownCommand => "this may lose messages or disconnect clients",
            Self::SwitchesData => "this switches the brokers to other data",
            Self::MayLoseData => "this can lose data",
            Self::DeletesData => "this deletes data",
        }
    }
}
