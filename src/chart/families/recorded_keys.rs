//! Checks the family tables against `tests/charts/dialect-rows`, which was verified with Helm. The
//! charts must read every key that mqctl sets, reserves or recommends.

use super::ChartFamily;
use super::table::ForceBoot;
use crate::chart::POLICY;
use crate::chart::default_values::Path;
use crate::chart::version::{ALL, Version, VersionRange};

const LINES: &str = include_str!("../../../tests/charts/dialect-rows");

/// The topics in `dialect-rows`. Every family needs a line per topic, with a key that it either
/// reads or ignores.
const TOPICS: [&str; 41] = [
    "replicas",
    "clustering",
    "user name",
    "password",
    "cookie",
    "existing Secret: password",
    "existing Secret: cookie",
    "key of the password",
    "key of the cookie",
    "persistence",
    "size",
    "storage class",
    "class of a dash",
    "access modes",
    "existing claim",
    "image",
    "pull policy",
    "pull secrets",
    "force boot",
    "pod management policy",
    "update strategy",
    "grace period",
    "definitions",
    "rabbitmq.conf",
    "advanced.config",
    "plugins",
    "variables",
    "service type",
    "load balancer IP",
    "source ranges",
    "AMQP node port",
    "management node port",
    "ports of the distribution",
    "probes",
    "resources",
    "disruption budget",
    "kept volumes",
    "TLS",
    "cluster domain",
    "node address",
    "RBAC",
];

/// A line of `dialect-rows`: `row|refuses|unread TOPIC FAMILY[@VERSION] KEY=VALUE,… …`.
#[derive(Debug)]
struct Row {
    /// Whether the keys have an effect, even if they only make the chart fail to render.
    is_read: bool,
    topic: String,
    family: ChartFamily,
    version: Version,
    keys: Vec<Vec<String>>,
}

impl Row {
    fn parse(line: &str) -> Option<Self> {
        let words = shell_words::split(line).unwrap();
        let is_read = match words.first()?.as_str() {
            "row" | "refuses" => true,
            "unread" => false,
            other => panic!("unknown row type `{other}`: {line}"),
        };

        let (family, version) = words[2].split_once('@').unwrap_or((&words[2], ""));
        let family = ChartFamily::from_name(family).unwrap();
        let version = if version.is_empty() { newest(family) } else { version };
        let version = Version::parse(version).unwrap();

        let mut keys = Vec::new();
        for assignment in words[3].split(',') {
            let (key, _) = assignment.split_once('=').unwrap();
            keys.push(key.replace("[0]", "").split('.').map(str::to_owned).collect());
        }

        Some(Self { is_read, topic: words[1].clone(), family, version, keys })
    }

    /// Whether any of the row's keys is at or under this path.
    fn has_key(&self, path: &[impl AsRef<str>]) -> bool {
        self.keys.iter().any(|key| {
            key.len() >= path.len() && key.iter().zip(path).all(|(own, step)| own == step.as_ref())
        })
    }
}

fn rows() -> Vec<Row> {
    let lines = LINES.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.filter_map(Row::parse).collect()
}

/// The version to assume for a line that doesn't specify one.
pub(crate) fn newest(family: ChartFamily) -> &'static str {
    family.table().newest_checked
}

/// Whether any version of the family reads this key.
pub(crate) fn is_read(family: ChartFamily, path: &[String]) -> bool {
    rows().iter().any(|row| row.is_read && row.family == family && row.has_key(path))
}

/// The values that mqctl sets, overrides or reserves for a family, with their version ranges.
fn used_keys(family: ChartFamily) -> Vec<(VersionRange, Path)> {
    let table = family.table();

    let mut keys: Vec<(VersionRange, Path)> = vec![(ALL, &[POLICY])];
    keys.extend(table.mapped.iter().map(|row| (row.versions, row.path)));
    keys.extend(table.overrides.iter().map(|row| (row.versions, row.path)));
    keys.extend(table.reserved.iter().map(|row| (row.versions, row.path)));
    if let ForceBoot::Key(key) = table.force_boot {
        keys.push((ALL, key));
    }
    keys
}

#[test]
fn all_used_keys_have_an_effect() {
    let rows = rows();
    for family in ChartFamily::ALL {
        for (versions, path) in used_keys(family) {
            let is_recorded = rows.iter().any(|row| {
                row.is_read
                    && row.family == family
                    && versions.contains(row.version)
                    && row.has_key(path)
            });
            assert!(is_recorded, "{family:?}: no row shows what {path:?} does");
        }
    }
}

#[test]
fn each_family_has_a_line_for_each_row() {
    let rows = rows();
    for topic in TOPICS {
        for family in ChartFamily::ALL {
            assert!(
                rows.iter().any(|row| row.topic == topic && row.family == family),
                "{family:?} has no line for `{topic}`"
            );
        }
    }
}
