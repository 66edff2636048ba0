//! Gives the API server's errors their type. The status, the reason and the causes decide, except
//! where the server uses the same ones for different things: a quota and a missing permission are
//! both a plain 403, and a misspelled field is a 500. Only this file knows the wording of those.

use serde::Deserialize;

use super::error::{ApiError, Denier, FieldConflict, InvalidField, Problem};
use crate::kube::cause::{Cause, Outcome, contains_any};
use crate::system::http::Response;
use crate::text::printable::one_line;

/// The phrases of admission rules. The first match counts, since a policy may say anything after
/// its own.
const DENIALS: [(&str, Denier); 9] = [
    (" denied the request", Denier::Webhook),
    ("exceeded quota: ", Denier::FullQuota),
    ("error looking up service account", Denier::NoAccount),
    ("must support resize", Denier::FixedSize),
    ("because it is being terminated", Denier::TerminatingNamespace),
    ("status unknown for quota", Denier::Undecided),
    ("not yet ready to handle request", Denier::Undecided),
    ("security context constraint", Denier::Undecided),
    ("PodSecurityPolicy", Denier::Undecided),
];

const PROBLEMS: [(&str, Problem); 7] = [
    ("field not declared in schema", Problem::Undeclared),
    ("duplicate entries for key", Problem::Duplicated),
    ("may not be specified when", Problem::Exclusive),
    ("may not specify more than", Problem::Exclusive),
    ("immutable", Problem::Immutable),
    ("Forbidden: updates to", Problem::Immutable),
    ("quantities must match", Problem::Quantity),
];

/// How server-side apply says that an object doesn't fit its kind.
const MALFORMED: [&str; 2] =
    ["failed to create typed patch object (", "failed to convert new object ("];

