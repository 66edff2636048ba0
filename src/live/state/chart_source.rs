//! Extracts enough from Helm's records about the brokers' chart to suggest fixes. The records
//! contain secrets, so this keeps the names of values but never their contents.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::chart::families::table::{FamilySpec, Reserved};
use crate::chart::version::Version;
use crate::chart::{self, ChartFamily, ProfileField, split_title};
use crate::helm::record::{ReleaseRecord, objects_of_kind};
use crate::helm::review;
use crate::kube::api::ApiError;
use crate::kube::kubectl;
use crate::kube::objects::stateful_set::{StatefulSet, StatefulSetSpec};
use crate::kube::objects::{self, Service};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::failed_read::FailedRead;
use crate::live::state::pod::image_parts;
use crate::profile::discovered::ConfText;
use crate::rabbitmq::versions::Series;
use crate::system::yaml;

/// The chart that renders the brokers, and its place in the Helm release.
#[derive(Clone, Debug, Default)]
pub struct ChartSource {
    /// The release's own chart, such as `shop-1.2.0`.
    pub(crate) title: String,
    /// The path to the values of the brokers' chart. Empty unless it's a subchart.
    pub(crate) prefix: Vec<String>,
    pub(crate) family: Option<ChartFamily>,
    /// The release uses the upstream chart directly, rather than a fork or a parent chart.
    pub(crate) is_public: bool,
    /// An upgrade would replace the password or the Erlang cookie with a random one.
    pub(crate) regenerates_secrets: bool,
    /// Why an upgrade shouldn't reuse the stored values, which may be forged or out of date.
    pub(crate) reuse_concern: Option<String>,
    /// The Services that Helm deployed for the brokers' clients, but that no longer exist.
    pub(crate) deleted_services: Vec<String>,
    /// Why mqctl couldn't check for deleted Services.
    pub(crate) unread_services: Option<FailedRead>,
    /// The brokers' workload in Helm's manifest.
    pub(crate) workload: StatefulSetSpec,
    /// Helm 4 uses server-side apply, so fields set by kubectl cause conflicts.
    pub(crate) applies_server_side: bool,
    /// The overridden values of the brokers' chart, such as `rbac.create`.
    changed_values: BTreeSet<String>,
    /// The overrides that are `false`.
    pub(crate) turned_off: BTreeSet<String>,
    /// The values that contain settings for rabbitmq.conf.
    pub(crate) configuration: Vec<ConfText>,
    /// The latest revision that ran an older RabbitMQ series than the current one, and its tag.
    pub(crate) previous_version: Option<(u32, String)>,
}

/// The parts of Helm's record that say what was installed, and how.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Revision {
    chart: Option<Packaged>,
    /// The user's values.
    config: Value,
    apply_method: Option<String>,
}

/// A chart's `Chart.yaml` and `values.yaml`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Packaged {
    metadata: Value,
    values: Value,
}

impl ChartSource {
    /// `records` must be sorted by revision. Returns `None` if the last one doesn't include the
    /// brokers.
    pub(crate) fn read(tools: &Tools, records: &[ReleaseRecord], target: &Target) -> Option<Self> {
        let (record, earlier) = records.split_last()?;
        let workload = RenderedWorkload::find(record, target)?;
        let Revision { chart: packaged, config, apply_method } =
            Revision::deserialize(record.reveal()).ok()?;
        let Packaged { metadata, values: defaults } = packaged.unwrap_or_default();

        // Helm nests a subchart's defaults inside its parent's.
        let prefix = workload.subcharts();
        let under_prefix = |values: &'_ Value| {
            let values = prefix.iter().fold(values, |values, key| &values[key]);
            values.as_object().cloned().unwrap_or_default()
        };
        let defaults = under_prefix(&defaults);
        let values = under_prefix(&config);

        let chart_yaml = if prefix.is_empty() { &metadata } else { &Value::Null };
        let version = workload.chart_version();
        let family = ChartFamily::detect_from_chart(chart_yaml, &defaults.clone().into())
            .filter(|family| version.is_some_and(|it| family.table().known.contains(it)));
        let regenerates_secrets = family.zip(version).is_some_and(|(family, version)| {
            let table = family.table();
            table.regenerates_secrets.contains(version) && !pins_secrets(table, &values)
        });

        // After a failed upgrade, Helm starts from the revision that's still deployed.
        let mut reusable = earlier.iter().filter(|it| it.status() == "deployed").chain([record]);
        let base = reusable.clone().rfind(|it| it.status() == "deployed").unwrap_or(record);
        let reuse_concern =
            reusable.find_map(|it| review::concern_about_reuse(it, target)).or_else(|| {
                review::concern_about_secrets(tools, target, record.manifest(), base.manifest())
            });

        let mut source = Self {
            title: record.listed().chart,
            family,
            is_public: chart_yaml["name"] == "rabbitmq"
                && family.is_some_and(|family| family.is_publisher_of(chart_yaml)),
            applies_server_side: apply_method.as_deref() == Some("ssa"),
            regenerates_secrets,
            reuse_concern,
            workload: workload.spec.clone(),
            changed_values: paths_where(&values, |value| !chart::is_empty(value)),
            turned_off: paths_where(&values, |value| *value == false),
            configuration: configuration(family, &values, &defaults),
            prefix,
            ..Self::default()
        };
        match deleted_services(tools, record, &workload.spec, target) {
            Ok(names) => source.deleted_services = names,
            Err(reason) => source.unread_services = Some(FailedRead::of_list("services", &reason)),
        }
        source.read_history(&workload, earlier, target);
        Some(source)
    }

    /// Whether the user has set this value, such as `rbac.create`, or anything under it.
    pub(crate) fn has_value(&self, path: &str) -> bool {
        self.changed_values.contains(path)
    }

    fn read_history(
        &mut self,
        current: &RenderedWorkload,
        earlier: &[ReleaseRecord],
        target: &Target,
    ) {
        // A rollback must not remove brokers or volumes, so skip revisions with different storage.
        let tag_in = |record| {
            RenderedWorkload::find(record, target).filter(|it| it.storage == current.storage)?.tag
        };
        let series = current.tag.as_deref().and_then(Series::parse);

        self.previous_version = earlier.iter().rev().find_map(|record| {
            let tag = tag_in(record)?;
            (Some(Series::parse(&tag)?) < series).then(|| (record.revision(), tag))
        });
    }
}

