//! `mqctl export FORMAT NAME`: prints the release for another tool

mod documents;
mod notes;
mod rendering;
mod source;

use anyhow::Result;
use serde_json::{Value, json};

use crate::chart::lookup::LookupPolicy;
use crate::cli::{ExportFormat, ExportRelease};
use crate::cluster::ClusterState;
use crate::cluster::observe::{StateQuery, fetch_state};
use crate::cluster::queue_type::{self, INITIAL_QUEUE_TYPE};
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::release_change;
use crate::profile::Release;
use crate::terminal::{command_name, output};
use crate::tools::kubectl::objects::rabbitmq_cluster::with_stateful_sets;
use crate::tools::process::Program;
use rendering::Rendering;
use source::Destination;

/// The input of the documents and the notes.
struct Export<'a> {
    release: &'a Release,
    destination: Destination,
    /// `None` if mqctl has not read the cluster.
    state: Option<ClusterState>,
    values: Value,
    rendering: Rendering,
}

pub(crate) fn run(args: &ExportRelease, context: &Context) -> Result<ExitCode> {
    let release = context.load_with_policy(args.name.as_deref(), LookupPolicy::Always)?;
    context.tools.require_installed(&Program::Helm)?;
    rendering::require_secret_references(&release.profile)?;
    let destination = Destination::find(context, args, &release.profile)?;
    let state = if args.offline { None } else { Some(read_cluster(context, &release).map_err(with_offline_hint)?) };
    let mut values = release_change::chart_values(&release.profile, state.as_ref().unwrap_or(&ClusterState::default()));
    let rendering = Rendering::fetch(context, &release, state.as_ref(), &values)?;
    // Argo CD and kubectl cannot look up the volumes. The other tools can, which is better than a guess.
    let is_pinned = state.is_some() || matches!(args.format, ExportFormat::Argo | ExportFormat::Manifests);
    if is_pinned
        && release.profile.builtin_default(INITIAL_QUEUE_TYPE).is_some()
        && let Some(set) = with_stateful_sets(&rendering.objects).iter().find(|object| object["kind"] == "StatefulSet")
    {
        values[INITIAL_QUEUE_TYPE] = queue_type::of_stateful_set(set).into();
    }
    print(context, args.format, &Export { release: &release, destination, state, values, rendering });
    Ok(ExitCode::Success)
}

fn read_cluster(context: &Context, release: &Release) -> Result<ClusterState> {
    context.require_tools()?;
    fetch_state(&context.tools, &StateQuery::new(release, &[]))
}

fn with_offline_hint(mut error: anyhow::Error) -> anyhow::Error {
    if let Some(failure) = error.downcast_mut::<Failure>() {
        failure.hints.truncate(1);
        failure.hints.push("for a new installation, --offline exports without the cluster".to_owned());
    }
    error
}

fn print(context: &Context, format: ExportFormat, export: &Export<'_>) {
    let (yaml, notes) = (export.to_yaml(), export.notes());
    if context.json() {
        output::print_result(&output::to_json_text(&json!({
            "apiVersion": "mqctl/v1", "kind": "Export", "target": export.release.target, "format": format,
            "content": yaml, "notes": notes,
        })));
        return;
    }
    output::print_verbatim(yaml.trim_end_matches('\n'));
    for note in notes {
        output::print_status(&command_name::localize(&note.to_string()));
    }
}
