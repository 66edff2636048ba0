//! Differences between the profile and the release's revision and objects. A field that an object lacks is not a
//! difference, because only the API server fills in all defaults. Pure.

use super::{Difference, DriftInput, DriftKind, Remedy, upgrade};
use crate::chart::{self, ChartRef};
use crate::cluster::{StatefulSet, VolumeClaim};
use crate::profile::helm::expected_digest;
use crate::profile::{Image, Profile};
use crate::tools::units::{format_brokers, parse_bytes, readable_size};

pub(super) fn differences(input: &DriftInput<'_>) -> Vec<Difference> {
    let Some(set) = &input.state.stateful_set else { return Vec::new() };
    let single = [
        values(input, set),
        username(input),
        replicas(input, set),
        image(input, set),
        policy(input, set),
        storage(input, Some(set)),
        storage_class(input, Some(set)),
        headless_service(input),
        secret(input),
        exposure(input),
        paused_operator(input, set),
        owned_claims(input),
    ];
    let several = services(input).into_iter().chain(capacities(input)).chain(super::exposure::addresses(input));
    single.into_iter().flatten().chain(several).collect()
}

/// Returns a difference in the StatefulSet.
fn in_set(input: &DriftInput<'_>, kind: DriftKind, message: String, remedy: Remedy) -> Difference {
    Difference::new(kind, format!("StatefulSet/{}", input.release.target.stateful_set), message, remedy)
}

/// Reports that the last revision was made with other values. The built-in chart stores a digest of them. The checks
/// below report the image, the replicas and the storage, so a digest that differs only in these is accepted.
fn values(input: &DriftInput<'_>, set: &StatefulSet) -> Option<Difference> {
    let profile = &input.release.profile;
    let live = set.values_digest.as_deref().filter(|_| profile.chart == ChartRef::Builtin)?;
    let digest = |profile: &Profile| expected_digest(&profile.chart_values()).unwrap_or_default().to_owned();
    if live == digest(profile) || live == digest(&as_deployed(profile, set)) {
        return None;
    }
    let message = "the last revision has other values, or comes from another mqctl version";
    let release = format!("release/{}", input.release.target.release);
    Some(Difference::new(DriftKind::Values, release, message, upgrade(profile)).between(digest(profile), live))
}

/// Returns the profile with the image, the replicas and the storage of the existing StatefulSet.
fn as_deployed(profile: &Profile, set: &StatefulSet) -> Profile {
    let mut deployed = profile.clone();
    deployed.replicas = set.replicas;
    if let Some((repository, tag)) = image_of(set, &profile.names().container).and_then(split) {
        deployed.image = Image { repository: repository.to_owned(), tag: tag.to_owned() };
    }
    if let Some(size) = template_size(set).and_then(|size| size.parse().ok()) {
        deployed.storage.size = size;
        deployed.storage.class = template_class(set).map(str::to_owned);
    }
    deployed
}

/// Reports another first user. RabbitMQ creates it on blank volumes only, so the profile has to change.
pub(crate) fn username(input: &DriftInput<'_>) -> Option<Difference> {
    let desired = &input.release.profile.credentials.username;
    let live = input.state.secret_annotations.username.as_ref().filter(|live| *live != desired)?;
    let message = format!("the release was installed with the user `{live}`, the profile wants `{desired}`");
    let remedy = Remedy::Profile(format!("credentials: {{username: {live}}}"));
    Some(Difference::new(DriftKind::Username, format!("user/{live}"), message, remedy).between(desired, live))
}

/// Reports another number of replicas. During a recovery some brokers may be held back, so nothing is reported. For a
/// stopped cluster, the number before the stop counts.
pub(crate) fn replicas(input: &DriftInput<'_>, set: &StatefulSet) -> Option<Difference> {
    let live = set.stopped.as_ref().map_or(set.replicas, |stopped| stopped.replicas);
    let desired = input.release.profile.replicas;
    if desired == live || live == 0 || set.recovery.is_some() {
        return None;
    }
    let message = format!("the StatefulSet has {}, the profile wants {desired}", format_brokers(live));
    let remedy = upgrade(&input.release.profile);
    Some(in_set(input, DriftKind::Replicas, message, remedy).between(desired.to_string(), live.to_string()))
}

fn image_of<'a>(set: &'a StatefulSet, broker: &str) -> Option<&'a str> {
    set.pod_spec().container(broker)?.image.as_deref()
}

/// Splits an image into repository and tag. A digest belongs to the tag. The colon before a registry's port does not
/// start a tag.
fn split(image: &str) -> Option<(&str, &str)> {
    let end = image.find('@').unwrap_or(image.len());
    let (repository, _) = image[..end].rsplit_once(':').filter(|(_, tag)| !tag.contains('/'))?;
    Some((repository, &image[repository.len() + 1..]))
}

