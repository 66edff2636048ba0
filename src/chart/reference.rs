//! How a profile names a chart other than the built-in one.

use std::path::{Path, PathBuf};

use super::version::Version;
use super::{ChartFamily, ChartMetadata, split_title};
use crate::system::units::is_name_char;
use crate::system::yaml::sanitize;

/// The chart's name, which is the same for all known publishers.
const CHART: &str = "rabbitmq";

const EXPECTED: &str =
    "builtin, operator, REPO/CHART, oci://HOST/CHART, or a path such as ./charts/rabbitmq";

/// Where a chart is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChartLocation {
    /// A folder or a packed chart on this computer.
    Local(PathBuf),
    /// A chart that Helm downloads: `REPO/CHART` of a repository that was added to Helm, or
    /// `oci://HOST/…/CHART`.
    Remote(String),
}

/// A chart as the profile names it, before mqctl has read its metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChartRequest {
    pub location: ChartLocation,
    /// `chart.version` of the profile. It is required for a remote chart.
    pub version: Option<String>,
    /// `chart.dialect` of the profile.
    pub declared: Option<ChartFamily>,
    /// The metadata that follow from the reference and the profile, if these say enough.
    pub inferred: Option<ChartMetadata>,
}

impl ChartLocation {
    /// Parses `chart.ref` of a profile. A path stays as it is written.
    ///
    /// # Errors
    /// The text is not a chart reference. The message says what was expected.
    pub(crate) fn read(text: &str) -> Result<Self, String> {
        if ["./", "../", "/"].iter().any(|start| text.starts_with(start)) {
            return Ok(Self::Local(text.into()));
        }
        if ChartFamily::short_references().any(|short| short == text) {
            return Ok(Self::Remote(format!("{text}/{CHART}")));
        }

        let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
        let parts: Vec<&str> = rest.split('/').collect();
        let is_remote = match (scheme, parts.as_slice()) {
            ("oci", [host, path @ ..]) => {
                is_host(host) && !path.is_empty() && path.iter().all(|part| is_word(part))
            }
            ("", [repository, chart]) => is_word(repository) && is_word(chart) && !is_packed(chart),
            _ => false,
        };
        if is_remote {
            return Ok(Self::Remote(text.to_owned()));
        }

        let mistake = format!("expected {EXPECTED}, found `{}`", sanitize(text));
        Err(match advice(scheme, text) {
            Some(advice) => format!("{mistake}; {advice}"),
            None => mistake,
        })
    }

    /// The reference for Helm's command line and for messages.
    pub(crate) fn name(&self) -> String {
        match self {
            Self::Local(path) => path.display().to_string(),
            Self::Remote(reference) => reference.clone(),
        }
    }

    /// The metadata that follow from the reference and the profile, or nothing if these do not say
    /// enough.
    pub(crate) fn infer_metadata(
        &self,
        version: Option<&str>,
        declared: Option<ChartFamily>,
    ) -> Option<ChartMetadata> {
        let (name, version, by_name) = match self {
            // Helm uses the last path element as the name of a remote chart.
            Self::Remote(reference) => {
                let (before, name) = reference.rsplit_once('/')?;
                let repository = before.rsplit('/').next().unwrap_or_default();
                let version = version?;
                let family = ChartFamily::detect_from_repository(repository, major(version));
                (name, version, family.filter(|_| name == CHART))
            }
            // A packed chart has a name such as `rabbitmq-16.0.16.tgz`.
            Self::Local(path) => {
                let (name, version) =
                    split_title(path.file_name()?.to_str()?.strip_suffix(".tgz")?)?;
                (name, version, None)
            }
        };

        Some(ChartMetadata {
            name: name.to_owned(),
            version: version.to_owned(),
            dialect: Some(declared.or(by_name)?),
            ..ChartMetadata::default()
        })
    }

