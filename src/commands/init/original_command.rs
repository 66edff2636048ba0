//! Renders what `helm install` would have created with the user's flags.

use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::{Map, Value};

use super::convert::Installation;
use super::take_over::refusals::require_one_stateful_set;
use crate::chart::{self, ChartRef};
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::helm::manifest_diff::ManifestDiff;
use crate::helm::value_flags::{AssignedValue, GivenValues};
use crate::kube::objects::manifest::Manifest;
use crate::live::preview::render::template_call;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::secret::extraction::move_secrets;
use crate::system::secret::in_values::{at, at_mut, spots};
use crate::system::secret::{Secret, SecretStore};
use crate::system::yaml;

/// Helm parses numbers in a file as floats, and templates print one this large as `1e+06`.
const FIRST_WITH_EXPONENT: u64 = 1_000_000;

/// `bare` is the release with the right chart, but without the values.
///
/// # Errors
/// The chart rejects the values.
pub(super) fn render(
    context: &Context,
    bare: &Release,
    mut given: GivenValues,
) -> Result<Installation> {
    const SECRET: &[&str] = &["credentials", "existingSecret"];

    // The built-in chart doesn't render without a Secret.
    let chart = &bare.profile.chart;
    if *chart == ChartRef::Builtin && chart::find_in(&given.values, SECRET).is_none() {
        chart::set_in(&mut given.values, SECRET, bare.names.secret.as_str().into());
    }

    let command = Renderer { context, bare, given: &given };
    let values = command.as_in_a_file()?;
    let manifest = command.render(&values, None)?;

    let (name, version) = bare.profile.chart_name_and_version();
    let title = format!("{name}-{version}");
    let objects = Manifest::parse(&manifest)?.into_objects();
    let rendered = require_one_stateful_set(&bare.target, &title, &objects)?;

    let mut all_values = chart.contents().defaults.clone();
    yaml::merge(&mut all_values, values.clone());
    given.values = serde_json::from_value(values)?;

    Ok(Installation {
        release: bare.name().to_owned(),
        chart: title,
        given,
        all_values,
        manifest,
        objects,
        rendered,
        live: None,
    })
}

struct Renderer<'a> {
    context: &'a Context,
    bare: &'a Release,
    given: &'a GivenValues,
}

impl Renderer<'_> {
    /// The values that have the same effect in a file as the given ones had on the command line.
    fn as_in_a_file(&self) -> Result<Value> {
        let mut values = Value::Object(self.given.values.clone());

        // Secrets are always text. This also keeps them out of the arguments below.
        for spot in spots(&values) {
            if let Some(Value::Number(number)) = at(&values, &spot.path)
                && !self.given.is_written_as(&spot.path, &number.to_string())
            {
                let input = self.given.describe(&yaml::dotted(&spot.path)).unwrap_or_default();
                let message = format!("{input}: Helm reads this secret as a different number");
                let failure = Failure::before_changes(ErrorKind::InvalidProfile, message);
                return Err(failure.hint("put it in quotes").into());
            }
            quote_number(&mut values, &spot.path);
        }

        for assigned in &self.given.assigned {
            let number = at(&values, &assigned.path).and_then(Value::as_i64);
            if let Some(number) = number.filter(|it| it.unsigned_abs() >= FIRST_WITH_EXPONENT) {
                values = self.with_exact_number(values, assigned, number)?;
            }
        }
        Ok(values)
    }

    /// Finds out whether the number has to be quoted to render as it does with `--set`.
    fn with_exact_number(
        &self,
        values: Value,
        AssignedValue { key, path, .. }: &AssignedValue,
        number: i64,
    ) -> Result<Value> {
        let assignment = format!("{key}={number}");
        let first = self.render(&values, Some(&assignment))?;
        let again = self.render(&values, Some(&assignment))?;

        let mut quoted = values.clone();
        quote_number(&mut quoted, path);
        for candidate in [values, quoted] {
            if let Ok(manifest) = self.render(&candidate, None)
                && ManifestDiff::without_generated(&manifest, &first, &again)?.objects.is_empty()
            {
                return Ok(candidate);
            }
        }

        Err(self.too_large(key).into())
    }

    fn too_large(&self, key: &str) -> Failure {
        let message = format!("--set: `{key}` is too large for this chart to read from a file");
        let failure = Failure::before_changes(ErrorKind::InvalidProfile, message);

        // The security context needs the ID as a number, but this container's `chown` needs a string.
        let is_id = matches!(key.rsplit('.').next(), Some("runAsUser" | "fsGroup"));
        let switch = chart::find_in(&self.given.values, &["volumePermissions", "enabled"]);
        if is_id && switch == Some(&Value::Bool(true)) {
            return failure
                .hint("add --set volumePermissions.enabled=false; `fsGroup` makes the volume writable")
                .hint("if your storage ignores `fsGroup`, also run `chown` in `initContainers`");
        }
        failure.hint("use a smaller number, or write it with a unit such as 2GB")
    }

    fn render(&self, values: &Value, assignment: Option<&str>) -> Result<String> {
        let values = values.as_object().cloned().unwrap_or_default();
        let cache = self.context.cache()?;
        let mut call = template_call(&cache, self.bare, &ClusterState::default(), &Value::Null)?
            .with_stdin(helm::hidden_values(&values));
        if let Some(assignment) = assignment {
            call.args.extend(["--set".to_owned(), assignment.to_owned()]);
        }

        let reply = self.context.tools.run_with_secrets(&call, &self.secrets_in(values))?;
        self.context.stop_if_interrupted()?;
        match helm::read_template(&reply) {
            Ok(manifest) => Ok(manifest.to_owned()),
            Err(failure) => Err(self.rejection(failure).into()),
        }
    }

    /// A chart's error may quote any value, so these have to be masked.
    fn secrets_in(&self, mut values: Map<String, Value>) -> SecretStore {
        let mut secrets = SecretStore::default();
        for (path, kind) in self.bare.profile.chart.credential_values() {
            let text = chart::find_in(&values, path).and_then(Value::as_str);
            if let Some(secret) = text.and_then(Secret::new) {
                secrets.insert(kind, secret);
            }
        }

        secrets.values = move_secrets(&mut values, &[], "");
        secrets
    }

    /// Adds the origin of each value that Helm's error mentions.
    fn rejection(&self, failure: Failure) -> Failure {
        if failure.kind != ErrorKind::InvalidProfile {
            return failure;
        }

        // Helm writes a key as `a.b`, `.Values.a.b` or `/a/b`.
        let words = failure.message.split(|c: char| !c.is_alphanumeric() && !"._-/".contains(c));
        let inputs: BTreeSet<String> = words
            .map(|word| word.trim_start_matches(".Values").replace('/', "."))
            .filter_map(|key| self.given.describe(key.trim_matches('.')))
            .collect();

        let message = format!("the chart rejects these values\n  {}", failure.message);
        let mut rejection = Failure::before_changes(failure.kind, message);
        if !inputs.is_empty() {
            rejection = rejection.hint(format!("check {}", Vec::from_iter(inputs).join(", ")));
        }
        if self.bare.profile.uses_embedded_chart() {
            return rejection.hint("if they're meant for another chart, add --chart REPO/CHART");
        }
        rejection.hint("if they're meant for another version of it, use --chart-version")
    }
}

fn quote_number(values: &mut Value, path: &[String]) {
    if let Some(value) = at_mut(values, path).filter(|value| value.is_number()) {
        *value = value.to_string().into();
    }
}
