//! Finds and reads the file of a profile. This is one of the few modules that access the file system.

use std::fmt;
use std::path::{Path, PathBuf};

use zeroize::Zeroizing;

use super::errors::nearest;
use super::{ChartLookupFn, Diagnostic, InvalidProfile, Profile, read, read_with};
use crate::chart::lookup::lookup_offline;
use crate::error::Failure;
use crate::tools::units::ReleaseName;
use crate::tools::{input_file, yaml};

/// The folders in which mqctl searches for profiles, in this order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchPath {
    /// `profiles`, relative to the working directory.
    pub working: PathBuf,
    /// `$MQCTL_PROFILES`.
    pub named: Option<PathBuf>,
    /// `$XDG_CONFIG_HOME/mqctl/profiles` or `~/.config/mqctl/profiles`.
    pub user: Option<PathBuf>,
}

impl SearchPath {
    pub fn folders(&self) -> impl Iterator<Item = &Path> {
        let others = [&self.named, &self.user];
        std::iter::once(self.working.as_path()).chain(others.into_iter().flatten().map(PathBuf::as_path))
    }
}

/// The error for a profile that does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProfileNotFound {
    pub name: String,
    /// The files in which mqctl searched for the profile.
    pub searched: Vec<PathBuf>,
    /// The names of the existing profiles, sorted.
    pub found: Vec<String>,
}

impl std::error::Error for ProfileNotFound {}

impl fmt::Display for ProfileNotFound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no profile `{}`", yaml::sanitize(&self.name))?;
        if !self.searched.is_empty() {
            let searched: Vec<String> = self.searched.iter().map(|path| path.display().to_string()).collect();
            write!(f, "; looked for {}", searched.join(", "))?;
        }
        if !self.found.is_empty() {
            write!(f, "\nexisting profiles: {}", self.found.join(", "))?;
        }
        Ok(())
    }
}

impl ProfileNotFound {
    /// Suggests a similar name, the flag for a file, or the command that creates the profile.
    pub fn hint(&self) -> Option<String> {
        if self.searched.is_empty() {
            return Some("to use a file, pass --profile PATH".to_owned());
        }
        let names: Vec<&str> = self.found.iter().map(String::as_str).collect();
        if let Some(name) = nearest(&self.name, &names) {
            return Some(format!("did you mean `{name}`?"));
        }
        // `mqctl init` also uses the name for the release.
        let is_valid = self.found.is_empty() && self.name.parse::<ReleaseName>().is_ok();
        is_valid.then(|| format!("mqctl init {}", self.name))
    }
}

/// Returns the file of the profile `name`, or the file `explicit` if it exists.
///
/// # Errors
/// No such file exists. The error lists the files that were looked for, and the existing profiles.
#[expect(clippy::disallowed_methods, reason = "the door through which profiles are found")]
pub fn find(name: &str, explicit: Option<&Path>, search_path: &SearchPath) -> Result<PathBuf, ProfileNotFound> {
    if let Some(path) = explicit {
        let not_found =
            || ProfileNotFound { name: name.to_owned(), searched: vec![path.to_owned()], found: Vec::new() };
        return if path.exists() { Ok(path.to_owned()) } else { Err(not_found()) };
    }
    let searched = candidates(name, search_path);
    match searched.iter().find(|path| path.exists() && !path.is_dir()) {
        Some(path) => Ok(path.clone()),
        None => Err(ProfileNotFound { name: name.to_owned(), searched, found: names(search_path) }),
    }
}

/// Returns the possible files of the profile `name`. There are none if the name is a path or the name of a file.
fn candidates(name: &str, search_path: &SearchPath) -> Vec<PathBuf> {
    let is_path = name.is_empty() || name.starts_with('.') || name.contains(['/', '\\', '\0']);
    let ending = Path::new(name).extension();
    let is_file = ending.is_some_and(|ending| ending == "yaml" || ending == "yml" || ending == "secrets");
    if is_path || is_file {
        return Vec::new();
    }
    search_path.folders().map(|folder| folder.join(format!("{name}.yaml"))).collect()
}

