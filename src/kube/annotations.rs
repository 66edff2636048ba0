//! Annotations that describe the credentials and volumes. An operation's progress goes in the
//! journal instead.

/// On mqctl's Secret: the last applied profile, in base64.
pub const PROFILE: &str = "mqctl/profile";

/// On mqctl's Secret: the image tag that actually booted on the volumes. By contrast,
/// `mqctl/image-tag` is the requested tag, which could be a typo that never ran.
pub const BOOTED_TAG: &str = "mqctl/booted-tag";

/// On mqctl's Secret: records `protected: true`.
pub const PROTECTED: &str = "mqctl/protected";

/// On mqctl's Secret: the application Secrets, as `NAMESPACE/NAME`.
pub const BINDINGS: &str = "mqctl/bindings";

/// On mqctl's Secret: marks a rehearsal. The value is the production namespace.
pub const REHEARSAL_OF: &str = "mqctl/rehearsal-of";

/// On a PVC that data was moved to: the creation time of the original PVC.
pub const DATA_SINCE: &str = "mqctl/data-since";

/// On an application Secret: its owner, as `NAMESPACE/RELEASE`.
pub const BINDING_OF: &str = "mqctl/binding-of";

/// On the StatefulSet: its update strategy is mqctl's, and not the chart's, until a rollout ends.
/// It's set in the same patch, so the two can't disagree.
pub const PAUSED: &str = "mqctl/rollout-paused";

/// The field manager of that patch.
pub const PACER: &str = "mqctl-rollout";
