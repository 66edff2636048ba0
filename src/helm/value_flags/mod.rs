//! Works out the values that Helm would get from `--values`, `--set` and `--set-string`.
//!
//! Helm does the parsing, by rendering a chart that only prints its values. Any value could be a
//! secret, so files go through stdin, and `--set` only ever gets placeholders.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value};

use super::commands::{call_without_cluster, hidden_values};
use super::replies::invalid_json;
use super::stderr::HelmError;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::tools::Tools;
use crate::system::input_file::{self, Kind};
use crate::system::process::{CommandOutput, PrivateDir, StdinPart};
use crate::system::secret::in_values::at;
use crate::system::secret::in_values::at_mut;
use crate::system::yaml;
use crate::text::printable::one_line;
use assignments::Flag;

mod assignments;

const PLACEHOLDER: &str = "mqctl-hidden-value-";

/// The arguments of each flag, in the order they were typed.
pub(crate) struct ValueFlags<'a> {
    /// `-` means standard input, and `FILE#KEY` the part of the file under that dotted key.
    pub(crate) files: &'a [PathBuf],
    pub(crate) set: &'a [String],
    pub(crate) set_string: &'a [String],
}

/// The combined values, and where each one was set.
#[derive(Default)]
pub(crate) struct GivenValues {
    pub(crate) values: Map<String, Value>,
    /// The assignments that no later one has overwritten.
    pub(crate) assigned: Vec<AssignedValue>,
    pub(crate) files: Vec<ValuesFile>,
}

pub(crate) struct AssignedValue {
    /// In the syntax of `--set`.
    pub(crate) key: String,
    pub(crate) path: Vec<String>,
    flag: Flag,
}

pub(crate) struct ValuesFile {
    pub(crate) argument: String,
    pub(crate) name: String,
    pub(crate) values: Map<String, Value>,
    /// The keys that lead to the values in `document`.
    part: Vec<String>,
    /// `None` if only Helm can parse the file.
    document: Option<yaml::Document>,
}

impl ValueFlags<'_> {
    pub(crate) fn is_empty(&self) -> bool {
        self.files.is_empty() && self.set.is_empty() && self.set_string.is_empty()
    }

    /// Like Helm, applies the files, then `--set`, then `--set-string`, however they were mixed.
    ///
    /// # Errors
    /// A file is unreadable or invalid, or a flag is malformed. Errors never quote a value.
    pub(crate) fn read(&self, tools: &Tools, chart_defaults: &Value) -> Result<GivenValues> {
        let parser = Parser::new(tools).context("cannot write a temporary chart")?;

        let mut given = GivenValues::default();
        let mut merged = Value::Object(Map::new());
        for path in self.files {
            let file = parser.read_file(path)?;
            yaml::merge(&mut merged, file.values.clone().into());
            given.files.push(file);
        }
        given.values = serde_json::from_value(merged)?;

        let mut assignments = Vec::new();
        for (flag, arguments) in [(Flag::Set, self.set), (Flag::SetString, self.set_string)] {
            for argument in arguments {
                let parsed = assignments::parse(flag, argument, chart_defaults)?;
                assignments.extend(parsed.into_iter().map(|assignment| (flag, assignment)));
            }
        }
        if !assignments.is_empty() {
            parser.assign(&mut given, &assignments)?;
        }
        Ok(given)
    }
}

impl GivenValues {
    /// For values whose origin is no longer known, such as those in a release's record.
    pub(crate) fn without_origins(values: Map<String, Value>) -> Self {
        Self { values, ..Self::default() }
    }

    /// Names the value at this dotted path by its origin, as in ``values.yaml:12: `image.tag` ``.
    pub(crate) fn describe(&self, key: &str) -> Option<String> {
        Some(format!("{}: `{key}`", self.origin(key)?))
    }

    /// Whether the number at this path was typed like this, rather than as `012` or `1e3`.
    pub(crate) fn is_written_as(&self, path: &[String], text: &str) -> bool {
        let is_in = |file: &ValuesFile| {
            file.document.as_ref().is_some_and(|it| it.plain(&file.keys(path)) == Some(text))
        };
        self.assigned.iter().any(|assigned| assigned.path == path) || self.files.iter().any(is_in)
    }

