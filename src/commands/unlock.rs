//! `mqctl unlock NAME`

use anyhow::Result;

use crate::cli::Unlock;
use crate::cluster::helm_records;
use crate::cluster::observe::{StateQuery, fetch_interrupted_upgrade, fetch_state, require_permissions};
use crate::cluster::permissions::UNLOCK_PERMISSIONS;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::plan::{repair_record, unlock};
use crate::tools::helm::HelmRelease;
use crate::tools::secret::SecretStore;

pub(crate) fn run(args: &Unlock, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    context.require_tools()?;
    let mut state = fetch_state(&context.tools, &StateQuery::new(&release, &UNLOCK_PERMISSIONS))?;
    require_permissions(&state, &release.target)?;
    if state.release.as_ref().is_some_and(HelmRelease::pending) {
        // If Helm cannot use a record, the commands that clear the release make it worse.
        let records = helm_records::fetch(&context.tools, &release)?;
        if let Some(refusal) =
            repair_record::refusal(&release.target, &records, &format!("mqctl upgrade {}", release.profile.name))
        {
            return Err(refusal.into());
        }
    }
    fetch_interrupted_upgrade(&context.tools, &release, &mut state)?;
    context.run_plan(&unlock::unlock(&release, &state), &mut SecretStore::default())
}
