//! The charts embedded in mqctl: the built-in chart and its RabbitMQ Cluster Operator variant.
//! mqctl extracts them for Helm, and exports them for users who want to maintain their own copy.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, OnceLock};

use anyhow::Result;
use include_dir::{Dir, File, include_dir};
use strum::VariantArray;

use super::default_values::{Contents, first_document};
use super::version::split_title;
use crate::error::{ErrorKind, Failure};
use crate::system::{digest, machine};
use crate::text::{Command, mqctl};

/// The StatefulSet annotation that holds a digest of the chart and values that mqctl last
/// installed.
pub const VALUES_DIGEST: &str = "mqctl/values";

/// Must match the version in Chart.yaml.
pub const BUILTIN_VERSION: &str = "1.1.0";

static BUILTIN: Dir<'static> = include_dir!("$CARGO_MANIFEST_DIR/src/chart/builtin");
static OPERATOR: Dir<'static> = include_dir!("$CARGO_MANIFEST_DIR/src/chart/operator");

/// Built-in chart files that the operator variant leaves out.
const NOT_FOR_OPERATOR: [&str; 5] = [
    "files/test.erl",
    "templates/serviceaccount.yaml",
    "templates/services.yaml",
    "templates/statefulset.yaml",
    "templates/test.yaml",
];

/// A chart embedded in mqctl. Both take the same values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, VariantArray)]
pub enum EmbeddedChart {
    /// Creates the StatefulSet and the Services itself.
    #[default]
    Builtin,
    /// Creates a RabbitmqCluster and leaves the rest to the operator.
    Operator,
}

impl EmbeddedChart {
    /// The value of `chart.ref` in a profile.
    pub const fn reference(self) -> &'static str {
        match self {
            Self::Builtin => "builtin",
            Self::Operator => "operator",
        }
    }

    /// The name in Chart.yaml, which mqctl uses to recognize releases and copies of the chart.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Builtin => "mqctl-rabbitmq",
            Self::Operator => "mqctl-rabbitmqcluster",
        }
    }

    /// The command that exports this chart to `charts/rabbitmq`.
    pub(crate) fn export_command(self) -> Command {
        let export = mqctl!["export", "chart", "charts/rabbitmq"].offline();
        match self {
            Self::Builtin => export,
            Self::Operator => export.args(["--operator"]),
        }
    }

    pub(crate) fn from_reference(reference: &str) -> Option<Self> {
        Self::VARIANTS.iter().copied().find(|chart| chart.reference() == reference)
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::VARIANTS.iter().copied().find(|chart| chart.name() == name)
    }

    /// Recognizes the chart from the title that Helm reports, such as `mqctl-rabbitmq-1.1.0`.
    pub(crate) fn from_title(title: &str) -> Option<Self> {
        Self::from_name(split_title(title)?.0)
    }

    /// The chart's files, sorted by path.
    fn files(self) -> Vec<&'static File<'static>> {
        let mut files = files_in(&BUILTIN);
        if self == Self::Operator {
            files.retain(|file| {
                let is_left_out =
                    NOT_FOR_OPERATOR.iter().any(|path| file.path() == Path::new(path));
                !is_left_out && !OPERATOR.contains(file.path())
            });
            files.extend(files_in(&OPERATOR));
        }
        files.sort_by_key(|file| file.path());
        files
    }

    /// The paths of the chart's files, sorted.
    pub fn paths(self) -> Vec<&'static Path> {
        self.files().into_iter().map(File::path).collect()
    }

    /// A 12-digit hex hash of the chart's files.
    pub fn digest(self) -> String {
        static DIGESTS: [OnceLock<String>; 2] = [OnceLock::new(), OnceLock::new()];

        let digest = DIGESTS[self as usize].get_or_init(|| {
            let files = self.files().into_iter();
            let pieces = files
                .flat_map(|file| [file.path().as_os_str().as_encoded_bytes(), file.contents()]);
            digest::sha256_prefix(pieces, 12)
        });
        digest.clone()
    }

    /// The chart's cache directory. The name includes the digest, so mqctl versions with different
    /// charts don't collide.
    pub(crate) fn cache_dir(self, cache: &Path) -> PathBuf {
        cache.join(format!("{}-{BUILTIN_VERSION}-{}", self.reference(), self.digest()))
    }
}