    fn origin(&self, key: &str) -> Option<String> {
        let is_affected_by =
            |path: &[String]| (1..=path.len()).any(|depth| yaml::dotted(&path[..depth]) == key);
        if let Some(assigned) = self.assigned.iter().find(|it| is_affected_by(&it.path)) {
            return Some(assigned.flag.to_string());
        }

        self.files.iter().rev().find_map(|file| file.locate(key))
    }
}

impl ValuesFile {
    fn keys<'a>(&'a self, path: &'a [String]) -> Vec<&'a str> {
        self.part.iter().chain(path).map(String::as_str).collect()
    }

    /// The file and line that set this dotted key.
    pub(crate) fn locate(&self, key: &str) -> Option<String> {
        let (path, _) =
            yaml::walk(&self.values).into_iter().find(|(path, _)| yaml::dotted(path) == key)?;
        let Some(document) = &self.document else { return Some(self.name.clone()) };

        let path = self.keys(&path);
        let (line, _) = document.key_place(&path).unwrap_or_else(|| document.nearest_place(&path));
        Some(format!("{}:{line}", self.name))
    }
}

struct Parser<'a> {
    tools: &'a Tools,
    chart: PrivateDir,
}

impl<'a> Parser<'a> {
    #[expect(clippy::disallowed_methods, reason = "I/O boundary: writes a temporary chart")]
    fn new(tools: &'a Tools) -> Result<Self> {
        let chart = PrivateDir::new()?;
        let templates = chart.path().join("templates");
        fs_err::create_dir_all(&templates)?;

        let metadata = "apiVersion: v2\nname: values\nversion: 1.0.0\n";
        fs_err::write(chart.path().join("Chart.yaml"), metadata)?;
        fs_err::write(templates.join("values.yaml"), "values: {{ toJson .Values | b64enc }}\n")?;
        Ok(Self { tools, chart })
    }

    fn read_file(&self, path: &Path) -> Result<ValuesFile> {
        // A URL may contain a token, so don't repeat it.
        let argument = path.to_string_lossy().into_owned();
        if argument.contains("://") {
            let failure = invalid("--values", "expected a file, found a URL");
            return Err(failure.hint("download it first, or pipe it to `--values -`").into());
        }

        let (file, key) = argument.rsplit_once('#').unwrap_or((&argument, ""));
        let is_stdin = file == "-";
        let path = Path::new(if is_stdin { "/dev/stdin" } else { file });
        let text = input_file::read_file_or_pipe(path, Kind::Settings)
            .map_err(|error| invalid("--values", &input_file::named(path, &error).to_string()))?;
        if is_stdin && text.is_empty() {
            return Err(invalid("--values", "standard input is empty").into());
        }

        let name = one_line(&path.to_string_lossy());
        yaml::require_bounded(&text)
            .map_err(|why| invalid("--values", &format!("`{name}`: {why}")))?;
        let (mut values, document) = self.parse(&name, &only_deployment(&text))?;

        let part: Vec<String> = key.split_terminator('.').map(str::to_owned).collect();
        values = match at(&values.into(), &part) {
            Some(Value::Object(values)) => values.clone(),
            // Argo CD also takes them as a string.
            Some(Value::String(text)) => self.parse(&name, text)?.0,
            _ => return Err(invalid("--values", &format!("`{name}` has no `{key}`")).into()),
        };
        Ok(ValuesFile { argument, name, values, part, document })
    }

    fn parse(
        &self,
        name: &str,
        text: &str,
    ) -> Result<(Map<String, Value>, Option<yaml::Document>)> {
        let reply = self.run(vec![StdinPart::hidden(name, text.to_owned())], &[])?;
        let (document, mistakes) = yaml::parse_with_diagnostics(text);
        if HelmError::of(&reply) == Some(HelmError::InvalidValuesFile) {
            return Err(unparsable(name, &mistakes).into());
        }
        Ok((printed_values(&reply)?, document))
    }

