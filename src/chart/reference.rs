//! How a profile refers to an external chart.

use std::path::{Path, PathBuf};

use super::version::Version;
use super::{ChartFamily, ChartMetadata, split_title};
use crate::system::dns_names::is_name_char;
use crate::system::input_file;
use crate::system::yaml::sanitize;

/// The chart's name, which is the same for all known publishers.
const CHART: &str = "rabbitmq";

const EXPECTED: &str =
    "builtin, operator, REPO/CHART, oci://HOST/CHART, or a path such as ./charts/rabbitmq";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChartLocation {
    /// A local directory or packaged chart.
    Local(PathBuf),
    /// A chart that Helm downloads: `REPO/CHART` from a repository added to Helm, or
    /// `oci://HOST/…/CHART`.
    Remote(String),
}

/// A chart as specified in the profile, before its metadata has been read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChartRequest {
    pub location: ChartLocation,
    /// The profile's `chart.version`. Required for remote charts.
    pub version: Option<String>,
    /// The profile's `chart.dialect`.
    pub declared: Option<ChartFamily>,
    /// The metadata, if it can be inferred from the reference and the profile.
    pub inferred: Option<ChartMetadata>,
}

impl ChartLocation {
    /// Parses a profile's `chart.ref`. Paths are kept as written.
    ///
    /// # Errors
    /// Returns what was expected if `text` isn't a chart reference.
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

    /// Adds the `./` that shell completion omits before a chart directory. Like Helm, this prefers
    /// the directory to a repository with the same name.
    pub(crate) fn complete_path(typed: &str) -> String {
        let is_path = ["./", "../", "/"].iter().any(|prefix| typed.starts_with(prefix));
        if !is_path && input_file::read_start(&Path::new(typed).join("Chart.yaml"), 1).is_ok() {
            return format!("./{typed}");
        }
        typed.to_owned()
    }

    /// The reference for Helm's command line and for messages.
    pub(crate) fn name(&self) -> String {
        match self {
            Self::Local(path) => path.display().to_string(),
            Self::Remote(reference) => reference.clone(),
        }
    }

    /// Infers the metadata from the reference and the profile, if possible.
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
                let family = if name == CHART {
                    ChartFamily::detect_from_repository(repository, major(version))
                } else {
                    None
                };
                (name, version, family)
            }
            // Packaged charts are named like `rabbitmq-16.0.16.tgz`.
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

    /// The `REPO` in `REPO/CHART`.
    pub(crate) fn repository(&self) -> Option<&str> {
        match self {
            Self::Remote(reference) if !reference.contains("://") => {
                Some(reference.split_once('/')?.0)
            }
            _ => None,
        }
    }

    /// Whether this is a packaged chart, which only Helm can read.
    pub(crate) fn is_packed(&self) -> bool {
        matches!(self, Self::Local(path) if is_packed(&path.to_string_lossy()))
    }
}

/// Rounds down to `MAJOR.0.0`. Anything unparsable counts as the oldest version.
fn major(version: &str) -> Version {
    let number = version.strip_prefix('v').unwrap_or(version).split('.').next().unwrap_or_default();
    Version::first_of(number.parse().unwrap_or(0))
}

/// Whether this is an exact version. Helm treats `16`, `16.x`, `^16.0.0` and `>16` as ranges.
pub(crate) fn is_exact(version: &str) -> bool {
    semver::Version::parse(version.strip_prefix('v').unwrap_or(version)).is_ok()
}

/// Suggests a fix for common mistakes and typos in a reference.
fn advice(scheme: &str, text: &str) -> Option<String> {
    match scheme {
        "" | "oci" => {}
        "http" | "https" | "file" => {
            return Some("add the repository with `helm repo add` first".to_owned());
        }
        _ => return None,
    }
    if text.rsplit('/').next().is_some_and(|last| last.contains([':', '@'])) {
        return Some("put the version in `chart.version`".to_owned());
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

/// Whether `text` is a hostname with an optional port.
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
                "`bitnami/rabbitmq:16.0.16`; put the version in `chart.version`",
            ),
            ("oci://h/mq@sha256:00", "`oci://h/mq@sha256:00`; put the version in `chart.version`"),
            ("oci://host", "`oci://host`"),
            ("oci://host/", "`oci://host/`"),
            ("oci://ho st/mq", "`oci://ho st/mq`"),
            (
                "https://h/mq.tgz",
                "`https://h/mq.tgz`; add the repository with `helm repo add` first",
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
            "version 6 still uses the stable keys"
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
            "only Helm can read a packaged chart"
        );
        assert_eq!(infer(file("mq.tgz"), None, stable), None);
        assert_eq!(infer(file("mq"), None, stable), None);
    }
}
