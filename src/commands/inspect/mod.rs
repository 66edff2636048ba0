//! `mqctl inspect`: shows what a profile resolves to, without needing a cluster.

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

/// Show a profile's settings and objects, without a cluster
///
/// Shows the main settings, where each one comes from, and any known risks. Secrets are never
/// printed. With -v, it shows every field and how it reaches the chart, the chart defaults
/// that mqctl overrides, the objects an install would create, and a fix for each risk.
///
/// Exits with 65 if the profile is invalid or the chart rejects its values.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl inspect prodmq                           show the main settings
  mqctl inspect prodmq -v                        show everything
  mqctl inspect prodmq -o json | jq .objects     print the objects only")]
pub struct InspectArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(id = "profile_name", value_name = "NAME")]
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
    } else if context.globals.verbose > 0 {
        output::print_result(inspection.verbose_page());
    } else {
        output::print_result(inspection.page());
    }

    match inspection.rendered {
        ObjectSource::Refused(reason) => Err(refusal(&reason, profile).into()),
        _ => Ok(ExitCode::Success),
    }
}
