//! Finds the cause and the fix for a known message of RabbitMQ, Kubernetes or a registry. Pure.

use regex_lite::{Captures, Regex};
use serde_json::{Value, json};

use super::snapshot::{BrokerSnapshot, Snapshot};
use crate::chart::settings::{self, Place, Setting, lines};
use crate::terminal::shell;
use crate::tools::pattern::LogPattern;
use crate::tools::units::parse_thousandths;

pub(super) use rows::{ADMISSION, CLAIM, IMAGE, SCHEDULER, START};

mod rows;

/// A pattern, its cause, and the fix. Words in braces are replaced by groups of the pattern and by `TOKENS`.
type Row = (&'static str, &'static str, &'static str);
type Rule = (LogPattern, &'static str, &'static str);

#[expect(clippy::expect_used, clippy::disallowed_methods, reason = "`mqctl self-test` compiles each table")]
fn compiled(rows: &[Row]) -> Vec<Rule> {
    rows.iter()
        .map(|&(pattern, what, fix)| (Regex::new(pattern).expect("a pattern of ours").into(), what, fix))
        .collect()
}

/// Compiles all tables, and returns the number of their patterns.
pub(crate) fn compile_all() -> usize {
    [&ADMISSION, &CLAIM, &IMAGE, &SCHEDULER, &START].map(|rules| rules.len()).iter().sum()
}

/// The cause and the fix for the messages about one pod.
pub(super) struct Remedy {
    pub(super) what: String,
    /// The complete line that names the cause.
    pub(super) line: String,
    pub(super) fix: String,
}

/// Returns the remedy of the first rule that fits one of the lines.
pub(super) fn find(rules: &[Rule], lines: &[String], snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Remedy> {
    rules.iter().find_map(|(pattern, what, fix)| {
        let (line, found) = lines.iter().find_map(|line| Some((line, pattern.captures(line)?)))?;
        let case = RemedyMatch { snapshot, broker, found };
        Some(Remedy { what: case.expand(pattern, what), line: line.clone(), fix: case.expand(pattern, fix) })
    })
}

/// Returns the fix of the first rule that fits one of the lines.
pub(super) fn fix(rules: &[Rule], lines: &[String], snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<String> {
    Some(find(rules, lines, snapshot, broker)?.fix)
}

/// Returns the value that doubles a broker's memory limit.
pub(super) fn more_memory(snapshot: &Snapshot, broker: &BrokerSnapshot) -> String {
    let doubled = broker.memory_limit().unwrap_or(512 << 20) >> 19;
    let limit = Setting::new(Place::Resources, &["limits", "memory"], format!("{doubled}Mi"));
    lines(snapshot.profile.keys(), &[limit])
}

/// A pod, and the match of a pattern in its messages.
struct RemedyMatch<'a> {
    snapshot: &'a Snapshot,
    broker: &'a BrokerSnapshot,
    found: Captures<'a>,
}

type Token = fn(&RemedyMatch<'_>) -> String;

/// The tokens in the order of their replacement. The text for a token may contain tokens that come after it.
const TOKENS: [(&str, Token); 16] = [
    ("{group}", |case| case.group()),
    ("{less}", |case| case.less()),
    ("{memory}", |case| more_memory(case.snapshot, case.broker)),
    ("{user}", |case| case.value(Place::User, &["runAsUser"], case.owner())),
    ("{writable}", |case| case.value(Place::Container, &["readOnlyRootFilesystem"], false)),
    ("{login}", |case| case.value(Place::PullSecrets, &[], json!(["SECRET"]))),
    ("{tolerate}", |case| {
        case.value(Place::Tolerations, &[], json!([{"key": &case.found["taint"], "operator": "Exists"}]))
    }),
    ("{after}", |_| "     in the profile{then}".to_owned()),
    ("{then}", |_| ", then: mqctl upgrade {name}".to_owned()),
    ("{conf}", |case| settings::name(case.snapshot.profile.keys(), Place::Configuration)),
    ("{volume}", |case| shell::join(case.broker.claim.as_ref().map(|claim| &claim.spec.volume_name))),
    ("{account}", |case| {
        let account = case.broker.pod.object.spec.service_account_name.as_deref().unwrap_or("default");
        shell::join([format!("{}:{account}", case.snapshot.profile.namespace)])
    }),
    ("{name}", |case| case.snapshot.profile.name.clone()),
    ("{pod}", |case| shell::join([case.broker.name()])),
    ("{node}", |case| shell::join([case.broker.pod.node.as_deref().unwrap_or("NODE")])),
    ("{kubectl}", |case| case.snapshot.kubectl(&[])),
];

impl RemedyMatch<'_> {
    fn expand(&self, pattern: &Regex, text: &str) -> String {
        // The groups come from logs and events, and the user may paste the whole line.
        let is_command = text.contains("{kubectl}");
        let mut text = text.to_owned();
        for (token, value) in TOKENS {
            if text.contains(token) {
                text = text.replace(token, &value(self));
            }
        }
        for name in pattern.capture_names().flatten() {
            let group = self.found.name(name).map_or("", |group| group.as_str());
            let word = if is_command { shell::quote(group) } else { group.into() };
            text = text.replace(&format!("{{{name}}}"), &word);
        }
        text
    }

    fn value(&self, place: Place, below: &[&str], value: impl Into<Value>) -> String {
        lines(self.snapshot.profile.keys(), &[Setting::new(place, below, value)])
    }

    /// Returns the user that the broker runs as. The default is 1001 in Bitnami's images and 999 in the official one.
    fn owner(&self) -> u64 {
        let user = self.broker.pod.object.spec.security_context.run_as_user;
        let image = self.broker.pod.image.as_deref().unwrap_or_default();
        user.unwrap_or(if image.contains("bitnami") { 1001 } else { 999 })
    }

    fn group(&self) -> String {
        let owner = self.owner();
        match self.broker.pod.object.spec.security_context.fs_group {
            Some(group) => {
                format!("the storage ignores fsGroup: run `chown -R {owner}:{group}` on the volume's folder")
            }
            None => self.value(Place::Pod, &["fsGroup"], owner) + "{after}",
        }
    }

    /// Returns how the pod fits on a node: with a smaller request, or on another node. A broker needs a minimum of
    /// resources, so a pod that requests no more than that needs another node.
    fn less(&self) -> String {
        let resource = &self.found["resource"];
        let more = format!("add a node with more free {resource}");
        let least = match resource {
            "cpu" => "100m",
            "memory" => "256Mi",
            _ => return more,
        };

        let resources = &self.broker.container.resources;
        let requested = resources.request(resource).or_else(|| resources.limit(resource));
        if requested.and_then(parse_thousandths) <= parse_thousandths(least) {
            return more;
        }
        format!("{}{{after}}; or {more}", self.value(Place::Resources, &["requests", resource], least))
    }
}
