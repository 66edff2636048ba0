//! The permissions that kubectl commands need, and the access reviews that tell whether the user
//! has them.

use serde::Deserialize;
use serde_json::{Value, json};

use super::kubectl::{create_any, items};
use super::objects;
use super::target::Target;
use crate::system::process::{CommandOutput, CommandSpec, StdinPart};

/// A permission: verb, API group, resource.
pub type Permission = (&'static str, &'static str, &'static str);

/// Asks the API server in a single command which of these permissions the user has.
pub fn access_reviews(target: &Target, permissions: &[Permission]) -> CommandSpec {
    let reviews: Vec<Value> =
        permissions.iter().map(|permission| access_review(target, permission)).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": reviews});
    create_any(target, vec![StdinPart::Text(list.to_string())])
}

fn access_review(target: &Target, (verb, group, resource): &Permission) -> Value {
    let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));

    // A role may be limited to one release's objects, as the backup CronJob's is.
    let name = match resource {
        _ if matches!(*verb, "list" | "watch") => String::new(),
        "pods" => target.first_pod(),
        "statefulsets" => target.stateful_set.clone(),
        _ => String::new(),
    };

    json!({
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": {
            "namespace": target.namespace,
            "verb": verb,
            "group": group,
            "resource": resource,
            "subresource": subresource,
            "name": name,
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

/// Returns the permissions that the user is missing, such as `create statefulsets`. An unreadable
/// review doesn't count as a denial, since the call itself will fail if the permission really is
/// missing.
pub fn denied(reply: &CommandOutput) -> Vec<String> {
    let mut denied = Vec::new();
    for review in reviews(reply) {
        if !review.status.allowed {
            let ResourceAttributes { verb, resource, subresource } =
                review.spec.resource_attributes;
            let slash = if subresource.is_empty() { "" } else { "/" };
            denied.push(format!("{verb} {resource}{slash}{subresource}"));
        }
    }
    denied
}

pub fn count_allowed(reply: &CommandOutput) -> usize {
    reviews(reply).iter().filter(|review| review.status.allowed).count()
}

fn reviews(reply: &CommandOutput) -> Vec<AccessReview> {
    items(reply).iter().flat_map(objects::read::<AccessReview>).collect()
}

/// Formats a permission for display, such as `create pods/exec`.
pub fn describe((verb, _, resource): &Permission) -> String {
    format!("{verb} {resource}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl::tests::reply;

    #[test]
    fn names_denied_permissions_with_verb_and_resource() {
        // `kubectl create --output json` prints a stream of objects, not a List.
        let answer = r#"
            {"spec":{"resourceAttributes":{"verb":"create","resource":"statefulsets"}},
             "status":{"allowed":false}}
            {"spec":{"resourceAttributes":{"verb":"create","resource":"pods","subresource":"exec"}},
             "status":{"allowed":false}}
            {"spec":{"resourceAttributes":{"verb":"get","resource":"pods"}},
             "status":{"allowed":true}}"#;
        assert_eq!(denied(&reply(0, answer, "")), ["create statefulsets", "create pods/exec"]);
    }
}
