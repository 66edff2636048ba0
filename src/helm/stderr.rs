//! Gives a type to Helm's errors about a release, its values or its objects.

use crate::system::process::CommandOutput;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HelmError<'a> {
    /// It's Helm 2.
    NoFilterFlag,
    /// It's Helm 3, which never uses server-side apply.
    NoServerSideFlag,
    NoDeployedRevision,
    /// A Bitnami chart can't find the existing passwords.
    MissingPasswords,
    /// An object exists, but doesn't belong to the release.
    ForeignObject,
    /// The chart creates this kind, which the cluster doesn't serve.
    UnknownKind(&'a str),
    /// The chart doesn't support the Kubernetes version that Helm renders for.
    KubernetesVersion,
    InvalidSetFlag,
    InvalidValuesFile,
    NotFound,
    Other,
}

impl<'a> HelmError<'a> {
    /// `None` if the command succeeded.
    pub(super) fn of(reply: &'a CommandOutput) -> Option<Self> {
        (!reply.success()).then(|| Self::parse(&reply.stderr))
    }

    pub(super) fn parse(text: &'a str) -> Self {
        // If it's the deployed manifest that has the kind, the chart isn't at fault.
        let unknown_kind = text
            .split_once("no matches for kind ")
            .and_then(|(_, rest)| rest.lines().next())
            .filter(|_| !text.contains("current release manifest"));

        // The vaguer phrases come last, because they can be part of other errors.
        let phrases = [
            ("unknown flag: --filter", Some(Self::NoFilterFlag)),
            ("unknown flag: --server-side", Some(Self::NoServerSideFlag)),
            ("has no deployed releases", Some(Self::NoDeployedRevision)),
            ("PASSWORDS ERROR", Some(Self::MissingPasswords)),
            ("invalid ownership metadata", Some(Self::ForeignObject)),
            ("no matches for kind ", unknown_kind.map(Self::UnknownKind)),
            ("chart requires kubeVersion", Some(Self::KubernetesVersion)),
            ("failed parsing --set", Some(Self::InvalidSetFlag)),
            ("failed to parse", Some(Self::InvalidValuesFile)),
            ("not found", Some(Self::NotFound)),
        ];
        let mut found = phrases.into_iter().filter(|(phrase, _)| text.contains(phrase));
        found.find_map(|(_, error)| error).unwrap_or(Self::Other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blames_the_chart_only_for_its_own_kinds() {
        let error = "resource mapping not found for name: \"q\": no matches for kind \"A\"\nensure";
        assert_eq!(HelmError::parse(error), HelmError::UnknownKind("\"A\""));

        let deployed = format!("current release manifest contains removed APIs: {error}");
        assert!(!matches!(HelmError::parse(&deployed), HelmError::UnknownKind(_)));
    }
}
