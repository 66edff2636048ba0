//! `mqctl backup verify NAME [BACKUP]`

use std::sync::Arc;

use anyhow::Result;
use clap::Args;

use super::RepositoryArgs;
use crate::context::Context;
use crate::engine::Plan;
use crate::error::exit_code::ExitCode;
use crate::operations::backup::attachments::Attachments;
use crate::operations::backup::verify::plan;
use crate::operations::backup::verify::{
    delete_namespace, fetch_pull_secrets, image, scratch, steps,
};
use crate::profile::Release;
use crate::text::{mqctl, text};
use crate::ui::output;

/// Test that a backup can be restored
///
/// Boots the backup in a temporary namespace, counts its messages and deletes the namespace. Exits
/// with 3 if messages are missing. If the backup uses a different image than the release, you must
/// confirm with the release name.
///
/// The test cluster gets a new Erlang cookie and has no DNS, plugins or client ports, so it can't
/// join the live cluster or take messages from it.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  mqctl backup verify prodmq     test the newest backup")]
pub struct VerifyArgs {
    #[command(flatten)]
    pub place: RepositoryArgs,
    /// Backup to verify (default: the newest)
    pub backup: Option<String>,
}

pub(super) fn run(args: &VerifyArgs, context: &Context) -> Result<ExitCode> {
    let live = args.place.load(context)?;
    context.require_kubectl()?;

    let release = Release { target: scratch::target(&live.target), ..live.clone() };
    let clean_up = plan(&release, vec![delete_namespace(&release)]);

    let repository = args.place.open(context, &live)?;
    let backup = Arc::new(repository.select(&live.target, args.backup.as_deref())?);
    Attachments::read(&backup)?.files()?;
    let pull_secrets = fetch_pull_secrets(context, &live, &backup)?;
    let is_familiar = image::is_familiar(context, &live, &backup.manifest)?;
    let plan = Plan {
        summary: format!("Verify {}: {}", backup.entry.id, backup.manifest.summary()),
        next_steps: vec![
            format!("Backup {} boots and contains the expected messages.", backup.entry.id).into(),
        ],
        ..plan(&release, steps(&release, &backup, pull_secrets, is_familiar))
    };

    let exit_code = context.run_plan(&plan)?;
    let has_ended = matches!(exit_code, ExitCode::Success | ExitCode::PartialFailure);
    if !has_ended && !context.clean_up(|| Ok(clean_up.clone())) {
        let abandon = mqctl!["abandon", live.profile.name];
        output::print_warning(text![
            "the test cluster may still exist; to delete it, run: ",
            abandon
        ]);
    }
    Ok(exit_code)
}
