//! Reads from the error messages of quotas and `LimitRanges` how much a pod may request. Pure.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex_lite::Regex;
use serde_json::{Map, Value, json};

use super::Wanted;
use crate::chart::settings::{Place, Setting};
use crate::tools::kubectl::objects::container::Resources;
use crate::tools::pattern::pattern;
use crate::tools::target::Target;
use crate::tools::units::parse_thousandths;

/// The pods of the release, as a quota counts them.
pub(crate) struct Pods<'a> {
    pub(crate) desired: usize,
    pub(crate) existing: usize,
    /// The present requests and limits of the broker's container.
    pub(crate) resources: &'a Resources,
}

/// What a quota has to allow so that all pods fit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Room {
    pub(crate) quota: String,
    /// Each resource with the limit that it needs, such as `pods` and `5`.
    pub(crate) hard: Vec<(String, Value)>,
}

impl Room {
    /// Returns the arguments of the kubectl command that raises the quota to these limits.
    pub(crate) fn patch(&self, target: &Target) -> String {
        let hard: Value = self.hard.iter().cloned().collect::<Map<String, Value>>().into();
        target.kubectl(&[
            "patch",
            "resourcequota",
            &self.quota,
            "--patch",
            &json!({"spec": {"hard": hard}}).to_string(),
        ])
    }
}

/// Source: `k8s.io/apiserver`, admission plugin `resourcequota`.
static EXCEEDED: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"exceeded quota: (?<quota>[^,\s]+), requested: (?<requested>\S+), used: (?<used>\S+), limited: (?<limited>\S+)",
    )
});
static MUST_SPECIFY: LazyLock<Regex> = LazyLock::new(|| pattern(r"failed quota: \S+ must specify (?<all>.+)$"));
static RESOURCE: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"\b(?<kind>limits\.|requests\.)?(?<name>cpu|memory|ephemeral-storage)\b"));
/// Source: Kubernetes, admission plugin `limitranger`.
static RANGE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?<bound>maximum|minimum) (?<name>[\w-]+) usage per (?<kind>\w+) is (?<amount>[0-9]+(\.[0-9]+)?[A-Za-z]*)",
    )
});
/// The same bound in the messages of Gatekeeper's library, `k8scontainerlimits` and `k8scontainerrequests`.
static HIGHEST: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?<name>cpu|memory) (?<kind>limit|request) <[^>]*> is higher than the maximum allowed of <(?<amount>[^>]+)>",
    )
});
/// Ratios of limit to request in the messages of `limitranger`, of Gatekeeper's `k8scontainerratios`, and of Kyverno's
/// `memory-requests-equal-limits`.
static RATIOS: LazyLock<[Regex; 3]> = LazyLock::new(|| {
    [
        pattern(r"(?<name>[\w-]+) max limit to request ratio per \w+ is (?<ratio>[0-9.]*[0-9])"),
        pattern(r"(?<name>cpu|memory) limit <[^>]*> is higher than the maximum allowed ratio of <(?<ratio>[0-9.]+)>"),
        pattern(r"requests\.(?<name>cpu|memory) must (be )?equals?\b(?<ratio>)"),
    ]
});

/// The smallest amounts with which a broker starts. If a quota allows less, the quota must be raised.
const LEAST: [(&str, &str); 2] = [("cpu", "100m"), ("memory", "256Mi")];
/// Request and limit for a pod that must set them but does not.
const USUAL: [(&str, &str, &str); 3] =
    [("cpu", "100m", "1"), ("memory", "512Mi", "1Gi"), ("ephemeral-storage", "100Mi", "1Gi")];

