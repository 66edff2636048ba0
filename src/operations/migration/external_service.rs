//! Hands mqctl's external Service over to the new release.
//!
//! Only its selector and its owner change. A Service can't be renamed, and a new one would get
//! another address and other node ports, so the new profile refers to it by its old name.

use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use super::services;
use crate::context::Context;
use crate::diagnosis::forecast::drift::exposure::{ExposeInput, differences, manifest};
use crate::engine::execution::{Execution, timed_out};
use crate::engine::{Step, Verb, wait};
use crate::kube::kubectl;
use crate::kube::objects::endpoint_slice::{EndpointSlice, SERVICE_NAME};
use crate::kube::objects::{self, Kind, Service};
use crate::kube::target::{INSTANCE, RELEASE};
use crate::live::Live;
use crate::live::observe::StateQuery;
use crate::live::state::ClusterState;
use crate::operations::expose::ports;
use crate::operations::profile_file::edit;
use crate::profile::exposure::Exposure;
use crate::profile::{self, Profile, Release};
use crate::system::yaml;
use crate::text::{Text, mqctl, text};
use crate::ui::output;

/// Kubernetes usually updates a Service's endpoints within a second.
const ENDPOINTS_LIMIT: Duration = Duration::from_secs(30);

/// What a retirement does about the external Service.
#[derive(Default)]
pub(crate) struct Handover {
    pub(crate) steps: Vec<Step>,
    pub(crate) warnings: Vec<Text>,
    pub(crate) next_steps: Vec<Text>,
}

impl Handover {
    /// # Errors
    /// The new brokers can't be read, or can't serve one of the Service's ports.
    pub(crate) fn plan(context: &Context, old: &Live, new: &Release) -> Result<Self> {
        let name = &old.names().external_service;
        let only = |step| Self { steps: vec![step], ..Self::default() };

        // An earlier run was interrupted after the switch.
        if old.external_owner.as_deref() == Some(new.name()) {
            return Ok(only(wait_for_endpoints(context, name, new)));
        }

        let Some(service) = old.external.as_ref().filter(|it| it.is_managed_by_mqctl()) else {
            return Ok(Self::default());
        };
        let has_either = [old.release(), new].iter().any(|it| it.profile.is_selected_by(service));
        if !has_either {
            return Ok(only(services::give_up(old.release(), name)));
        }
        if old.target().namespace != new.target.namespace {
            return Ok(Self::default());
        }

        let successor = Live::observe(&context.tools, &StateQuery::new(new, &[]))?;
        let exposure = Exposure { name: Some(name.clone()), ..Exposure::of_service(service) };
        let warnings = ports::check_successor(context, old, &successor, &exposure.ports)?;
        let mut handover = Self { warnings, ..Self::default() };

        // The profile comes first, because the next run won't take a switched Service for its own.
        let mut switch = switch(old.release(), new, service, &exposure);
        let has_own = new.profile.expose.is_some() || successor.external.is_some();
        if !has_own && let Some((edited, text)) = add_section(context, new, service, &exposure)? {
            let line = format!("expose: {}", yaml::flow(&exposure.to_section()));
            handover.steps.push(edit::write_profile(&new.profile, line, text));
            handover.next_steps.push(about_edit(&new.profile, &edited));
        } else if new.names.external_service != *name {
            let path = new.profile.path.display();
            switch =
                switch.notes([format!("It isn't in {path}, so it's yours to change or delete")]);
        }

        handover.steps.extend([switch, wait_for_endpoints(context, name, new)]);
        Ok(handover)
    }
}

/// Returns the new profile with `expose`, and its text. `None` if that can't be written, or if the
/// next upgrade would undo something that was added to the Service by hand.
fn add_section(
    context: &Context,
    new: &Release,
    service: &Service,
    exposure: &Exposure,
) -> Result<Option<(Profile, String)>> {
    let mut switched = service.clone();
    switched.spec.selector = objects::read(&new.profile.pod_labels())?;

    let state = ClusterState::default();
    let input = ExposeInput::new(new, &state, exposure);
    if !differences(&switched, &input, &manifest(&input)).is_empty() {
        return Ok(None);
    }

    let section = exposure.to_section();
    edit::preview(context, &new.profile, |old| profile::edit::with_field(old, &["expose"], section))
}

fn about_edit(before: &Profile, after: &Profile) -> Text {
    let mut line = text![format!(
        "{} now has `expose`. Commit it if you keep it in Git.",
        after.path.display()
    )];

    // The section also feeds the NetworkPolicy and a generated certificate.
    let names = before.generated_names();
    let needs_certificate = after.certificate.is_generated
        && after.generated_names().iter().any(|name| !names.contains(name));
    if needs_certificate || before.chart_values() != after.chart_values() {
        line.push(text![" To apply the rest of it: ", mqctl!["upgrade", after.name]]);
    }
    line
}

/// One patch changes both the selector and the owner, so the old release can never delete a Service
/// that leads to the new brokers.
fn switch(old: &Release, new: &Release, service: &Service, exposure: &Exposure) -> Step {
    let name = &service.metadata.name;
    let patch = json!({
        "metadata": {"labels": {INSTANCE: null, &old.target.label: null, RELEASE: new.name()}},
        "spec": {"selector": services::selector_patch(service, new)},
    });

    let has_other_certificate = exposure.ports.iter().any(|port| port.is_encrypted())
        && new.profile.certificate.is_generated;
    let effect = has_other_certificate.then(|| {
        format!("TLS clients will have to trust the certificate authority of {}", new.name())
    });

    let detail = "keeps its address, ports and source ranges";
    Step::changes(Verb::SWITCH, format!("Service {name} to {}", new.name()), detail)
        .effects(effect)
        .run(
            kubectl::patch_service(&old.target, name, &patch)
                .affecting(&old.target, &[Kind::Service.named(name)]),
        )
}

fn wait_for_endpoints(context: &Context, service: &str, new: &Release) -> Step {
    let (name, release) = (service.to_owned(), new.clone());
    let limit = context.timeout_or(ENDPOINTS_LIMIT);

    Step::reads(Verb::CHECK, format!("the endpoints of Service {service}"), "")
        .then(move |run| require_endpoints(run, &name, &release, limit))
}

fn require_endpoints(
    run: &Execution<'_>,
    service: &str,
    new: &Release,
    limit: Duration,
) -> Result<()> {
    let selector = format!("{SERVICE_NAME}={service}");
    let problem = format!("Service `{service}` doesn't lead to a ready broker of `{}`", new.name());

    let mut obstacles = wait::Obstacles::new(limit);
    let has_switched = wait::poll(run, limit, || {
        let read = run.context.tools.api(&new.target).select::<EndpointSlice>(&selector);
        if read.unknown().any(|(_, error)| error.is_out_of_reach()) {
            output::print_warning(format!(
                "you aren't allowed to list EndpointSlices, so test Service {service} yourself"
            ));
            return Ok(Some(true));
        }

        let slices = match read.require() {
            Err(failure) if failure.kind.is_transient() => return Ok(None),
            slices => slices?,
        };
        let pods: Vec<&str> = slices.iter().flat_map(EndpointSlice::ready_pods).collect();
        let is_done = !pods.is_empty() && pods.iter().all(|pod| new.names.is_broker_pod(pod));
        if !is_done {
            obstacles.show(run, &problem);
        }
        Ok(Some(is_done))
    })?;
    if has_switched {
        return Ok(());
    }
    Err(timed_out(problem).hint(mqctl!["doctor", new.profile.name]).into())
}
