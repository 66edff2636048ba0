//! Checks that the brokers accept the passwords given to the applications in `users`.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;

use crate::error::{ErrorKind, Failure};
use crate::kube::tools::Tools;
use crate::live::credentials::binding_secret::BindingSecret;
use crate::live::credentials::generated_passwords::GeneratedPasswords;
use crate::live::credentials::users::fetch_passwords;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::rabbitmq::users::{self};

#[derive(Default)]
pub(super) struct Logins {
    /// The users that a broker rejects, each with the Secret that has its password.
    pub(super) refused: BTreeMap<String, String>,
    /// The users whose password starts with a byte order mark.
    pub(super) marked: Vec<String>,
}

/// Tries the password that each application would use.
pub(super) fn test(tools: &Tools, release: &Release, state: &ClusterState) -> Result<Logins> {
    let Release { profile, target, names } = release;
    let Some(pod) = state.ready().next() else { return Ok(Logins::default()) };

    let generated = GeneratedPasswords::resolve(profile, state)?;
    let mut passwords = fetch_passwords(tools, release, state.namespace, &generated)?;

    // An application with a binding only sees that Secret.
    let mut secrets = BTreeMap::new();
    for user in &profile.users {
        if let Some(binding) = &user.binding
            && let Ok(secret) = BindingSecret::fetch(tools, target, binding)
            && let Some(password) = secret.password()
        {
            passwords.by_user.insert(user.name.clone(), password);
            secrets.insert(user.name.clone(), binding.to_string());
        } else if !generated.unstored.contains_key(&user.name) {
            let secret = user.secret().unwrap_or(&names.user_passwords);
            secrets.insert(user.name.clone(), secret.to_owned());
        }
    }

    let with_mark = passwords.by_user.iter().filter(|(_, password)| password.has_mark());
    let marked = with_mark.map(|(user, _)| user.clone()).collect();

    let query = users::query(&profile.users, &Arc::new(passwords));
    let answer = query.ask(tools, &release.target, pod)?;
    let report = answer.map_err(|reason| Failure::new(ErrorKind::Unreachable, reason))?;

    secrets.retain(|name, _| report.existing.iter().any(|user| user.name == *name && !user.login));
    Ok(Logins { refused: secrets, marked })
}
