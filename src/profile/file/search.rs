//! Finds the file of a profile by its name.

use std::fmt;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::profile::errors::nearest;
use crate::system::units::ReleaseName;
use crate::system::yaml;
use crate::text::{Text, mqctl};

/// The folders in which mqctl searches for profiles, in this order.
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
    pub fn folders(&self) -> impl Iterator<Item = &Path> {
        let others = [&self.named, &self.user];
        std::iter::once(self.working.as_path())
            .chain(others.into_iter().flatten().map(PathBuf::as_path))
    }
}

/// Returns the folder `profiles` of the working directory, or else that of the nearest parent. The
/// search ends at the root of a Git repository.
///
/// A folder in a parent must have the same owner as `home`. Otherwise any user could put profiles
/// into /tmp/profiles, and receive the secrets files.
#[expect(clippy::disallowed_methods, reason = "the door through which profiles are found")]
pub(crate) fn nearest_folder(home: Option<&Path>) -> PathBuf {
    let here = PathBuf::from("profiles");
    let user = home.and_then(|home| home.metadata().ok()).map(|home| home.uid());
    let working = std::env::current_dir().unwrap_or_default();

    for parent in working.ancestors() {
        let folder = parent.join(&here);
        if folder.is_dir() {
            let is_own = [folder.symlink_metadata(), folder.metadata()]
                .into_iter()
                .all(|metadata| metadata.is_ok_and(|metadata| Some(metadata.uid()) == user));
            return if is_own && parent != working { folder } else { here };
        }
        if parent.join(".git").exists() {
            break;
        }
    }
    here
}

/// The error for a profile that does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProfileNotFound {
    pub name: String,
    /// The files in which mqctl searched for the profile.
    pub searched: Vec<PathBuf>,
    /// The names of the existing profiles, sorted.
    pub existing: Vec<String>,
}

impl std::error::Error for ProfileNotFound {}

impl fmt::Display for ProfileNotFound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no profile `{}`", yaml::sanitize(&self.name))?;
        if !self.searched.is_empty() {
            let searched: Vec<String> =
                self.searched.iter().map(|path| path.display().to_string()).collect();
            write!(f, "; looked for {}", searched.join(", "))?;
        }
        if !self.existing.is_empty() {
            write!(f, "\nexisting profiles: {}", self.existing.join(", "))?;
        }
        Ok(())
    }
}

impl ProfileNotFound {
    /// Suggests a similar name, the flag for a file, or the command that creates the profile.
    pub fn hint(&self) -> Option<Text> {
        if self.searched.is_empty() {
            return Some("to use a file, pass --profile PATH".into());
        }

        let names: Vec<&str> = self.existing.iter().map(String::as_str).collect();
        if let Some(name) = nearest(&self.name, &names) {
            return Some(format!("did you mean `{name}`?").into());
        }

        // `mqctl init` also uses the name for the release.
        if self.existing.is_empty() && self.name.parse::<ReleaseName>().is_ok() {
            return Some(mqctl!["init", self.name].into());
        }
        None
    }
}

/// Returns the file of the profile `name`, or the file `explicit` if it exists.
///
/// # Errors
/// No such file exists. The error lists the files that were looked for, and the existing profiles.
#[expect(clippy::disallowed_methods, reason = "the door through which profiles are found")]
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
        return Err(ProfileNotFound { name: name.to_owned(), searched, existing: Vec::new() });
    }

    let searched = candidates(name, search_path);
    if let Some(path) = searched.iter().find(|path| path.exists() && !path.is_dir()) {
        return Ok(path.clone());
    }

    let mut existing: Vec<String> = search_path.folders().flat_map(names_in).collect();
    existing.sort();
    existing.dedup();
    Err(ProfileNotFound { name: name.to_owned(), searched, existing })
}

/// Returns the possible files of the profile `name`. There are none if the name is a path or the
/// name of a file.
fn candidates(name: &str, search_path: &SearchPath) -> Vec<PathBuf> {
    let is_path = name.is_empty() || name.starts_with('.') || name.contains(['/', '\\', '\0']);
    let is_file = Path::new(name)
        .extension()
        .is_some_and(|ending| ending == "yaml" || ending == "yml" || ending == "secrets");
    if is_path || is_file {
        return Vec::new();
    }
    search_path.folders().map(|folder| folder.join(format!("{name}.yaml"))).collect()
}

