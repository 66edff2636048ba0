//! The permissions that kubectl commands need, and the access reviews that tell whether the user
//! has them.

use serde::Deserialize;
use serde_json::{Value, json};

use super::kubectl::call;
use super::objects::Permission;
use super::read::Read;
use super::target::Target;
use super::tools::Tools;
use crate::system::http::Request;

/// What the API server says about a set of permissions.
#[derive(Default)]
pub(crate) struct Review {
    /// The permissions that the user is missing, such as `create statefulsets`.
    pub(crate) denied: Vec<String>,
    /// Why some permissions couldn't be checked. They don't count as denied, since the call itself
    /// will fail if one really is missing.
    pub(crate) problem: Option<String>,
}

pub(crate) fn review(tools: &Tools, target: &Target, permissions: &[Permission]) -> Review {
    let mut review = Review::default();
    if permissions.is_empty() {
        return review;
    }

    let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
    let request = |permission| Request::with_json("POST", path, &access_review(target, permission));
    let requests: Vec<Request> = permissions.iter().map(request).collect();
    let command = call(target, &["auth", "can-i", "--list"]);

    for (permission, read) in permissions.iter().zip(tools.send(target, &requests, &command)) {
        match read {
            Read::Found(AccessReview { status }) if status.allowed => {}
            Read::Found(_) => review.denied.push(describe(permission)),
            Read::Absent => review.problem = Some("the API server doesn't offer it".to_owned()),
            Read::Unknown(error) => review.problem = Some(error.message().to_owned()),
        }
    }
    review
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
    status: ReviewStatus,
}

#[derive(Deserialize)]
struct ReviewStatus {
    allowed: bool,
}

/// Formats a permission for display, such as `create pods/exec`.
pub fn describe((verb, _, resource): &Permission) -> String {
    format!("{verb} {resource}")
}
