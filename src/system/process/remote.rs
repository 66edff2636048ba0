//! What a call declares about its use of a cluster. `kube::tools` acts on it.

use std::time::Duration;

#[derive(Clone, Debug, PartialEq)]
pub struct Remote {
    pub context: Option<String>,
    pub namespace: String,
    pub retry: Retry,
}

/// Whether a call may be repeated after its reply was lost. Except for `Freely`, each attempt also
/// requires that this process still holds its locks.
#[derive(Clone, Debug, PartialEq)]
pub enum Retry {
    /// The call doesn't change the release.
    Freely,
    /// The call describes a state, and its recipient only changes what differs from that.
    Idempotent,
    /// The call creates or replaces the objects in its input, and prints them.
    UnlessStored,
    /// The call deletes these objects, such as `pod/q-0`, and must spare their successors.
    UnlessDeleted {
        objects: Vec<String>,
        /// The default time limit for them to disappear. With `None`, it's enough that Kubernetes
        /// has begun to delete them.
        wait: Option<Duration>,
    },
    /// There is no way to tell whether the call took effect.
    UnlessSent,
    /// Only the caller can tell how far the call got.
    ByCaller,
}
