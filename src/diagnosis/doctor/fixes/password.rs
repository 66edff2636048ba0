//! What to do if the brokers reject the profile's password.

use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::diagnosis::finding::Fix;
use crate::kube::kubeconfig;
use crate::system::secret::{Secret, SecretKind};
use crate::text::mqctl;

/// If the cluster's Secret holds a different password, that one may be right. Otherwise the user
/// needs a new one. If the profile specifies a password source, or the chart takes the password as
/// a value, `mqctl plan` shows what to change first.
pub(crate) fn regain_access(snapshot: &Snapshot) -> Fix {
    let Snapshot { profile, cluster, local_password, .. } = snapshot;
    if let Some(mismatch) = cluster.profile_mismatch(profile) {
        let note = format!("{mismatch}, so check the kube context");
        return Fix::inspect(kubeconfig::list_contexts()).note(note);
    }

    let stored = cluster.secret.as_ref().and_then(|secrets| secrets.get(SecretKind::Password));
    let in_secret = stored.map(Secret::fingerprint);

    let name = &profile.name;
    if local_password.is_some() && in_secret.is_some() && *local_password != in_secret {
        let adopt = mqctl!["credentials", "adopt", name];
        Fix::operation(adopt)
            .note("check the kube context first; this adopts the password that the brokers accept")
    } else if profile.credentials.password.is_none() {
        Fix::operation(mqctl!["credentials", "rotate", name]).note("sets a new password")
    } else {
        Fix::inspect(mqctl!["plan", name]).note("shows the commands for this profile")
    }
}
