//! Why the API server didn't do what it was asked to.

use serde::Serialize;

use crate::error::Failure;
use crate::kube::cause::Cause;

/// Each text is the API server's own message, on one line. Show it, but never decide by it.
#[derive(Clone, Debug)]
pub enum ApiError {
    NotFound(String),
    /// The object's namespace doesn't exist.
    NoNamespace(String),
    /// The cluster doesn't serve this kind, usually because a CRD isn't installed.
    NoSuchKind(String),
    AlreadyExists(String),
    /// Somebody else has changed the object since mqctl read it.
    Outdated(String),
    /// A server-side apply would change fields that others manage.
    Conflict {
        fields: Vec<FieldConflict>,
        message: String,
    },
    /// The object would be invalid in any cluster, or can't replace the existing one.
    Invalid {
        fields: Vec<InvalidField>,
        message: String,
    },
    /// One of this cluster's rules doesn't admit the object.
    Denied {
        by: Denier,
        message: String,
    },
    /// A webhook that has to admit the object didn't answer.
    WebhookDown(String),
    /// The user lacks a permission.
    Forbidden(String),
    /// There was no answer to the request itself, because of the network, the login or the load.
    Unavailable(Failure),
    /// The problem is on mqctl's side: it has lost its lock, or can't read the object.
    Local(Failure),
    /// An error that mqctl doesn't recognize.
    Other(String),
}

/// A field that Helm sets and that another field manager has changed since. Helm 4 refuses to
/// upgrade over it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FieldConflict {
    pub field: String,
    /// The field manager, such as `kubectl-patch`.
    pub manager: String,
    /// False if the field is as Helm deployed it, or as it's about to.
    #[serde(skip)]
    pub is_edited: bool,
}

#[derive(Clone, Debug)]
pub struct InvalidField {
    /// Such as `spec.template.spec.containers[name="rabbitmq"].image`. Empty if the server doesn't
    /// say.
    pub(crate) path: String,
    pub(crate) problem: Problem,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Problem {
    /// The kind has no such field. Only server-side apply minds.
    Undeclared,
    /// A list has two items with the same key. Only server-side apply minds.
    Duplicated,
    /// The field rules out another one that's set, such as `valueFrom` and `value`.
    Exclusive,
    /// The existing object has another value, which can't change.
    Immutable,
    /// Not an amount such as `512Mi`.
    Quantity,
    Other,
}

/// The part of the API server that didn't admit an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denier {
    /// A quota is used up.
    FullQuota,
    Webhook,
    /// A `ValidatingAdmissionPolicy`, with its name.
    Policy(String),
    /// The pod's service account doesn't exist.
    NoAccount,
    /// The claim's StorageClass doesn't allow expansion.
    FixedSize,
    TerminatingNamespace,
    /// The rule depends on who asks, or isn't ready to answer.
    Undecided,
    /// Pod Security, a `LimitRange` or any other built-in rule.
    BuiltIn,
}

impl ApiError {
    /// For a kind as a query names it.
    pub(in crate::kube) fn no_such_kind(kind: &str) -> Self {
        Self::NoSuchKind(format!("the server doesn't have a resource type {kind:?}"))
    }

    pub(crate) fn message(&self) -> &str {
        match self {
            Self::Unavailable(failure) | Self::Local(failure) => &failure.message,
            Self::NotFound(message)
            | Self::NoNamespace(message)
            | Self::NoSuchKind(message)
            | Self::AlreadyExists(message)
            | Self::Outdated(message)
            | Self::Conflict { message, .. }
            | Self::Invalid { message, .. }
            | Self::Denied { message, .. }
            | Self::WebhookDown(message)
            | Self::Forbidden(message)
            | Self::Other(message) => message,
        }
    }

    /// Whether nothing went wrong, but the user isn't allowed to look or the cluster has no such
    /// kind.
    pub(crate) fn is_out_of_reach(&self) -> bool {
        matches!(self, Self::Forbidden(_) | Self::NoSuchKind(_))
    }

    pub(crate) fn is_denied_by(&self, denier: &Denier) -> bool {
        matches!(self, Self::Denied { by, .. } if by == denier)
    }

    /// Whether any of the invalid fields has this problem.
    pub(crate) fn has(&self, problem: Problem) -> bool {
        matches!(self, Self::Invalid { fields, .. } if fields.iter().any(|it| it.problem == problem))
    }

    /// The error for the user. `command` is a label such as `kubectl get`.
    pub(crate) fn failure(&self, command: &str) -> Failure {
        let message = format!("`{command}`: {}", self.message());
        match self {
            Self::Local(failure) => failure.clone(),
            Self::Unavailable(failure) => Failure { message, ..failure.clone() },
            _ => self.cause().failure(&message),
        }
    }

    fn cause(&self) -> Cause {
        match self {
            Self::Forbidden(_) => Cause::Forbidden,
            Self::Outdated(_) => Cause::Busy,
            Self::WebhookDown(_) => Cause::Overloaded,
            Self::Invalid { .. } => Cause::Invalid,
            Self::Denied { by: Denier::TerminatingNamespace, .. } => Cause::NamespaceTerminating,
            Self::Denied { .. } => Cause::Admission,
            Self::Other(message) => Cause::from_stderr(message),
            _ => Cause::Other,
        }
    }
}
