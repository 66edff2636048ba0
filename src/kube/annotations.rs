//! Annotations that describe the credentials and the volumes. The progress of operations is in the
//! journal instead.

/// The annotation of mqctl's Secret with the profile of the last change, in base64.
pub const PROFILE: &str = "mqctl/profile";

/// The annotation of mqctl's Secret that names the image tag whose brokers have booted on the
/// volumes. The annotation `mqctl/image-tag` names the requested tag, which may be a typing error
/// and may never have run.
pub const BOOTED_TAG: &str = "mqctl/booted-tag";

/// The annotation of mqctl's Secret that records `protected: true`.
pub const PROTECTED: &str = "mqctl/protected";

/// The annotation of mqctl's Secret that lists the Secrets of applications, as `NAMESPACE/NAME`.
pub const BINDINGS: &str = "mqctl/bindings";

/// The annotation of mqctl's Secret that marks a rehearsal, with the namespace of production.
pub const REHEARSAL_OF: &str = "mqctl/rehearsal-of";

/// The annotation of a claim whose data was moved to it: the creation time of the first claim.
pub const DATA_SINCE: &str = "mqctl/data-since";

/// The annotation of an application's Secret that names its owner, as `NAMESPACE/RELEASE`.
pub const BINDING_OF: &str = "mqctl/binding-of";
