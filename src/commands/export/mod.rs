//! `mqctl export NAME FORMAT`: prints the release for another tool.

use anyhow::Result;
use clap::{Args, ValueEnum};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use crate::chart::POLICY;
use crate::chart::lookup::LookupPolicy;
use crate::commands::export::notes::Note;
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::kube::objects::rabbitmq_cluster::rendered_stateful_set;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::observe::StateQuery;
use crate::live::preview::render;
use crate::live::state::ClusterState;
use crate::live::state::volume_settings::{self, INITIAL_QUEUE_TYPE};
use crate::profile::Release;
use crate::system::process::Program;
use crate::ui::document::Document;
use crate::ui::output;
use rendering::Rendering;

pub(crate) mod chart;
mod documents;
mod notes;
mod rendering;

/// Export a release as Helm values or manifests
///
/// The export uses the same values as `mqctl install` and refers to Secrets by name, so it contains
/// no passwords, cookies or keys. Notes on stderr tell you what else needs to be set up. To export
/// users, queues and policies, use `mqctl definitions export` instead.
///
/// mqctl reads the cluster to preserve an existing release's immutable settings, but changes
/// nothing. It exits with 65 if the chart needs secrets as values, or generates new ones every time
/// it's rendered.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl export prodmq manifests > prodmq.yaml     for kubectl apply
  mqctl export prodmq values > values.yaml        for Helm or a GitOps tool")]
pub struct ExportArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: String,
    /// Export format
    #[arg(value_enum)]
    pub format: ExportFormat,
    /// Don't read the cluster; assume a new installation
    #[arg(long)]
    pub offline: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ExportFormat {
    /// A Helm values file
    Values,
    /// The rendered objects, for kubectl
    Manifests,
}

/// Everything that the documents and notes are built from.
struct Export<'a> {
    release: &'a Release,
    format: ExportFormat,
    /// `None` with `--offline`.
    state: Option<ClusterState>,
    values: Value,
    rendering: Rendering,
}

pub(crate) fn run(args: &ExportArgs, context: &Context) -> Result<ExitCode> {
    let mut release = context.load_with_policy(Some(&args.name), LookupPolicy::Always)?;
    context.tools.require_installed(&Program::Helm)?;
    rendering::require_secret_references(&release.profile)?;

    let state = if args.offline {
        None
    } else {
        Some(read_cluster(context, &release).map_err(with_offline_hint)?)
    };
    if let Some(state) = &state {
        release = state.with_installed_version(&release);
    }

    let mut values =
        render::chart_values(&release.profile, state.as_ref().unwrap_or(&ClusterState::default()));

    // Other tools don't make the Service publish unready pods, so new brokers that started together
    // would form separate clusters.
    let is_new = state.as_ref().is_none_or(|state| state.stateful_set.is_none());
    if is_new
        && release.profile.hides_unready_pods()
        && release.profile.keeps_existing_policy()
        && let Some(values) = values.as_object_mut()
    {
        values.remove(POLICY);
    }
    let rendering = Rendering::fetch(context, &release, state.as_ref(), &values)?;

    // Offline, leave these out of a values file: Helm can look up existing volumes, which beats a
    // guess.
    let is_pinned = state.is_some() || args.format == ExportFormat::Manifests;
    if is_pinned
        && release.profile.builtin_default(INITIAL_QUEUE_TYPE).is_some()
        && let Some(set) = rendered_stateful_set(&rendering.objects, &release.names.stateful_set)
    {
        for (key, recorded) in volume_settings::of_stateful_set(&set) {
            values[key] = recorded.into();
        }
    }

    let export = Export { release: &release, format: args.format, state, values, rendering };
    print(context, &export);
    Ok(ExitCode::Success)
}

fn read_cluster(context: &Context, release: &Release) -> Result<ClusterState> {
    context.require_tools()?;
    Live::observe(&context.tools, &StateQuery::new(release, &[])).map(Live::into_state)
}

fn with_offline_hint(mut error: anyhow::Error) -> anyhow::Error {
    if let Some(failure) = error.downcast_mut::<Failure>() {
        failure.hints.truncate(1);
        failure
            .hints
            .push("for a new installation, use --offline to export without a cluster".into());
    }
    error
}

/// The result of `export`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Export")]
pub(crate) struct ExportDocument<'a> {
    target: &'a Target,
    format: ExportFormat,
    /// The exported YAML.
    content: String,
    notes: Vec<Note>,
}

impl Document for ExportDocument<'_> {}

fn print(context: &Context, export: &Export<'_>) {
    let yaml = export.to_yaml();
    let notes = export.notes();

    if context.json() {
        output::print_json(ExportDocument {
            target: &export.release.target,
            format: export.format,
            content: yaml,
            notes,
        });
        return;
    }

    output::print_verbatim(yaml.trim_end_matches('\n'));
    for note in notes {
        output::print_status(note.page());
    }
}
