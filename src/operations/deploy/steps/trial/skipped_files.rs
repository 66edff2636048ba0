//! Looks for the files that a real broker needs to boot, but that a trial broker doesn't load.

use std::collections::BTreeMap;

use anyhow::Result;

use super::manifests::Revision;
use crate::engine::execution::Execution;
use crate::kube::kubectl;
use crate::system::conf;
use crate::system::process::StdinPart;
use crate::system::secret::references;

/// The settings that isolation comments out, and that RabbitMQ rejects if their file is unreadable.
const FILE_SETTINGS: [&str; 6] = [
    "load_definitions",
    "management.load_definitions",
    "definitions.local.path",
    "definitions.tls.cacertfile",
    "definitions.tls.certfile",
    "definitions.tls.keyfile",
];

const ADVICE: &str =
    "mount the file, or remove the line and set `definitions: FILE` in the profile";

/// Describes each missing file, followed by what to do about it.
pub(super) fn problems(run: &Execution<'_>, revision: &Revision, pod: &str) -> Result<Vec<String>> {
    let mut problems = Vec::new();
    for (key, path) in paths(revision.file("90-configuration.conf")) {
        let mut is_missing = lacks(run, pod, path)?;

        // The trial's data directory starts out empty, unlike a real broker's.
        if is_missing && path.starts_with(&format!("{}/", run.plan.names.volume)) {
            is_missing = lacks(run, &run.plan.target.first_pod(), path)?;
        }
        if is_missing {
            problems.push(format!("`{key}` refers to `{path}`, which is missing or unreadable"));
        }
    }

    if !problems.is_empty() {
        problems.push(ADVICE.to_owned());
    }
    Ok(problems)
}

/// The last path for each setting, unless it depends on a variable or a secret.
fn paths(file: &str) -> BTreeMap<&str, &str> {
    let mut paths = BTreeMap::new();
    for setting in conf::settings(file).filter(|it| FILE_SETTINGS.contains(&it.key)) {
        let path = match setting.value.strip_prefix('\'') {
            Some(quoted) => quoted.split('\'').next(),
            None => setting.value.split('#').next(),
        };
        paths.insert(setting.key, path.unwrap_or_default().trim());
    }

    paths.retain(|_, path| !path.contains("$(") && references::names_in(path).is_empty());
    paths
}

/// Goes by the output, because kubectl's own failures have the same exit code as `test`.
fn lacks(run: &Execution<'_>, pod: &str, path: &str) -> Result<bool> {
    let target = &run.plan.target;
    let script = format!("test -r {} || echo missing\n", shell_words::quote(path));
    let call = kubectl::exec_script(target, pod, &target.container, vec![StdinPart::Text(script)]);

    Ok(run.require(&call)?.stdout.trim() == "missing")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_paths_as_rabbitmq_does() {
        let file = "load_definitions = /old.json
            load_definitions = /new.json # since May
            definitions.local.path = '/a#b'
            management.load_definitions = $(HOME)/definitions.json";
        assert_eq!(paths(file).into_values().collect::<Vec<_>>(), ["/a#b", "/new.json"]);
    }
}