/// Returns the names of the profiles in all folders of the search path.
fn names(search_path: &SearchPath) -> Vec<String> {
    let mut names: Vec<String> = search_path.folders().flat_map(names_in).collect();
    names.sort();
    names.dedup();
    names
}

/// A profile in one of the folders of the search path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProfileEntry {
    pub name: String,
    pub path: PathBuf,
    /// The file of the same name that mqctl uses instead, if a folder earlier in the search path has one.
    pub hidden_by: Option<PathBuf>,
}

/// Returns every profile in every folder, in the order of the search path.
pub fn list(search_path: &SearchPath) -> Vec<ProfileEntry> {
    let mut listed: Vec<ProfileEntry> = Vec::new();
    for folder in search_path.folders() {
        let mut names = names_in(folder);
        names.sort();
        for name in names {
            let path = folder.join(format!("{name}.yaml"));
            let first = listed.iter().find(|other| other.name == name).map(|other| other.path.clone());
            // The search path may contain the same folder twice.
            if first.as_ref() != Some(&path) {
                listed.push(ProfileEntry { name, path, hidden_by: first });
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

/// Returns another file of the profile `name` that mqctl uses instead of this file, or that it does not use because of
/// this file. This file need not exist yet.
#[expect(clippy::disallowed_methods, reason = "the door through which profiles are found")]
pub fn namesake(name: &str, path: &Path, search_path: &SearchPath) -> Option<Namesake> {
    let same = |other: &PathBuf| std::path::absolute(other).ok() == std::path::absolute(path).ok();
    let all = candidates(name, search_path);
    let own = all.iter().position(same);
    let (index, other) = all.iter().enumerate().find(|(_, file)| file.is_file() && !same(file))?;
    let is_earlier = own.is_none_or(|own| index < own);
    Some(if is_earlier { Namesake::ShadowedBy(other.clone()) } else { Namesake::Shadows(other.clone()) })
}

/// Returns the names of the profiles in a folder. A folder that cannot be read counts as empty.
#[expect(clippy::disallowed_methods, reason = "the door through which profiles are found")]
fn names_in(folder: &Path) -> Vec<String> {
    let entries = fs_err::read_dir(folder).into_iter().flatten().filter_map(Result::ok);
    let files = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let stems = files.filter_map(|file| file.strip_suffix(".yaml").map(str::to_owned));
    // Messages list these names, so a line break in one would begin a line of its own.
    stems.filter(|stem| !stem.is_empty() && !stem.ends_with(".secrets") && !stem.contains(char::is_control)).collect()
}

/// The reason why a profile could not be loaded.
#[derive(Debug)]
pub enum LoadError {
    /// The file cannot be read; the error names it.
    Unreadable(std::io::Error),
    Invalid(InvalidProfile),
    /// mqctl could not identify the chart: Helm did not run, or did not find it.
    ChartLookup(anyhow::Error),
}

impl From<InvalidProfile> for LoadError {
    fn from(error: InvalidProfile) -> Self {
        Self::Invalid(error)
    }
}

impl LoadError {
    /// Returns the error as a list of mistakes. The cause of another error is the chart.
    pub(super) fn into_invalid(self, path: &Path) -> InvalidProfile {
        match self {
            Self::Invalid(error) => error,
            other => {
                let chart = "chart.ref".to_owned();
                InvalidProfile::new(path, vec![Diagnostic { position: None, path: chart, message: other.to_string() }])
            }
        }
    }

    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Unreadable(_) => None,
            Self::ChartLookup(error) => error.downcast_ref::<Failure>()?.hints.first().cloned(),
            Self::Invalid(error) => Some(error.hint()),
        }
    }
}

impl std::error::Error for LoadError {}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable(error) => error.fmt(f),
            Self::Invalid(error) => error.fmt(f),
            Self::ChartLookup(error) => error.fmt(f),
        }
    }
}

/// Reads and checks the profile in this file. Uses only files on this computer, and does not run Helm.
///
/// # Errors
/// The file cannot be read or has mistakes, or only Helm can identify the chart.
pub fn load(path: &Path) -> Result<Profile, LoadError> {
    load_with(path, &lookup_offline)
}