pub(super) fn wanted(words: &str, pods: &Pods<'_>) -> Wanted {
    if let Some(found) = EXCEEDED.captures(words) {
        return exceeded(&found["quota"], [&found["requested"], &found["used"], &found["limited"]], pods);
    }
    let mut asked = Asked::default();
    if let Some(found) = MUST_SPECIFY.captures(words) {
        for one in RESOURCE.captures_iter(&found["all"]) {
            let name = &one["name"];
            let limits = one.name("kind").is_some_and(|kind| kind.as_str() == "limits.");
            let usual = USUAL.iter().find(|(of, ..)| *of == name);
            asked.extend(
                usual.map(|(_, least, most)| (is_limit(limits, name), (*if limits { most } else { least }).to_owned())),
            );
        }
    }
    let mut settings = Vec::new();
    for found in RANGE.captures_iter(words) {
        if &found["kind"] == "PersistentVolumeClaim" {
            settings.push(Setting::new(Place::VolumeSize, &[], &found["amount"]));
        } else {
            asked.insert(is_limit(&found["bound"] == "maximum", &found["name"]), found["amount"].to_owned());
        }
    }
    for found in HIGHEST.captures_iter(words) {
        asked.insert(is_limit(&found["kind"] == "limit", &found["name"]), found["amount"].to_owned());
    }
    for found in RATIOS.iter().flat_map(|ratio| ratio.captures_iter(words)) {
        let ratio = Some(&found["ratio"]).filter(|ratio| !ratio.is_empty()).unwrap_or("1");
        asked.extend(by_ratio(&found["name"], ratio, pods.resources));
    }
    settings.extend(consistent(asked, pods.resources));
    Wanted { settings, room: None }
}

