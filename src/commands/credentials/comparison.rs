//! Compares the profile's credentials against the Secret and each running broker.

use anyhow::Result;

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::kube::kubeconfig;
use crate::live::credentials::compare::{self, CredentialView};
use crate::live::credentials::{ResolvedCredentials, broker_check};
use crate::live::state::{COPIES_ANNOTATION, ClusterState};
use crate::operations::credentials::copies::{self, PasswordCopy};
use crate::profile::Release;
use crate::system::secret::SecretKind;
use crate::ui::output;

pub(super) struct CredentialComparison {
    pub(super) views: Vec<CredentialView>,
    /// `None` if no mismatch was found but a broker didn't respond.
    pub(super) agree: Option<bool>,
    outdated: Vec<PasswordCopy>,
    differs_from_secret: bool,
}

impl CredentialComparison {
    /// Warns about outdated copies of the password and returns the exit code.
    pub(super) fn conclude(&self, release: &Release) -> ExitCode {
        if self.differs_from_secret {
            output::print_hint(kubeconfig::check_context_hint());
        }
        report_outdated(release, &self.outdated);
        match self.agree {
            Some(true) => ExitCode::Success,
            Some(false) => ExitCode::Mismatch,
            None => ExitCode::Unreachable,
        }
    }
}

pub(super) fn fetch(
    context: &Context,
    release: &Release,
    local: &ResolvedCredentials,
    state: &ClusterState,
) -> Result<CredentialComparison> {
    let Release { profile, target, .. } = release;
    let user = &profile.credentials.username;
    let answers = broker_check::ask(context, target, user, state.running(), &local.secrets)?;

    let mut views = vec![compare::local(local, profile)];
    views.extend(state.secret.as_ref().map(compare::cluster));
    let differs_from_secret = !compare::mismatches(&views).is_empty();

    for (pod, answer) in &answers {
        match answer {
            Ok(answer) => views.extend(compare::pod(pod, answer)),
            Err(error) => {
                output::print_warning(format!(
                    "{pod} is running but could not be queried: {error}"
                ));
                views.push(compare::unreachable(pod));
            }
        }
    }

    let password = state.secret.as_ref().unwrap_or(&local.secrets).get(SecretKind::Password);
    let outdated = match password {
        Some(password) => copies::outdated(&context.tools, release, state, password)?,
        None => Vec::new(),
    };
    views.extend(outdated.iter().map(|copy| compare::outdated_copy(&copy.id())));

    let agree = if !compare::mismatches(&views).is_empty() {
        Some(false)
    } else if answers.iter().all(|(_, answer)| answer.is_ok()) {
        Some(true)
    } else {
        None
    };

    Ok(CredentialComparison { views, agree, outdated, differs_from_secret })
}

fn report_outdated(release: &Release, outdated: &[PasswordCopy]) {
    if outdated.is_empty() {
        return;
    }

    for copy in outdated {
        let PasswordCopy { secret, key, .. } = copy;
        output::print_warning(format!(
            "Secret `{secret}` has an old password in `{key}`, so applications that read it \
             cannot log in"
        ));
        if copy.can_be_patched() {
            output::print_hint(copy.update_command(release));
        }
    }

    let removal = format!("{COPIES_ANNOTATION}-");
    let forget = release.target.kubectl(&["annotate", "secret", &release.names.secret, &removal]);
    output::print_hint(forget.comment("if none of this release's clients use them"));
}
