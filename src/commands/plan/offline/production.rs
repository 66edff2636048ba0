//! Production readiness checks for a profile.

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use crate::chart::ChartRef;
use crate::kube::objects::Service;
use crate::live::references;
use crate::live::rendered::files_among;
use crate::profile::default_queue_type::DefaultQueueType;
use crate::profile::{Profile, Release};
use crate::system::conf;
use crate::system::secret::Secret;
use crate::system::units::parse_bytes;
use crate::text::{Style, Text, text};
use crate::ui::page::Page;

/// Source: RabbitMQ documentation, Production Deployment Guidelines, "Minimum Hardware
/// Requirements".
const RECOMMENDED_MEMORY: &str = "4Gi";
const AMQPS_PORT: u16 = 5671;
const TOTAL_MEMORY: &str = "total_memory_available_override_value";

/// Something that is fine for a trial, but not for production.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "ProductionGap")]
pub(super) struct Gap {
    message: String,
    /// Usually a line to add to the profile.
    fix: Text,
}

/// Returns the gaps, most serious first. `objects` is the profile's rendered chart.
pub(super) fn gaps(release: &Release, objects: &[Value]) -> Vec<Gap> {
    let profile = &release.profile;

    let mut gaps = replication(profile);
    gaps.extend(memory(release, objects));
    gaps.extend(unseen_memory_limit(release, objects));
    gaps.extend(tls(profile, objects));
    gaps.extend(safeguards(profile));
    gaps
}

pub(super) fn page(gaps: &[Gap]) -> Page {
    let mut page = Page::new();
    if gaps.is_empty() {
        page.line("This profile covers the production checklist.");
        return page;
    }

    page.line("Before you use this profile in production:");
    for gap in gaps {
        page.fact("  - ", &gap.message);
        page.fact(text!["    ", Style::Label.text("fix:"), " "], &gap.fix);
    }
    page
}

fn gap(message: impl Into<String>, setting: &str) -> Gap {
    Gap { message: message.into(), fix: Text::setting(setting) }
}

fn replication(profile: &Profile) -> Vec<Gap> {
    let mut gaps = Vec::new();
    if profile.replicas == 1 {
        gaps.push(gap("with a single broker, every restart is an outage", "replicas: 3"));
    }

    // The profile can only set the default queue type for the built-in chart.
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
    let size = match limit {
        Some(limit) if is_enough => limit,
        _ => RECOMMENDED_MEMORY,
    };

    // If no request is set, Kubernetes defaults it to the limit.
    let request = resources.request("memory").or(limit);
    let is_reserved = request.and_then(parse_bytes) >= limit.and_then(parse_bytes);

    let message = match limit {
        None => "without a memory limit, a broker can exhaust its node's memory".to_owned(),
        Some(limit) if !is_enough => {
            format!("each broker has {limit} of memory, but RabbitMQ recommends at least {size}")
        }
        Some(_) if !is_reserved => {
            "the memory request is below the limit, so a busy broker risks eviction".to_owned()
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

/// RabbitMQ may size its memory alarm from the node's RAM, and most external charts don't pass it
/// the container's limit by default.
fn unseen_memory_limit(release: &Release, objects: &[Value]) -> Option<Gap> {
    release.profile.chart.external()?;
    let set = references::rendered_set(release, objects)?;
    let limit = set.template.spec.container(&release.names.container)?.resources.limit("memory")?;
    let bytes = parse_bytes(limit)?;

    let files = files_among(objects, ".conf");
    let configuration = files.iter().map(Secret::reveal).collect::<Vec<_>>().join("\n");
    let last = |key: &str| conf::settings(&configuration).filter(|line| line.key == key).last();
    let fits = last("vm_memory_high_watermark.absolute")
        .or_else(|| last(TOTAL_MEMORY))
        .is_some_and(|line| parse_bytes(line.value.trim_end_matches('B')) <= Some(bytes));
    if fits {
        return None;
    }

    // The CLI tools and the page cache need the rest of the container's memory.
    let message = format!(
        "RabbitMQ doesn't know about the {limit} limit, so it may be killed before it blocks \
         publishers; keep this setting at 80% of the limit"
    );
    Some(gap(message, &format!("configuration: {TOTAL_MEMORY} = {}", bytes / 10 * 8)))
}

fn tls(profile: &Profile, objects: &[Value]) -> Option<Gap> {
    let message = "clients send their passwords and messages without TLS";
    if profile.chart == ChartRef::Builtin {
        return profile.tls_secret().is_none().then(|| gap(message, "tls: {generate: true}"));
    }

    // If the chart wasn't rendered, there's no telling which ports it opens.
    let services = Service::among(objects);
    if services.is_empty() {
        return None;
    }

    let mut ports = services.iter().flat_map(|service| &service.spec.ports);
    if ports.any(|port| port.port == AMQPS_PORT) {
        return None;
    }
    Some(Gap { message: message.into(), fix: "enable TLS in the chart's `values`".into() })
}

/// The gaps that let a simple mistake turn into data loss.
fn safeguards(profile: &Profile) -> Vec<Gap> {
    let mut gaps = Vec::new();

    if profile.backup.repository.is_none() {
        gaps.push(gap("no backup repository is configured", "backup: {repository: ../backups}"));
    }
    if !profile.protected {
        gaps.push(gap("a script can delete the data without asking anyone", "protected: true"));
    }
    if profile.context.is_none() {
        let message = "commands act on whichever kube context happens to be current";
        gaps.push(gap(message, "context: NAME"));
    }

    if !profile.pins_version() {
        let version = profile.image.tag.trim_end_matches("-management");
        let message = "the RabbitMQ version isn't pinned, so a new installation may get another \
                       one; if the release is installed, pin the version that it runs";
        gaps.push(gap(message, &format!("version: {version}")));
    }
    gaps
}
