//! `mqctl expose NAME [--remove]`

use anyhow::Result;

use super::open_users;
use crate::cli::Expose;
use crate::cluster::observe::{StateQuery, fetch_state, require_can_change, require_permissions};
use crate::cluster::permissions::{EXPOSE_PERMISSIONS, UNEXPOSE_PERMISSIONS};
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::execute::lease;
use crate::plan::drift::exposure::{self, ExposeInput};
use crate::plan::expose;
use crate::profile::exposure::Exposure;
use crate::profile::{Profile, Release};
use crate::tools::secret::SecretStore;

pub(crate) fn run(args: &Expose, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let Release { profile, target, .. } = &release;
    let exposure = desired_exposure(args, profile)?;
    context.require_tools()?;
    let permissions = if args.remove { &UNEXPOSE_PERMISSIONS[..] } else { &EXPOSE_PERMISSIONS };
    let state = lease::fetch_when_free(context, &StateQuery::new(&release, permissions), fetch_state)?;
    let timeout = context.timeout_or(exposure::LIMIT);
    let input = ExposeInput { release: &release, state: &state, exposure: &exposure, timeout };
    let plan = if args.remove {
        require_permissions(&state, target)?;
        expose::remove(&input)?
    } else {
        require_can_change(&state, target)?;
        let mut plan = expose::expose(&input)?;
        plan.warnings.extend(open_users::refuse(context, target, &state, &[])?);
        if profile.restricts_clients() {
            let text = "`networkPolicy.clients` may block these ports until `mqctl upgrade` has run with them in `expose.ports`";
            plan.warnings.push(text.to_owned());
        }
        plan
    };
    context.run_plan(&plan, &mut SecretStore::default())
}

/// Combines the flags with the profile. A flag overrides the same key of the profile.
fn desired_exposure(args: &Expose, profile: &Profile) -> Result<Exposure> {
    let has_only_tls = profile.has_only_tls_listeners();
    let default = if has_only_tls { Exposure::with_tls() } else { Exposure::default() };
    let mut exposure = profile.expose.clone().unwrap_or(default);
    exposure.kind = args.kind.unwrap_or(exposure.kind);
    exposure.ip = args.ip.or(exposure.ip);
    if !args.ports.is_empty() {
        exposure.ports.clone_from(&args.ports);
    }
    if !args.source_ranges.is_empty() {
        exposure.source_ranges.clone_from(&args.source_ranges);
    }
    exposure.annotations.extend(args.annotations.iter().cloned());
    if let Some(text) = exposure.plain_port_problem().filter(|_| has_only_tls && !args.remove) {
        return Err(Failure::before_changes(ExitCode::Usage, text).into());
    }
    let Some(key) = exposure.load_balancer_only_field() else { return Ok(exposure) };
    let text = format!("`{key}` needs the type LoadBalancer, not NodePort");
    let hint = format!("remove `{key}` from the flags and from `expose` in the profile");
    Err(Failure::before_changes(ExitCode::Usage, text).hint(hint).into())
}
