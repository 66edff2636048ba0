//! External charts: their metadata, and the values that mqctl sets or rejects.

use std::io;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::default_values::{Contents, first_document};
use super::embedded::EmbeddedChart;
use super::exported::dir_digest;
use super::families::table::ForceBoot;
use super::families::{ChartFamily, ProfileField};
use super::reference::ChartLocation;
use super::version::Version;
use crate::helm::ChartSource;
use crate::system::input_file::{self, Kind};
use crate::text::printable::one_line;

/// An external chart referenced by a profile, with its metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalChart {
    pub location: ChartLocation,
    pub name: String,
    pub version: String,
    pub family: ChartFamily,
    /// Helm's error, if the command needed the chart's metadata but Helm couldn't read it.
    pub metadata_error: Option<String>,
    pub contents: Contents,
}

impl ExternalChart {
    /// Falls back to the family's defaults if mqctl hasn't read the chart's own.
    pub(crate) fn with_usual_defaults(mut self) -> Self {
        if self.contents.defaults.is_null() {
            let table = self.family.table();
            self.contents.defaults = (table.defaults)(table.paths(self.parsed_version()).volume);
        }
        self
    }

    /// The chart, as passed to Helm.
    pub(crate) fn source(&self) -> ChartSource {
        ChartSource {
            reference: self.location.name(),
            version: self.location.is_remote().then(|| self.version.clone()),
        }
    }

    /// `NAME-VERSION`, as shown by `helm list`.
    pub(crate) fn title(&self) -> String {
        format!("{}-{}", self.name, self.version)
    }

    /// The version to look up in the family's table. The fallback doesn't matter, because a profile
    /// with an unparsable chart version is rejected.
    pub(crate) fn parsed_version(&self) -> Version {
        Version::parse(&self.version).unwrap_or(Version::LAST)
    }

    /// The paths of the values that mqctl sets from the profile, and what goes in each.
    pub(crate) fn profile_values(&self) -> Vec<(Vec<&str>, ProfileField)> {
        let values = self.family.table().values(self.parsed_version());
        values.map(|(path, field)| (path.to_vec(), field)).collect()
    }

    /// The paths that aren't allowed in the profile's `values:`, and why.
    pub(crate) fn reserved_values(&self) -> Vec<(Vec<&str>, String)> {
        let refused = self.family.table().refused(self.parsed_version());
        refused.map(|(path, why)| (path.to_vec(), why)).collect()
    }

    /// The path of the value that force-boots a broker with existing data on every start. If the
    /// chart has no usable one, returns a clause that explains why.
    pub(crate) fn force_boot(&self) -> Result<Vec<&str>, String> {
        match self.family.table().force_boot {
            ForceBoot::Key(key) => Ok(key.to_vec()),
            ForceBoot::Useless(why) => Err(format!("the `{}` chart {why}", self.family.as_str())),
        }
    }
}

/// Chart metadata, read from the chart's files or inferred from its reference.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChartMetadata {
    pub name: String,
    pub version: String,
    pub dialect: Option<ChartFamily>,
    /// Helm's error, if the metadata had to be inferred from the reference.
    pub metadata_error: Option<String>,
    /// The digest of the files, if this is an exported copy of the built-in chart.
    pub exported_digest: Option<String>,
    pub contents: Contents,
}

impl ChartMetadata {
    /// Builds the metadata from Chart.yaml and the values files.
    pub(crate) fn read(chart_yaml: &Value, contents: Contents) -> Result<Self, String> {
        let text =
            |key: &str| chart_yaml[key].as_str().filter(|text| !text.is_empty()).map(str::to_owned);
        let (Some(name), Some(version)) = (text("name"), text("version")) else {
            return Err("its Chart.yaml is missing `name` or `version`".to_owned());
        };

        Ok(Self {
            name,
            version,
            dialect: ChartFamily::detect_from_chart(chart_yaml, &contents.defaults),
            metadata_error: None,
            exported_digest: None,
            contents,
        })
    }
}

/// Reads the metadata of a chart directory.
///
/// # Errors
/// Returns the reason if the directory doesn't contain a readable chart, or has a link that leaves it.
pub fn describe(path: &Path) -> Result<ChartMetadata, String> {
    // Helm follows links, so a template could print any file, or the process's environment.
    if input_file::read_start(&path.join("Chart.yaml"), 1).is_ok()
        && let Some(link) = link_to_outside(path, path)
    {
        let link = one_line(&link.to_string_lossy());
        return Err(format!("`{link}` is a link that leaves the chart; replace it with a copy"));
    }

    let chart_yaml = read_yaml(&path.join("Chart.yaml")).map_err(|error| {
        format!("no chart found: {}", input_file::named(&path.join("Chart.yaml"), &error))
    })?;
    let contents = Contents {
        defaults: read_optional_yaml(&path.join("values.yaml"))?,
        schema: read_optional_yaml(&path.join("values.schema.json"))?,
    };

    let mut metadata = ChartMetadata::read(&chart_yaml, contents)?;
    if EmbeddedChart::from_name(&metadata.name).is_some() {
        metadata.exported_digest = Some(dir_digest(path).map_err(|error| error.to_string())?);
    }
    Ok(metadata)
}

/// Searches `dir` for a link whose target isn't inside `chart`.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: looks at the chart's files")]
fn link_to_outside(chart: &Path, dir: &Path) -> Option<PathBuf> {
    fs_err::read_dir(dir).ok()?.flatten().find_map(|entry| {
        let (path, kind) = (entry.path(), entry.file_type().ok()?);
        if !kind.is_symlink() {
            return if kind.is_dir() { link_to_outside(chart, &path) } else { None };
        }

        // A target that's missing now may exist for Helm, like one of its file descriptors.
        let ends = path.canonicalize().ok().zip(chart.canonicalize().ok());
        ends.is_none_or(|(target, chart)| !target.starts_with(chart)).then_some(path)
    })
}

fn read_yaml(file: &Path) -> io::Result<Value> {
    Ok(first_document(&input_file::read_text(file, Kind::Settings)?))
}

/// Null if the file is missing.
fn read_optional_yaml(file: &Path) -> Result<Value, String> {
    match read_yaml(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Value::Null),
        content => content.map_err(|error| input_file::named(file, &error).to_string()),
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests create their own fixtures")]
mod tests {
    use super::*;

    #[test]
    fn reads_name_version_and_family_of_a_chart_directory() {
        let dir = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| fs_err::write(dir.path().join(file), text).unwrap();
        assert!(describe(dir.path()).unwrap_err().starts_with("no chart found: "));
        write("Chart.yaml", "apiVersion: v1\nname: rabbitmq\n");
        assert_eq!(
            describe(dir.path()).unwrap_err(),
            "its Chart.yaml is missing `name` or `version`"
        );
        write("Chart.yaml", "apiVersion: v1\nname: rabbitmq\nversion: 6.18.2\n");
        let described = || {
            let described = describe(dir.path()).unwrap();
            (described.name, described.version, described.dialect)
        };
        let rabbitmq = |dialect| ("rabbitmq".to_owned(), "6.18.2".to_owned(), dialect);
        assert_eq!(described(), rabbitmq(None), "the family is unknown without values");
        write("values.yaml", "replicas: 1\nrabbitmq:\n  username: user\n");
        assert_eq!(described(), rabbitmq(Some(ChartFamily::Stable)));
    }
}
