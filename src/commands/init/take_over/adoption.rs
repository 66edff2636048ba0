//! Drafts the profile for running brokers that have no Helm release. It works like a takeover, but
//! the values come from the user or from a RabbitmqCluster.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;
use serde_json::{Map, Value};

use super::helm_release::ReleaseSnapshot;
use super::import;
use crate::chart::{self, EmbeddedChart};
use crate::commands::init::chart::NewChart;
use crate::commands::init::existing_release::Existing;
use crate::commands::init::{InitArgs, original_command, wrapped_values};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::value_flags::GivenValues;
use crate::kube::objects;
use crate::profile::Profile;
use crate::profile::draft::{InitAnswers, InitField};
use crate::system::{conf, yaml};
use crate::ui::output;

/// The fields of a RabbitmqCluster's spec, and the chart values that set them.
const CLUSTER_FIELDS: [(&str, &str); 10] = [
    ("affinity", "affinity"),
    ("imagePullSecrets", "image.pullSecrets"),
    ("rabbitmq.additionalPlugins", "extraPlugins"),
    ("rabbitmq.advancedConfig", "advancedConfiguration"),
    ("rabbitmq.envConfig", "rabbitmqCluster.spec.rabbitmq.envConfig"),
    ("resources", "resources"),
    ("service.annotations", "service.annotations"),
    ("service.type", "service.type"),
    ("tls.secretName", "tls.existingSecret"),
    ("tolerations", "tolerations"),
];

/// The fields that the profile gets some other way, or that mqctl's chart has no use for.
const ACCOUNTED_FOR: [&str; 7] = [
    "delayStartSeconds",
    "image",
    "persistence",
    "rabbitmq.additionalConfig",
    "replicas",
    "terminationGracePeriodSeconds",
    "tls.disableNonTLSListeners",
];

pub(crate) fn run(
    args: &InitArgs,
    existing: &Existing,
    mut answers: InitAnswers,
    path: &Path,
    context: &Context,
) -> Result<ExitCode> {
    let Existing { live, discovered, .. } = existing;
    context.require_tools()?;
    context.set_target_flags(None);

    let cluster = live.rabbitmq_cluster.as_ref().filter(|_| discovered.has_operator);
    let operator = cluster.map(|_| EmbeddedChart::Operator.reference());
    if cluster.is_some() {
        let username = &live.release().profile.credentials.username;
        answers = answers.with_default(InitField::Username, username);
    }
    let (typed, version) = (args.chart.as_deref().or(operator), args.chart_version.as_deref());
    let (chart, answers) = NewChart::choose(typed, version, answers, path, context)?;

    let bare = chart.bare_release(&answers, path, context)?;
    if cluster.is_none() {
        require_labeled_chart(existing, &bare.profile)?;
    }
    let given = match cluster {
        Some(cluster) => {
            warn_about_other_fields(&cluster.spec);
            GivenValues::without_origins(values_of(&cluster.spec))
        }
        None => wrapped_values::read(args, &bare, context)?,
    };
    let mut installation = original_command::render(context, &bare, given)?;
    installation.live = live.manifest().map(|set| objects::read(&set)).transpose()?;

    let target = live.target().clone();
    let running_user = discovered.username.clone();
    let snapshot =
        ReleaseSnapshot { installation, target, is_deployed: false, failed: None, running_user };
    import(args, context, &snapshot, answers, path, &chart.location)
}

/// Helm's first revision will name the profile's chart, and that can't be corrected later.
fn require_labeled_chart(existing: &Existing, profile: &Profile) -> Result<(), Failure> {
    let Existing { live, discovered, way } = existing;
    let labeled = discovered.chart.as_deref().unwrap_or_default();

    // A label can't contain `+`.
    let (name, version) = profile.chart_name_and_version();
    let given = format!("{name}-{version}");
    if profile.uses_embedded_chart() && profile.uses_chart(labeled)
        || given.replace('+', "_") == labeled
    {
        return Ok(());
    }

    let message = format!(
        "`{}` was rendered from chart `{}`, but --chart is `{given}`",
        profile.release,
        labeled.escape_debug()
    );
    let steps = way.steps(discovered, &live.release().profile.name, live);
    Err(Failure::before_changes(ErrorKind::Mismatch, message).hint(&steps))
}

/// The image, size and storage come from the StatefulSet instead.
fn values_of(spec: &Value) -> Map<String, Value> {
    let path = |dotted: &'static str| dotted.split('.').collect::<Vec<_>>();

    let mut values = Map::new();
    for (field, key) in CLUSTER_FIELDS {
        if let Some(value) = chart::find(spec, &path(field)).filter(|it| !chart::is_empty(it)) {
            chart::set_in(&mut values, &path(key), value.clone());
        }
    }
    if spec["tls"]["disableNonTLSListeners"] == true {
        chart::set_in(&mut values, &path("tls.plainListeners"), false.into());
    }

    // The first user only matters on a blank volume, and mqctl's Secret takes over that job.
    let configuration = spec["rabbitmq"]["additionalConfig"].as_str().unwrap_or_default();
    let sets_login = |line: &str| {
        conf::setting(line).is_some_and(|it| matches!(it.key, "default_user" | "default_pass"))
    };
    let lines = configuration.split_inclusive('\n').filter(|line| !sets_login(line));
    values.insert("configuration".to_owned(), lines.collect::<String>().into());
    values
}

fn warn_about_other_fields(spec: &Value) {
    let known = CLUSTER_FIELDS.map(|(field, _)| field);
    let is_known = |field: &str| known.contains(&field) || ACCOUNTED_FOR.contains(&field);

    let mut others = BTreeSet::new();
    for (path, value) in spec.as_object().into_iter().flat_map(|it| yaml::leaves("spec", it)) {
        let path = &path[..path.len().min(3)];
        if !chart::is_empty(&value) && !is_known(&path[1]) && !is_known(&path[1..].join(".")) {
            others.insert(format!("`{}`", yaml::dotted(path)));
        }
    }

    if !others.is_empty() {
        output::print_warning(format!(
            "the install will remove {}, unless you add the equivalent to the profile",
            Vec::from_iter(others).join(", ")
        ));
    }
}
