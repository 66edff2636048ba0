//! Reads the facts for a deploy. Each round trip counts on a slow link, so reads that don't depend on
//! each other run together. Their errors are still reported in a fixed order.

use anyhow::Result;
use serde_json::Value;

use super::change_preview::ChangePreview;
use super::facts::DeployFacts;
use super::next_revision::NextRevision;
use super::release_change::ReleaseChange;
use super::request::{ChangeRequest, Mode};
use super::revisions::Fallout;
use super::steps::chart_secret;
use super::steps::definitions::PendingDefinitions;
use super::surroundings::Surroundings;
use super::{
    client_access, khepri_migration, load_balancers, planner, prerequisites, references, scaling,
    version_check,
};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::definitions::{Definitions, DefinitionsFile};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::forecast::compatibility::Compatibility;
use crate::diagnosis::forecast::drift::{Difference, DriftInput, edited_config_map};
use crate::diagnosis::forecast::{dead_values, first_user, lint};
use crate::engine::{Caveat, Plan};
use crate::error::Failure;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{Service, manifest};
use crate::live::observe::StateQuery;
use crate::live::observe::permissions::{RECREATE_PERMISSIONS, STOP_PERMISSIONS};
use crate::live::preview::{Validation, chart_match, require_accepted};
use crate::live::state::{BrokerSet, Existence};
use crate::live::{Live, config_edits, misread};
use crate::operations::credentials::bindings::Bindings;
use crate::operations::credentials::bindings::changes::BindingChanges;
use crate::operations::definitions::import;
use crate::operations::expose::open_users;
use crate::profile::Release;
use crate::rabbitmq::tls_login::{self, TlsLogin};
use crate::system::parallel::both;
use crate::text::Text;
use crate::ui::output;

pub(super) enum Reading<'a> {
    /// This plan has to run before the rest can be read.
    Prerequisite(Box<Plan>),
    Complete(Box<DeployFacts<'a>>),
}

impl<'a> DeployFacts<'a> {
    /// # Errors
    /// A read fails, or finds something that rules the change out.
    pub(super) fn read(
        context: &Context,
        request: &ChangeRequest<'a>,
        mode: Mode,
    ) -> Result<Reading<'a>> {
        let ChangeRequest { release, credentials, .. } = *request;
        let profile = &release.profile;

        // Everything that doesn't depend on the next revision is read while Helm renders it.
        let file = DefinitionsFile::readable(profile);
        let is_plan = mode == Mode::Preview;
        let ask_brokers = || {
            let scaling = scaling::fetch_checked(context, request)?;
            anyhow::Ok((scaling, PendingDefinitions::fetch(context, request)?))
        };
        let ask_helm = || {
            both(
                || dead_values::find(&context.tools, profile, &credentials.secrets),
                || ChangePreview::fetch(context, request, is_plan, file.as_ref()),
            )
        };
        let ((surroundings, (dead, preview)), answers) =
            both(|| both(|| Surroundings::fetch(context, request), ask_helm), ask_brokers);
        let (scaling, definitions) = answers?;

        // Helm may fail because of objects that mqctl can adopt, so check for those before reporting
        // its error.
        if let Some(plan) = prerequisites::adoption(context, request, &preview)? {
            return Ok(Reading::Prerequisite(Box::new(plan)));
        }
        let preview = preview?;
        let next = &preview.next;
        require_clear_text(context, request, next)?;
        if let Some(plan) = prerequisites::pending_revision(request, next)?
            .or_else(|| khepri_migration::settle(request, next))
        {
            return Ok(Reading::Prerequisite(Box::new(plan)));
        }

        // Find out what the revision takes away, and whether the cluster would accept it.
        let fallout = Fallout::fetch(context, request, &preview)?;
        require_matching_chart(request, &preview.objects)?;
        let validation = validate(context, request, &preview)?;
        let compatibility = fetch_compatibility(context, request, next)?;

        let Surroundings { mut caveats, held_address, warnings } = surroundings?;
        caveats.extend(load_balancers::check_address(request, &preview, held_address)?);
        caveats.extend(doubtful_passwords(request));

        let mut facts = Self {
            forecast: find_risks(request, &preview),
            drift: find_drift(context, request, next, file),
            postponed_exposure: load_balancers::postponement(context, request),
            preview,
            scaling,
            definitions,
            fallout,
            compatibility,
            caveats,
            ..Self::default()
        };
        facts.read_consequences(context, request, &validation)?;

