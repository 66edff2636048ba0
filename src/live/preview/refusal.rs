//! Parses a dry run's stderr for the reason the API server rejected an object.

use super::FieldConflict;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl::strip_error_prefix;
use crate::system::process::CommandOutput;

/// A rejection such as `The StatefulSet "prodmq" is invalid: spec.template…: must be less than or
/// equal to memory limit`. If kubectl lists several reasons, returns the first.
pub(crate) fn refused(reply: &CommandOutput) -> Option<String> {
    first_refusal(reply.stderr.lines()).or_else(|| invalid_rabbitmq_cluster(&reply.stderr))
}

pub(super) fn first_refusal<'a>(mut lines: impl Iterator<Item = &'a str>) -> Option<String> {
    const SIGNS: [&str; 4] =
        [" is invalid: ", "denied request", "denied the request", "no matches for kind"];
    let line = lines.find(|line| SIGNS.iter().any(|sign| line.contains(sign)))?;
    let line = strip_error_prefix(line);

    if line.ends_with(':')
        && let Some(reason) = lines.next().and_then(|next| next.strip_prefix("* "))
    {
        return Some(format!("{line} {reason}"));
    }
    Some(line.to_owned())
}

/// A rejection such as `RabbitmqCluster.spec: unknown field "replica"`. Helm would silently drop
/// the field. Other kinds aren't checked, because the field could come from an external chart that
/// the user can't fix.
fn invalid_rabbitmq_cluster(stderr: &str) -> Option<String> {
    let (_, error) = stderr.split_once("ValidationError(RabbitmqCluster")?;
    let (path, rest) = error.split_once("): ")?;
    let reason = rest.split([';', '\n']).next()?.split(" in com.rabbitmq").next()?;
    Some(format!("RabbitmqCluster{path}: {reason}"))
}

/// A rejection such as `pods "rmq-0" is forbidden: failed quota: …`. Missing permissions and
/// missing service accounts don't count.
pub(super) fn forbidden(reply: &CommandOutput) -> Option<String> {
    let line = reply.stderr.lines().find(|line| {
        line.contains(" is forbidden: ")
            && !line.contains(" cannot ")
            && !line.contains("service account")
    })?;
    Some(strip_error_prefix(line).to_owned())
}

pub(super) fn rejected(reason: &str) -> Failure {
    let text = format!("the API server rejected an object: {reason}");
    let failure = Failure::before_changes(ErrorKind::InvalidProfile, text);

    // These come from a policy or a quota. Anything else would be invalid in every cluster.
    if reason.contains("denied") || reason.contains("is forbidden") {
        failure.code(ErrorCode::Admission)
    } else {
        failure
    }
}

/// Reads the fields that other field managers own, from `conflict with "kubectl-patch" using v1:
/// .data.x` or from a list of fields below such a line.
pub(super) fn parse_conflicts(stderr: &str) -> Vec<FieldConflict> {
    let mut conflicts = Vec::new();
    // The field manager whose list is being parsed. Helm's own fields aren't conflicts.
    let mut manager = None;

    for line in stderr.lines() {
        let heading =
            line.split_once("conflict with \"").or_else(|| line.split_once("conflicts with \""));
        let field = if let Some((_, rest)) = heading {
            let (name, rest) = rest.split_once('"').unwrap_or((rest, ""));
            manager = (name != "helm").then_some(name);
            rest.split_once(": ").map(|(_, field)| field)
        } else if let Some(field) = line.strip_prefix("- ") {
            Some(field)
        } else {
            manager = None;
            None
        };

        if let (Some(manager), Some(field)) = (manager, field) {
            conflicts.push(FieldConflict {
                field: field.trim().to_owned(),
                manager: manager.to_owned(),
                is_edited: true,
            });
        }
    }
    conflicts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::kubectl::tests::reply;

    /// Captured from kubectl 1.34.
    const CONFLICTS: &str = r#"error: Apply failed with 1 conflict: conflict with "kubectl-patch" using v1: .data.enabled_plugins
Please review the fields above--they currently have other managers. Here
are the ways you can resolve this warning:
* If you intend to manage all of these fields, please re-run the apply
Apply failed with 9 conflicts: conflicts with "helm" using apps/v1:
- .metadata.labels.app.kubernetes.io/version
conflicts with "kubectl" with subresource "scale" using apps/v1:
- .spec.replicas
conflicts with "kubectl-patch" using apps/v1:
- .spec.template.spec.containers[name="rabbitmq"].resources.limits.memory
Please review the fields above--they currently have other managers. Here
"#;

    #[test]
    fn quotes_the_first_reason_of_a_rejection() {
        let several = "The StatefulSet \"mq\" is invalid: \n\
                       * spec.a: Invalid value: \"900Mi\"\n\
                       * spec.b: Invalid value\n";
        let reason = |stderr| refused(&reply(1, "", stderr));
        assert_eq!(
            reason(several).unwrap(),
            "The StatefulSet \"mq\" is invalid: spec.a: Invalid value: \"900Mi\""
        );
        assert_eq!(
            reason("The Service \"mq\" is invalid: spec.c: Required\n").unwrap(),
            "The Service \"mq\" is invalid: spec.c: Required"
        );
        assert_eq!(reason(CONFLICTS), None);
    }

    #[test]
    fn names_fields_and_their_managers() {
        let conflicts: Vec<String> = parse_conflicts(CONFLICTS)
            .into_iter()
            .map(|conflict| format!("{} {}", conflict.manager, conflict.field))
            .collect();
        assert_eq!(
            conflicts,
            [
                "kubectl-patch .data.enabled_plugins",
                "kubectl .spec.replicas",
                "kubectl-patch \
                 .spec.template.spec.containers[name=\"rabbitmq\"].resources.limits.memory",
            ]
        );
        assert_eq!(parse_conflicts(""), []);
    }
}
