//! Reads the scripts in the pipeline examples.

use std::path::Path;

use serde_json::Value;

use crate::program;

pub(crate) const TEMPLATES: [&str; 2] = ["github-actions.yaml", "gitlab-ci.yaml"];

pub(crate) fn example(name: &str) -> String {
    std::fs::read_to_string(Path::new(program::REPOSITORY).join("examples").join(name)).unwrap()
}

/// Joins a job's steps (`run` on GitHub, `script` on GitLab) into one script, skipping conditional
/// steps.
pub(crate) fn script(template: &str, job: &str) -> String {
    let file: Value = serde_yaml::from_str(&example(template)).unwrap();
    let job = &file.get("jobs").unwrap_or(&file)[job];
    let github = job["steps"].as_array().into_iter().flatten().filter(|step| step["if"].is_null());
    let gitlab = job["script"].as_array().into_iter().flatten();
    let lines: Vec<&str> =
        github.map(|step| &step["run"]).chain(gitlab).filter_map(Value::as_str).collect();
    assert!(!lines.is_empty(), "{template} runs nothing");
    format!("set -e\n{}", lines.join("\n"))
}