/// The brokers' StatefulSet or Deployment in one revision.
struct RenderedWorkload {
    /// The template that rendered it, such as `shop/charts/rabbitmq/templates/statefulset.yaml`.
    template: String,
    /// Its chart label, such as `rabbitmq-16.0.16`.
    chart: Option<String>,
    tag: Option<String>,
    /// The fields that determine which volumes exist.
    storage: [Value; 3],
    spec: StatefulSetSpec,
}

impl RenderedWorkload {
    fn find(record: &ReleaseRecord, target: &Target) -> Option<Self> {
        // The manifest of a parent chart can be large, so only likely documents are parsed.
        let documents = record.manifest().split("\n---");
        let mut likely = documents.filter(|text| {
            (text.contains("StatefulSet") || text.contains("Deployment"))
                && text.contains(&target.stateful_set)
        });

        likely.find_map(|text| {
            let object = yaml::stream::parse(text).ok()?.into_iter().find(|object| {
                matches!(objects::kind(object), "StatefulSet" | "Deployment")
                    && objects::name(object) == target.stateful_set
            })?;
            let set: StatefulSet = objects::read(&object).ok()?;
            let image = set.broker_container()?.image.as_deref();
            let chart = set.metadata.chart();
            let template = text.lines().find_map(|line| line.strip_prefix("# Source: "));

            Some(Self {
                template: template.unwrap_or_default().to_owned(),
                chart: chart.map(str::to_owned),
                tag: image.and_then(image_parts).map(|(_, tag)| tag.to_owned()),
                storage: [
                    "replicas",
                    "volumeClaimTemplates",
                    "persistentVolumeClaimRetentionPolicy",
                ]
                .map(|field| object["spec"][field].clone()),
                spec: set.spec,
            })
        })
    }

    /// The subchart names or aliases on the path to the template.
    fn subcharts(&self) -> Vec<String> {
        let parts: Vec<&str> = self.template.split('/').skip(1).collect();
        let nested = parts.chunks_exact(2).take_while(|pair| pair[0] == "charts");
        nested.map(|pair| pair[1].to_owned()).collect()
    }

    fn chart_version(&self) -> Option<Version> {
        Version::parse(split_title(self.chart.as_deref()?)?.1)
    }
}

fn deleted_services(
    tools: &Tools,
    record: &ReleaseRecord,
    brokers: &StatefulSetSpec,
    target: &Target,
) -> Result<Vec<String>, ApiError> {
    let is_for_clients = |service: Service| {
        service.selects(&brokers.template.metadata)
            && brokers.service_name != Some(service.metadata.name)
    };
    let mut declared = objects_of_kind(record.manifest(), "Service")
        .map_err(|unreadable| ApiError::Local(unreadable.into()))?;
    declared.retain(|_, object| objects::read(object).is_ok_and(is_for_clients));

    // A failed or pending revision may never have created them.
    if declared.is_empty() || record.status() != "deployed" {
        return Ok(Vec::new());
    }

    let live = tools.read_large::<Service>(&kubectl::list_all(target, "services"))?;
    declared.retain(|name, _| live.iter().all(|service| service.metadata.name != *name));
    Ok(declared.into_keys().collect())
}

fn paths_where(values: &Map<String, Value>, condition: fn(&Value) -> bool) -> BTreeSet<String> {
    let matching = yaml::walk(values).into_iter().filter(|(_, value)| condition(value));
    matching.map(|(path, _)| path.join(".")).collect()
}

/// Whether the values set both secrets, either directly or through existing Secrets.
fn pins_secrets(table: &FamilySpec, values: &Map<String, Value>) -> bool {
    let is_set = |path| chart::find_in(values, path).is_some_and(|value| !chart::is_empty(value));
    let mut secrets = table.reserved.iter().filter(|row| row.why == Reserved::Secret);
    let mut references = table.mapped.iter().filter(|row| row.field == ProfileField::Secret);
    secrets.all(|row| is_set(row.path)) || references.all(|row| is_set(row.path))
}

/// Finds the chart's value for additional settings, and the one that replaces the whole file.
fn configuration(
    family: Option<ChartFamily>,
    values: &Map<String, Value>,
    defaults: &Map<String, Value>,
) -> Vec<ConfText> {
    let Some(additional) = family.map(|family| family.table().shortcuts.configuration) else {
        return Vec::new();
    };
    let whole_file = [&additional[..additional.len() - 1], &["configuration"]].concat();

    // A parent chart may add settings in its own defaults.
    let texts = [
        (additional, chart::find_in(values, additional).or(chart::find_in(defaults, additional))),
        (&whole_file[..], chart::find_in(values, &whole_file)),
    ];
    texts
        .into_iter()
        .filter_map(|(path, text)| Some(ConfText::new("", path, text?.as_str()?)))
        .filter(|text| !text.keys.is_empty())
        .collect()
}