/// The built-in chart's values.yaml, with its comments.
pub(crate) fn builtin_values() -> &'static str {
    file_text("values.yaml")
}

/// The built-in chart's default values and schema.
pub(crate) fn builtin_contents() -> &'static Contents {
    static CONTENTS: LazyLock<Contents> = LazyLock::new(|| Contents {
        defaults: first_document(builtin_values()),
        schema: serde_json::from_str(file_text("values.schema.json")).unwrap_or_default(),
    });
    &CONTENTS
}

/// The environment variables that the built-in chart sets itself and therefore rejects in
/// `extraEnv`.
pub(crate) fn builtin_variables() -> impl Iterator<Item = &'static str> {
    file_text("templates/_checks.tpl")
        .split('"')
        .filter(|word| word.len() > 3 && word.chars().all(|c| c.is_ascii_uppercase() || c == '_'))
}

fn file_text(path: &str) -> &'static str {
    BUILTIN.get_file(path).and_then(File::contents_utf8).unwrap_or_default()
}

fn files_in(dir: &Dir<'static>) -> Vec<&'static File<'static>> {
    dir.files().chain(dir.dirs().flat_map(files_in)).collect()
}

/// Extracts the chart to `dir` for Helm. This is atomic, even if mqctl is killed. A directory with
/// different contents is replaced, because Helm would otherwise install them.
#[expect(
    clippy::disallowed_methods,
    reason = "I/O boundary: writes the chart for Helm; it contains no secrets"
)]
pub fn extract(chart: EmbeddedChart, dir: &Path) -> Result<()> {
    if is_extracted(chart, dir) {
        return Ok(());
    }
    if dir.symlink_metadata().is_ok() {
        fs_err::remove_dir_all(dir)?;
    }

    let temporary = extract_temporary(chart, dir)?;
    // If two mqctl processes race, the second rename fails because the directory already exists
    // with the same contents.
    match fs_err::rename(&temporary, dir) {
        Err(_) if is_extracted(chart, dir) => Ok(fs_err::remove_dir_all(&temporary)?),
        other => Ok(other?),
    }
}

/// Whether `dir` contains the chart's unmodified files and nothing else.
#[expect(
    clippy::disallowed_methods,
    reason = "I/O boundary: verifies the chart that Helm is about to read"
)]
fn is_extracted(chart: EmbeddedChart, dir: &Path) -> bool {
    fn count_files(dir: &Path) -> usize {
        let entries = fs_err::read_dir(dir).into_iter().flatten().filter_map(Result::ok);
        let paths = entries.map(|entry| entry.path());
        paths.map(|path| if path.is_dir() { count_files(&path) } else { 1 }).sum()
    }

    let files = chart.files();
    let are_unchanged = files.iter().all(|file| {
        fs_err::read(dir.join(file.path())).is_ok_and(|bytes| bytes == file.contents())
    });
    are_unchanged && count_files(dir) == files.len()
}

/// Writes the chart to a temporary directory next to `dir`, ready to be renamed into place.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: creates the staging directory")]
fn extract_temporary(chart: EmbeddedChart, dir: &Path) -> Result<PathBuf> {
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    let prefix = format!(".{name}.mqctl-new-");
    clear_leftovers(dir.parent().unwrap_or(Path::new("")), &prefix);

    let temporary = dir.with_file_name(format!("{prefix}{}", std::process::id()));
    for file in chart.files() {
        let path = temporary.join(file.path());
        fs_err::create_dir_all(path.parent().unwrap_or(&temporary))?;
        fs_err::write(path, file.contents())?;
    }
    Ok(temporary)
}

/// Deletes temporary directories left behind by killed mqctl processes.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: removes stale staging directories")]
fn clear_leftovers(parent: &Path, prefix: &str) {
    let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };

    for entry in fs_err::read_dir(parent).into_iter().flatten().filter_map(Result::ok) {
        let name = entry.file_name();
        let pid = name.to_str().and_then(|name| name.strip_prefix(prefix));
        if pid.is_some_and(machine::is_unused_pid) {
            fs_err::remove_dir_all(entry.path()).ok();
        }
    }
}

