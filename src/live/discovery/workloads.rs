//! Lists the StatefulSets and Deployments that run RabbitMQ.

use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::Value;

use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, ConfigMap, rabbitmq_cluster};
use crate::kube::read::Objects;
use crate::kube::target::{INSTANCE, Target};
use crate::kube::tools::Tools;
use crate::live::failed_read::FailedRead;
use crate::live::journal::{Journal, StoredJournal};
use crate::live::ownership;
use crate::system::dns_names::{is_dns_label, is_dns_name};
use crate::system::parallel;

/// A StatefulSet or a Deployment that runs RabbitMQ.
pub struct Workload {
    /// The RabbitmqCluster or Helm release name, falling back to the workload's own name.
    pub(crate) release: String,
    pub(crate) namespace: String,
    pub(crate) has_helm_release: bool,
    pub(crate) has_operator: bool,
    pub(crate) is_deployment: bool,
    /// Also holds a Deployment, which shares the fields that mqctl reads.
    pub(crate) set: StatefulSet,
    /// The broker count saved by a stop or a recovery.
    pub(super) saved_replicas: Option<u32>,
}

impl Workload {
    fn read(object: &Value, namespace: &str, is_deployment: bool) -> Option<Self> {
        let set: StatefulSet = objects::read(object).ok()?;
        set.broker_container()?;
        let metadata = &set.metadata;

        // Kubernetes doesn't validate saved copies or annotations, and these names end up in
        // commands.
        if !is_dns_label(namespace) || !is_dns_name(&metadata.name) {
            return None;
        }

        // Helm set no annotation before 3.2. Its label also appears on objects that Argo CD
        // renders, so it gives us the name but doesn't prove that a Helm release exists.
        let helm_name = ownership::release_of(object).filter(|name| is_dns_name(name));
        let legacy_helm_name = metadata
            .label("heritage")
            .and(metadata.label("release"))
            .filter(|name| is_dns_name(name));
        let has_operator = metadata.is_owned_by(rabbitmq_cluster::KIND);
        let operator_name = if has_operator { metadata.name.strip_suffix("-server") } else { None };
        let release = operator_name.or(helm_name).or(legacy_helm_name).unwrap_or(&metadata.name);

        Some(Self {
            release: release.to_owned(),
            namespace: namespace.to_owned(),
            has_helm_release: helm_name == Some(release),
            has_operator,
            is_deployment,
            saved_replicas: None,
            set,
        })
    }

    /// Reads the StatefulSet that an operation saved before deleting it.
    fn read_saved(journal: &FoundJournal) -> Option<Self> {
        let saved = journal.content.stateful_set()?.manifest();
        let mut workload = Self::read(saved, &journal.namespace, false)?;

        // Trust a journal only for its own release. See `disambiguate_names` for the second case.
        if workload.release != journal.release {
            if workload.set.metadata.name != journal.release {
                return None;
            }
            workload.release.clone_from(&journal.release);
            workload.has_helm_release = false;
        }
        Some(workload)
    }

    /// Takes the normal broker count from the journal, if it has one.
    fn add_journal(&mut self, journals: &[FoundJournal]) {
        let mut own = journals.iter().filter(|journal| journal.namespace == self.namespace);
        let Some(journal) = own.find(|journal| journal.release == self.release) else { return };

        if let Some(saved) = journal.content.stateful_set() {
            self.saved_replicas = saved.replicas();
        } else if let Some(stop) = &journal.content.stop
            && stop.applies_to(self.set.spec.replicas.unwrap_or(0), self.set.metadata.generation)
        {
            self.saved_replicas = Some(stop.replicas);
        }
    }

    /// `NAMESPACE/NAME`
    pub(crate) fn title(&self) -> String {
        format!("{}/{}", self.namespace, self.release.escape_debug())
    }

    /// The chart and its version, such as `rabbitmq-16.0.16`.
    pub(crate) fn chart(&self) -> Option<&str> {
        self.set.metadata.chart()
    }

    /// The release name in the selector. Argo CD and `helm template` leave no other trace of it.
    pub(super) fn rendered_as(&self) -> Option<&str> {
        let labels = &self.set.spec.selector.match_labels;
        let name = labels.get(INSTANCE).or(labels.get("release"))?;
        Some(name.as_str()).filter(|name| is_dns_label(name))
    }

    fn identity(&self) -> (String, String, bool) {
        (self.namespace.clone(), self.set.metadata.name.clone(), self.is_deployment)
    }
}

/// A valid journal in the list of ConfigMaps.
struct FoundJournal {
    namespace: String,
    release: String,
    content: Journal,
}

impl FoundJournal {
    fn read(config_map: &Value) -> Option<Self> {
        let ConfigMap { metadata, .. } = objects::parse(config_map).ok()?;
        Some(Self {
            release: metadata.name.strip_suffix("-mqctl-journal")?.to_owned(),
            namespace: metadata.namespace,
            content: StoredJournal::read(config_map).content()?.clone(),
        })
    }
}

