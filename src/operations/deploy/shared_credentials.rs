//! Keeps a copy in another namespace, such as a preview, from getting the credentials of the
//! release that the profile is for. Whoever can read the copy's Secrets could log in to both.

use anyhow::Result;

use super::request::ChangeRequest;
use crate::context::Context;
use crate::engine::Caveat;
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::objects::{self, SecretObject};
use crate::kube::target::Target;
use crate::live::credentials::generated_passwords::PasswordOrigin;
use crate::live::credentials::{CredentialOrigin, ResolvedCredentials};
use crate::live::state::read_secret;
use crate::profile::Release;
use crate::system::secret::{Secret, SecretKind};
use crate::text::plurals::named;

/// Makes no call unless this is a first install with `--namespace` and existing credentials.
///
/// # Errors
/// The cluster is unreachable.
pub(super) fn check(context: &Context, request: &ChangeRequest<'_>) -> Result<Option<Caveat>> {
    let Release { profile, target, names } = request.release;
    let credentials = request.credentials;
    let user_passwords = stored_user_passwords(request);
    let has_nothing_to_share = credentials.origins.is_empty() && user_passwords.is_empty();
    if profile.other_namespace.is_none() || !request.is_first_install() || has_nothing_to_share {
        return Ok(None);
    }

    let home = Target { namespace: profile.namespace.to_string(), ..target.clone() };
    let secret = Kind::Secret.named(&names.secret).to_string();
    let set = Kind::StatefulSet.named(&names.stateful_set).to_string();
    let wanted =
        [secret.clone(), set.clone(), Kind::Secret.named(&names.user_passwords).to_string()];
    let read = context.tools.read(&kubectl::get(&home, &wanted));
    if read.is_absent(&secret) || read.is_absent(&set) {
        return Ok(None);
    }
    if read.is_forbidden(&secret) {
        let problem = format!(
            "This copy may get the credentials of a release in `{}`, where you aren't allowed to look",
            home.namespace
        );
        return Ok((!are_the_copys_own(credentials)).then(|| caveat(problem, target)));
    }

    let mut shared = Vec::new();
    for object in read.permitted()?.iter().filter(|it| Kind::of(it) == Some(Kind::Secret)) {
        let theirs: SecretObject = objects::read(object)?;
        if theirs.metadata.name == names.secret {
            let theirs = read_secret(&theirs);
            let is_shared =
                |kind: &SecretKind| is_same(credentials.secrets.get(*kind), theirs.get(*kind));
            shared.extend(
                SecretKind::BOTH.into_iter().filter(is_shared).map(|it| format!("the {it}")),
            );
        } else {
            let users = user_passwords.iter();
            let users =
                users.filter(|(user, ours)| is_same(Some(ours), theirs.decode(user).as_ref()));
            shared.extend(users.map(|(user, _)| format!("the password for `{user}`")));
        }
    }

    let problem = format!(
        "This copy will share credentials with the release in `{}`: {}",
        home.namespace,
        named(&shared)
    );
    Ok((!shared.is_empty()).then(|| caveat(problem, target)))
}

/// The passwords for `users` that come from a secrets file.
fn stored_user_passwords<'a>(request: &ChangeRequest<'a>) -> Vec<(&'a str, Secret)> {
    let Some(users) = request.users else { return Vec::new() };
    let unstored = users.generated.unstored.iter();
    let from_file = unstored.filter(|(_, origin)| matches!(origin, PasswordOrigin::File));
    from_file.filter_map(|(user, _)| Some((user.as_str(), users.generated.get(user)?))).collect()
}

/// Whether they all come from the secrets file for this namespace.
fn are_the_copys_own(credentials: &ResolvedCredentials) -> bool {
    let mut origins = credentials.origins.iter();
    credentials.inherited.is_none() && origins.all(|(_, origin)| *origin == CredentialOrigin::File)
}

fn is_same(ours: Option<&Secret>, theirs: Option<&Secret>) -> bool {
    ours.zip(theirs).is_some_and(|(ours, theirs)| ours.fingerprint() == theirs.fingerprint())
}

fn caveat(problem: String, target: &Target) -> Caveat {
    let way_out = format!(
        "To keep them apart, give `{}` a profile and credentials of its own; see docs/ci.md",
        target.namespace
    );
    Caveat { reason: "this may share credentials", lines: vec![problem.into(), way_out.into()] }
}
