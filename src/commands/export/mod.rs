//! `mqctl export NAME FORMAT`: prints the release for another tool, or its resolved profile.

use std::path::Path;

use anyhow::Result;
use clap::Args;
use clap_complete::{ArgValueCandidates, CompletionCandidate};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use strum::EnumString;

use crate::chart::lookup::LookupPolicy;
use crate::chart::{EmbeddedChart, POLICY};
use crate::commands::export::notes::Note;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::rabbitmq_cluster::rendered_stateful_set;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::misread;
use crate::live::observe::StateQuery;
use crate::live::preview::render;
use crate::live::state::ClusterState;
use crate::live::state::volume_settings::{self, INITIAL_QUEUE_TYPE};
use crate::operations::deploy::load_balancers;
use crate::profile::{self, Release};
use crate::system::process::Program;
use crate::text::mqctl;
use crate::ui::output;
use rendering::Rendering;

pub(crate) mod chart;
mod documents;
mod guards;
mod notes;
mod rendering;
mod resolved;

/// Export Helm values, manifests, a profile or the built-in chart
///
/// `values` and `manifests` match what `mqctl install` deploys. They refer to Secrets by name, so
/// they contain no passwords, cookies or keys, and notes on stderr tell you what else to set up.
/// mqctl reads the cluster to preserve an existing release's immutable settings. It exits with 65
/// if the chart needs secrets as values, or generates new ones every time it's rendered. It
/// refuses a scale-down, a downgrade or a skipped version, unless you pass --confirm RELEASE.
///
/// `profile` prints the profile with its bases merged and its defaults filled in. It needs no
/// cluster.
///
/// `chart` and `schema` need no profile. `chart` writes the built-in chart to a new or empty
/// directory, and `schema` prints the JSON Schema for profiles, for your editor.
///
/// To export users, queues and policies, use `mqctl definitions export` instead.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl export prodmq manifests > prodmq.yaml     for kubectl apply
  mqctl export prodmq values > values.yaml        for Helm or a GitOps tool
  mqctl export prodmq profile                     show the effective settings
  mqctl export chart charts/rabbitmq              write the built-in chart
  mqctl export schema > mqctl.schema.json         for your editor")]
pub struct ExportArgs {
    /// Profile name (reads profiles/NAME.yaml), `chart` or `schema`
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: String,
    /// `values`, `manifests` or `profile`; after `chart`, a directory
    #[arg(add = ArgValueCandidates::new(|| FORMATS.map(CompletionCandidate::new).into()))]
    pub format: Option<String>,
    /// Don't read the cluster; assume a new installation
    #[arg(long)]
    pub offline: bool,
    /// With `chart`, write the variant that creates a RabbitmqCluster
    #[arg(long)]
    pub operator: bool,
}

const FORMATS: [&str; 3] = ["values", "manifests", "profile"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
enum ExportFormat {
    /// A Helm values file
    Values,
    /// The rendered objects, for kubectl
    Manifests,
    /// The resolved profile
    Profile,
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
    // A format always wins, so that a profile named `chart` or `schema` can be exported too.
    let format = args.format.as_deref().and_then(|word| word.parse().ok());
    if args.operator && (format.is_some() || args.name != "chart") {
        return Err(Failure::new(ErrorKind::Usage, "--operator only applies to `export chart`")
            .hint(EmbeddedChart::Operator.export_command())
            .into());
    }
    let embedded = if args.operator { EmbeddedChart::Operator } else { EmbeddedChart::Builtin };

    match (format, args.name.as_str(), args.format.as_deref()) {
        (Some(ExportFormat::Profile), name, _) => {
            let release = context.load(Some(name))?;
            print(
                context,
                &release,
                ExportFormat::Profile,
                resolved::to_yaml(&release),
                Vec::new(),
            );
        }
        (Some(format), ..) => export_release(args, format, context)?,
        (None, "schema", None) => output::print_schema(&profile::schema()),
        (None, "chart", Some(dir)) => chart::run(embedded, Path::new(dir), context)?,
        (None, "chart", None) => {
            let failure = Failure::new(ErrorKind::Usage, "no directory given for the chart");
            return Err(failure.hint(embedded.export_command()).into());
        }
        (None, _, word) => return Err(unknown_format(word).into()),
    }
    Ok(ExitCode::Success)
}

fn unknown_format(word: Option<&str>) -> Failure {
    let mistake = match word {
        Some(word) => format!("unknown format `{}`", word.escape_debug()),
        None => "no format given".to_owned(),
    };

    Failure::new(ErrorKind::Usage, format!("{mistake}; use one of: {}", FORMATS.join(", ")))
        .hint(mqctl!["export", "NAME", "values"].offline().comment("see docs/gitops.md"))
}

fn export_release(args: &ExportArgs, format: ExportFormat, context: &Context) -> Result<()> {
    let mut release = context.load_with_policy(Some(&args.name), LookupPolicy::Always)?;
    context.tools.require_installed(&Program::Helm)?;
    rendering::require_secret_references(&release.profile)?;

    let mut state = None;
    if !args.offline {
        context.require_tools()?;
        let live = Live::observe(&context.tools, &StateQuery::new(&release, &[]))?;
        release = live.with_installed_version(&release);
        guards::require_safe(context, &release, &live)?;
        state = Some(live.into_state());
    }

    misread::refuse_new(&release.profile, state.as_ref().unwrap_or(&ClusterState::default()), &[])?;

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
    let is_pinned = state.is_some() || format == ExportFormat::Manifests;
    if is_pinned
        && release.profile.builtin_default(INITIAL_QUEUE_TYPE).is_some()
        && let Some(set) = rendered_stateful_set(&rendering.objects, &release.names.stateful_set)
    {
        for (key, recorded) in volume_settings::of_stateful_set(&set) {
            values[key] = recorded.into();
        }
    }

    let export = Export { release: &release, format, state, values, rendering };
    if let Some(state) = &export.state {
        let declares_service = export.external_service().is_some();
        load_balancers::require_decided(
            &release,
            state,
            &export.rendering.objects,
            declares_service,
        )?;
    }
    print(context, &release, format, export.to_yaml(), export.notes());
    Ok(())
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

fn print(
    context: &Context,
    release: &Release,
    format: ExportFormat,
    yaml: String,
    notes: Vec<Note>,
) {
    if context.json() {
        output::print_json(ExportDocument {
            target: &release.target,
            format,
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
