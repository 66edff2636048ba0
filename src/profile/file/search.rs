//! Finds a profile by name.

use std::fmt;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::profile::errors::nearest;
use crate::system::dns_names::ReleaseName;
use crate::system::{input_file, yaml};
use crate::text::{Command, Text, mqctl};

/// The directories to search for profiles, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchPath {
    /// `profiles` in the working directory, or in one of its parents.
    pub working: PathBuf,
    /// `$MQCTL_PROFILES`.
    pub named: Option<PathBuf>,
    /// `$XDG_CONFIG_HOME/mqctl/profiles` or `~/.config/mqctl/profiles`.
    pub user: Option<PathBuf>,
}

impl SearchPath {
    pub fn dirs(&self) -> impl Iterator<Item = &Path> {
        let others = [&self.named, &self.user];
        std::iter::once(self.working.as_path())
            .chain(others.into_iter().flatten().map(PathBuf::as_path))
    }
}

/// Returns the `profiles` directory in the working directory or its nearest ancestor that has one.
/// The search stops at the root of a Git repository.
///
/// A directory found in an ancestor must have the same owner as `home`. Otherwise any user could
/// plant profiles in /tmp/profiles and collect the secrets files.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: searches for profiles")]
pub(crate) fn nearest_dir(home: Option<&Path>) -> PathBuf {
    let here = PathBuf::from("profiles");
    let user = home.and_then(|home| home.metadata().ok()).map(|home| home.uid());
    let working = std::env::current_dir().unwrap_or_default();

    for parent in working.ancestors() {
        let dir = parent.join(&here);
        if dir.is_dir() {
            let is_own = [dir.symlink_metadata(), dir.metadata()]
                .into_iter()
                .all(|metadata| metadata.is_ok_and(|metadata| Some(metadata.uid()) == user));
            return if is_own && parent != working { dir } else { here };
        }
        if parent.join(".git").exists() {
            break;
        }
    }
    here
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProfileNotFound {
    pub name: String,
    /// The paths that were tried.
    pub searched: Vec<PathBuf>,
    /// The names of the existing profiles, sorted.
    pub existing: Vec<String>,
    /// A file that would be the profile if it ended in `.yaml`.
    pub misnamed: Option<PathBuf>,
}

impl std::error::Error for ProfileNotFound {}

impl fmt::Display for ProfileNotFound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no profile named `{}`", yaml::sanitize(&self.name))?;
        if let Some(file) = &self.misnamed {
            return write!(f, "; mqctl doesn't read {}, because it ends in `.yml`", file.display());
        }
        if !self.searched.is_empty() {
            let searched: Vec<String> =
                self.searched.iter().map(|path| path.display().to_string()).collect();
            write!(f, "; looked for {}", searched.join(", "))?;
        }
        if !self.existing.is_empty() {
            write!(f, "\navailable profiles: {}", self.existing.join(", "))?;
        }
        Ok(())
    }
}

impl ProfileNotFound {
    /// Suggests a similar name, `--profile`, or the command that creates the profile.
    pub fn hint(&self) -> Option<Text> {
        if let Some(file) = &self.misnamed {
            return Some(Command::new(["mv"]).path(file).path(&file.with_extension("yaml")).into());
        }
        if self.searched.is_empty() {
            return Some("to use a file, pass --profile PATH".into());
        }

        let names: Vec<&str> = self.existing.iter().map(String::as_str).collect();
        if let Some(name) = nearest(&self.name, &names) {
            return Some(format!("did you mean `{name}`?").into());
        }

        // `mqctl init` also uses it as the release name.
        if self.existing.is_empty() && self.name.parse::<ReleaseName>().is_ok() {
            return Some(mqctl!["init", self.name].into());
        }
        None
    }
}

/// Returns `explicit` if given, and otherwise the path of the profile called `name`.
///
/// # Errors
/// Fails if the file doesn't exist. The error lists the paths tried and the available profiles.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: searches for profiles")]
pub fn find(
    name: &str,
    explicit: Option<&Path>,
    search_path: &SearchPath,
) -> Result<PathBuf, ProfileNotFound> {
    if let Some(path) = explicit {
        if path.exists() {
            return Ok(path.to_owned());
        }
        let searched = vec![path.to_owned()];
        return Err(ProfileNotFound {
            name: name.to_owned(),
            searched,
            existing: Vec::new(),
            misnamed: None,
        });
    }

    let searched = candidates(name, search_path);
    if let Some(path) = searched.iter().find(|path| path.exists() && !path.is_dir()) {
        return Ok(path.clone());
    }

    let mut existing: Vec<String> = search_path.dirs().flat_map(names_in).collect();
    existing.sort();
    existing.dedup();
    let misnamed = searched.iter().find_map(|path| input_file::misnamed(path));
    Err(ProfileNotFound { name: name.to_owned(), searched, existing, misnamed })
}

/// Returns the paths to try for `name`, or none if it looks like a path or a file name.
fn candidates(name: &str, search_path: &SearchPath) -> Vec<PathBuf> {
    let is_path = name.is_empty() || name.starts_with('.') || name.contains(['/', '\\', '\0']);
    let is_file = Path::new(name).extension().is_some_and(|extension| {
        extension == "yaml" || extension == "yml" || extension == "secrets"
    });
    if is_path || is_file {
        return Vec::new();
    }
    search_path.dirs().map(|dir| dir.join(format!("{name}.yaml"))).collect()
}