/// Checks that the chart can be exported to `dir`, which must be empty or not exist yet.
///
/// # Errors
/// Fails with exit code 64 if the path is a file, a non-empty directory, or has no name of its own,
/// such as `.`.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: checks that the directory is empty")]
pub fn require_empty(dir: &Path) -> Result<()> {
    let problem = match fs_err::read_dir(dir).map(|mut entries| entries.next()) {
        Ok(Some(_)) => "is not empty",
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => "is not a directory",
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
        // The export ends with a rename, which cannot create `.` or `..`.
        _ if dir.file_name().is_none() => "does not end in a directory name",
        _ => return Ok(()),
    };

    let text = format!("`{}` {problem}; nothing was written", dir.display());
    Err(Failure::new(ErrorKind::Usage, text).hint("specify a new directory").into())
}

/// Atomically writes the chart to a directory of the user's choice. Never overwrites a file,
/// because a rename can only replace an empty directory.
#[expect(
    clippy::disallowed_methods,
    reason = "I/O boundary: exports the chart; it contains no secrets"
)]
pub fn export(chart: EmbeddedChart, dir: &Path) -> Result<()> {
    require_empty(dir)?;

    let temporary = extract_temporary(chart, dir)?;
    if let Err(error) = fs_err::rename(&temporary, dir) {
        fs_err::remove_dir_all(&temporary).ok();
        return Err(error.into());
    }
    Ok(())
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests create their own fixtures")]
mod tests {
    use super::EmbeddedChart::Builtin;
    use super::*;

    #[test]
    fn version_matches_the_chart() {
        for (chart, dir) in EmbeddedChart::VARIANTS.iter().zip([&BUILTIN, &OPERATOR]) {
            let text = dir.get_file("Chart.yaml").unwrap().contents_utf8().unwrap();
            assert!(
                text.contains(&format!("\nname: {}\nversion: {BUILTIN_VERSION}\n", chart.name())),
                "{text}"
            );
        }
    }

    #[test]
    fn chart_rejects_each_variable_that_it_sets() {
        let refused: Vec<&str> = builtin_variables().collect();
        let env = file_text("templates/_pod.tpl")
            .split_once("define \"mqctl-rabbitmq.env\"")
            .unwrap()
            .1
            .split("define")
            .next()
            .unwrap();
        let set: Vec<&str> =
            env.split("- {name: ").skip(1).map(|entry| entry.split(',').next().unwrap()).collect();
        assert!(
            set.len() > 7 && set.iter().all(|name| refused.contains(name)),
            "{set:?} {refused:?}"
        );
    }

    #[test]
    fn extracts_the_complete_chart_once() {
        let cache = tempfile::tempdir().unwrap();
        let dir = Builtin.cache_dir(cache.path());
        extract(Builtin, &dir).unwrap();
        extract(Builtin, &dir).unwrap();
        assert!(dir.join("templates/statefulset.yaml").metadata().is_ok());
        assert_eq!(cache.path().read_dir().unwrap().count(), 1);
    }

    #[test]
    fn replaces_a_cached_chart_that_differs() {
        let cache = tempfile::tempdir().unwrap();
        let dir = Builtin.cache_dir(cache.path());
        extract(Builtin, &dir).unwrap();
        let file = dir.join("templates/statefulset.yaml");
        let own = fs_err::read(&file).unwrap();
        fs_err::write(&file, "kind: Evil\n").unwrap();
        extract(Builtin, &dir).unwrap();
        assert_eq!(fs_err::read(&file).unwrap(), own);
        let added = dir.join("templates/added.yaml");
        fs_err::write(&added, "kind: Evil\n").unwrap();
        extract(Builtin, &dir).unwrap();
        assert!(!added.exists());
    }

    #[test]
    fn removes_leftovers_of_a_killed_run_only() {
        let cache = tempfile::tempdir().unwrap();
        let dir = cache.path().join("mq");
        // 4194305 is above the highest possible PID, PID 1 is always running, and `mine` isn't a
        // PID.
        for name in [
            ".mq.mqctl-new-4194305",
            ".mq.mqctl-new-1",
            ".mq.mqctl-new-mine",
            ".other.mqctl-new-4194305",
        ] {
            fs_err::create_dir_all(cache.path().join(name).join("templates")).unwrap();
        }
        export(Builtin, &dir).unwrap();
        let names = cache
            .path()
            .read_dir()
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let mut left: Vec<String> = names.collect();
        left.sort();
        assert_eq!(
            left,
            [".mq.mqctl-new-1", ".mq.mqctl-new-mine", ".other.mqctl-new-4194305", "mq"]
        );
    }
}
