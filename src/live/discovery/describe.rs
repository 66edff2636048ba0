//! Derives the names, paths and broker count from a workload's objects.

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;

use super::{Workload, login};
use crate::chart::RenderedNames;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::container::Container;
use crate::kube::objects::pod::Pod;
use crate::kube::objects::selector::Selector;
use crate::kube::target::{INSTANCE, Target};
use crate::kube::{kubectl, objects};
use crate::live::state::pod::image_parts;
use crate::live::{MAX_BROKERS, ownership, require_plausible_size};
use crate::profile::discovered::{Discovered, NodeName};
use crate::profile::{Profile, Release, draft};
use crate::system::parallel;

/// # Errors
/// The Services and volume claims cannot be read, or [`Workload::to_profile`] rejects the workload.
pub(crate) fn describe(context: &Context, workload: &Workload) -> Result<Release> {
    let target = Target {
        namespace: workload.namespace.clone(),
        stateful_set: workload.set.metadata.name.clone(),
        ..context.target(&draft::default_profile()?)?
    };
    require_plausible_size(&target, workload.set.spec.replicas.unwrap_or(1))?;

    let pods = if workload.is_deployment { ",pods" } else { "" };
    let lists = kubectl::list_all(&target, &format!("services,persistentvolumeclaims{pods}"));
    let sources = login::query(&target, &workload.set.spec.template.spec, &workload.own_secret());
    let (lists, sources) =
        parallel::both(|| context.tools.read(&lists), || context.tools.read(&sources));

    let profile = workload.to_profile(&lists.require()?, &sources.visible())?;
    context.release(Profile { name: workload.argument(context), ..profile })
}

impl Workload {
    /// `objects` are the Services, volume claims and pods in the namespace. `sources` are the
    /// Secrets and ConfigMaps that the pods use.
    ///
    /// # Errors
    /// A name, a path or the broker count is invalid, or a Deployment has more than one broker.
    pub fn to_profile(&self, objects: &[Value], sources: &[Value]) -> Result<Profile> {
        let discovered = discover(self, objects, sources)?;
        if let Some(field) = discovered.invalid_field() {
            bail!("`{}` has an invalid {field}", self.title());
        }
        discovered.into_profile()
    }

    fn own_secret(&self) -> String {
        format!("{}-mqctl-credentials", self.release)
    }
}

fn discover(workload: &Workload, objects: &[Value], sources: &[Value]) -> Result<Discovered> {
    let Workload { set, release, namespace, .. } = workload;
    let pod = &set.spec.template.spec;
    let broker = set.broker_container().context("could not find a RabbitMQ container")?;
    let own_secret = workload.own_secret();

    let mut names = RenderedNames::from_stateful_set(set, broker, objects, release);
    // Without Helm, a label such as `app: NAME` might also be on another workload's objects.
    if !workload.has_helm_release {
        INSTANCE.clone_into(&mut names.release_label);
    }

    let image = broker.image.as_deref().unwrap_or_default();
    let (repository, tag) = image_parts(image).unwrap_or((image, "latest"));
    let has_own_secret = sources.iter().any(|object| objects::name(object) == own_secret);
    let replicas = usual_replicas(workload, &names, objects);
    ensure!(replicas <= MAX_BROKERS, "`{release}` has more than {MAX_BROKERS} brokers");
    let mount = broker.volume_mounts.iter().find(|mount| mount.path() == names.volume);
    let has_claim_template = set.spec.claim_names().contains(&names.claim_template.as_str());
    let claim = if replicas == 1 && !has_claim_template {
        mount.and_then(|mount| pod.volume(mount)?.claim())
    } else {
        None
    };

    let pods = pods_of_deployment(workload, objects)?;
    let (newest, older) = pods.split_last().unzip();
    let outgoing = older
        .into_iter()
        .flatten()
        .find(|pod| pod.status.phase == "Running" && pod.metadata.deletion_timestamp.is_none());
    // Use a placeholder name if the Deployment has no pods.
    let pod_of_deployment = workload.is_deployment.then(|| {
        newest.map_or_else(|| format!("{}-0", set.metadata.name), |pod| pod.metadata.name.clone())
    });

    Ok(Discovered {
        release: release.clone(),
        namespace: namespace.clone(),
        chart: workload.chart().map(str::to_owned),
        has_helm_release: workload.has_helm_release,
        is_in_larger_release: !workload.has_helm_release
            && set.metadata.annotation(ownership::RELEASE).is_some(),
        rendered_as: workload.rendered_as().map(str::to_owned),
        has_operator: workload.has_operator,
        is_managed: has_own_secret || pod.uses_secret(&own_secret),
        repository: repository.to_owned(),
        tag: tag.to_owned(),
        replicas,
        username: login::read(pod, &broker.name, sources).username,
        pod_of_deployment,
        outgoing_pod: outgoing.map(|pod| pod.metadata.name.clone()),
        is_scaled_to_zero: set.spec.replicas == Some(0),
        has_claim_template,
        single_claim: claim.map(str::to_owned),
        node_name: node_name(workload, broker, sources),
        configuration: login::configuration(pod, broker, sources),
        pod: pod.clone(),
        names,
    })
}