/// The body of an error response.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(in crate::kube) struct Status {
    code: u16,
    reason: String,
    pub(in crate::kube) message: String,
    details: Details,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Details {
    name: String,
    kind: String,
    causes: Vec<StatusCause>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StatusCause {
    reason: String,
    message: String,
    field: String,
}

impl Status {
    /// A gateway or a load balancer may respond with any text.
    pub(in crate::kube) fn of(response: &Response) -> Self {
        let code = response.status;
        if let Ok(status) = serde_json::from_slice::<Self>(&response.body)
            && !status.message.is_empty()
        {
            return Self { code, ..status };
        }

        let body = String::from_utf8_lossy(&response.body);
        let message = match body.lines().next() {
            Some(line) if !line.is_empty() && !line.starts_with('<') => {
                format!("{:.300}", one_line(line))
            }
            _ => format!("HTTP status {code}"),
        };
        Self { code, message, ..Self::default() }
    }

    /// Restores what kubectl has printed, which leaves out the code and the details.
    pub(in crate::kube) fn printed(reason: &str, message: &str) -> Self {
        let code = match reason {
            "BadRequest" => 400,
            "Unauthorized" => 401,
            "Forbidden" => 403,
            "NotFound" => 404,
            "AlreadyExists" | "Conflict" => 409,
            "Invalid" => 422,
            "TooManyRequests" => 429,
            _ => 500,
        };

        let (kind, name) = message.split_once(' ').unwrap_or_default();
        let details = Details { kind: kind.into(), name: name.into(), causes: Vec::new() };
        Self { code, reason: reason.into(), message: message.into(), details }
    }

    /// What an error that's [`ApiError::Unavailable`] says about the connection.
    pub(in crate::kube) fn outcome(&self) -> Outcome {
        self.cause().outcome()
    }

    fn cause(&self) -> Cause {
        match (self.code, Cause::from_stderr(&self.message)) {
            (401, _) => Cause::Login,
            (_, Cause::Kubelet) => Cause::Kubelet,
            _ => Cause::Overloaded,
        }
    }

    /// A policy may list its requirements over several lines.
    fn one_line(&self) -> String {
        one_line(&self.message.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    /// A policy or a webhook chooses its own status.
    fn denier(&self) -> Option<Denier> {
        if let Some((_, rest)) = self.message.split_once("ValidatingAdmissionPolicy '") {
            let (name, _) = rest.split_once('\'')?;
            return Some(Denier::Policy(name.to_owned()));
        }
        if let Some((_, denier)) = DENIALS.iter().find(|(words, _)| self.message.contains(words)) {
            return Some(denier.clone());
        }

        let (_, reason) = self.message.split_once(" is forbidden: ")?;
        (self.code == 403 && !reason.starts_with("User ")).then_some(Denier::BuiltIn)
    }

    fn conflicts(&self) -> Vec<FieldConflict> {
        let causes = self.details.causes.iter().filter(|it| it.reason == "FieldManagerConflict");
        let conflict = |cause: &StatusCause| FieldConflict {
            field: one_line(&cause.field),
            manager: one_line(cause.message.split('"').nth(1).unwrap_or_default()),
            is_edited: true,
        };
        causes.map(conflict).collect()
    }

    fn invalid_fields(&self) -> Vec<InvalidField> {
        self.details.causes.iter().map(|it| invalid_field(&it.field, &it.message)).collect()
    }

    /// Rewords `failed to create typed patch object (ns/q; apps/v1, Kind=StatefulSet): .spec.x: …`
    /// like any other invalid object.
    fn malformed(&self) -> Option<ApiError> {
        let rest = MALFORMED.iter().find_map(|start| self.message.strip_prefix(start))?;
        let (subject, rest) = rest.split_once(')')?;
        let (_, name) = subject.split_once("; ")?.0.split_once('/')?;
        let (_, kind) = subject.split_once("Kind=")?;

        // What follows is the value itself, which may be a password without its quotes.
        let rest = rest.split_once(", got &").map_or(rest, |(before, _)| before);

        // Each problem has a line that starts with its path, if the server knows that.
        let lines =
            rest.lines().filter_map(|it| it.trim_start_matches([':', ' ']).strip_prefix('.'));
        let mut problems: Vec<&str> = lines.collect();
        let mut fields: Vec<InvalidField> = problems
            .iter()
            .filter_map(|problem| problem.split_once(": "))
            .map(|(path, message)| invalid_field(path, message))
            .collect();
        if problems.is_empty() {
            let problem =
                rest.rsplit(&format!("Kind={kind}: ")).next()?.trim_start_matches([':', ' ']);
            problems.push(problem);
            fields.push(invalid_field("", problem));
        }

        let message = one_line(&format!("{kind} \"{name}\" is invalid: {}", problems.join(", ")));
        Some(ApiError::Invalid { fields, message })
    }
}

fn invalid_field(path: &str, message: &str) -> InvalidField {
    let known = PROBLEMS.iter().find(|(words, _)| message.contains(words));
    let problem = known.map_or(Problem::Other, |(_, problem)| *problem);
    InvalidField { path: path.to_owned(), problem }
}

impl ApiError {
    /// For a request that no admission rule looks at.
    pub(in crate::kube) fn of_read(status: &Status) -> Self {
        let message = status.one_line();
        match status.code {
            403 => Self::Forbidden(message),
            // A gateway or an unknown path also yields a 404, but one that names no object.
            404 if !status.details.name.is_empty() => Self::NotFound(message),
            401 | 429 | 500.. => Self::Unavailable(status.cause().failure(&message)),
            _ => Self::Other(message),
        }
    }

    /// For a request that writes an object, even as a dry run.
    pub(in crate::kube) fn of_change(status: &Status) -> Self {
        let message = status.one_line();
        if let Some(by) = status.denier() {
            return Self::Denied { by, message };
        }
        if let Some(malformed) = status.malformed() {
            return malformed;
        }

        let conflicts = status.conflicts();
        let is_undecodable = contains_any(&message, &["cannot be handled as", "error decoding"]);
        match status.code {
            400 if is_undecodable => Self::Invalid { fields: Vec::new(), message },
            404 if status.details.kind == "namespaces" => Self::NoNamespace(message),
            409 if status.reason == "AlreadyExists" => Self::AlreadyExists(message),
            409 if conflicts.is_empty() => Self::Outdated(message),
            409 => Self::Conflict { fields: conflicts, message },
            413 | 422 => Self::Invalid { fields: status.invalid_fields(), message },
            500 if message.contains("failed calling webhook") => Self::WebhookDown(message),
            _ => Self::of_read(status),
        }
    }
}

#[cfg(test)]
pub(in crate::kube) mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// Each response from a real API server, with what kubectl printed for it.
    pub(in crate::kube) fn recorded() -> BTreeMap<String, (Status, String)> {
        #[derive(Deserialize)]
        struct Recording {
            status: Status,
            kubectl: String,
        }

        let text = include_str!("../../../tests/statuses/recorded.json");
        let all: BTreeMap<String, Recording> = serde_json::from_str(text).unwrap();
        all.into_iter().map(|(name, it)| (name, (it.status, it.kubectl))).collect()
    }

    fn describe(error: &ApiError) -> String {
        match error {
            ApiError::Denied { by, .. } => format!("Denied {by:?}"),
            ApiError::Conflict { fields, .. } => {
                format!("Conflict {} {}", fields[0].manager, fields[0].field)
            }
            ApiError::Invalid { fields, .. } => match fields.last() {
                Some(InvalidField { path, problem }) => {
                    format!("Invalid {problem:?} {}", path.rsplit('.').next().unwrap())
                }
                None => "Invalid".to_owned(),
            },
            other => format!("{other:?}").split('(').next().unwrap().to_owned(),
        }
    }

    #[test]
    fn types_each_recorded_error() {
        let expected = BTreeMap::from([
            ("already exists", "AlreadyExists"),
            ("bad quantity", "Invalid Quantity "),
            ("duplicate key", "Invalid Duplicated env"),
            ("exclusive fields", "Invalid Exclusive valueFrom"),
            ("field conflict", "Conflict kubectl-create .data.a"),
            ("immutable", "Invalid Immutable spec"),
            ("invalid", "Invalid Other requests"),
            ("modified", "Outdated"),
            ("no account", "Denied NoAccount"),
            ("no namespace", "NoNamespace"),
            ("no permission", "Forbidden"),
            ("not found", "NotFound"),
            ("pod security", "Denied BuiltIn"),
            ("policy", "Denied Policy(\"mqctl-statuses\")"),
            ("quota", "Denied FullQuota"),
            ("unknown field", "Invalid Undeclared nodeSelecter"),
            ("webhook is down", "WebhookDown"),
            ("wrong type", "Invalid Other tolerationSeconds"),
            ("wrong type in a new object", "Invalid"),
        ]);
        for (name, (status, _)) in recorded() {
            assert_eq!(describe(&ApiError::of_change(&status)), expected[name.as_str()], "{name}");
        }
    }

    #[test]
    fn names_the_object_and_each_malformed_field() {
        let message = "failed to create typed patch object (mq/q; /v1, Kind=Service): errors:\n  \
                       .spec.a: field not declared in schema\n  .spec.b: expected list, got map";
        assert_eq!(
            ApiError::of_change(&Status::printed("", message)).message(),
            "Service \"q\" is invalid: spec.a: field not declared in schema, spec.b: expected list, \
             got map"
        );
    }

    #[test]
    fn never_quotes_a_value_of_the_wrong_type() {
        let message = "failed to create typed patch object (mq/q; /v1, Kind=Secret): \
                       .stringData.password: expected string, got &value.valueUnstructured{Value:918}";
        assert_eq!(
            ApiError::of_change(&Status::printed("", message)).message(),
            "Secret \"q\" is invalid: stringData.password: expected string"
        );
    }

    #[test]
    fn a_policy_can_say_anything() {
        let message = "admission webhook \"p\" denied the request: exceeded quota: ask us";
        let error = ApiError::of_change(&Status::printed("Unauthorized", message));
        assert!(error.is_denied_by(&Denier::Webhook), "{error:?}");
    }
}
