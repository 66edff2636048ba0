//! Drift in the release's revision and objects. A field that's missing from an object doesn't
//! count, because only the API server fills in all defaults.

use super::{Difference, DriftInput, DriftKind, Remedy, exposure};
use crate::chart::{self, ChartRef};
use crate::live::state::pod::image_parts;
use crate::live::state::pod::is_same_tag;
use crate::live::state::{BrokerSet, ClusterState, VolumeClaim};
use crate::profile::helm::expected_digest;
use crate::profile::{Image, Profile, record};
use crate::system::units::{parse_bytes, readable_size};
use crate::system::yaml;
use crate::text::mqctl;
use crate::text::plurals::count;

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
        exposure::external_service(input),
        paused_operator(input),
        owned_claims(input),
    ];

    let mut differences: Vec<Difference> = single.into_iter().flatten().collect();
    differences.extend(services(input));
    differences.extend(capacities(input));
    differences.extend(exposure::addresses(input));
    differences
}

/// Reports that the last revision used different values, based on the digest that the built-in
/// chart stores. The image, replicas and storage have their own checks below, so differences in
/// those alone are ignored.
fn values(input: &DriftInput<'_>, set: &BrokerSet) -> Option<Difference> {
    let profile = input.profile();
    if profile.chart != ChartRef::Builtin {
        return None;
    }

    let live = set.values_digest.as_deref()?;
    let desired = values_digest(profile);
    if live == desired || live == values_digest(&as_deployed(input, set)) {
        return None;
    }

    let difference = Difference::new(
        DriftKind::Values,
        format!("release/{}", input.release.target.release),
        "the last revision used different values or a different mqctl version",
        Remedy::helm_upgrade(profile),
    );
    Some(difference.between(desired, live))
}

fn values_digest(profile: &Profile) -> String {
    expected_digest(&profile.chart_values()).unwrap_or_default().to_owned()
}

/// The profile, but with the live StatefulSet's image, replicas and storage.
fn as_deployed(input: &DriftInput<'_>, set: &BrokerSet) -> Profile {
    let mut deployed = input.profile().clone();
    deployed.replicas = set.replicas;

    if let Some((repository, tag)) = image_of(input, set).and_then(image_parts) {
        deployed.image = Image { repository: repository.to_owned(), tag: tag.to_owned() };
    }
    if let Some(size) = template_size(set).and_then(|size| size.parse().ok()) {
        deployed.storage.size = size;
        deployed.storage.class = template_class(set).map(str::to_owned);
    }
    deployed
}

/// Reports a different first user. RabbitMQ only creates that user on blank volumes, so it's the
/// profile that has to change.
pub(crate) fn username(input: &DriftInput<'_>) -> Option<Difference> {
    let desired = &input.profile().credentials.username;
    let live = input.state.secret_annotations.username.as_ref()?;
    if live == desired {
        return None;
    }

    let difference = Difference::new(
        DriftKind::Username,
        format!("user/{live}"),
        format!(
            "the release was installed with user `{live}`, but the profile specifies `{desired}`"
        ),
        Remedy::Profile(format!("credentials: {{username: {live}}}")),
    );
    Some(difference.between(desired, live))
}

/// Reports a different replica count, except during a recovery, when some brokers may be held back.
/// For a stopped cluster, uses the count from before the stop.
pub(crate) fn replicas(input: &DriftInput<'_>, set: &BrokerSet) -> Option<Difference> {
    let live = input.state.journal.stop.as_ref().map_or(set.replicas, |stopped| stopped.replicas);
    let desired = input.profile().replicas;
    if desired == live || live == 0 || input.state.journal.recovery.is_some() {
        return None;
    }

    let difference = Difference::new(
        DriftKind::Replicas,
        input.stateful_set_subject(),
        format!(
            "the StatefulSet has {}, but the profile specifies {desired}",
            count(live, "broker")
        ),
        Remedy::helm_upgrade(input.profile()),
    );
    Some(difference.between(desired.to_string(), live.to_string()))
}

