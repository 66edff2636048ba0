//! `mqctl inspect`: shows what results from a profile. It needs no cluster.

use anyhow::Result;
use clap::Args;

use crate::chart::ChartRef;
use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::{self, hooks};
use crate::kube::{kubectl, objects};
use crate::profile::{self, Profile, Release};
use crate::release::render::render_chart;
use crate::release::state::ClusterState;
use crate::system::process::Program;
use crate::system::{secrets_file, yaml};
use crate::text::{Command, mqctl};
use crate::ui::output;
use page::{Inspection, ObjectSource, TargetOverrides};

mod fields;
pub(crate) mod page;

/// Show the settings and objects of a profile without a cluster
///
/// Shows the value of each field, where it comes from, and how it reaches the chart. Also shows the
/// chart, the image, known risks, and the names of all objects that an installation creates.
/// Secrets appear as fingerprints. If helm is not installed, mqctl lists the objects from its own
/// table.
///
/// Exit code 65 means that the profile has mistakes or that the chart rejects its values.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl inspect prodmq                           show everything
  mqctl inspect prodmq -o json | jq .objects     print the objects only")]
pub struct InspectArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
}

pub(crate) fn run(args: &InspectArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load_with_policy(args.name.as_deref(), LookupPolicy::IfReachable)?;
    let profile = &release.profile;
    let secrets_path = secrets_file::secrets_file_path(&profile.path, &profile.name);
    let inspection = Inspection {
        release: &release,
        places: profile::Layers::of(&profile.path)?,
        stored_secrets: secrets_file::read_file(&secrets_path)?,
        overrides: TargetOverrides {
            context: context.globals.context.is_some(),
            namespace: context.globals.namespace.is_some(),
        },
        rendered: render_objects(context, &release, &ClusterState::default())?,
    };

    if context.json() {
        output::print_json(&inspection.to_json());
    } else {
        output::print_result(inspection.page());
    }

    match inspection.rendered {
        ObjectSource::Refused(reason) => Err(refusal(&reason, profile).into()),
        _ => Ok(ExitCode::Success),
    }
}

/// Renders the objects with `helm template`, which needs no cluster. Without Helm, only the names
/// are known.
pub(super) fn render_objects(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<ObjectSource> {
    if context.tools.require_installed(&Program::Helm).is_err() {
        return Ok(ObjectSource::ByNames);
    }
    if let ChartRef::External(chart) = &release.profile.chart
        && let Some(reason) = &chart.metadata_error
    {
        return Ok(ObjectSource::Unreached(reason.clone()));
    }

    let reply = render_chart(&context.tools, &context.cache()?, release, state)?;
    if !reply.success() {
        let failure = kubectl::from_output("helm template", &reply);
        return Ok(ObjectSource::Refused(failure.to_string()));
    }

    // Only `helm test` creates the objects of test hooks.
    let mut rendered = yaml::parse_documents(&reply.stdout);
    rendered.retain(|object| objects::annotation(object, hooks::ANNOTATION) != Some("test"));
    Ok(ObjectSource::ByHelm(rendered))
}

fn refusal(reason: &str, profile: &Profile) -> Failure {
    let show_values = match &profile.chart {
        ChartRef::Builtin => mqctl!["chart", "values"].offline(),
        ChartRef::External(chart) => {
            Command::new(["helm"]).args(helm::show("values", &chart.source()).args)
        }
    };

    let text = format!("{}: the chart rejects these settings: {reason}", profile.path.display());
    Failure::new(ErrorKind::InvalidProfile, text)
        .hint(show_values.comment("lists the possible `values`"))
}
