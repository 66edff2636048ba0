//! The charts inside mqctl: the built-in chart, and its variant for the RabbitMQ Cluster Operator.
//! mqctl extracts them for Helm, and exports them for users who want a chart of their own.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, OnceLock};

use anyhow::Result;
use include_dir::{Dir, File, include_dir};
use strum::VariantArray;

use super::default_values::Contents;
use super::external::{first_document, split_title};
use crate::error::{ErrorKind, Failure};
use crate::system::digest;
use crate::text::{Command, mqctl};

/// The annotation of the StatefulSet with a digest of the chart and the values that mqctl installed
/// last.
pub const VALUES_DIGEST: &str = "mqctl/values";

/// Version of the built-in chart, as in its Chart.yaml.
pub const BUILTIN_VERSION: &str = "1.1.0";

static BUILTIN: Dir<'static> = include_dir!("$CARGO_MANIFEST_DIR/src/chart/builtin");
static OPERATOR: Dir<'static> = include_dir!("$CARGO_MANIFEST_DIR/src/chart/operator");

/// The files of the built-in chart that the variant for the operator lacks.
const NOT_FOR_OPERATOR: [&str; 5] = [
    "files/test.erl",
    "templates/serviceaccount.yaml",
    "templates/services.yaml",
    "templates/statefulset.yaml",
    "templates/test.yaml",
];

/// A chart inside mqctl. Both have the same values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, VariantArray)]
pub enum EmbeddedChart {
    /// Creates the StatefulSet and the Services itself.
    #[default]
    Builtin,
    /// Creates a RabbitmqCluster, from which the operator creates them.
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

    /// The name in Chart.yaml, by which mqctl recognizes a release or a copy of the chart.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Builtin => "mqctl-rabbitmq",
            Self::Operator => "mqctl-rabbitmqcluster",
        }
    }

    /// The command that writes this chart to the folder `charts/rabbitmq`.
    pub(crate) fn export_command(self) -> Command {
        let export = mqctl!["chart", "export", "charts/rabbitmq"].offline();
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

    /// Recognizes the chart by a title as Helm reports it, such as `mqctl-rabbitmq-1.1.0`.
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

    /// The first twelve hexadecimal digits of a hash of the chart's files.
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

    /// The chart's folder in the cache. Its name contains the digest, so that mqctl versions with
    /// different charts do not share it.
    pub(crate) fn cache_dir(self, cache: &Path) -> PathBuf {
        cache.join(format!("{}-{BUILTIN_VERSION}-{}", self.reference(), self.digest()))
    }
}

/// The built-in chart's values.yaml, with its comments.
pub(crate) fn builtin_values() -> &'static str {
    file_text("values.yaml")
}

/// The built-in chart's default values, and the schema for its values.
pub(crate) fn builtin_contents() -> &'static Contents {
    static CONTENTS: LazyLock<Contents> = LazyLock::new(|| Contents {
        defaults: first_document(builtin_values()),
        schema: serde_json::from_str(file_text("values.schema.json")).unwrap_or_default(),
    });
    &CONTENTS
}

/// The environment variables that the built-in chart refuses under `extraEnv`, because it sets them
/// itself.
pub(crate) fn builtin_variables() -> impl Iterator<Item = &'static str> {
    file_text("templates/_checks.tpl")
        .split('"')
        .filter(|word| word.len() > 3 && word.chars().all(|c| c.is_ascii_uppercase() || c == '_'))
}

fn file_text(path: &str) -> &'static str {
    BUILTIN.get_file(path).and_then(File::contents_utf8).unwrap_or_default()
}

fn files_in(folder: &Dir<'static>) -> Vec<&'static File<'static>> {
    folder.files().chain(folder.dirs().flat_map(files_in)).collect()
}

/// Writes the chart to this folder, for Helm. The folder is complete or missing, even if mqctl is
/// killed. A folder with different files is replaced, because Helm would install them.
#[expect(
    clippy::disallowed_methods,
    reason = "door: writes the chart, which holds no secret, for helm to read"
)]
pub fn extract(chart: EmbeddedChart, folder: &Path) -> Result<()> {
    if is_extracted(chart, folder) {
        return Ok(());
    }
    if folder.symlink_metadata().is_ok() {
        fs_err::remove_dir_all(folder)?;
    }

    let temporary = extract_temporary(chart, folder)?;
    // If two mqctl processes do this at once, the second rename fails: the folder exists, with the
    // same content.
    match fs_err::rename(&temporary, folder) {
        Err(_) if is_extracted(chart, folder) => Ok(fs_err::remove_dir_all(&temporary)?),
        other => Ok(other?),
    }
}

/// Whether the folder contains exactly the files of the chart, unchanged.
#[expect(
    clippy::disallowed_methods,
    reason = "door: compares the chart that helm is about to read"
)]
fn is_extracted(chart: EmbeddedChart, folder: &Path) -> bool {
    fn count_files(folder: &Path) -> usize {
        let entries = fs_err::read_dir(folder).into_iter().flatten().filter_map(Result::ok);
        let paths = entries.map(|entry| entry.path());
        paths.map(|path| if path.is_dir() { count_files(&path) } else { 1 }).sum()
    }

    let files = chart.files();
    let are_unchanged = files.iter().all(|file| {
        fs_err::read(folder.join(file.path())).is_ok_and(|bytes| bytes == file.contents())
    });
    are_unchanged && count_files(folder) == files.len()
}

