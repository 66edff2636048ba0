//! Repository conventions.

use std::path::Path;

use crate::harness::repository_files::files_with_extension;
use crate::program::REPOSITORY;

/// Returns the path relative to the repository.
fn short(path: &Path) -> String {
    path.strip_prefix(REPOSITORY).unwrap_or(path).display().to_string()
}

#[test]
fn all_test_files_are_modules() {
    for file in files_with_extension("tests/it", "rs") {
        let module = if file.ends_with("mod.rs") { file.parent().unwrap() } else { &file };
        let name = module.file_stem().unwrap().to_string_lossy();
        let dir = module.parent().unwrap();
        let parent = dir.join(if dir.ends_with("tests/it") { "main.rs" } else { "mod.rs" });
        let is_listed = std::fs::read_to_string(&parent).unwrap().contains(&format!("mod {name};"));
        assert!(name == "main" || is_listed, "{} does not list {name}", short(&parent));
    }
}

/// The user's current context may differ from the one used by the run that printed the command.
#[test]
fn suggested_commands_name_their_cluster() {
    for file in
        files_with_extension("src", "rs").iter().filter(|file| !file.ends_with("kube/target.rs"))
    {
        let text = std::fs::read_to_string(file).unwrap();
        for literal in ["kubectl --namespace", "helm --namespace"] {
            assert!(
                !text.contains(literal),
                "{}: `{literal}`: take `Target::kubectl` or `Target::helm`",
                short(file)
            );
        }
    }
}

/// Code above `kube` and `helm` gets a typed error, so that it can't depend on Kubernetes' wording.
#[test]
fn only_the_boundary_reads_the_stderr_of_a_process() {
    const READERS: [&str; 7] = [
        "src/helm/",
        "src/kube/",
        "src/system/",
        // These handle the output of other programs, or only store it.
        "src/commands/doctor/bundle/",
        "src/operations/backup/create/mod.rs",
        "src/operations/backup/repository/restic.rs",
        "src/rabbitmq/broker.rs",
    ];

    for file in files_with_extension("src", "rs") {
        let name = short(&file);
        if name.contains("/tests") || READERS.iter().any(|reader| name.starts_with(reader)) {
            continue;
        }

        let text = std::fs::read_to_string(&file).unwrap();
        let code = text.split("mod tests {").next().unwrap();
        assert!(!code.contains(".stderr"), "{name} reads `.stderr`: use `kubectl::errors`");
    }
}