    /// The latest version of this public chart that mqctl was tested with.
    pub(crate) fn tested_version(&self) -> Option<&'static str> {
        let Self::Remote(reference) = self else { return None };
        let repository = reference.strip_suffix(CHART)?.strip_suffix('/')?.rsplit('/').next()?;
        let family = ChartFamily::detect_from_repository(repository, Version::first_of(u64::MAX))?;
        Some(family.table().newest_checked)
    }

    pub(crate) fn is_remote(&self) -> bool {
        matches!(self, Self::Remote(_))
    }

    /// `REPO` of `REPO/CHART`.
    pub(crate) fn repository(&self) -> Option<&str> {
        match self {
            Self::Remote(reference) if !reference.contains("://") => {
                Some(reference.split_once('/')?.0)
            }
            _ => None,
        }
    }

    /// Whether the chart is a packed file. mqctl needs Helm to read its content.
    pub(crate) fn is_packed(&self) -> bool {
        matches!(self, Self::Local(path) if is_packed(&path.to_string_lossy()))
    }
}

/// The first version with the same major number. Text without a number counts as the oldest.
fn major(version: &str) -> Version {
    let number = version.strip_prefix('v').unwrap_or(version).split('.').next().unwrap_or_default();
    Version::first_of(number.parse().unwrap_or(0))
}

/// Whether the text is one exact version. Helm reads `16`, `16.x`, `^16.0.0` and `>16` as ranges.
pub(crate) fn is_exact(version: &str) -> bool {
    semver::Version::parse(version.strip_prefix('v').unwrap_or(version)).is_ok()
}

/// Corrects common mistakes and typing errors in a reference.
fn advice(scheme: &str, text: &str) -> Option<String> {
    match scheme {
        "" | "oci" => {}
        "http" | "https" | "file" => {
            return Some("add the repository to Helm first: `helm repo add`".to_owned());
        }
        _ => return None,
    }
    if text.rsplit('/').next().is_some_and(|last| last.contains([':', '@'])) {
        return Some("the version goes into `chart.version`".to_owned());
    }
    if text.starts_with('~') {
        return Some("`~` is not expanded".to_owned());
    }

    let suggestion = if ChartFamily::from_name(text).is_some() {
        format!("{text}/{CHART}")
    } else if scheme.is_empty() && (is_packed(text) || text.matches('/').count() > 1) {
        format!("./{text}")
    } else {
        let mut words = ["builtin", "operator"].into_iter().chain(ChartFamily::short_references());
        words.find(|word| strsim::osa_distance(word, text) <= 2)?.to_owned()
    };
    Some(format!("did you mean `{}`?", sanitize(&suggestion)))
}

fn is_packed(text: &str) -> bool {
    Path::new(text).extension().is_some_and(|ending| ending == "tgz" || ending == "gz")
}

fn is_word(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.chars().all(is_name_char)
}