    /// Has Helm put a numbered placeholder at each key, and then swaps in the real values.
    fn assign(
        &self,
        given: &mut GivenValues,
        assignments: &[(Flag, assignments::Assignment)],
    ) -> Result<()> {
        let mut hidden = Vec::new();
        let mut arguments = Vec::new();
        for (flag, assignment) in assignments {
            let mut hide = |key: String, value: &Value| {
                hidden.push((*flag, key, value.clone()));
                format!("{PLACEHOLDER}{}", hidden.len() - 1)
            };

            // A later assignment may change a single item, so a list has to stay a list.
            let key = &assignment.key;
            arguments.push(match &assignment.value {
                Value::Array(items) => {
                    let items = items.iter().enumerate();
                    let items: Vec<String> =
                        items.map(|(index, item)| hide(format!("{key}[{index}]"), item)).collect();
                    format!("{key}={{{}}}", items.join(","))
                }
                scalar => format!("{key}={}", hide(key.clone(), scalar)),
            });
        }

        let reply = self.run(hidden_values(&given.values), &arguments)?;
        if HelmError::of(&reply) == Some(HelmError::InvalidSetFlag) {
            return Err(invalid(Flag::Set, &kubectl::last_error_line(&reply)).into());
        }
        let with_placeholders = printed_values(&reply)?;

        let mut values = Value::Object(with_placeholders.clone());
        for (path, value) in yaml::walk(&with_placeholders) {
            let number = value.as_str().and_then(|text| text.strip_prefix(PLACEHOLDER));
            if let Some(number) = number.and_then(|number| number.parse::<usize>().ok())
                && let Some((flag, key, real)) = hidden.get(number).cloned()
                && let Some(place) = at_mut(&mut values, &path)
            {
                *place = real;
                given.assigned.push(AssignedValue { key, path, flag });
            }
        }
        given.values = serde_json::from_value(values)?;
        Ok(())
    }

    fn run(&self, values: Vec<StdinPart>, assignments: &[String]) -> Result<CommandOutput> {
        let chart = self.chart.path().to_string_lossy();
        let mut args = vec!["template", "mqctl-values", &chart, "--values", "-"];
        for assignment in assignments {
            args.extend(["--set", assignment]);
        }
        self.tools.run(&call_without_cluster(&args).with_stdin(values))
    }
}

/// A `HelmRelease` often shares its file with other manifests. Blanks those, to keep
/// the line numbers.
fn only_deployment(text: &str) -> String {
    let deploys = |document: &str| {
        document
            .lines()
            .any(|line| matches!(line.trim_end(), "kind: HelmRelease" | "kind: Application"))
    };

    let documents: Vec<&str> = text.split("\n---").collect();
    let best = documents.iter().enumerate().filter(|(_, it)| deploys(it));
    let Some((index, document)) = best.max_by_key(|(_, it)| it.contains("rabbitmq")) else {
        return text.to_owned();
    };
    let earlier_lines = documents[..index].join("\n").matches('\n').count();
    "\n".repeat(earlier_lines + usize::from(index > 0)) + document
}

fn printed_values(reply: &CommandOutput) -> Result<Map<String, Value>> {
    if !reply.success() {
        return Err(kubectl::from_output("helm template", reply).into());
    }

    let encoded = reply.stdout.lines().find_map(|line| line.strip_prefix("values: "));
    let json = encoded.and_then(|text| STANDARD.decode(text).ok()).unwrap_or_default();
    Ok(serde_json::from_slice(&json).map_err(|_| invalid_json("helm template"))?)
}

/// Helm's own message may quote the file, so this one comes from mqctl's parser. That stops at a
/// syntax error, which is therefore the last of its `mistakes`.
fn unparsable(name: &str, mistakes: &[yaml::Diagnostic]) -> Failure {
    let message = match mistakes.last() {
        Some(yaml::Diagnostic { position: Some((line, _)), message, .. }) => {
            format!("{name}:{line}: Helm cannot parse this file: {message}")
        }
        _ => format!("{name}: Helm cannot parse this file"),
    };
    Failure::before_changes(ErrorKind::InvalidProfile, message)
        .hint("fix the YAML; if the file is a template, render it first")
}

fn invalid(flag: impl std::fmt::Display, problem: &str) -> Failure {
    Failure::before_changes(ErrorKind::Usage, format!("`{flag}`: {}", one_line(problem)))
}
