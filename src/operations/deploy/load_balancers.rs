//! Keeps a profile from opening a Service to more clients than it says, whether that's mqctl's own
//! Service or one of the chart's.

use anyhow::Result;
use serde_json::{Value, json};

use super::change_preview::ChangePreview;
use super::request::{ChangeRequest, Mode};
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::diagnosis::forecast::drift::exposure::{ExposeInput, ranges};
use crate::engine::{Caveat, Plan};
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::Service;
use crate::live::state::ClusterState;
use crate::operations::expose::held_address::HeldAddress;
use crate::operations::expose::planner::take_back;
use crate::operations::expose::{networks, ports};
use crate::operations::profile_file::edit;
use crate::profile::exposure::SourceRange;
use crate::profile::{self, Release};
use crate::system::yaml;
use crate::text::printable::one_line;
use crate::text::{Text, text};

/// What the profile has to say before a Service can be opened.
enum Undecided {
    Ports,
    /// A Service, and the profile's field for its source ranges.
    Networks(String, &'static [&'static str]),
}

/// Returns a warning if the plan has to go on without the external Service, because the brokers
/// need it now, or another release has it.
pub(super) fn postponement(context: &Context, request: &ChangeRequest<'_>) -> Option<Text> {
    let ChangeRequest { release, state, .. } = *request;
    if let Some(owner) = &state.external_owner
        && release.profile.expose.is_some()
    {
        let service = &release.names.external_service;
        return Some(text![
            format!("Service `{service}` belongs to `{owner}`, so it stays as it is; "),
            "to take it back: ",
            take_back(release)
        ]);
    }

    if !state.is_outage() || has_predecessor(context, request) {
        return None;
    }
    let problem = in_own_service(release, state)?.refusal(release).message;
    Some(format!("{problem}; leaving it as it is").into())
}

/// If the profile leaves something open, asks the user, and returns the plan that saves the answer.
///
/// # Errors
/// mqctl can't ask.
pub(super) fn decide(
    context: &Context,
    request: &ChangeRequest<'_>,
    preview: &ChangePreview,
    mode: Mode,
) -> Result<Option<Plan>> {
    let ChangeRequest { release, state, .. } = *request;
    if has_predecessor(context, request) {
        return Ok(None);
    }

    let deployed = preview.next.preview.iter().flat_map(|it| &it.deployed);
    let of_chart = in_chart(release, state, &Service::among(deployed), &preview.objects);
    let own = in_own_service(release, state).filter(|_| !state.is_outage());
    let Some(undecided) = of_chart.or(own) else { return Ok(None) };

    let can_ask = context.can_prompt() && mode != Mode::Preview && !context.globals.dry_run;
    if let Undecided::Networks(service, field) = &undecided
        && can_ask
        && let Some(plan) = ask(context, request, service, field)?
    {
        return Ok(Some(plan));
    }
    Err(undecided.refusal(release).into())
}

/// The same check for objects that another tool will deploy.
pub(crate) fn require_decided(
    release: &Release,
    state: &ClusterState,
    objects: &[Value],
    includes_own_service: bool,
) -> Result<(), Failure> {
    let own = in_own_service(release, state).filter(|_| includes_own_service);

    // Without Helm's record, there's no telling which of a running release's Services are new.
    let of_chart = in_chart(release, state, &[], objects).filter(|_| state.stateful_set.is_none());
    of_chart.or(own).map_or(Ok(()), |undecided| Err(undecided.refusal(release)))
}

/// A restore, a rebuild or a migration only brings back the Services that clients already use.
fn has_predecessor(context: &Context, request: &ChangeRequest<'_>) -> bool {
    request.opt_ins.brings_back || context.operation == Some(OperationKind::Migrate)
}

fn in_own_service(release: &Release, state: &ClusterState) -> Option<Undecided> {
    let profile = &release.profile;
    if state.external_owner.is_some() {
        return None;
    }
    if state.external.is_none() && profile.has_ambiguous_ports() {
        return Some(Undecided::Ports);
    }

    let input = ExposeInput::new(release, state, profile.expose.as_ref()?);
    let service = release.names.external_service.clone();
    networks::are_needed(&input)
        .then_some(Undecided::Networks(service, &["expose", "sourceRanges"]))
}