/// Reports another image. External charts add a registry of their own, so for them only the last part of the repository
/// and the tag are compared.
fn image(input: &DriftInput<'_>, set: &StatefulSet) -> Option<Difference> {
    let Image { repository, tag } = &input.release.profile.image;
    let live = image_of(set, &input.release.target.container)?;
    let (live_repository, live_tag) = split(live)?;
    let is_same_repository = match input.release.profile.chart {
        ChartRef::Builtin => live_repository == repository,
        ChartRef::External(_) => live_repository.rsplit('/').next() == repository.rsplit('/').next(),
    };
    if is_same_repository && live_tag == tag {
        return None;
    }
    let desired = format!("{repository}:{tag}");
    let message = format!("the StatefulSet runs {live}, the profile wants {desired}");
    Some(in_set(input, DriftKind::Image, message, upgrade(&input.release.profile)).between(desired, live))
}

/// Reports another `podManagementPolicy`. Either a recovery has set it to `Parallel` and the profile does not say so
/// yet, or the profile has changed since the installation.
pub(crate) fn policy(input: &DriftInput<'_>, set: &StatefulSet) -> Option<Difference> {
    let desired = if input.release.profile.is_parallel() { chart::PARALLEL } else { "OrderedReady" };
    let live = set.spec.pod_management_policy.as_deref()?;
    if live == desired {
        return None;
    }
    let message = match input.release.profile.parallel_reason() {
        Some(why) => format!("the StatefulSet is {live}, and {why}"),
        None => format!("the StatefulSet is {live}, the profile wants {desired}"),
    };
    let remedy = if set.parallel {
        Remedy::Profile(input.release.profile.parallel_setting())
    } else {
        recreate_set(&input.release.profile)
    };
    Some(in_set(input, DriftKind::PodManagementPolicy, message, remedy).between(desired, live))
}

/// Returns the command that recreates the StatefulSet, which is needed to change immutable fields.
fn recreate_set(profile: &Profile) -> Remedy {
    Remedy::Command(format!("mqctl upgrade {} --recreate-statefulset   # its pods keep running", profile.name))
}

fn template_size(set: &StatefulSet) -> Option<String> {
    set.spec.volume_claim_templates.first()?.spec.resources.request("storage").map(readable_size)
}

/// Returns whether new claims of the StatefulSet get the size of the profile.
pub(crate) fn requests_size(set: &StatefulSet, profile: &Profile) -> bool {
    template_size(set).and_then(|size| parse_bytes(&size)) == Some(profile.storage.size.bytes())
}

fn template_class(set: &StatefulSet) -> Option<&str> {
    set.spec.volume_claim_templates.first()?.spec.storage_class_name.as_deref()
}

/// Reports another storage size: of the existing volumes or, if there are none, of the volume claim template.
pub(crate) fn storage(input: &DriftInput<'_>, set: Option<&StatefulSet>) -> Option<Difference> {
    let desired = &input.release.profile.storage.size;
    let differs = |size: &str| parse_bytes(size).is_some_and(|bytes| bytes != desired.bytes());
    let mut claims: Vec<&VolumeClaim> = input.state.claims.iter().filter(|claim| differs(&claim.size())).collect();
    // Volumes cannot shrink. A larger one therefore decides what the profile can say.
    let is_larger = |claim: &&VolumeClaim| claim.requested_bytes().is_some_and(|bytes| bytes > desired.bytes());
    if claims.iter().any(is_larger) {
        claims.retain(is_larger);
    }
    let names: Vec<&str> = claims.iter().map(|claim| claim.metadata.name.as_str()).collect();
    let (live, volumes) = match claims.as_slice() {
        [] if input.state.claims.is_empty() => {
            let template = template_size(set?).filter(|size| differs(size))?;
            (template, "volumes of the StatefulSet have".to_owned())
        }
        [] => return None,
        [one] => (one.size(), format!("volume {} has", one.metadata.name)),
        [first, ..] => (first.size(), format!("volumes {} have", names.join(", "))),
    };
    let mut message = format!("{volumes} {live}, the profile wants {}", desired.as_str());
    let mut remedy = recreate_set(&input.release.profile);
    if parse_bytes(&live).is_some_and(|bytes| bytes > desired.bytes()) {
        message += ", and volumes cannot shrink";
        remedy = Remedy::Profile(format!("storage: {{size: {live}}}"));
    } else if set.is_some_and(|set| requests_size(set, &input.release.profile)) {
        remedy = Remedy::Command(format!("mqctl upgrade {}", input.release.profile.name));
    }
    let mut difference = in_set(input, DriftKind::Storage, message, remedy).between(desired.as_str(), live);
    if let Some(claim) = names.first() {
        difference.subject = format!("PersistentVolumeClaim/{claim}");
    }
    Some(difference)
}

/// Reports volumes that have not grown to the size that their claims request.
fn capacities(input: &DriftInput<'_>) -> Vec<Difference> {
    let mut differences = Vec::new();
    for claim in &input.state.claims {
        let Some(capacity) = claim.smaller_capacity() else { continue };
        let (name, requested) = (&claim.metadata.name, claim.size());

        let command = if claim.awaits_file_system_resize() {
            format!("mqctl restart {}   # some file systems grow only when a pod starts", input.release.profile.name)
        } else {
            input.release.target.kubectl(&["describe", "persistentvolumeclaim", name]) + "   # shows why"
        };
        let message = format!("volume {name} has not grown from {capacity} to {requested} yet");
        let subject = format!("PersistentVolumeClaim/{name}");
        let difference = Difference::new(DriftKind::Capacity, subject, message, Remedy::Command(command));
        differences.push(difference.between(requested, capacity));
    }
    differences
}