/// The required amounts, by `limits` or `requests` and the resource's name.
type Asked = BTreeMap<(&'static str, String), String>;

fn is_limit(limit: bool, name: &str) -> (&'static str, String) {
    (if limit { "limits" } else { "requests" }, name.to_owned())
}

/// Returns the smallest request that the ratio allows for the present limit.
fn by_ratio(name: &str, ratio: &str, resources: &Resources) -> Option<((&'static str, String), String)> {
    let (limit, ratio) = (parse_thousandths(resources.limit(name)?)?, parse_thousandths(ratio)?);
    Some((is_limit(false, name), shown(name, (limit * 1000).div_ceil(ratio))))
}

/// Keeps each request at or below its limit, because Kubernetes refuses the opposite. If the message requires a limit,
/// the request is lowered; otherwise the limit is raised.
fn consistent(mut asked: Asked, resources: &Resources) -> Vec<Setting> {
    for name in USUAL.map(|(name, ..)| name) {
        let [request, limit] = [false, true].map(|limit| is_limit(limit, name));
        let of = |key: &(&str, String)| {
            asked.get(key).cloned().or_else(|| {
                (if key.0 == "limits" { resources.limit(name) } else { resources.request(name) }).map(str::to_owned)
            })
        };
        let (Some(least), Some(most)) = (of(&request), of(&limit)) else { continue };
        if parse_thousandths(&least) > parse_thousandths(&most) {
            if asked.contains_key(&limit) {
                asked.insert(request, most)
            } else {
                asked.insert(limit, least)
            };
        }
    }
    asked.into_iter().map(|((kind, name), amount)| Setting::new(Place::Resources, &[kind, &name], amount)).collect()
}

/// Divides the part of the quota that is left for the release among its pods. If a broker cannot start with that share,
/// returns the limits that the quota needs instead.
fn exceeded(quota: &str, [requested, used, limited]: [&str; 3], pods: &Pods<'_>) -> Wanted {
    let [requested, used, limited] = [requested, used, limited].map(listed);
    let (desired, existing) = (pods.desired.max(1) as u128, pods.existing.min(pods.desired) as u128);
    let (mut asked, mut hard, mut fits) = (Asked::default(), Vec::new(), true);
    for (resource, one) in &requested {
        let get =
            |of: &BTreeMap<&str, &str>| of.get(resource).and_then(|text| parse_thousandths(text)).unwrap_or_default();
        let (one, used, limited) = (parse_thousandths(one).unwrap_or_default(), get(&used), get(&limited));
        let (kind, name) = resource.split_once('.').unwrap_or(("requests", resource));
        let share = (limited + one * existing).saturating_sub(used) / desired;
        let least = LEAST.iter().find(|(of, _)| *of == name).and_then(|(_, least)| parse_thousandths(least));
        fits &= matches!(kind, "limits" | "requests") && least.is_some_and(|least| share >= least);
        asked.insert(is_limit(kind == "limits", name), shown(name, share));
        hard.push(((*resource).to_owned(), shown(name, used + one * (desired - existing)).into()));
    }
    if fits {
        return Wanted { settings: consistent(asked, pods.resources), room: None };
    }
    Wanted { settings: Vec::new(), room: Some(Room { quota: quota.to_owned(), hard }) }
}

/// Returns the smallest request with which a broker starts, if it requests more now.
pub(crate) fn less(resource: &str, resources: &Resources) -> Option<Setting> {
    let (_, least) = LEAST.iter().find(|(of, _)| *of == resource)?;
    let now = resources.request(resource).or_else(|| resources.limit(resource))?;
    (parse_thousandths(now) > parse_thousandths(least))
        .then(|| Setting::new(Place::Resources, &["requests", resource], *least))
}

/// Parses a list such as `limits.cpu=2,pods=1`.
fn listed(text: &str) -> BTreeMap<&str, &str> {
    text.trim_end_matches(['.', ']']).split(',').filter_map(|one| one.split_once('=')).collect()
}

/// Formats an amount as a Kubernetes quantity: processors in thousandths, bytes in whole mebibytes, anything else as a
/// number.
fn shown(name: &str, thousandths: u128) -> String {
    let whole = thousandths / 1000;
    match name {
        "cpu" if !thousandths.is_multiple_of(1000) => format!("{thousandths}m"),
        _ if (name == "memory" || name.ends_with("storage")) && whole >= 1 << 20 => {
            let mebibytes = whole >> 20;
            if mebibytes.is_multiple_of(1024) { format!("{}Gi", mebibytes / 1024) } else { format!("{mebibytes}Mi") }
        }
        _ => whole.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chart::settings::{family_keys, lines};

    fn fix(words: &str) -> String {
        let resources =
            json!({"requests": {"cpu": "100m", "memory": "512Mi"}, "limits": {"cpu": "2", "memory": "1Gi"}});
        let wanted =
            wanted(words, &Pods { desired: 3, existing: 2, resources: &serde_json::from_value(resources).unwrap() });
        let room = wanted.room.into_iter().flat_map(|room| room.hard);
        let room: Vec<String> = room.map(|(of, amount)| format!("{of}: {}", amount.as_str().unwrap())).collect();
        lines(family_keys("builtin"), &wanted.settings) + &room.join(", ")
    }

    #[test]
    fn divides_a_quota_between_the_pods() {
        let words = "exceeded quota: small, requested: limits.cpu=2, used: limits.cpu=4, limited: limits.cpu=5";
        assert_eq!(fix(words), "values: {resources: {limits: {cpu: 1666m}}}");
        let words = "exceeded quota: small, requested: limits.memory=1Gi, used: limits.memory=2Gi, limited: limits.memory=2304Mi";
        assert_eq!(fix(words), "values: {resources: {limits: {memory: 768Mi}}}");
    }

    #[test]
    fn reports_an_exhausted_quota() {
        let words = "exceeded quota: small, requested: limits.cpu=2,pods=1, used: limits.cpu=4,pods=2, limited: limits.cpu=5,pods=2";
        assert_eq!(fix(words), "limits.cpu: 6, pods: 3");
        let words = "exceeded quota: disks, requested: requests.storage=8Gi, used: requests.storage=16Gi, limited: requests.storage=20Gi";
        assert_eq!(fix(words), "requests.storage: 24Gi");
    }

    #[test]
    fn names_the_resources_that_a_quota_requires() {
        let words = "failed quota: small: must specify limits.cpu for: start-gate,rabbitmq; requests.cpu for: rabbitmq";
        assert_eq!(fix(words), "values: {resources: {limits: {cpu: \"1\"}, requests: {cpu: 100m}}}");
    }

    #[test]
    fn names_the_limits_of_a_limit_range() {
        let words = "forbidden: [maximum cpu usage per Container is 50m, but limit is 2, minimum memory usage per Container is 2Gi, but request is 512Mi]";
        assert_eq!(
            fix(words),
            "values: {resources: {limits: {cpu: 50m, memory: 2Gi}, requests: {cpu: 50m, memory: 2Gi}}}"
        );
        let words = "cpu max limit to request ratio per Container is 4, but provided ratio is 20.000000";
        assert_eq!(fix(words), "values: {resources: {requests: {cpu: 500m}}}");
        let words = "container <rabbitmq> memory limit <1Gi> is higher than the maximum allowed of <768Mi>";
        assert_eq!(fix(words), "values: {resources: {limits: {memory: 768Mi}}}");
        let words = "resources.requests.memory must be equal to resources.limits.memory";
        assert_eq!(fix(words), "values: {resources: {requests: {memory: 1Gi}}}");
        let words = "maximum storage usage per PersistentVolumeClaim is 5Gi, but request is 8Gi";
        assert_eq!(fix(words), "storage: {size: 5Gi}");
    }
}