/// Reports a different image. External charts prepend their own registry, so for them only the tag
/// and the last segment of the repository are compared.
fn image(input: &DriftInput<'_>, set: &BrokerSet) -> Option<Difference> {
    let Image { repository, tag } = &input.profile().image;
    let live = image_of(input, set)?;
    let (live_repository, live_tag) = image_parts(live)?;

    let is_same_repository = match input.profile().chart {
        ChartRef::Builtin => live_repository == repository,
        ChartRef::External(_) | ChartRef::Unknown => {
            live_repository.rsplit('/').next() == repository.rsplit('/').next()
        }
    };
    if is_same_repository && live_tag == tag {
        return None;
    }

    let desired = format!("{repository}:{tag}");
    let difference = Difference::new(
        DriftKind::Image,
        input.stateful_set_subject(),
        format!("the StatefulSet uses {live}, but the profile specifies {desired}"),
        Remedy::helm_upgrade(input.profile()),
    );
    Some(difference.between(desired, live))
}

/// The StatefulSet's image, unless it's the profile's image as an admission policy rewrote it. A
/// different tag always counts, because upgrades depend on the version.
fn image_of<'a>(input: &DriftInput<'_>, set: &'a BrokerSet) -> Option<&'a str> {
    let image = set.pod_spec().container(&input.release.target.container)?.image.as_deref()?;
    let (_, tag) = image_parts(image)?;

    let is_from_profile = is_same_tag(tag, &input.profile().image.tag)
        && is_image_as_deployed(input, set)
        && !has_new_image(input);
    (!is_from_profile).then_some(image)
}

fn is_image_as_deployed(input: &DriftInput<'_>, set: &BrokerSet) -> bool {
    let name = &input.release.target.container;
    let path = format!(r#"/f:spec/f:template/f:spec/f:containers/k:{{"name":"{name}"}}/f:image"#);

    // The operator passes on any edit to the RabbitmqCluster under its own name.
    let cluster = input.state.rabbitmq_cluster.as_ref();
    set.managed_fields.is_as_deployed(&path)
        && !cluster.is_some_and(|cluster| cluster.metadata.managed_fields.is_edited("/f:spec"))
}

/// Whether `image` has changed in the profile since mqctl last applied it.
fn has_new_image(input: &DriftInput<'_>) -> bool {
    let applied = input.state.secret_annotations.profile.as_deref().and_then(record::decode);
    let applied = applied.and_then(|text| yaml::parse_lenient(&text).ok());
    applied.is_some_and(|applied| applied["image"] != input.profile().text.fields()["image"])
}

/// Reports a `podManagementPolicy` other than the one that the profile or its chart requires.
pub(super) fn policy(input: &DriftInput<'_>, set: &BrokerSet) -> Option<Difference> {
    let profile = input.profile();
    let desired = if profile.is_parallel() { chart::PARALLEL } else { chart::IN_ORDER };
    let live = set.spec.pod_management_policy.as_deref()?;
    if live == desired || profile.keeps_existing_policy() {
        return None;
    }

    let message = format!("the StatefulSet is {live}, but the profile requires {desired}");
    let remedy = recreate_stateful_set(profile);

    let subject = input.stateful_set_subject();
    let difference = Difference::new(DriftKind::PodManagementPolicy, subject, message, remedy);
    Some(difference.between(desired, live))
}

/// The remedy for an immutable field.
fn recreate_stateful_set(profile: &Profile) -> Remedy {
    let upgrade = mqctl!["upgrade", profile.name, "--recreate-statefulset"];
    Remedy::Command(upgrade.comment("its pods keep running"))
}

/// Reports a different storage size in the existing volumes or, if there are none, in the volume
/// claim template.
pub(crate) fn storage(input: &DriftInput<'_>, set: Option<&BrokerSet>) -> Option<Difference> {
    let profile = input.profile();
    let desired = &profile.storage.size;
    let differs = |size: &str| parse_bytes(size).is_some_and(|bytes| bytes != desired.bytes());

    // Volumes can't shrink, so a larger one dictates what the profile can specify.
    let mut claims: Vec<&VolumeClaim> =
        input.state.claims.iter().filter(|claim| differs(&claim.size())).collect();
    let is_larger =
        |claim: &&VolumeClaim| claim.requested_bytes().is_some_and(|bytes| bytes > desired.bytes());
    if claims.iter().any(is_larger) {
        claims.retain(is_larger);
    }

    let names: Vec<&str> = claims.iter().map(|claim| claim.metadata.name.as_str()).collect();
    let (live, volumes_are) = match claims.as_slice() {
        [] if input.state.claims.is_empty() => {
            let size = template_size(set?).filter(|size| differs(size))?;
            (size, "the StatefulSet's volumes are".to_owned())
        }
        [] => return None,
        [only] => (only.size(), format!("volume {} is", only.metadata.name)),
        [first, ..] => (first.size(), format!("volumes {} are", names.join(", "))),
    };

    let mut message = format!("{volumes_are} {live}, but the profile specifies {desired}");
    let remedy = if let Some(remedy) = move_volumes(input) {
        remedy
    } else if parse_bytes(&live).is_some_and(|bytes| bytes > desired.bytes()) {
        message += " and volumes cannot shrink";
        Remedy::Profile(format!("storage: {{size: {live}}}"))
    } else {
        Remedy::upgrade_command(profile)
    };

    let subject = match names.first() {
        Some(claim) => format!("PersistentVolumeClaim/{claim}"),
        None => input.stateful_set_subject(),
    };
    let difference = Difference::new(DriftKind::Storage, subject, message, remedy);
    Some(difference.between(desired.as_str(), live))
}

/// The running brokers' claims that are larger than the profile specifies or use a different class.
///
/// A claim that was expanded by hand is left alone. Only a profile change triggers a move.
pub(crate) fn claims_to_move<'a>(
    profile: &Profile,
    state: &'a ClusterState,
) -> Vec<&'a VolumeClaim> {
    let Some(set) = &state.stateful_set else { return Vec::new() };
    if state.needs_adoption() {
        return Vec::new();
    }

    // The operator would expand the new volumes again before Helm told it about the change.
    if profile.uses_operator() {
        return Vec::new();
    }

    if profile.chart == ChartRef::Unknown {
        return Vec::new();
    }

    let storage = &profile.storage;
    let differs = |class: &str, bytes: Option<u64>| {
        storage.class.as_ref().is_some_and(|desired| desired != class)
            || bytes > Some(storage.size.bytes())
    };

    let template_bytes = template_size(set).and_then(|size| parse_bytes(&size));
    let is_changed = differs(template_class(set).unwrap_or_default(), template_bytes);
    let claims = state.claims.iter().filter(|claim| is_changed || claim.was_moved());
    claims
        .filter(|claim| differs(&claim.spec.storage_class_name, claim.requested_bytes()))
        .collect()
}