/// A profile in one of the folders of the search path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProfileEntry {
    pub name: String,
    pub path: PathBuf,
}

/// Returns every profile in every folder, in the order of the search path. The first one of each
/// name hides the others.
pub fn list(search_path: &SearchPath) -> Vec<ProfileEntry> {
    let mut listed: Vec<ProfileEntry> = Vec::new();
    for folder in search_path.folders() {
        let mut names = names_in(folder);
        names.sort();
        for name in names {
            let path = folder.join(format!("{name}.yaml"));
            if !listed.iter().any(|other| other.name == name) {
                listed.push(ProfileEntry { name, path });
            }
        }
    }
    listed
}

/// A file with the same profile name in another folder of the search path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Namesake {
    /// mqctl uses the other file instead of this one.
    ShadowedBy(PathBuf),
    /// mqctl does not use the other file as long as this one exists.
    Shadows(PathBuf),
}

/// Returns another file of the profile `name` that mqctl uses instead of this file, or that it does
/// not use because of this file. This file need not exist yet.
#[expect(clippy::disallowed_methods, reason = "the door through which profiles are found")]
pub fn namesake(name: &str, path: &Path, search_path: &SearchPath) -> Option<Namesake> {
    let own_file = std::path::absolute(path).ok();
    let is_own = |file: &PathBuf| std::path::absolute(file).ok() == own_file;

    let files = candidates(name, search_path);
    let other = files.iter().position(|file| file.is_file() && !is_own(file))?;
    if files[..other].iter().any(is_own) {
        Some(Namesake::Shadows(files[other].clone()))
    } else {
        Some(Namesake::ShadowedBy(files[other].clone()))
    }
}

/// Returns the names of the profiles in a folder. A folder that cannot be read counts as empty.
/// A file that begins with `_` is only a base for others.
#[expect(clippy::disallowed_methods, reason = "the door through which profiles are found")]
fn names_in(folder: &Path) -> Vec<String> {
    let Ok(entries) = fs_err::read_dir(folder) else { return Vec::new() };

    let mut names = Vec::new();
    for entry in entries.flatten() {
        let file = entry.file_name();
        let Some(name) = file.to_str().and_then(|file| file.strip_suffix(".yaml")) else {
            continue;
        };

        // Messages list these names, so a line break in one would begin a line of its own.
        let is_profile = !name.is_empty() && !name.starts_with('_') && !name.ends_with(".secrets");
        if is_profile && !name.contains(char::is_control) {
            names.push(name.to_owned());
        }
    }
    names
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests write the files that are looked for")]
mod tests {
    use super::*;

    fn write(folder: &Path, file: &str, content: impl AsRef<[u8]>) -> PathBuf {
        fs_err::create_dir_all(folder).unwrap();
        let path = folder.join(file);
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
    fn uses_the_first_matching_folder() {
        let root = tempfile::tempdir().unwrap();
        let search_path = search_path(root.path());
        for folder in ["c", "b", "a"] {
            let path = write(&root.path().join(folder), "prodmq.yaml", SMALLEST);
            assert_eq!(find("prodmq", None, &search_path), Ok(path));
        }
    }

    #[test]
    fn finds_another_profile_of_the_same_name() {
        let root = tempfile::tempdir().unwrap();
        let mut search_path = search_path(root.path());
        let file = |folder: &str| root.path().join(folder).join("prodmq.yaml");
        let seen =
            |folder, search_path: &SearchPath| namesake("prodmq", &file(folder), search_path);
        assert_eq!(seen("a", &search_path), None);
        write(&root.path().join("b"), "prodmq.yaml", SMALLEST);
        assert_eq!(seen("a", &search_path), Some(Namesake::Shadows(file("b"))));
        assert_eq!(seen("b", &search_path), None, "it is no namesake of its own");
        for folder in ["c", "elsewhere"] {
            assert_eq!(
                seen(folder, &search_path),
                Some(Namesake::ShadowedBy(file("b"))),
                "{folder}"
            );
        }
        search_path.user = search_path.named.clone();
        assert_eq!(seen("b", &search_path), None, "one folder that is two of the places");
    }

    #[test]
    fn profile_names_are_no_paths_or_secrets_files() {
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