/// Reads and checks the profile in this file. `lookup` identifies its chart.
///
/// # Errors
/// The file cannot be read or has mistakes, or `lookup` failed.
pub fn load_with(path: &Path, lookup: ChartLookupFn<'_>) -> Result<Profile, LoadError> {
    let bytes = read_bytes(path).map_err(LoadError::Unreadable)?;
    read_with(decode_text(&bytes, path)?, path, lookup)
}

/// Returns the positions of all fields in the file of a profile that was loaded before.
///
/// # Errors
/// The file cannot be read, or was changed since and is no longer valid.
pub(crate) fn read_document(path: &Path) -> anyhow::Result<yaml::Document> {
    let changed = || anyhow::anyhow!("`{}` was changed while it was read", path.display());
    let bytes = read_bytes(path)?;
    yaml::read(std::str::from_utf8(&bytes)?).map_err(|_| changed())
}

/// Reads at most one byte more than a profile may have, so that a large file does not fill the memory.
fn read_bytes(path: &Path) -> std::io::Result<Zeroizing<Vec<u8>>> {
    let limit = u64::try_from(yaml::LARGEST).unwrap_or(u64::MAX).saturating_add(1);
    input_file::read_start(path, limit).map_err(|error| input_file::named(path, &error))
}

/// Parses and checks the content of a profile's file. The content may be any bytes.
///
/// # Errors
/// The content has mistakes. The error lists all of them.
pub fn decode(bytes: &[u8], path: &Path) -> Result<Profile, InvalidProfile> {
    read(decode_text(bytes, path)?, path)
}

fn decode_text<'b>(bytes: &'b [u8], path: &Path) -> Result<&'b str, InvalidProfile> {
    if bytes.len() > yaml::LARGEST {
        return Err(InvalidProfile::new(path, vec![yaml::too_big()]));
    }
    std::str::from_utf8(bytes).map_err(|error| {
        let valid = String::from_utf8_lossy(&bytes[..error.valid_up_to()]);
        InvalidProfile::new(path, vec![yaml::not_utf8(&valid)])
    })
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
        SearchPath { working: root.join("a"), named: Some(root.join("b")), user: Some(root.join("c")) }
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
        let seen = |folder, search_path: &SearchPath| namesake("prodmq", &file(folder), search_path);
        assert_eq!(seen("a", &search_path), None);
        write(&root.path().join("b"), "prodmq.yaml", SMALLEST);
        assert_eq!(seen("a", &search_path), Some(Namesake::Shadows(file("b"))));
        assert_eq!(seen("b", &search_path), None, "it is no namesake of its own");
        for folder in ["c", "elsewhere"] {
            assert_eq!(seen(folder, &search_path), Some(Namesake::ShadowedBy(file("b"))), "{folder}");
        }
        search_path.user = search_path.named.clone();
        assert_eq!(seen("b", &search_path), None, "one folder that is two of the places");
    }

    #[test]
    fn profile_names_are_no_paths_or_secrets_files() {
        let root = tempfile::tempdir().unwrap();
        let search_path = search_path(root.path());
        write(&root.path().join("a"), "prodmq.secrets.yaml", "");
        for name in ["", "profiles/prodmq", "../prodmq", "prodmq.yaml", ".", "prodmq.secrets", "a\\b"] {
            let error = find(name, None, &search_path).unwrap_err();
            assert_eq!(error.searched, Vec::<PathBuf>::new(), "{name}");
            assert!(error.hint().unwrap().contains("--profile"));
        }
    }

    #[test]
    fn rejects_files_that_are_not_text() {
        let root = tempfile::tempdir().unwrap();
        let big = vec![b'#'; yaml::LARGEST + 1];
        for (content, expected) in [
            (&b"format: 1\nrelease: \xff\n"[..], "2:10  not UTF-8; save the file as UTF-8"),
            (&big[..], "larger than 1 MiB"),
        ] {
            let path = write(root.path(), "prodmq.yaml", content);
            let text = load(&path).unwrap_err().to_string();
            assert!(text.contains("has 1 mistake\n") && text.trim_end().ends_with(expected), "{text}");
        }
    }
}
