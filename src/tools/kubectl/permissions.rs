//! The permissions that kubectl commands need, and the question to the API server whether the user has them. Pure.

use serde::Deserialize;
use serde_json::{Value, json};

use super::{create, items, members, objects};
use crate::tools::process::{CommandOutput, CommandSpec, Program, StdinPart};
use crate::tools::target::Target;

/// A permission: verb, API group, resource.
pub type Permission = (&'static str, &'static str, &'static str);

/// Asks the API server in a single command which of these permissions the user has.
pub fn access_reviews(target: &Target, permissions: &[Permission]) -> CommandSpec {
    let reviews: Vec<Value> = permissions.iter().map(|permission| access_review(target, permission)).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": reviews});
    create(target, vec![StdinPart::Text(list.to_string())])
}

fn access_review(target: &Target, (verb, group, resource): &Permission) -> Value {
    let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
    json!({
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": {
            "namespace": target.namespace, "verb": verb, "group": group, "resource": resource, "subresource": subresource,
        }},
    })
}

#[derive(Deserialize)]
struct AccessReview {
    spec: ReviewSpec,
    status: ReviewStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReviewSpec {
    resource_attributes: ResourceAttributes,
}

#[derive(Deserialize)]
struct ResourceAttributes {
    verb: String,
    resource: String,
    #[serde(default)]
    subresource: String,
}

#[derive(Deserialize)]
struct ReviewStatus {
    allowed: bool,
}

/// Returns the permissions that the user lacks, such as `create statefulsets`. A review without a usable answer denies
/// nothing: the call that lacks the permission then fails with its own error.
pub fn denied(reply: &CommandOutput) -> Vec<String> {
    let mut denied = Vec::new();
    for review in items(reply).iter().flat_map(objects::read::<AccessReview>) {
        if !review.status.allowed {
            let ResourceAttributes { verb, resource, subresource } = review.spec.resource_attributes;
            let slash = if subresource.is_empty() { "" } else { "/" };
            denied.push(format!("{verb} {resource}{slash}{subresource}"));
        }
    }
    denied
}

/// Returns how many permissions the API server has confirmed.
pub fn count_allowed(reply: &CommandOutput) -> usize {
    items(reply).iter().flat_map(objects::read::<AccessReview>).filter(|review| review.status.allowed).count()
}

/// Returns a permission for people, such as `create pods/exec`.
pub fn describe((verb, _, resource): &Permission) -> String {
    format!("{verb} {resource}")
}

/// Returns the API group and the resource for a kind as kubectl commands and manifests write it.
fn resource(word: &str) -> Option<(&'static str, &'static str)> {
    match word.to_lowercase().trim_end_matches('s') {
        "pod" => Some(("", "pods")),
        "service" => Some(("", "services")),
        "configmap" => Some(("", "configmaps")),
        "secret" => Some(("", "secrets")),
        "persistentvolumeclaim" => Some(("", "persistentvolumeclaims")),
        "statefulset" => Some(("apps", "statefulsets")),
        super::operator::RESOURCE => Some(("rabbitmq.com", "rabbitmqclusters")),
        _ => None,
    }
}

/// Returns the permissions that a kubectl command needs. Reading an object by its name is not included, because mqctl
/// has already read the objects of the release. Helm commands are not included either, because the chart determines
/// what they need.
pub fn required_by(call: &CommandSpec) -> Vec<Permission> {
    let words: Vec<&str> = call.args.iter().map(String::as_str).collect();
    if call.program != Program::Kubectl {
        return Vec::new();
    }
    match skip_target_flags(&words) {
        ["exec", ..] => vec![("get", "", "pods"), ("create", "", "pods/exec")],
        ["logs", ..] => vec![("list", "", "pods"), ("get", "", "pods/log")],
        ["scale", ..] => vec![("patch", "apps", "statefulsets/scale")],
        ["get", kinds, "--selector", ..] => permissions_for(&["list"], kinds.split(',')),
        ["wait", rest @ ..] => permissions_for(&["list", "watch"], kinds_in(rest)),
        ["delete", rest @ ..] => permissions_for(&["delete"], kinds_in(rest)),
        ["patch" | "annotate" | "label", rest @ ..] => permissions_for(&["patch"], kinds_in(rest)),
        ["apply", ..] => {
            let manifest = serde_json::from_str(&call.stdin.to_string()).unwrap_or_default();
            permissions_for(&["create", "patch"], members(manifest).iter().map(objects::kind))
        }
        _ => Vec::new(),
    }
}

pub(crate) fn skip_target_flags<'a>(words: &'a [&'a str]) -> &'a [&'a str] {
    match words {
        ["--kubeconfig" | "--context" | "--namespace", _, rest @ ..] => skip_target_flags(rest),
        own => own,
    }
}

fn permissions_for<'a>(verbs: &[&'static str], kinds: impl Iterator<Item = &'a str>) -> Vec<Permission> {
    let each = |(group, resource)| verbs.iter().map(move |&verb| (verb, group, resource));
    kinds.filter_map(resource).flat_map(each).collect()
}

/// Returns the kinds in arguments such as `statefulset q` or `pod/q-0 pod/q-1`.
fn kinds_in<'a>(words: &'a [&'a str]) -> impl Iterator<Item = &'a str> {
    let first = words.first().filter(|word| !word.contains('/')).copied();
    first.into_iter().chain(words.iter().filter_map(|word| Some(word.split_once('/')?.0)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::kubectl::tests::reply;

    #[test]
    fn names_denied_permissions_with_verb_and_resource() {
        // `kubectl create --output json` prints one object after the other, not a List.
        let answer = r#"
            {"spec":{"resourceAttributes":{"verb":"create","resource":"statefulsets"}},"status":{"allowed":false}}
            {"spec":{"resourceAttributes":{"verb":"create","resource":"pods","subresource":"exec"}},"status":{"allowed":false}}
            {"spec":{"resourceAttributes":{"verb":"get","resource":"pods"}},"status":{"allowed":true}}"#;
        assert_eq!(denied(&reply(0, answer, "")), ["create statefulsets", "create pods/exec"]);
    }

    #[test]
    fn derives_the_permissions_of_a_command() {
        let cases = [
            ("--context c --namespace n delete statefulset q --cascade=orphan", "delete statefulsets"),
            ("--namespace n delete --wait=true --timeout 2m pod/q-0 secret/s", "delete pods, delete secrets"),
            ("patch service q-headless --patch a/b", "patch services"),
            ("annotate statefulset q --overwrite mqctl/recovery=forget", "patch statefulsets"),
            ("wait statefulset/q --for=x --timeout 5s", "list statefulsets, watch statefulsets"),
            ("scale statefulset q --replicas 2", "patch statefulsets/scale"),
            ("get statefulsets,pods --selector a=b", "list statefulsets, list pods"),
            ("get --ignore-not-found pod/q-0", ""),
            ("delete --raw /apis/coordination.k8s.io/v1/namespaces/n/leases/q", ""),
        ];
        for (line, permissions) in cases {
            let call = CommandSpec::new(Program::Kubectl, line.split(' '));
            let said: Vec<String> = required_by(&call).iter().map(describe).collect();
            assert_eq!(said.join(", "), permissions, "{line}");
        }
        let list = json!({"kind": "List", "items": [{"kind": "Pod"}]}).to_string();
        let call =
            CommandSpec::new(Program::Kubectl, ["apply", "--filename", "-"]).with_stdin(vec![StdinPart::Text(list)]);
        assert_eq!(required_by(&call), [("create", "", "pods"), ("patch", "", "pods")]);
    }
}