        facts.warnings.extend(release.rehearsal_warning());
        facts.warnings.extend(warnings);
        facts.warnings.extend(dead_values::warnings(profile, &dead).into_iter().map(Text::from));
        Ok(Reading::Complete(Box::new(facts)))
    }

    /// The reads that depend on what the next revision changes.
    fn read_consequences(
        &mut self,
        context: &Context,
        request: &ChangeRequest<'a>,
        validation: &Validation,
    ) -> Result<()> {
        let change = &self.change(request);
        let ChangeRequest { release, state, users, .. } = *request;
        let (tools, preview) = (&context.tools, &self.preview);
        let issues_certificate = planner::issue_certificate(request)?.is_some();
        let removes_brokers = self.scaling.is_some() && change.removes_brokers();
        let runs_helm = planner::runs_helm(change);

        let read_secrets = || {
            if change.awaits_chart() {
                return (Ok(None), Ok(BindingChanges::default()));
            }
            both(
                || chart_secret::create(tools, change, preview),
                || Bindings { tools, release, state }.fetch_changes(users, issues_certificate),
            )
        };
        let ask_brokers = || {
            both(
                || fails_tls_login(context, change, issues_certificate),
                || check_open_users(context, change, &preview.objects),
            )
        };
        let check_needs = || {
            both(
                || if runs_helm { Ok(Vec::new()) } else { references::check(context, change) },
                || fetch_further_denials(context, change, removes_brokers),
            )
        };
        let check_access = || client_access::check(context, change, &preview.objects);
        let ((secrets, logins), (needs, access)) =
            both(|| both(read_secrets, ask_brokers), || both(check_needs, check_access));
        let (chart_secret, bindings) = secrets;
        let (fails_tls_login, open_users) = logins;
        let (references, denied) = needs;

        self.chart_secret = chart_secret?;
        self.fails_tls_login = fails_tls_login?;

        // A problem with a binding must not block a plan that may end an outage.
        match bindings {
            Ok(changes) => self.bindings = changes,
            Err(error) if state.is_outage() => {
                self.binding_problem = Some(error.downcast::<Failure>()?.message);
            }
            Err(error) => return Err(error),
        }

        let record_checks = || {
            let access = access?;
            self.fallout.breakage.extend(access.breakage);
            self.warnings.extend(references?);
            if runs_helm && !state.is_outage() && !is_reinstall(request) {
                validation.require_webhooks()?;
            }
            self.warnings.extend(validation.warnings());
            self.warnings.extend(access.warnings);
            self.warnings.extend(open_users?);
            self.denied = denied?;
            anyhow::Ok(())
        };
        self.refusal = record_checks().err();
        Ok(())
    }
}

/// A restore, a rebuild and a migration only carry over what brokers have had before.
fn require_clear_text(
    context: &Context,
    request: &ChangeRequest<'_>,
    next: &NextRevision,
) -> Result<(), Failure> {
    if request.opt_ins.brings_back || context.operation == Some(OperationKind::Migrate) {
        return Ok(());
    }
    let deployed = next.preview.as_ref().map_or(&[][..], |preview| &preview.deployed);
    misread::refuse_new(&request.release.profile, request.state, deployed)
}

fn doubtful_passwords(request: &ChangeRequest<'_>) -> Option<Caveat> {
    let users = request.users.filter(|_| !request.opt_ins.brings_back)?;
    let lines = users.doubts(&request.release.profile.users);
    (!lines.is_empty()).then(|| import::weak_passwords(&lines))
}

fn require_matching_chart(request: &ChangeRequest<'_>, objects: &[Value]) -> Result<()> {
    let ChangeRequest { release, state, .. } = *request;

    // The API server's dry run and the forecast report a malformed StatefulSet.
    let rendered = StatefulSet::find(objects, &release.names.stateful_set).ok().flatten();
    let rendered_spec = rendered.as_ref().map(|set| &set.spec);
    chart_match::require_match(release, state.stateful_set_spec(), rendered_spec)?;
    Ok(())
}

/// What the API server says about the chart's objects. The preview of an upgrade has already asked.
fn validate(
    context: &Context,
    request: &ChangeRequest<'_>,
    preview: &ChangePreview,
) -> Result<Validation> {
    let state = request.state;
    let target = &request.release.target;
    let namespace = match request.opt_ins.replaces_release {
        // The old objects still exist and count against the quota, so run the check in the
        // `default` namespace.
        true if target.namespace != "default" => Existence::Missing,
        false if state.release.is_missing() && state.stateful_set.is_none() => state.namespace,
        _ => {
            return Ok(preview
                .next
                .preview
                .as_ref()
                .map(|it| it.validation.clone())
                .unwrap_or_default());
        }
    };

    require_accepted(&context.tools, target, namespace, &preview.objects, is_reinstall(request))
}