fn in_chart(
    release: &Release,
    state: &ClusterState,
    deployed: &[Service],
    objects: &[Value],
) -> Option<Undecided> {
    let is_open_already = |name: &str| {
        let mut existing = deployed.iter().chain(&state.open_services);
        existing.any(|old| old.metadata.name == name && old.lacks_source_ranges())
    };
    let opened = Service::among(objects)
        .into_iter()
        .find(|new| new.lacks_source_ranges() && !is_open_already(&new.metadata.name))?;

    let name = opened.metadata.name;
    let field: &[&str] = if !release.profile.uses_embedded_chart() {
        &["values", "service", "loadBalancerSourceRanges"]
    } else if name == release.names.client_service() {
        &["values", "service", "spec", "loadBalancerSourceRanges"]
    } else {
        &["values", "stream", "sourceRanges"]
    };
    Some(Undecided::Networks(one_line(&name), field))
}

/// The answer goes into the profile, because a reinstall needs it too. `None` if it can't.
fn ask(
    context: &Context,
    request: &ChangeRequest<'_>,
    service: &str,
    field: &[&str],
) -> Result<Option<Plan>> {
    let profile = &request.release.profile;
    let with = |answer: &[SourceRange]| {
        let value = json!(ranges(answer));
        edit::preview(context, profile, |old| profile::edit::with_field(old, field, value))
    };

    // A chart may ignore that field, and then asking again wouldn't help.
    let is_set = field.iter().fold(&profile.text.fields(), |value, key| &value[*key]).is_array();
    if is_set || with(&SourceRange::private())?.is_none() {
        return Ok(None);
    }

    let answer = networks::ask(service)?;
    let Some((_, text)) = with(&answer)? else { return Ok(None) };
    let steps = vec![edit::write_profile(profile, setting(field, &answer), text)];
    Ok(Some(Plan {
        summary: "Save the source ranges".to_owned(),
        lease: None,
        ..Plan::new(request.operation.command_name(), request.release, request.state, steps)
    }))
}

/// Such as `expose: {sourceRanges: [10.0.0.0/8]}`.
fn setting(field: &[&str], answer: &[SourceRange]) -> String {
    let value = field[1..].iter().rfold(json!(ranges(answer)), |value, key| json!({*key: value}));
    format!("{}: {}", field[0], yaml::flow(&value))
}

impl Undecided {
    fn refusal(&self, release: &Release) -> Failure {
        let refusal = |message: String| {
            let message = format!("`{}`: {message}", release.profile.path.display());
            Failure::before_changes(ErrorKind::InvalidProfile, message)
        };
        let add =
            |line: String, who: &str| Text::setting(line).comment(format!("in the profile: {who}"));

        match self {
            Self::Ports => refusal(ports::AMBIGUOUS.to_owned())
                .hint(add("expose: {ports: [amqps]}".to_owned(), "TLS only"))
                .hint(add("expose: {ports: [amqp, amqps]}".to_owned(), "also unencrypted")),
            Self::Networks(service, field) => {
                let mut failure = refusal(networks::problem(service));
                for (answer, who) in networks::offers() {
                    failure = failure.hint(add(setting(field, &answer), who));
                }
                failure
            }
        }
    }
}

pub(super) fn fetch_held_address(
    context: &Context,
    request: &ChangeRequest<'_>,
) -> Option<HeldAddress> {
    let is_new_request = !has_predecessor(context, request) && !request.state.is_outage();
    HeldAddress::fetch(&context.tools, &request.expose_input().filter(|_| is_new_request)?)
}

/// One of the chart's Services may give up the address in the same revision.
///
/// # Errors
/// Another Service keeps the address and the port.
pub(super) fn check_address(
    request: &ChangeRequest<'_>,
    preview: &ChangePreview,
    held: Option<HeldAddress>,
) -> Result<Option<Caveat>, Failure> {
    let Some((mut held, input)) = held.zip(request.expose_input()) else { return Ok(None) };
    let deployed = Service::among(preview.next.preview.iter().flat_map(|it| &it.deployed));
    let next = Service::among(&preview.objects);

    held.holders.retain(|holder| {
        let is_same = |it: &Service| it.metadata.name == holder.metadata.name;
        let is_from_chart = holder.metadata.namespace == request.release.target.namespace
            && deployed.iter().any(is_same);
        !is_from_chart || next.iter().any(|it| is_same(it) && it.service_type() == "LoadBalancer")
    });
    held.check(&input)
}