fn move_volumes(input: &DriftInput<'_>) -> Option<Remedy> {
    claims_to_move(input.profile(), input.state).first()?;
    let upgrade = mqctl!["upgrade", input.profile().name];
    Some(Remedy::Command(upgrade.comment("copies the data to new volumes")))
}

/// Whether the StatefulSet's new claims will get the size in the profile.
pub(crate) fn requests_size(set: &BrokerSet, profile: &Profile) -> bool {
    template_size(set).and_then(|size| parse_bytes(&size)) == Some(profile.storage.size.bytes())
}

pub(crate) fn template_size(set: &BrokerSet) -> Option<String> {
    set.spec.volume_claim_templates.first()?.spec.resources.request("storage").map(readable_size)
}

fn template_class(set: &BrokerSet) -> Option<&str> {
    set.spec.volume_claim_templates.first()?.spec.storage_class_name.as_deref()
}

/// Reports volumes that have not grown to the size that their claims request.
fn capacities(input: &DriftInput<'_>) -> Vec<Difference> {
    let mut differences = Vec::new();
    for claim in &input.state.claims {
        let Some(capacity) = claim.smaller_capacity() else { continue };
        let name = &claim.metadata.name;
        let requested = claim.size();

        let command = if claim.awaits_file_system_resize() {
            let restart = mqctl!["restart", input.profile().name];
            restart.comment("some file systems grow only when a pod starts")
        } else {
            let describe =
                input.release.target.kubectl(&["describe", "persistentvolumeclaim", name]);
            describe.comment("shows why")
        };

        let difference = Difference::new(
            DriftKind::Capacity,
            format!("PersistentVolumeClaim/{name}"),
            format!("volume {name} hasn't grown from {capacity} to {requested} yet"),
            Remedy::Command(command),
        );
        differences.push(difference.between(requested, capacity));
    }
    differences
}

