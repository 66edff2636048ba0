//! Reads the error messages of a cluster's own policies, whose wording is free: Gatekeeper, Kyverno,
//! `ValidatingAdmissionPolicy` and other webhooks. Pure.

use std::sync::LazyLock;

use regex_lite::Regex;
use serde_json::{Value, json};

use super::field;
use crate::chart::settings::{Place, Setting};
use crate::tools::pattern::pattern;

/// Gatekeeper's library, `k8spspallowedusers`: `Allowed runAsUser: {"ranges": [{"max": 200, "min": 100}]}`.
static ALLOWED_IDS: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"Allowed (?<path>runAsUser|runAsGroup|fsGroup): \{[^}]*"min": (?<least>\d+)"#));
/// `k8sallowedrepos` of the same library, and similar messages of other policies about images.
static REGISTRY: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r#"\b(?i:repos|registry|registries|repository|repositories|images?)\b.*?[\s"'`\[(](?<host>[a-z0-9-]+(\.[a-z0-9-]+)+(:[0-9]+)?(/[\w./-]*)?|[a-z0-9-]+:[0-9]+/[\w./-]*)"#,
    )
});
/// `you must provide labels: {"team"}`, ``a label `team` is wanted``, `/metadata/labels/team/`.
static LABEL: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r#"\b(?<kind>(?i:label|annotation))s?([./]|[^\w"'`{\[<]{0,3}(\w+ ){0,2}[\[{<]*["'`<])(?<name>[a-z0-9][\w.-]*(/[a-z0-9][\w.-]*)?)(?<more>(["'`>], ?["'`][\w./-]+)*)(["'`>/)]|$)"#,
    )
});
static PLAIN_LABEL: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"\b(?<kind>(?i:label|annotation)):? (?<name>[a-z0-9][\w./-]*) (is|must|was|has)\b"));
static QUOTED: LazyLock<Regex> = LazyLock::new(|| pattern(r"[\w./-]+"));

/// The placeholder for a text that only the cluster's administrators know.
const UNKNOWN: &str = "VALUE";

/// Returns the settings whose allowed values are in the message.
pub(super) fn allowed(words: &str) -> Vec<Setting> {
    let ids = ALLOWED_IDS.captures_iter(words).map(|found| {
        let place = if &found["path"] == "fsGroup" { Place::Pod } else { Place::User };
        Setting::new(place, &[&found["path"]], found["least"].parse::<u64>().unwrap_or_default())
    });
    let ids: Vec<Setting> = ids.collect();
    if ids.is_empty() { image(words) } else { ids }
}

/// Returns the image in a registry that the policy allows.
fn image(words: &str) -> Vec<Setting> {
    let about = |word: &str| words.to_lowercase().contains(word);
    if !(about("registr") || about("repos")) {
        return Vec::new();
    }
    // The message names the refused image before it names the allowed registries.
    let after = ["allowed", "must", "only"].iter().filter_map(|word| words.find(word)).min().unwrap_or(0);
    let words = &words[after..];
    let host = REGISTRY.captures(words).map(|found| found["host"].trim_end_matches(['/', '.', '*']).to_owned());
    let repository = host.map(|host| if host.ends_with("/rabbitmq") { host } else { format!("{host}/rabbitmq") });
    vec![Setting::new(Place::Image, &[], repository.unwrap_or_else(|| "REGISTRY/rabbitmq".to_owned()))]
}

