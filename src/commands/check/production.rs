//! Finds what separates a profile from one that is ready for production.

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use crate::chart::ChartRef;
use crate::diagnosis::lint;
use crate::live::references;
use crate::profile::default_queue_type::DefaultQueueType;
use crate::profile::{Profile, Release};
use crate::system::units::parse_bytes;
use crate::system::yaml;
use crate::text::Text;

/// Source: RabbitMQ documentation, Production Deployment Guidelines, "Minimum Hardware
/// Requirements".
const RECOMMENDED_MEMORY: &str = "4Gi";
const AMQPS_PORT: u64 = 5671;

/// Something that is fine for a trial, but not for production.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "ProductionGap")]
pub(super) struct Gap {
    pub(super) message: String,
    /// Usually a line for the profile.
    pub(super) fix: Text,
}

/// Returns the gaps, the most serious first. `objects` are those that the profile renders.
pub(super) fn gaps(release: &Release, objects: &[Value]) -> Vec<Gap> {
    let profile = &release.profile;
    let risks = lint::of_profile(release, objects).into_iter();

    let mut gaps: Vec<Gap> = risks.map(|risk| Gap { message: risk.title, fix: risk.fix }).collect();
    gaps.extend(replication(profile));
    gaps.extend(memory(release, objects));
    gaps.extend(tls(profile, objects));
    gaps.extend(safeguards(release));
    gaps
}

fn gap(message: impl Into<String>, setting: &str) -> Gap {
    Gap { message: message.into(), fix: Text::setting(setting) }
}

fn replication(profile: &Profile) -> Vec<Gap> {
    let mut gaps = Vec::new();
    if profile.replicas == 1 {
        gaps.push(gap("with a single broker, every restart is an outage", "replicas: 3"));
    }

    // The profile can't choose the type for other charts.
    if profile.chart == ChartRef::Builtin
        && profile.default_queue_type() != Some(DefaultQueueType::Quorum)
    {
        let message = "queues aren't replicated unless their clients ask for a quorum queue";
        gaps.push(gap(message, "defaultQueueType: quorum"));
    }
    gaps
}

fn memory(release: &Release, objects: &[Value]) -> Option<Gap> {
    let set = references::rendered_set(release, objects)?;
    let resources = &set.template.spec.container(&release.names.container)?.resources;

    let limit = resources.limit("memory");
    let is_enough = limit.and_then(parse_bytes) >= parse_bytes(RECOMMENDED_MEMORY);
    let size = limit.filter(|_| is_enough).unwrap_or(RECOMMENDED_MEMORY);

    // Without a request, Kubernetes reserves the limit.
    let request = resources.request("memory").or(limit);
    let is_reserved = request.and_then(parse_bytes) >= limit.and_then(parse_bytes);

    let message = match limit {
        None => "without a memory limit, a broker can use up the memory of its node".to_owned(),
        Some(limit) if !is_enough => {
            format!("each broker has {limit} of memory, but RabbitMQ recommends at least {size}")
        }
        Some(_) if !is_reserved => {
            "the memory request is below the limit, so a busy broker is evicted early".to_owned()
        }
        Some(_) => return None,
    };

    // Only the built-in chart raises the request together with the limit.
    let setting = if is_reserved && release.profile.chart == ChartRef::Builtin {
        format!("resources: {{limits: {{memory: {size}}}}}")
    } else {
        format!("resources: {{requests: {{memory: {size}}}, limits: {{memory: {size}}}}}")
    };
    Some(gap(message, &setting))
}

fn tls(profile: &Profile, objects: &[Value]) -> Option<Gap> {
    let message = "clients send their passwords and messages without TLS";
    if profile.chart == ChartRef::Builtin {
        return profile.tls_secret().is_none().then(|| gap(message, "tls: {generate: true}"));
    }

    let services = objects.iter().filter(|object| object["kind"] == "Service");
    let mut ports = services.filter_map(|service| service["spec"]["ports"].as_array()).flatten();
    if ports.any(|port| port["port"] == AMQPS_PORT) {
        return None;
    }
    Some(Gap { message: message.into(), fix: "turn on the chart's TLS under `values`".into() })
}

/// The gaps that turn a mistake into a loss.
fn safeguards(release: &Release) -> Vec<Gap> {
    let Release { profile, target, .. } = release;
    let mut gaps = Vec::new();

    if profile.backup.repository.is_none() {
        gaps.push(gap("backups have nowhere to go", "backup: {repository: ../backups}"));
    }
    if !profile.protected {
        gaps.push(gap("a script can delete the data without asking anyone", "protected: true"));
    }
    if let (None, Some(context)) = (&profile.context, &target.context) {
        let message = "commands act on whichever kube context happens to be current";
        gaps.push(gap(message, &format!("context: {}", yaml::scalar(context))));
    }

    let has_tag = profile.has_version || !profile.text.fields()["image"]["tag"].is_null();
    if !has_tag {
        let version = profile.image.tag.trim_end_matches("-management");
        let message = "a newer mqctl may have a newer default version of RabbitMQ";
        gaps.push(gap(message, &format!("version: {version}")));
    }
    gaps
}
