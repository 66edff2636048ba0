//! Reads the secrets on this machine, and warns about those that are weak or exposed.

use std::path::Path;

use anyhow::Result;

use crate::context::Context;
use crate::live::credentials::{self, ResolvedCredentials};
use crate::profile::{Profile, unexpanded};
use crate::system::secret::MIN_SECRET_LENGTH;
use crate::system::{git, sops};
use crate::ui::output;

/// Reads the secrets that are available without the cluster, and warns if they're weak or exposed.
pub(super) fn read(context: &Context, profile: &Profile) -> Result<ResolvedCredentials> {
    let local = credentials::local(context, profile)?;

    warn_unless_ignored(context, &local.file);
    if let Some(inherited) = &local.inherited {
        warn_unless_ignored(context, &inherited.file);
    }
    for warning in unexpanded::in_secret_values(profile, &local.secrets.values) {
        output::print_warning(warning);
    }
    for name in local.short() {
        output::print_warning(format!(
            "the {name} is shorter than {MIN_SECRET_LENGTH} characters, so it could be \
             guessed, for example from a masked log"
        ));
    }
    Ok(local)
}

/// Warns if the secrets file could end up in Git. Git runs only if the file is in a repository.
pub(crate) fn warn_unless_ignored(context: &Context, file: &Path) {
    if git::ancestor_dirs(file).is_empty() || sops::is_encrypted(file) {
        return;
    }

    let status = git::FileStatus::read(context.tools.run(&git::status(file)));
    if let Some((warning, hint)) = status.and_then(|status| status.problem(file)) {
        output::print_warning(warning);
        output::print_hint(hint);
    }
}
