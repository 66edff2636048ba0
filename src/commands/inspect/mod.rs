//! `mqctl inspect`: shows what results from a profile. It needs no cluster.

use anyhow::Result;
use clap::Args;

use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::live::preview::profile_objects::{ObjectSource, refusal, render_objects};
use crate::live::state::ClusterState;
use crate::profile;
use crate::system::secrets_file;
use crate::ui::output;
use page::{Inspection, TargetOverrides};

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
        output::print_json(inspection.document());
    } else {
        output::print_result(inspection.page());
    }

    match inspection.rendered {
        ObjectSource::Refused(reason) => Err(refusal(&reason, profile).into()),
        _ => Ok(ExitCode::Success),
    }
}
