//! Refuses a file that wraps the chart's values, or has none at all. Helm would ignore it, and the
//! profile would silently get the chart's defaults.

use std::cmp::Reverse;

use anyhow::Result;
use serde_json::{Map, Value};

use super::InitArgs;
use crate::context::Context;
use crate::diagnosis::forecast::dead_values::DeadValue;
use crate::error::{ErrorKind, Failure};
use crate::helm::value_flags::{GivenValues, ValuesFile};
use crate::profile::Release;
use crate::system::yaml;
use crate::text::mqctl;

/// The keys under which Flux and Argo CD keep values.
const WRAPPERS: [&str; 2] = ["values", "valuesObject"];
/// Their other ways to set values.
const OTHER_SOURCES: [&str; 4] = ["parameters", "valueFiles", "valuesFiles", "valuesFrom"];

/// Reads the `--values` and `--set` flags. `bare` is a release with the right chart.
///
/// # Errors
/// A file is a Kubernetes manifest, or belongs to a parent chart.
pub(super) fn read(args: &InitArgs, bare: &Release, context: &Context) -> Result<GivenValues> {
    let defaults = &bare.profile.chart.contents().defaults;
    let given = args.value_flags().read(&context.tools, defaults)?;

    for file in &given.files {
        let values = &file.values;
        let is_parent = values.get("rabbitmq").and_then(|it| known_keys(it, defaults)).is_some()
            && defaults.get("rabbitmq").is_none();

        if values.contains_key("apiVersion") && values.contains_key("kind") {
            return Err(refusal(args, bare, file, "is a Kubernetes manifest, not values").into());
        } else if is_parent {
            return Err(refusal(args, bare, file, "has the values of a parent chart").into());
        }
    }
    Ok(given)
}

/// Catches any other wrapper, such as a parent chart with an alias.
pub(super) fn require_effect(
    args: &InitArgs,
    release: &Release,
    given: &GivenValues,
    dead: &[DeadValue],
) -> Result<(), Failure> {
    let is_dead = |path: &[String]| {
        dead.iter().any(|value| !value.path.is_empty() && path.starts_with(&value.path))
    };

    for file in &given.files {
        let leaves = yaml::leaves("", &file.values);
        if !leaves.is_empty() && leaves.iter().all(|(path, _)| is_dead(&path[1..])) {
            let mut problem = String::from("has no key that this chart reads");
            for DeadValue { path, message } in dead {
                let input = file.locate(&yaml::dotted(path));
                problem.extend(
                    input.map(|it| format!("\n  {it}: `{}` {message}", yaml::dotted(path))),
                );
            }
            return Err(refusal(args, release, file, &problem));
        }
    }
    Ok(())
}

fn refusal(args: &InitArgs, release: &Release, file: &ValuesFile, problem: &str) -> Failure {
    let message = format!("`{}` {problem}", file.name);
    let failure = Failure::before_changes(ErrorKind::InvalidProfile, message);
    let Some(part) = find_values(&file.values, &release.profile.chart.contents().defaults) else {
        return failure.hint(
            "correct it, leave it out, or use --chart to choose the chart that it's meant for",
        );
    };

    let mut command = mqctl!["init", release.profile.name, "-n", release.target.namespace];
    for (flag, value) in [("--chart", &args.chart), ("--chart-version", &args.chart_version)] {
        command = command.args(value.iter().flat_map(|value| [flag, value]));
    }
    for argument in args.values.iter().map(|path| path.to_string_lossy()) {
        let separator = if argument.contains('#') { '.' } else { '#' };
        let narrowed = format!("--values={argument}{separator}{}", part.join("."));
        let is_wrapper = argument == file.argument;
        command =
            command.args([if is_wrapper { narrowed } else { format!("--values={argument}") }]);
    }

    // The arguments of `--set` may be secret.
    let has_assignments = !args.set.is_empty() || !args.set_string.is_empty();
    let failure = failure.hint(if has_assignments {
        command.comment("and your --set flags")
    } else {
        command.into()
    });

    let mut keys = yaml::walk(&file.values).into_iter().filter_map(|(mut path, _)| path.pop());
    match keys.find(|key| OTHER_SOURCES.contains(&key.as_str())) {
        Some(key) => failure.hint(format!("it also sets values through `{key}`, so add those too")),
        None => failure,
    }
}

/// The path to the part of the file that fits the chart best.
fn find_values(file: &Map<String, Value>, defaults: &Value) -> Option<Vec<String>> {
    let candidates = yaml::walk(file).into_iter().filter_map(|(path, value)| {
        let is_wrapper = WRAPPERS.contains(&path.last()?.as_str());
        let score = known_keys(value, defaults).or(is_wrapper.then_some(0))?;
        Some((score, Reverse(path.len()), path))
    });
    candidates.max().map(|(.., path)| path)
}

/// How many of a mapping's keys the chart has, if that's most of them.
fn known_keys(value: &Value, defaults: &Value) -> Option<usize> {
    let keys = value.as_object()?.keys();
    let known = keys.clone().filter(|key| defaults.get(key).is_some()).count();
    (2 * known > keys.len()).then_some(known)
}