pub struct Workloads {
    /// Sorted by namespace and name.
    pub(crate) all: Vec<Workload>,
    pub(super) target: Target,
    /// `None` means all namespaces.
    pub(super) namespace: Option<String>,
    /// The user can't list across namespaces, so only the kube context's namespace was searched.
    pub(crate) is_restricted: bool,
}

impl Workloads {
    pub(crate) fn fetch(
        context: &Context,
        target: &Target,
        namespace: Option<&str>,
    ) -> Result<Self> {
        let lists = Self::read(&context.tools, target, namespace);
        context.stop_if_interrupted()?;

        if namespace.is_none() && lists.is_forbidden("statefulsets") {
            let own = context.kubeconfig().namespace(target.context_name());
            return Ok(Self { is_restricted: true, ..Self::fetch(context, target, Some(own))? });
        }
        if let Some(("statefulsets", reason)) = lists.unknown().next() {
            return Err(reason.failure("kubectl get statefulsets").into());
        }

        let all = Self::parse(lists).map_err(|FailedRead { read, reason, .. }| {
            Failure::new(ErrorKind::Unreachable, format!("`{read}`: {reason}"))
        })?;
        let namespace = namespace.map(str::to_owned);
        Ok(Self { all, target: target.clone(), namespace, is_restricted: false })
    }

    /// Lists the workloads and mqctl's journals, in one namespace or all of them.
    pub(crate) fn read(tools: &Tools, target: &Target, namespace: Option<&str>) -> Objects {
        let list = |kinds| kubectl::list_all(target, kinds).in_namespace(namespace);
        let (mut lists, journals) = parallel::both(
            || tools.read(&list("statefulsets,deployments")),
            || tools.read(&list("configmaps").with_labels("app.kubernetes.io/managed-by=mqctl")),
        );
        lists.0.extend(journals.0);
        lists
    }

    /// Parses the result of `Self::read`. Permission errors are ignored, except for StatefulSets.
    pub fn parse(lists: Objects) -> Result<Vec<Workload>, FailedRead> {
        for (kind, reason) in lists.unknown() {
            if kind == "statefulsets" || !lists.is_forbidden(kind) {
                return Err(FailedRead::of_list(kind, reason));
            }
        }
        let (journals, workloads): (Vec<Value>, Vec<Value>) =
            lists.visible().into_iter().partition(|object| objects::kind(object) == "ConfigMap");

        let mut all = Vec::new();
        let mut taken = BTreeSet::new();
        for object in &workloads {
            let is_deployment = objects::kind(object) == "Deployment";
            let namespace = object["metadata"]["namespace"].as_str().unwrap_or_default();
            all.extend(Workload::read(object, namespace, is_deployment));
            taken.insert((namespace.to_owned(), objects::name(object).to_owned(), is_deployment));
        }
        all.sort_by_key(Workload::identity);
        disambiguate_names(&mut all);

        // Anyone could have written a saved copy, so don't let it impersonate another application's
        // StatefulSet or take a real release's name.
        let journals: Vec<_> = journals.iter().filter_map(FoundJournal::read).collect();
        for saved in journals.iter().filter_map(Workload::read_saved) {
            let has_free_title = all.iter().all(|other| other.title() != saved.title());
            if has_free_title && taken.insert(saved.identity()) {
                all.push(saved);
            }
        }

        all.sort_by_key(Workload::identity);
        for workload in &mut all {
            workload.add_journal(&journals);
        }
        Ok(all)
    }

    /// The workloads with this workload or release name, or all of them for `None`.
    pub(crate) fn named(&self, name: Option<&str>) -> Vec<&Workload> {
        let has_name = |workload: &&Workload| {
            name.is_none_or(|name| workload.release == name || workload.set.metadata.name == name)
        };
        let found: Vec<&Workload> = self.all.iter().filter(has_name).collect();
        if !found.is_empty() {
            return found;
        }
        self.all.iter().filter(|workload| workload.rendered_as() == name).collect()
    }

    /// Where mqctl searched, for use in a message.
    pub(crate) fn scope(&self) -> String {
        match &self.namespace {
            Some(namespace) => format!("namespace `{namespace}`"),
            None => format!("kube context `{}`", self.target.context_name()),
        }
    }
}

/// An umbrella chart may contain several clusters. They must not share a Lease or saved evidence,
/// so each is treated as a separate release.
fn disambiguate_names(workloads: &mut [Workload]) {
    let titles: Vec<String> = workloads.iter().map(Workload::title).collect();
    for (workload, title) in workloads.iter_mut().zip(&titles) {
        if titles.iter().filter(|other| *other == title).count() > 1 {
            workload.release.clone_from(&workload.set.metadata.name);
            workload.has_helm_release = false;
        }
    }
}
