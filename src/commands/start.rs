//! `mqctl start NAME`

use anyhow::Result;

use super::stop::read_all_objects;
use crate::cli::Start;
use crate::cluster::observe::require_permissions_for;
use crate::context::Context;
use crate::credentials;
use crate::error::exit_code::ExitCode;
use crate::plan::stop::{self, StopInput};
use crate::profile::Release;

pub(crate) fn run(args: &Start, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let Release { profile, target, .. } = &release;
    context.require_tools()?;
    let local = credentials::local(context, profile)?;
    let mut state = read_all_objects(context, &release)?;
    let timeout = context.timeout_or(profile.timeouts.boot);
    let plan = stop::start(&StopInput { release: &release, state: &state, timeout })?;
    require_permissions_for(plan.calls(), &state, target)?;
    let mut found = credentials::check_against_cluster(local, profile, &mut state)?;
    context.run_plan(&plan, &mut found.secrets)
}
