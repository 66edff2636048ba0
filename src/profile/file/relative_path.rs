//! Converts relative paths. On the command line they are relative to the working directory, and in
//! a profile they are relative to the profile's directory.

use std::path::{Component, Path, PathBuf};

use crate::system::git;

/// Rewrites a chart reference for use in the profile at this path. References that aren't paths are
/// returned unchanged.
pub(crate) fn relative_to_profile(profile: &Path, reference: &str) -> String {
    if let Some(relative) = in_same_checkout(profile, Path::new(reference)) {
        return relative;
    }
    if !reference.starts_with("./") && !reference.starts_with("../") {
        return reference.to_owned();
    }

    let working_directory = std::path::absolute(".").unwrap_or_default();
    let dir = profile.parent().unwrap_or(Path::new(""));
    let dir = dir.strip_prefix(&working_directory).unwrap_or(dir);
    let steps: Vec<_> = dir.components().filter(|step| *step != Component::CurDir).collect();

    // `..` only leads back to the working directory from one of its subdirectories.
    let path = if steps.iter().all(|step| matches!(step, Component::Normal(_))) {
        let upwards: PathBuf = steps.iter().map(|_| "..").collect();
        upwards.join(reference.trim_start_matches("./"))
    } else {
        let absolute = std::path::absolute(reference).unwrap_or_else(|_| PathBuf::from(reference));
        if !steps.contains(&Component::ParentDir)
            && let Some(relative) = in_same_checkout(profile, &absolute)
        {
            return relative;
        }
        return absolute.display().to_string();
    };

    let text = path.display().to_string();
    if text.starts_with('/') || text.starts_with("../") { text } else { format!("./{text}") }
}

/// Returns the relative path from the profile to the chart if both are in the same repository or
/// under the working directory. Unlike an absolute path, it works on every machine.
fn in_same_checkout(profile: &Path, chart: &Path) -> Option<String> {
    let root = git::ancestor_dirs(profile).pop().or_else(|| std::path::absolute(".").ok())?;
    let chart = chart.strip_prefix(&root).ok()?;
    let profile = std::path::absolute(profile).ok()?;
    let depth = profile.parent()?.strip_prefix(&root).ok()?.components().count();

    let to_root = if depth == 0 { "./".to_owned() } else { "../".repeat(depth) };
    Some(format!("{to_root}{}", chart.display()))
}

/// Returns the profile name, which is the file name without its extension.
pub(crate) fn name_of(path: &Path) -> String {
    path.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_chart_paths_relative_to_the_profile() {
        let relative = |profile: &str, chart: &str| relative_to_profile(Path::new(profile), chart);
        assert_eq!(relative("profiles/prodmq.yaml", "./charts/mq"), "../charts/mq");
        assert_eq!(relative("./a/b/prodmq.yaml", "../mq-1.0.0.tgz"), "../../../mq-1.0.0.tgz");
        assert_eq!(relative("prodmq.yaml", "./mq"), "./mq");
        assert_eq!(relative("profiles/prodmq.yaml", "/charts/mq"), "/charts/mq");
        let absolute = std::path::absolute("charts/mq").unwrap();
        assert_eq!(relative("profiles/prodmq.yaml", &absolute.to_string_lossy()), "../charts/mq");
        let dir = tempfile::tempdir().unwrap();
        fs_err::create_dir(dir.path().join(".git")).unwrap();
        let elsewhere = |file: &str| dir.path().join(file).display().to_string();
        assert_eq!(
            relative(&elsewhere("a/profiles/q.yaml"), &elsewhere("charts/mq")),
            "../../charts/mq",
            "independent of the working directory"
        );
        assert!(
            relative("../prodmq.yaml", "./mq").starts_with('/'),
            "the parent directory is unknown"
        );
        assert_eq!(
            relative("profiles/prodmq.yaml", "oci://hub.example/mq"),
            "oci://hub.example/mq"
        );
    }
}