/// A profile on the search path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProfileEntry {
    pub name: String,
    pub path: PathBuf,
}

/// Returns all profiles in search order. The first with a given name shadows the rest.
pub fn list(search_path: &SearchPath) -> Vec<ProfileEntry> {
    let mut listed: Vec<ProfileEntry> = Vec::new();
    for dir in search_path.dirs() {
        let mut names = names_in(dir);
        names.sort();
        for name in names {
            let path = dir.join(format!("{name}.yaml"));
            if !listed.iter().any(|other| other.name == name) {
                listed.push(ProfileEntry { name, path });
            }
        }
    }
    listed
}

/// A profile with the same name elsewhere on the search path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameClash {
    /// mqctl uses the other file instead of this one.
    ShadowedBy(PathBuf),
    /// mqctl ignores the other file as long as this one exists.
    Shadows(PathBuf),
}

/// Returns another profile called `name` that shadows `path` or is shadowed by it. `path` doesn't
/// have to exist yet.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: searches for profiles")]
pub fn name_clash(name: &str, path: &Path, search_path: &SearchPath) -> Option<NameClash> {
    let own_file = std::path::absolute(path).ok();
    let is_own = |file: &PathBuf| std::path::absolute(file).ok() == own_file;

    let files = candidates(name, search_path);
    let other = files.iter().position(|file| file.is_file() && !is_own(file))?;
    if files[..other].iter().any(is_own) {
        Some(NameClash::Shadows(files[other].clone()))
    } else {
        Some(NameClash::ShadowedBy(files[other].clone()))
    }
}

/// Returns the profile names in a directory, treating an unreadable one as empty. Files starting
/// with `_` are only bases for other profiles.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: searches for profiles")]
fn names_in(dir: &Path) -> Vec<String> {
    let Ok(entries) = fs_err::read_dir(dir) else { return Vec::new() };

    let mut names = Vec::new();
    for entry in entries.flatten() {
        let file = entry.file_name();
        let Some(name) = file.to_str().and_then(|file| file.strip_suffix(".yaml")) else {
            continue;
        };

        // These names appear in messages, where a newline could forge a line of output.
        let is_profile = !name.is_empty() && !name.starts_with('_') && !name.ends_with(".secrets");
        if is_profile && !name.contains(char::is_control) {
            names.push(name.to_owned());
        }
    }
    names
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests write their own input files")]
mod tests {
    use super::*;

    fn write(dir: &Path, file: &str, content: impl AsRef<[u8]>) -> PathBuf {
        fs_err::create_dir_all(dir).unwrap();
        let path = dir.join(file);
        fs_err::write(&path, content).unwrap();
        path
    }

    fn search_path(root: &Path) -> SearchPath {
        SearchPath {
            working: root.join("a"),
            named: Some(root.join("b")),
            user: Some(root.join("c")),
        }
    }

    const SMALLEST: &str = "format: 1\nnamespace: rabbitmq\n";

    #[test]
    fn uses_the_first_matching_directory() {
        let root = tempfile::tempdir().unwrap();
        let search_path = search_path(root.path());
        for dir in ["c", "b", "a"] {
            let path = write(&root.path().join(dir), "prodmq.yaml", SMALLEST);
            assert_eq!(find("prodmq", None, &search_path), Ok(path));
        }
    }

    #[test]
    fn finds_another_profile_of_the_same_name() {
        let root = tempfile::tempdir().unwrap();
        let mut search_path = search_path(root.path());
        let file = |dir: &str| root.path().join(dir).join("prodmq.yaml");
        let seen = |dir, search_path: &SearchPath| name_clash("prodmq", &file(dir), search_path);
        assert_eq!(seen("a", &search_path), None);
        write(&root.path().join("b"), "prodmq.yaml", SMALLEST);
        assert_eq!(seen("a", &search_path), Some(NameClash::Shadows(file("b"))));
        assert_eq!(seen("b", &search_path), None, "a file doesn't clash with itself");
        for dir in ["c", "elsewhere"] {
            assert_eq!(seen(dir, &search_path), Some(NameClash::ShadowedBy(file("b"))), "{dir}");
        }
        search_path.user = search_path.named.clone();
        assert_eq!(seen("b", &search_path), None, "the same directory is listed twice");
    }

    #[test]
    fn rejects_paths_and_secrets_files_as_names() {
        let root = tempfile::tempdir().unwrap();
        let search_path = search_path(root.path());
        write(&root.path().join("a"), "prodmq.secrets.yaml", "");
        for name in
            ["", "profiles/prodmq", "../prodmq", "prodmq.yaml", ".", "prodmq.secrets", "a\\b"]
        {
            let error = find(name, None, &search_path).unwrap_err();
            assert_eq!(error.searched, Vec::<PathBuf>::new(), "{name}");
            assert!(error.hint().unwrap().to_string().contains("--profile"));
        }
    }
}