/// During an outage, people scale a StatefulSet down to one pod or none. A recovery must not miss
/// the volume with the newest data, so in that case every volume counts as a broker. With a larger
/// StatefulSet, extra volumes are leftovers from an earlier scale-down.
fn usual_replicas(workload: &Workload, names: &RenderedNames, objects: &[Value]) -> u32 {
    let requested = workload.set.spec.replicas.unwrap_or(1);
    let is_usual = requested > 1 || (requested == 1 && workload.set.status.ready_replicas > 0);
    let saved = workload.saved_replicas.filter(|replicas| *replicas <= MAX_BROKERS);
    if let Some(replicas) = saved.or(is_usual.then_some(requested)) {
        return replicas.max(1);
    }

    let prefix = format!("{}-{}-", names.claim_template, names.stateful_set);
    let ordinals = objects
        .iter()
        .filter(|object| objects::kind(object) == "PersistentVolumeClaim")
        .filter_map(|claim| objects::name(claim).strip_prefix(&prefix)?.parse::<u32>().ok())
        .filter(|ordinal| *ordinal < MAX_BROKERS);
    ordinals.map(|ordinal| ordinal + 1).fold(requested.max(1), u32::max)
}

/// Source: RabbitMQ documentation, Clustering Guide, "Node Names". Bitnami's image has its own
/// variable, which defaults to `rabbit@localhost`.
fn node_name(workload: &Workload, broker: &Container, sources: &[Value]) -> NodeName {
    let pod = &workload.set.spec.template.spec;
    if !workload.is_deployment {
        return NodeName::Fixed;
    }

    let variables = login::variables(pod, broker, sources);
    let name = ["RABBITMQ_NODENAME", "RABBITMQ_NODE_NAME"].iter().find_map(|it| variables.get(*it));
    let is_bitnami = broker.image.as_deref().is_some_and(|image| image.contains("bitnami"));

    match name.and_then(|name| name.reveal().split_once('@')) {
        Some((_, host)) if host.contains("$(") => NodeName::Variable,
        Some(_) => NodeName::Fixed,
        None if is_bitnami || pod.hostname.is_some() || pod.host_network => NodeName::Fixed,
        None => NodeName::Hostname,
    }
}

/// Returns the pods, oldest first, or none for a StatefulSet.
fn pods_of_deployment(workload: &Workload, objects: &[Value]) -> Result<Vec<Pod>, Failure> {
    if !workload.is_deployment {
        return Ok(Vec::new());
    }
    let name = &workload.set.metadata.name;
    if let Some(replicas @ 2..) = workload.set.spec.replicas {
        let message = format!(
            "Deployment `{name}` has {replicas} brokers, which get new names every time they \
             start; mqctl only supports Deployments with a single broker"
        );
        return Err(Failure::new(ErrorKind::Mismatch, message));
    }

    let selector = Selector::of(&workload.set.spec.selector.match_labels);
    let mut pods: Vec<Pod> = objects
        .iter()
        .filter(|object| objects::kind(object) == "Pod")
        .filter_map(|object| objects::read::<Pod>(object).ok())
        .filter(|pod| pod.metadata.name.starts_with(name))
        .filter(|pod| selector.matches(&pod.metadata))
        .collect();
    pods.sort_by_key(|pod| pod.metadata.creation_timestamp.clone());
    Ok(pods)
}
