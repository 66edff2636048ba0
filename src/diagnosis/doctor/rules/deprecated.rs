//! Rules for deprecated features. Denying a feature doesn't always break clients, and permitting it
//! isn't always harmless, so each feature has its own effect and fix. An end-to-end test tries each
//! fix with a real client.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use super::rejected::{captured_names, failed_start, quoted, reasons_with};
use crate::diagnosis::catalog::Name;
use crate::diagnosis::doctor::fixes::{self, Change};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::rabbitmq::log::events;
use crate::rabbitmq::versions::Series;
use crate::system::pattern::pattern;

/// A broker logs this as an error if the feature is denied, and as a warning if it is permitted.
static DENIED_TO_CLIENT: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^Deprecated features: `(?<feature>\w+)`: "));

const GLOBAL_QOS: &str = "global_qos";

/// The first series with the `deprecated_features.permit` setting.
const HAS_PERMITS: Series = Series(3, 13);

/// The features for which a permit fixes failing clients, and how those clients fail.
/// Source: the callers of `rabbit_deprecated_features:is_permitted` in RabbitMQ 4.3.
const HELPED_BY_PERMIT: [(&str, &str); 4] = [
    (
        "transient_nonexcl_queues",
        "clients cannot declare a queue that is neither durable nor exclusive",
    ),
    (
        "queue_master_locator",
        "clients cannot declare a classic queue or a policy with `queue-master-locator`",
    ),
    ("amqp_address_v1", "AMQP 1.0 clients cannot attach to an address such as `/queue/NAME`"),
    (
        "amqp_filter_set_bug",
        "the brokers ignore the stream offset and filters of some AMQP 1.0 clients",
    ),
];

const PERMIT_CAUTION: &str =
    "a later version will remove the feature, so update the clients before then";

/// Symptom: every start fails with `failed_to_deny_deprecated_features`.
/// Cause: this version denies a feature that the cluster uses.
/// Source: RabbitMQ documentation, Deprecated Features.
pub(super) fn denied_at_start(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Finding> {
    let reasons = reasons_with(broker, Name::DeniedAtStart)?;
    let features = captured_names(Name::DeniedAtStart.pattern(), &reasons);
    let title = format!(
        "{} cannot start: its version does not permit {}, which the cluster uses",
        broker.name(),
        quoted(&features)
    );
    let finding = failed_start(ErrorCode::Deprecated, title, &reasons);

    if features.iter().all(|feature| HELPED_BY_PERMIT.iter().any(|(name, _)| name == feature)) {
        return Some(finding.fix(set_permits(snapshot, features, true)).caution(PERMIT_CAUTION));
    }

    // The others, such as mirrored queues and RAM nodes, were removed. No setting brings them back.
    let caution = "only go back if the broker never booted with the new version, and stop using \
                the feature before the next upgrade";
    Some(finding.fix(fixes::previous_version(snapshot, broker)).caution(caution))
}

/// Symptom: clients are refused, or don't get the behavior they asked for.
/// Cause: they use a feature that the brokers deny, or a global prefetch with a queue that is not
/// classic.
/// Source: RabbitMQ documentation, Deprecated Features; seen with 4.3.6.
pub(super) fn denied_to_clients(snapshot: &Snapshot) -> Vec<Finding> {
    let denials = LoggedErrors::find(snapshot, &DENIED_TO_CLIENT);
    let features = captured_names(&DENIED_TO_CLIENT, &denials.errors);

    let mut findings = Vec::from_iter(failing_clients(snapshot, &denials, &features));
    if let Some(refusal) = refused_global_prefetch(snapshot) {
        findings.push(refusal);
    } else if features.contains(GLOBAL_QOS) {
        findings.push(prefetch_per_consumer(&denials));
    }
    findings
}

fn failing_clients(
    snapshot: &Snapshot,
    denials: &LoggedErrors<'_>,
    features: &BTreeSet<&str>,
) -> Option<Finding> {
    let failing: Vec<(&str, &str)> =
        HELPED_BY_PERMIT.into_iter().filter(|(name, _)| features.contains(name)).collect();
    let (example, _) = failing.first()?;
    let names: BTreeSet<&str> = failing.iter().map(|(name, _)| *name).collect();

    let title = format!("clients use {}, which the brokers do not permit", quoted(&names));
    let effects = failing.iter().map(|(name, effect)| format!("`{name}`: {effect}"));
    let finding = Finding::warning(ErrorCode::Deprecated, title)
        .subjects(denials.pods.clone())
        .evidence_lines(effects)
        .evidence_lines(denials.quote(example))
        .fix(set_permits(snapshot, names, true))
        .caution(PERMIT_CAUTION);
    Some(finding)
}

/// While `global_qos` is permitted, quorum queues and streams close the connection of a consumer
/// that uses it.
fn refused_global_prefetch(snapshot: &Snapshot) -> Option<Finding> {
    let refusals = LoggedErrors::find(snapshot, Name::GlobalPrefetch.pattern());
    let title =
        "consumers are being refused: quorum queues and streams do not support a global prefetch";
    let finding = Finding::warning(ErrorCode::Deprecated, title)
        .evidence(refusals.quote("")?)
        .subjects(refusals.pods);

    let has_permits =
        Series::parse(&snapshot.profile.image.tag).is_some_and(|series| series >= HAS_PERMITS);
    Some(if has_permits {
        let risk =
            "on all queues, a global prefetch will apply per consumer instead of per channel";
        finding.fix(set_permits(snapshot, [GLOBAL_QOS], false)).risk(risk)
    } else {
        finding.fix(Fix::manual("have these clients call basic.qos without `global`"))
    })
}

fn prefetch_per_consumer(denials: &LoggedErrors<'_>) -> Finding {
    let title =
        "clients ask for a global prefetch, which the brokers accept but apply per consumer";
    let fix = Fix::manual(
        "none needed; if you permit `global_qos`, quorum queues and streams will refuse \
         these clients",
    );
    Finding::info(ErrorCode::Deprecated, title)
        .subjects(denials.pods.clone())
        .evidence_lines(denials.quote(GLOBAL_QOS))
        .fix(fix)
}

/// The errors in the running brokers' logs that match a pattern.
struct LoggedErrors<'a> {
    pods: Vec<&'a str>,
    errors: Vec<String>,
}

impl<'a> LoggedErrors<'a> {
    fn find(snapshot: &'a Snapshot, pattern: &Regex) -> Self {
        let mut logged = Self { pods: Vec::new(), errors: Vec::new() };
        for broker in snapshot.running() {
            let mut errors = events::errors(&broker.logs.current);
            errors.retain(|error| pattern.is_match(error));
            if !errors.is_empty() {
                logged.pods.push(broker.name());
                logged.errors.extend(errors);
            }
        }
        logged
    }

    /// Returns the last error that contains this text, as a line of evidence.
    fn quote(&self, text: &str) -> Option<String> {
        self.errors.iter().rfind(|error| error.contains(text)).map(|error| format!("log: {error}"))
    }
}

fn set_permits<'a>(
    snapshot: &Snapshot,
    features: impl IntoIterator<Item = &'a str>,
    is_permitted: bool,
) -> Fix {
    let changes = features.into_iter().map(|name| {
        Change::configure(&format!("deprecated_features.permit.{name}"), &is_permitted)
    });
    fixes::apply(snapshot, &changes.collect::<Vec<_>>())
}