/// Whether the change brings back brokers that have run before.
fn is_reinstall(request: &ChangeRequest<'_>) -> bool {
    let ChangeRequest { state, opt_ins, .. } = *request;
    let has_volumes = state.stateful_set.is_none() && !state.claims.is_empty();
    opt_ins.brings_back || opt_ins.replaces_release || has_volumes
}

fn find_risks(request: &ChangeRequest<'_>, preview: &ChangePreview) -> Vec<Finding> {
    let ChangeRequest { release, state, credentials, .. } = *request;
    let profile = &release.profile;

    // Without values, the built-in chart has no risks to report.
    let is_default_installation =
        profile.uses_embedded_chart() && profile.values.is_empty() && state.release.is_missing();
    let mut risks = if is_default_installation {
        Vec::new()
    } else {
        lint::of_release(release, &preview.objects, preview.next.uses_khepri(state))
    };
    risks.extend(first_user::left_out(profile, state, &preview.objects, &credentials.secrets));
    lint::for_live_cluster(risks, state, release)
}

/// The differences between the profile and the release, including those that the brokers report.
fn find_drift(
    context: &Context,
    request: &ChangeRequest<'_>,
    next: &NextRevision,
    definitions: Option<Definitions>,
) -> Vec<Difference> {
    let ChangeRequest { release, state, .. } = *request;
    let answers = next
        .answers
        .iter()
        .filter_map(|(pod, answer)| Some((pod.as_str(), answer.as_ref().ok()?)))
        .collect();

    let mut drift = DriftInput { release, state, answers, definitions }.differences();

    // A key that somebody has removed leaves no conflict for the preview to find.
    if state.is_outage()
        && let Some(edits) = config_edits::fetch(&context.tools, &release.target, state)
    {
        drift.extend(edits.names.iter().map(|name| edited_config_map(&release.profile, name)));
    }
    drift
}

fn fetch_compatibility(
    context: &Context,
    request: &ChangeRequest<'_>,
    next: &NextRevision,
) -> Result<Option<Compatibility>> {
    let compatibility = version_check::fetch_compatibility(context, request, next)?;

    // A refusal only gives the first reason, so show the user the full report as well.
    if let Some(compatibility) = &compatibility
        && compatibility.breakage().is_some()
        && version_check::refused(request, next, Some(compatibility)).is_some()
    {
        output::print_status(compatibility.page());
    }
    Ok(compatibility)
}

/// Only asks if the plan may have no steps, because every other plan tests the login itself.
fn fails_tls_login(
    context: &Context,
    change: &ReleaseChange<'_>,
    issues_certificate: bool,
) -> Result<bool> {
    let Release { profile, target, names } = change.release;
    let may_have_no_steps = !issues_certificate
        && change.state.stateful_set.as_ref().is_some_and(BrokerSet::all_ready)
        && !planner::runs_helm(change);
    if profile.tls_secret().is_none() || !may_have_no_steps {
        return Ok(false);
    }

    let login = tls_login::log_in(&profile.credentials.username);
    let command = login.on(target, &names.pods[0]);
    let reply = context.tools.run_with_secrets(&command, &change.credentials.secrets)?;
    Ok(!matches!(login.read(&reply), Ok(TlsLogin::Accepted(_) | TlsLogin::Untested(_))))
}

/// Checks the permissions that the first observation skipped because few upgrades need them.
fn fetch_further_denials(
    context: &Context,
    change: &ReleaseChange<'_>,
    removes_brokers: bool,
) -> Result<Vec<String>> {
    let mut further = Vec::new();
    if change.transition.recreates_set && !change.opt_ins.recreate {
        further.extend(RECREATE_PERMISSIONS);
    }
    if removes_brokers {
        further.extend(STOP_PERMISSIONS);
    }
    if further.is_empty() {
        return Ok(Vec::new());
    }

    let live = Live::observe(&context.tools, &StateQuery::new(change.release, &further))?;
    Ok(live.into_state().denied)
}

/// # Errors
/// The change exposes brokers that have a user with a guessable password.
fn check_open_users(
    context: &Context,
    change: &ReleaseChange<'_>,
    objects: &[Value],
) -> Result<Option<Text>> {
    let ChangeRequest { release, state, .. } = *change.request;
    // A Service that can't be read may be an exposed one.
    let is_exposed_by_chart = manifest::all_among::<Service>(objects).map_or(true, |services| {
        services.iter().any(|it| matches!(it.service_type(), "NodePort" | "LoadBalancer"))
    });
    let adds_external_service = change.expose_input().is_some() && state.external.is_none();

    if state.stateful_set.is_none() || !(is_exposed_by_chart || adds_external_service) {
        return Ok(None);
    }
    open_users::refuse(context, release, state, &[])
}
