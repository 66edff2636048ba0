//! Reads from the error message of a refused object which settings the cluster accepts. Pure.

use std::sync::LazyLock;

use regex_lite::{Captures, Regex};
use serde_json::{Value, json};

use super::settings::{Place, ProfileKeys, Setting, lines};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::tools::kubectl::objects::container::Resources;
use crate::tools::pattern::pattern;
use crate::tools::target::Target;

pub(crate) use amount::{Pods, less};

mod amount;
mod policy;

/// The changes after which the cluster accepts the release.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Wanted {
    pub(crate) settings: Vec<Setting>,
    /// The quota that is too small for every possible value of the release, with the limits that it needs.
    pub(crate) room: Option<amount::Room>,
}

/// Reads the error message of a quota, a `LimitRange`, Pod Security, a security context constraint or another policy.
pub(crate) fn wanted(words: &str, pods: &Pods<'_>) -> Wanted {
    let amounts = amount::wanted(words, pods);
    if amounts != Wanted::default() {
        return amounts;
    }
    let readers: [fn(&str) -> Vec<Setting>; 4] = [pod_security, constraint, policy::allowed, policy::named];
    let settings = readers.iter().map(|read| read(words)).find(|settings| !settings.is_empty());
    Wanted { settings: settings.unwrap_or_default(), room: None }
}

/// Replaces the general hints of a failure with the value that the cluster accepts, if the error message shows one.
pub(crate) fn advise(failure: &mut Failure, keys: ProfileKeys, replicas: usize, target: &Target) {
    let pods = Pods { desired: replicas, existing: 0, resources: &Resources::default() };
    let refused = failure.code == Some(ErrorCode::Admission);
    let Wanted { mut settings, room } = if refused { wanted(&failure.message, &pods) } else { Wanted::default() };
    if let Some(room) = room {
        failure.hints = vec![format!("{}   # then run the same command again", room.patch(target))];
    }
    // A dry run also tries a pod. Later, the refused object is not a pod, so other labels of the pods may not help.
    let in_dry_run = failure.unchanged;
    settings.retain(|setting| in_dry_run || !matches!(setting.place, Place::Labels | Place::Annotations));
    if !settings.is_empty() {
        let line = lines(keys, &settings);
        failure.hints = vec![format!("{line}   # in the profile; then run the same command again")];
    }
}

/// Source: `k8s.io/pod-security-admission`, the details of its checks.
static MUST_SET: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r#"(?<pod>pod or )?containers? [^()]*?must set securityContext\.(?<path>[\w.]+?)(=| to )(?<value>\[[^\]]*\]|"[^"]*"|\w+)"#,
    )
});
static MUST_NOT: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"must not (set|include [^()]*? in) (securityContext\.)?(?<path>[\w.]+?)(=| to |[ ,)])"));

fn pod_security(words: &str) -> Vec<Setting> {
    if !words.contains("violates PodSecurity") {
        return Vec::new();
    }
    let must = MUST_SET.captures_iter(words).map(|found| {
        let place = if found.name("pod").is_some() { Place::User } else { Place::Container };
        let value = serde_json::from_str(&found["value"]).unwrap_or_else(|_| json!(&found["value"]));
        Setting::new(place, &found["path"].split('.').collect::<Vec<_>>(), value)
    });
    let must_not = MUST_NOT.captures_iter(words).map(|found| match found["path"].trim_end_matches('.') {
        // Only the user 0 is refused.
        "runAsUser" => vec![Setting::new(Place::User, &["runAsUser"], 999)],
        path => field(path),
    });
    must.chain(must_not.flatten()).collect()
}

/// Source: `OpenShift`, `securitycontextconstraints`: field errors of each provider.
static PROVIDER: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"\.(?:spec|(?:initC|c)ontainers\[\d+\])\.(?:securityContext\.)?(?<path>[\w.]+)(\[\d+\])?: (Invalid value|Forbidden)",
    )
});

fn constraint(words: &str) -> Vec<Setting> {
    if !words.contains("security context constraint") {
        return Vec::new();
    }
    PROVIDER.captures_iter(words).flat_map(|found: Captures<'_>| field(&found["path"])).collect()
}

/// Returns the settings for a field of a security context that restricted platforms accept. Platforms that assign user
/// and group ids refuse all other ids, so that these fields must not be set.
fn field(path: &str) -> Vec<Setting> {
    let container = |below: &[&str], value: Value| vec![Setting::new(Place::Container, below, value)];
    let name = path.split('.').next().unwrap_or_default();
    match name {
        "runAsUser" | "runAsGroup" | "fsGroup" | "supplementalGroups" => vec![
            Setting::new(Place::User, &["runAsUser"], Value::Null),
            Setting::new(Place::User, &["runAsGroup"], Value::Null),
            Setting::new(Place::Pod, &["fsGroup"], Value::Null),
        ],
        "runAsNonRoot" => vec![Setting::new(Place::User, &["runAsNonRoot"], true)],
        "seccompProfile" => vec![Setting::new(Place::User, &["seccompProfile", "type"], "RuntimeDefault")],
        "allowPrivilegeEscalation" | "privileged" => container(&[name], json!(false)),
        "readOnlyRootFilesystem" => container(&[name], json!(true)),
        "capabilities" => container(&["capabilities"], json!({"drop": ["ALL"]})),
        "seLinuxOptions" => container(&[name], Value::Null),
        _ => Vec::new(),
    }
}
