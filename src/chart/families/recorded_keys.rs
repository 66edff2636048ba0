//! Compares mqctl's own tables with `tests/charts/dialect-rows`, whose lines were checked with Helm. The charts must
//! read each key that mqctl sets, reserves or recommends. mqctl must refuse each key that they ignore.

use super::ChartFamily;
use super::table::{ForceBoot, Path};
use crate::chart::POLICY;
use crate::chart::version::{ALL, Version, VersionRange};

/// Returns the newest known version of the family. The test chart that imitates the family has the same version.
pub(crate) fn newest(dialect: ChartFamily) -> &'static str {
    match dialect {
        ChartFamily::Stable => "6.18.2",
        ChartFamily::Bitnami => "16.0.16",
        ChartFamily::CloudPirates => "0.21.18",
        ChartFamily::Groundhog2k => "2.3.6",
    }
}

const LINES: &str = include_str!("../../../tests/charts/dialect-rows");

/// The topics of `dialect-rows`. Each family has a line for each topic, with a key that it reads or one that it
/// ignores.
const TABLE: [&str; 41] = [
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

#[derive(Debug, PartialEq, Eq)]
enum Verb {
    /// The key has an effect, even if it only makes the chart fail to render.
    Read,
    Unread,
}

#[derive(Debug)]
struct Row {
    verb: Verb,
    name: String,
    family: ChartFamily,
    version: Version,
    keys: Vec<Vec<String>>,
}

impl Row {
    fn parse(line: &str) -> Option<Self> {
        let words = shell_words::split(line).unwrap();
        let verb = match words.first()?.as_str() {
            "row" | "refuses" => Verb::Read,
            "unread" => Verb::Unread,
            other => panic!("`{other}` begins no line: {line}"),
        };
        let (family, version) = words[2].split_once('@').unwrap_or((&words[2], ""));
        let family = ChartFamily::from_name(family).unwrap();
        let version = if version.is_empty() { newest(family) } else { version };
        let key = |set: &str| set.split_once('=').unwrap().0.replace("[0]", "").split('.').map(str::to_owned).collect();
        let keys = words[3].split(',').map(key).collect();
        Some(Self { verb, name: words[1].clone(), family, version: Version::parse(version).unwrap(), keys })
    }

    /// Returns whether one of the row's keys is this path or lies below it.
    fn has_key(&self, path: &[impl AsRef<str>]) -> bool {
        let below = |key: &Vec<String>| key.len() >= path.len() && key.iter().zip(path).all(|(a, b)| a == b.as_ref());
        self.keys.iter().any(below)
    }
}

fn rows() -> Vec<Row> {
    let lines = LINES.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.filter_map(Row::parse).collect()
}

/// Returns whether a version of the family reads this key. `family` is the value of `chart.dialect`.
pub(crate) fn is_read(family: &str, path: &[String]) -> bool {
    rows().iter().any(|row| row.verb == Verb::Read && row.family.as_str() == family && row.has_key(path))
}

/// Returns the values of a family that mqctl sets, overrides or reserves, each with its versions.
fn used_keys(family: ChartFamily) -> Vec<(VersionRange, Path)> {
    let table = family.table();
    let mapped = table.mapped.iter().map(|key| (key.versions, key.path));
    let corrected = table.overrides.iter().map(|one| (one.versions, one.path));
    let reserved = table.reserved.iter().map(|reserved| (reserved.versions, reserved.path));
    let mut all: Vec<_> = mapped.chain(corrected).chain(reserved).collect();
    all.push((ALL, &[POLICY]));
    if let ForceBoot::Key(key) = table.force_boot {
        all.push((ALL, key));
    }
    all
}

#[test]
fn all_used_keys_have_an_effect() {
    let rows = rows();
    for family in ChartFamily::ALL {
        for (versions, path) in used_keys(family) {
            let seen = |row: &Row| {
                row.verb == Verb::Read && row.family == family && versions.contains(row.version) && row.has_key(path)
            };
            assert!(rows.iter().any(seen), "{family:?}: no row shows what {path:?} does");
        }
    }
}

#[test]
fn rejects_all_keys_that_a_chart_ignores() {
    for row in rows().iter().filter(|row| row.verb == Verb::Unread) {
        let refused = row.family.table().refused(row.version).any(|(path, _)| row.has_key(path));
        assert!(refused, "{row:?} is taken");
    }
}

#[test]
fn rejected_keys_were_recorded_as_ignored() {
    let rows = rows();
    for family in ChartFamily::ALL {
        for ignored in family.table().ignored {
            let applies = |row: &&Row| row.family == family && ignored.versions.contains(row.version);
            let seen = |row: &Row| row.verb == Verb::Unread && row.has_key(ignored.path);
            assert!(
                rows.iter().filter(applies).any(seen),
                "{family:?}: no row shows that {:?} is unread",
                ignored.path
            );
            let instead: Vec<&str> = ignored.instead.split('.').collect();
            let read = |row: &Row| row.verb == Verb::Read && row.has_key(&instead);
            let advised = ignored.instead.is_empty() || rows.iter().filter(applies).any(read);
            assert!(advised, "{family:?}: no row shows what {} does", ignored.instead);
        }
    }
}

/// mqctl may reject such a key, but must not say that the chart ignores it.
#[test]
fn keys_with_an_effect_are_rejected_only_for_other_reasons() {
    for row in rows().iter().filter(|row| row.verb == Verb::Read) {
        let ignored = row.family.table().ignored(row.version).any(|path| row.has_key(path));
        assert!(!ignored, "{row:?} has an effect, and is refused as if it had none");
    }
}

#[test]
fn each_family_has_a_line_for_each_row() {
    let rows = rows();
    for name in TABLE {
        for family in ChartFamily::ALL {
            assert!(rows.iter().any(|row| row.name == name && row.family == family), "{family:?} has no line `{name}`");
        }
    }
}