/// Returns the settings for the fields that the message names in any spelling: `livenessProbe`, `a liveness probe`,
/// `liveness-probe`.
pub(super) fn named(words: &str) -> Vec<Setting> {
    let flat: String = words.to_lowercase().chars().filter(char::is_ascii_alphanumeric).collect();
    let has = |names: &[&str]| names.iter().any(|name| flat.contains(name));
    let mut settings: Vec<Setting> =
        SECURITY.iter().filter(|(names, _)| has(names)).flat_map(|(_, path)| field(path)).collect();
    settings.extend(
        RESOURCES
            .iter()
            .filter(|(names, ..)| has(names))
            .map(|(_, below, amount)| Setting::new(Place::Resources, below, *amount)),
    );
    settings.extend(
        has(&["livenessprobe", "probesarerequired"]).then(|| Setting::new(Place::LivenessProbe, &["enabled"], true)),
    );
    settings.extend(has(&["readinessprobe"]).then(|| Setting::new(Place::ReadinessProbe, &["enabled"], true)));
    let class = if has(&["nopriorityclasswithname"]) { "" } else { "NAME" };
    settings.extend(has(&["priorityclass"]).then(|| Setting::new(Place::Priority, &[], class)));
    settings.extend(has(&["nodeselector"]).then(|| Setting::new(Place::NodeSelector, &["NAME"], UNKNOWN)));
    for (name, place, key) in [
        ("runasuser", Place::User, "runAsUser"),
        ("runasgroup", Place::User, "runAsGroup"),
        ("fsgroup", Place::Pod, "fsGroup"),
    ] {
        settings.extend(has(&[name]).then(|| Setting::new(place, &[key], "NUMBER")));
    }
    let toleration = json!([{"key": "KEY", "operator": "Exists"}]);
    settings.extend(has(&["toleration"]).then(|| Setting::new(Place::Tolerations, &[], toleration)));
    settings.extend(has(&["imagepullpolicy"]).then(|| Setting::new(Place::PullPolicy, &[], "Always")));
    let tag = if has(&["digest"]) { "VERSION@sha256:DIGEST" } else { "VERSION" };
    settings
        .extend(has(&["digest", "latesttag", "imagetag", "disallowedtag"]).then(|| Setting::new(Place::Tag, &[], tag)));
    settings.extend(labels(words));
    settings
}

const SECURITY: [(&[&str], &str); 7] = [
    (&["nonroot", "asroot", "rootuser"], "runAsNonRoot"),
    (&["privilegeescalation"], "allowPrivilegeEscalation"),
    (&["readonlyroot", "rootfilesystem"], "readOnlyRootFilesystem"),
    (&["capabilit"], "capabilities"),
    (&["seccomp"], "seccompProfile"),
    (&["privilegedmode", "privilegedcontainer", "securitycontextprivileged"], "privileged"),
    (&["selinux"], "seLinuxOptions"),
];

type Resource = (&'static [&'static str], &'static [&'static str], &'static str);

const RESOURCES: [Resource; 5] = [
    (&["ephemeralstorage"], &["limits", "ephemeral-storage"], "1Gi"),
    (
        &[
            "cpulimit",
            "limitscpu",
            "cpuresourcelimit",
            "cpuandmemorylimit",
            "cpuandmemoryresourcelimit",
            "resourcelimit",
        ],
        &["limits", "cpu"],
        "1",
    ),
    (&["memorylimit", "limitsmemory", "memoryresourcelimit", "resourcelimit"], &["limits", "memory"], "1Gi"),
    (
        &["cpurequest", "requestscpu", "cpuresourcerequest", "cpuandmemoryrequest", "resourcerequest"],
        &["requests", "cpu"],
        "100m",
    ),
    (
        &["memoryrequest", "requestsmemory", "memoryresourcerequest", "resourcerequest"],
        &["requests", "memory"],
        "512Mi",
    ),
];

fn labels(words: &str) -> Vec<Setting> {
    let quoted = LABEL.captures_iter(words).map(|found| {
        let more = found.name("more").map_or("", |more| more.as_str());
        let names = std::iter::once(found["name"].to_owned())
            .chain(QUOTED.find_iter(more).map(|name| name.as_str().to_owned()));
        (found["kind"].to_lowercase(), names.collect::<Vec<_>>())
    });
    let plain =
        PLAIN_LABEL.captures_iter(words).map(|found| (found["kind"].to_lowercase(), vec![found["name"].to_owned()]));
    let place = |kind: &str| if kind == "label" { Place::Labels } else { Place::Annotations };
    let one = |(kind, names): (String, Vec<String>)| {
        names.into_iter().map(move |name| Setting::new(place(&kind), &[&name], Value::from(UNKNOWN)))
    };
    quoted.chain(plain).flat_map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chart::settings::{family_keys, lines};

    #[test]
    fn suggests_a_line_for_each_field_that_a_policy_names() {
        for (message, line) in [
            ("every pod needs a priorityClassName", "values: {priorityClassName: NAME}"),
            ("spec.nodeSelector is required", "values: {nodeSelector: {NAME: VALUE}}"),
            (
                "runAsUser and fsGroup are required",
                "values: {podSecurityContext: {fsGroup: NUMBER, runAsUser: NUMBER}}",
            ),
            ("limits.ephemeral-storage is required", "values: {resources: {limits: {ephemeral-storage: 1Gi}}}"),
        ] {
            assert_eq!(lines(family_keys("builtin"), &named(message)), line, "{message}");
        }
    }
}