/// Writes the complete chart to a temporary folder next to `folder`. The caller only has to rename
/// it.
#[expect(clippy::disallowed_methods, reason = "door: makes the folder that becomes the chart")]
fn extract_temporary(chart: EmbeddedChart, folder: &Path) -> Result<PathBuf> {
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let prefix = format!(".{name}.mqctl-new-");
    clear_leftovers(folder.parent().unwrap_or(Path::new("")), &prefix);

    let temporary = folder.with_file_name(format!("{prefix}{}", std::process::id()));
    for file in chart.files() {
        let path = temporary.join(file.path());
        fs_err::create_dir_all(path.parent().unwrap_or(&temporary))?;
        fs_err::write(path, file.contents())?;
    }
    Ok(temporary)
}

/// Deletes the temporary folders of mqctl processes that were killed, and keeps those of running
/// processes. Without /proc nothing is deleted, because mqctl cannot find out which processes run.
#[expect(clippy::disallowed_methods, reason = "door: clears away what became no chart")]
fn clear_leftovers(parent: &Path, prefix: &str) {
    let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
    let processes = Path::new("/proc");
    if !processes.join("self").exists() {
        return;
    }

    for entry in fs_err::read_dir(parent).into_iter().flatten().filter_map(Result::ok) {
        let name = entry.file_name();
        let process = name.to_str().and_then(|name| name.strip_prefix(prefix)?.parse::<u32>().ok());
        if process.is_some_and(|process| !processes.join(process.to_string()).exists()) {
            fs_err::remove_dir_all(entry.path()).ok();
        }
    }
}

/// Checks that the chart can be exported to this folder, which must be missing or empty.
///
/// # Errors
/// The path is a file, a folder with content, or a folder without a name such as `.`; exit 64.
#[expect(clippy::disallowed_methods, reason = "door: looks whether the folder is empty")]
pub fn require_empty(folder: &Path) -> Result<()> {
    let problem = match fs_err::read_dir(folder).map(|mut entries| entries.next()) {
        Ok(Some(_)) => "is not empty",
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => "is not a folder",
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
        // The export ends with a rename, which cannot create `.` or `..`.
        _ if folder.file_name().is_none() => "has no name",
        _ => return Ok(()),
    };

    let text = format!("`{}` {problem}; nothing was written", folder.display());
    Err(Failure::new(ErrorKind::Usage, text).hint("name a new folder").into())
}

/// Writes the chart to a folder that the user names. The folder is complete or missing. No existing
/// file is overwritten: the operating system lets a rename replace only an empty folder.
#[expect(
    clippy::disallowed_methods,
    reason = "door: writes the chart, which holds no secret, for its new owner"
)]
pub fn export(chart: EmbeddedChart, folder: &Path) -> Result<()> {
    require_empty(folder)?;

    let temporary = extract_temporary(chart, folder)?;
    if let Err(error) = fs_err::rename(&temporary, folder) {
        fs_err::remove_dir_all(&temporary).ok();
        return Err(error.into());
    }
    Ok(())
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests make the files that are looked at")]
mod tests {
    use super::EmbeddedChart::Builtin;
    use super::*;

    #[test]
    fn version_matches_the_chart() {
        for (chart, folder) in EmbeddedChart::VARIANTS.iter().zip([&BUILTIN, &OPERATOR]) {
            let text = folder.get_file("Chart.yaml").unwrap().contents_utf8().unwrap();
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
        let folder = Builtin.cache_dir(cache.path());
        extract(Builtin, &folder).unwrap();
        extract(Builtin, &folder).unwrap();
        assert!(folder.join("templates/statefulset.yaml").metadata().is_ok());
        assert_eq!(cache.path().read_dir().unwrap().count(), 1);
    }

    #[test]
    fn replaces_a_cached_chart_that_differs() {
        let cache = tempfile::tempdir().unwrap();
        let folder = Builtin.cache_dir(cache.path());
        extract(Builtin, &folder).unwrap();
        let file = folder.join("templates/statefulset.yaml");
        let own = fs_err::read(&file).unwrap();
        fs_err::write(&file, "kind: Evil\n").unwrap();
        extract(Builtin, &folder).unwrap();
        assert_eq!(fs_err::read(&file).unwrap(), own);
        let added = folder.join("templates/added.yaml");
        fs_err::write(&added, "kind: Evil\n").unwrap();
        extract(Builtin, &folder).unwrap();
        assert!(!added.exists());
    }

    #[test]
    fn removes_leftovers_of_a_killed_run_only() {
        let cache = tempfile::tempdir().unwrap();
        let folder = cache.path().join("mq");
        // 4194305 exceeds the highest process number, process 1 always runs, and `mine` is not a
        // process number.
        for name in [
            ".mq.mqctl-new-4194305",
            ".mq.mqctl-new-1",
            ".mq.mqctl-new-mine",
            ".other.mqctl-new-4194305",
        ] {
            fs_err::create_dir_all(cache.path().join(name).join("templates")).unwrap();
        }
        export(Builtin, &folder).unwrap();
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