/// Reports a different StorageClass. If the profile doesn't specify one, the built-in chart uses
/// the cluster's default.
pub(crate) fn storage_class(input: &DriftInput<'_>, set: Option<&BrokerSet>) -> Option<Difference> {
    let profile = input.profile();
    let (subject, live) = match &profile.storage.class {
        Some(desired) => {
            let claim = input.state.claims.iter().find(|claim| {
                let class = &claim.spec.storage_class_name;
                !class.is_empty() && class != desired
            })?;
            let subject = format!("PersistentVolumeClaim/{}", claim.metadata.name);
            (subject, claim.spec.storage_class_name.as_str())
        }
        None if profile.chart == ChartRef::Builtin => {
            // If these values were deployed, only an admission policy can have added a class.
            let set = set?;
            if set.managed_fields.is_as_deployed("/f:spec/f:volumeClaimTemplates")
                && set.values_digest == Some(values_digest(profile))
            {
                return None;
            }
            (input.stateful_set_subject(), template_class(set)?)
        }
        None => return None,
    };

    let desired = profile.storage.class.as_deref().unwrap_or("the cluster's default");
    let difference = Difference::new(
        DriftKind::StorageClass,
        subject,
        format!("the volumes use class {live}, but the profile specifies {desired}"),
        move_volumes(input)
            .unwrap_or_else(|| Remedy::Profile(format!("storage: {{class: {live}}}"))),
    );
    Some(difference.between(desired, live))
}

/// Reports a headless Service that publishes only ready pods. For external charts this depends on
/// their values, and a lint warning reports it.
fn headless_service(input: &DriftInput<'_>) -> Option<Difference> {
    if input.profile().chart != ChartRef::Builtin || !input.state.hides_not_ready_pods {
        return None;
    }

    let name = input.release.names.headless_service();
    let message = format!(
        "Service {name} only publishes ready pods, so booting brokers can't find each other"
    );
    let difference = Difference::new(
        DriftKind::PublishedAddresses,
        format!("Service/{name}"),
        message,
        Remedy::helm_upgrade(input.profile()),
    );
    Some(difference.between("all pods", "ready pods"))
}

/// Reports a paused operator. It has to be paused while brokers are stopped or held back.
fn paused_operator(input: &DriftInput<'_>) -> Option<Difference> {
    if !input.state.is_operator_paused() || input.state.needs_paused_operator() {
        return None;
    }
    Some(in_rabbitmq_cluster(input, "the operator is paused"))
}

fn owned_claims(input: &DriftInput<'_>) -> Option<Difference> {
    let claims = input.state.owned_claims().join(", ");
    if claims.is_empty() {
        return None;
    }
    Some(in_rabbitmq_cluster(input, &format!("deleting the RabbitmqCluster would delete {claims}")))
}

fn in_rabbitmq_cluster(input: &DriftInput<'_>, message: &str) -> Difference {
    let subject = format!("RabbitmqCluster/{}", input.release.name());
    Difference::new(DriftKind::Operator, subject, message, Remedy::helm_upgrade(input.profile()))
}

fn services(input: &DriftInput<'_>) -> Vec<Difference> {
    let expected = input.release.names.services.iter();
    expected
        .filter(|name| !input.state.services.contains(name))
        .map(|name| missing_object(input, DriftKind::Service, "Service", name))
        .collect()
}

/// Reports that mqctl's Secret is missing. It holds the cluster's copy of the password and Erlang
/// cookie.
fn secret(input: &DriftInput<'_>) -> Option<Difference> {
    if !input.state.lacks_secret() {
        return None;
    }
    Some(missing_object(input, DriftKind::Secret, "Secret", &input.release.names.secret))
}

pub(crate) fn edited_config_map(profile: &Profile, name: &str) -> Difference {
    Difference::new(
        DriftKind::Field,
        format!("ConfigMap/{name}"),
        format!("ConfigMap {name} was changed outside Helm"),
        Remedy::helm_upgrade(profile),
    )
}

fn missing_object(input: &DriftInput<'_>, kind: DriftKind, object: &str, name: &str) -> Difference {
    Difference::new(
        kind,
        format!("{object}/{name}"),
        format!("{object} {name} is missing"),
        Remedy::helm_upgrade(input.profile()),
    )
}