/// Reports another StorageClass. If the profile names none, the built-in chart uses the cluster's default.
pub(crate) fn storage_class(input: &DriftInput<'_>, set: Option<&StatefulSet>) -> Option<Difference> {
    let (subject, live) = match &input.release.profile.storage.class {
        Some(desired) => {
            let differs = |claim: &&VolumeClaim| {
                !claim.spec.storage_class_name.is_empty() && claim.spec.storage_class_name != *desired
            };
            let claim = input.state.claims.iter().find(differs)?;
            (format!("PersistentVolumeClaim/{}", claim.metadata.name), claim.spec.storage_class_name.as_str())
        }
        None if input.release.profile.chart == ChartRef::Builtin => {
            (format!("StatefulSet/{}", input.release.target.stateful_set), template_class(set?)?)
        }
        None => return None,
    };
    let desired = input.release.profile.storage.class.as_deref().unwrap_or("the cluster's default");
    let message = format!("the volumes have class {live}, the profile wants {desired}");
    let remedy = Remedy::Profile(format!("storage: {{class: {live}}}"));
    Some(Difference::new(DriftKind::StorageClass, subject, message, remedy).between(desired, live))
}

/// Reports a headless Service that publishes only ready pods. For external charts this depends on their values, and a
/// lint warning reports it.
fn headless_service(input: &DriftInput<'_>) -> Option<Difference> {
    if input.release.profile.chart != ChartRef::Builtin || !input.state.hides_not_ready_pods {
        return None;
    }
    let service = input.release.names.headless_service().to_owned();
    let message = format!("Service {service} publishes ready pods only, so brokers that wait cannot find each other");
    let kind = DriftKind::PublishedAddresses;
    let difference = Difference::new(kind, format!("Service/{service}"), message, upgrade(&input.release.profile));
    Some(difference.between("all pods", "ready pods"))
}

/// Reports a paused operator. It has to be paused while brokers are stopped or held back.
fn paused_operator(input: &DriftInput<'_>, set: &StatefulSet) -> Option<Difference> {
    let is_reported = input.state.is_operator_paused() && !set.needs_paused_operator();
    is_reported.then(|| in_rabbitmq_cluster(input, "the operator is paused".into()))
}

fn owned_claims(input: &DriftInput<'_>) -> Option<Difference> {
    let claims = input.state.owned_claims().join(", ");
    (!claims.is_empty())
        .then(|| in_rabbitmq_cluster(input, format!("deleting the RabbitmqCluster would delete {claims}")))
}

fn in_rabbitmq_cluster(input: &DriftInput<'_>, message: String) -> Difference {
    let subject = format!("RabbitmqCluster/{}", input.release.name());
    Difference::new(DriftKind::Operator, subject, message, upgrade(&input.release.profile))
}

fn services(input: &DriftInput<'_>) -> Vec<Difference> {
    let mut missing = input.release.names.services.clone();
    missing.retain(|name| !input.state.services.contains(name));
    missing.iter().map(|name| missing_object(input, DriftKind::Service, "Service", name)).collect()
}

fn missing_object(input: &DriftInput<'_>, kind: DriftKind, object: &str, name: &str) -> Difference {
    Difference::new(
        kind,
        format!("{object}/{name}"),
        format!("{object} {name} is missing"),
        upgrade(&input.release.profile),
    )
}

/// Reports that mqctl's Secret is missing, which contains the cluster's copy of password and Erlang cookie.
fn secret(input: &DriftInput<'_>) -> Option<Difference> {
    let is_missing = !input.state.secret_annotations.exists;
    is_missing.then(|| missing_object(input, DriftKind::Secret, "Secret", &input.release.names.secret))
}

/// Reports an external Service that is missing or differs from the profile.
fn exposure(input: &DriftInput<'_>) -> Option<Difference> {
    let DriftInput { release, state, .. } = *input;
    let name = &input.release.names.external_service;
    let words = crate::plan::drift::exposure::differences_to_profile(release, state)?;
    let message = if words.is_empty() {
        format!("Service {name} is missing")
    } else {
        format!("the profile wants Service {name} with {}", words.join("; "))
    };
    let remedy = Remedy::Command(format!("mqctl expose {}", release.profile.name));
    Some(Difference::new(DriftKind::Exposure, format!("Service/{name}"), message, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_an_image_at_its_last_colon() {
        assert_eq!(split("rabbitmq:4.3.6-management"), Some(("rabbitmq", "4.3.6-management")));
        assert_eq!(
            split("registry:5000/mq/rabbitmq:4.0@sha256:ab"),
            Some(("registry:5000/mq/rabbitmq", "4.0@sha256:ab"))
        );
        assert_eq!(split("registry:5000/mq/rabbitmq"), None);
    }
}
