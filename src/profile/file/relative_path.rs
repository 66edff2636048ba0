//! Converts relative paths. A path on the command line starts at the working directory, and a path
//! in a profile starts at the profile's folder.

use std::path::{Component, Path, PathBuf};

use crate::system::git;

/// Returns the reference to a chart in the form that a profile at this path needs. A reference that
/// is not a path stays unchanged.
pub(crate) fn relative_to_profile(profile: &Path, reference: &str) -> String {
    if let Some(relative) = in_same_checkout(profile, Path::new(reference)) {
        return relative;
    }
    if !reference.starts_with("./") && !reference.starts_with("../") {
        return reference.to_owned();
    }

    let working_directory = std::path::absolute(".").unwrap_or_default();
    let folder = profile.parent().unwrap_or(Path::new(""));
    let folder = folder.strip_prefix(&working_directory).unwrap_or(folder);
    let steps: Vec<_> = folder.components().filter(|step| *step != Component::CurDir).collect();

    // Only from a folder below the working directory does `..` lead back to it.
    let path = if steps.iter().all(|step| matches!(step, Component::Normal(_))) {
        let upwards: PathBuf = steps.iter().map(|_| "..").collect();
        upwards.join(reference.trim_start_matches("./"))
    } else {
        let absolute = std::path::absolute(reference).unwrap_or_else(|_| PathBuf::from(reference));
        return in_same_checkout(profile, &absolute)
            .filter(|_| !steps.contains(&Component::ParentDir))
            .unwrap_or_else(|| absolute.display().to_string());
    };

    let text = path.display().to_string();
    if text.starts_with('/') || text.starts_with("../") { text } else { format!("./{text}") }
}

/// Returns the relative path from the profile to the chart, if both are in one repository or below
/// the working directory. It is valid on every computer, but an absolute path is not.
fn in_same_checkout(profile: &Path, chart: &Path) -> Option<String> {
    let root = git::folders_above(profile).pop().or_else(|| std::path::absolute(".").ok())?;
    let chart = chart.strip_prefix(&root).ok()?;
    let profile = std::path::absolute(profile).ok()?;
    let depth = profile.parent()?.strip_prefix(&root).ok()?.components().count();

    let to_root = if depth == 0 { "./".to_owned() } else { "../".repeat(depth) };
    Some(format!("{to_root}{}", chart.display()))
}

/// Returns the name of the profile in this file: the file name without its extension.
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
        let folder = tempfile::tempdir().unwrap();
        fs_err::create_dir(folder.path().join(".git")).unwrap();
        let elsewhere = |file: &str| folder.path().join(file).display().to_string();
        assert_eq!(
            relative(&elsewhere("a/profiles/q.yaml"), &elsewhere("charts/mq")),
            "../../charts/mq",
            "run anywhere"
        );
        assert!(
            relative("../prodmq.yaml", "./mq").starts_with('/'),
            "it is not known what lies above"
        );
        assert_eq!(
            relative("profiles/prodmq.yaml", "oci://hub.example/mq"),
            "oci://hub.example/mq"
        );
    }
}