/// Whether the text is a host name, with or without a port.
fn is_host(text: &str) -> bool {
    let (host, port) = text.split_once(':').unwrap_or((text, "1"));
    is_word(host) && port.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> String {
        match ChartLocation::read(text) {
            Ok(ChartLocation::Local(path)) => format!("here {}", path.display()),
            Ok(ChartLocation::Remote(reference)) => format!("remote {reference}"),
            Err(words) => words.split_once("found ").unwrap().1.to_owned(),
        }
    }

    #[test]
    fn parses_the_five_forms_of_references() {
        for (text, means) in [
            ("bitnami/rabbitmq", "remote bitnami/rabbitmq"),
            ("acme-charts/my.mq_2", "remote acme-charts/my.mq_2"),
            ("cloudpirates", "remote cloudpirates/rabbitmq"),
            ("groundhog2k", "remote groundhog2k/rabbitmq"),
            (
                "oci://registry.example/charts/rabbitmq",
                "remote oci://registry.example/charts/rabbitmq",
            ),
            ("oci://localhost:5000/rabbitmq", "remote oci://localhost:5000/rabbitmq"),
            ("./charts/rabbitmq", "here ./charts/rabbitmq"),
            ("../rabbitmq-16.0.16.tgz", "here ../rabbitmq-16.0.16.tgz"),
            ("/srv/charts/rabbitmq", "here /srv/charts/rabbitmq"),
        ] {
            assert_eq!(read(text), means);
        }
    }

    #[test]
    fn rejects_invalid_references_with_a_suggestion() {
        for (text, expected) in [
            ("", "``"),
            ("rabbitmq", "`rabbitmq`"),
            ("buildin", "`buildin`; did you mean `builtin`?"),
            ("cloudpirate", "`cloudpirate`; did you mean `cloudpirates`?"),
            ("bitnami", "`bitnami`; did you mean `bitnami/rabbitmq`?"),
            ("charts/mq/rabbitmq", "`charts/mq/rabbitmq`; did you mean `./charts/mq/rabbitmq`?"),
            (
                "rabbitmq-16.0.16.tgz",
                "`rabbitmq-16.0.16.tgz`; did you mean `./rabbitmq-16.0.16.tgz`?",
            ),
            ("charts/mq-1.0.0.tgz", "`charts/mq-1.0.0.tgz`; did you mean `./charts/mq-1.0.0.tgz`?"),
            ("~/charts/rabbitmq", "`~/charts/rabbitmq`; `~` is not expanded"),
            (
                "bitnami/rabbitmq:16.0.16",
                "`bitnami/rabbitmq:16.0.16`; the version goes into `chart.version`",
            ),
            (
                "oci://h/mq@sha256:00",
                "`oci://h/mq@sha256:00`; the version goes into `chart.version`",
            ),
            ("oci://host", "`oci://host`"),
            ("oci://host/", "`oci://host/`"),
            ("oci://ho st/mq", "`oci://ho st/mq`"),
            (
                "https://h/mq.tgz",
                "`https://h/mq.tgz`; add the repository to Helm first: `helm repo add`",
            ),
            ("git://h/mq", "`git://h/mq`"),
            ("--post-renderer/x", "`--post-renderer/x`"),
        ] {
            assert_eq!(read(text), expected);
        }
    }

    #[test]
    fn rejects_version_ranges() {
        for version in ["16.0.16", "v1.0.0", "1.0.0-rc.1", "1.0.0+build.5"] {
            assert!(is_exact(version), "{version}");
        }
        for range in [
            "16",
            "16.0",
            "16.x",
            "16.0.x",
            "*",
            "^16.0.16",
            "~16.0.16",
            ">16.0.16",
            "1.0.0 || 2.0.0",
            "",
            "latest",
        ] {
            assert!(!is_exact(range), "{range}");
        }
    }

    #[test]
    fn detects_the_publisher_from_the_reference() {
        let infer = |reference: &str, version| {
            let described =
                ChartLocation::Remote(reference.to_owned()).infer_metadata(Some(version), None);
            described.and_then(|described| described.dialect).map(ChartFamily::as_str)
        };
        assert_eq!(infer("bitnami/rabbitmq", "16.0.16"), Some("bitnami"));
        assert_eq!(
            infer("bitnami/rabbitmq", "6.28.1"),
            Some("stable"),
            "the keys of its predecessor"
        );
        assert_eq!(infer("stable/rabbitmq", "6.18.2"), Some("stable"));
        assert_eq!(
            infer("oci://registry.example/bitnamicharts/rabbitmq", "16.0.16"),
            Some("bitnami")
        );
        assert_eq!(infer("bitnami/rabbitmq-cluster-operator", "4.0.0"), None);
        assert_eq!(infer("acme/rabbitmq", "16.0.16"), None);
    }

    #[test]
    fn needs_no_chart_if_the_profile_is_complete() {
        let stable = Some(ChartFamily::Stable);
        let infer = |location: ChartLocation, version, declared| {
            let metadata = location.infer_metadata(version, declared)?;
            Some((metadata.name, metadata.version, metadata.dialect))
        };
        let remote = || ChartLocation::Remote("acme/mq".to_owned());
        let mq = |version: &str, dialect| Some(("mq".to_owned(), version.to_owned(), dialect));
        assert_eq!(infer(remote(), Some("1.0.0"), stable), mq("1.0.0", Some(ChartFamily::Stable)));
        assert_eq!(infer(remote(), None, stable), None);
        let file = |name: &str| ChartLocation::Local(format!("./charts/{name}").into());
        assert_eq!(
            infer(file("mq-1.0.0-rc.1.tgz"), None, stable),
            mq("1.0.0-rc.1", Some(ChartFamily::Stable))
        );
        assert_eq!(
            infer(file("mq-1.0.0.tgz"), None, None),
            None,
            "helm has to be asked what is in it"
        );
        assert_eq!(infer(file("mq.tgz"), None, stable), None);
        assert_eq!(infer(file("mq"), None, stable), None);
    }
}
