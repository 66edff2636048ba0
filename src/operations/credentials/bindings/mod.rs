//! The Secrets that applications read their connection details from (`users[].binding`).
//!
//! They can be in any namespace, and few users are allowed to list Secrets everywhere, so they're
//! tracked in an annotation on mqctl's own Secret. That list only says where to look: mqctl changes
//! or deletes a Secret only if the Secret itself identifies this release as its owner.

use std::collections::BTreeSet;

use anyhow::Result;

use crate::engine::{Danger, Step, Verb};
use crate::error::code::ErrorCode;
use crate::error::error_code_of;
use crate::kube::annotations::BINDINGS;
use crate::kube::kubectl;
use crate::kube::op::Op;
use crate::kube::tools::Tools;
use crate::live::credentials::binding_secret::BindingSecret;
use crate::live::credentials::users::UserState;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::rabbitmq::users::{Binding, Passwords};
use content::Content;
use tasks::{DeleteBinding, WriteBinding};

pub(crate) mod content;
mod tasks;

/// Reads the bindings of a release, and plans their changes.
pub(crate) struct Bindings<'a> {
    pub(crate) tools: &'a Tools,
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
}

impl Bindings<'_> {
    /// The steps for an install or upgrade.
    ///
    /// # Errors
    /// A Secret belongs to someone else, or mqctl can't write it.
    pub(crate) fn update_all(
        &self,
        users: Option<&UserState>,
        issues_certificate: bool,
    ) -> Result<Vec<Step>> {
        let mut steps = Vec::new();
        if let Some(users) = users {
            let Some(passwords) = &users.passwords else { return Ok(steps) };
            steps = self.write_all(passwords, issues_certificate)?;
        }

        let mut remaining = self.all();
        for binding in self.recorded().difference(&self.desired()) {
            remaining.remove(binding);
            let step = self.delete(binding)?.unwrap_or_else(|| {
                Step::changes(
                    Verb::FORGET,
                    format!("Secret {binding}"),
                    "it's gone or belongs to someone else",
                )
            });
            steps.push(step.run(self.record(&remaining)));
        }
        Ok(steps)
    }

    fn write_all(&self, passwords: &Passwords, issues_certificate: bool) -> Result<Vec<Step>> {
        let mut steps = Vec::new();
        for user in &self.release.profile.users {
            let Some(binding) = &user.binding else { continue };
            let content = Content::new(self.release, user, &passwords.by_user[&user.name]);
            let secret = self.fetch(binding)?;
            secret.require_own_or_missing()?;

            let mut keys = self.changed_keys(&secret, &content);
            if issues_certificate {
                keys.insert(content::AUTHORITY);
            }
            if !keys.is_empty() || !self.recorded().contains(binding) {
                steps.push(self.write(&secret, content, &keys)?);
            }
        }
        Ok(steps)
    }

    /// The steps that copy a renewed certificate's CA to each binding. `is_new` means that it may
    /// differ from the current CA.
    pub(crate) fn update_authority(&self, is_new: bool) -> Result<Vec<Step>> {
        let mut steps = Vec::new();
        for binding in self.recorded() {
            let secret = self.fetch(&binding)?;
            let content = Content::only_authority(self.release);
            let differs = is_new || !self.changed_keys(&secret, &content).is_empty();
            if differs && secret.own().is_some() {
                steps.push(self.write(&secret, content, &[content::AUTHORITY].into())?);
            }
        }
        Ok(steps)
    }

    /// The steps for a purge. They must run before mqctl's Secret, which holds the list, is
    /// deleted.
    pub(crate) fn delete_all(&self) -> Result<Vec<Step>> {
        self.all().iter().filter_map(|binding| self.delete(binding).transpose()).collect()
    }

    pub(crate) fn fetch(&self, binding: &Binding) -> Result<BindingSecret> {
        BindingSecret::fetch(self.tools, &self.release.target, binding)
    }

    pub(crate) fn changed_keys(
        &self,
        secret: &BindingSecret,
        content: &Content,
    ) -> BTreeSet<&'static str> {
        let certificate = content.tls_secret.as_ref().and_then(|name| self.state.tls_secret(name));
        secret.changed_keys(&content.data(certificate))
    }

    pub(crate) fn write(
        &self,
        secret: &BindingSecret,
        content: Content,
        keys: &BTreeSet<&str>,
    ) -> Result<Step> {
        let binding = &secret.binding;
        let effect = if secret.own().is_none() {
            let namespace = format!("namespace/{}", binding.namespace);
            if self.release.profile.restored.get(&namespace).is_none() {
                secret.require_namespace(self.tools)?;
            }
            secret.require_permission(self.tools, "create")?;
            format!("Anyone who can read Secrets in `{}` can use this login", binding.namespace)
        } else if keys.is_empty() {
            "The Secret is unchanged, but mqctl will keep it up to date from now on".to_owned()
        } else {
            secret.require_permission(self.tools, "patch")?;
            let keys: Vec<&str> = keys.iter().copied().collect();
            format!("~ {} (mqctl won't restart any applications)", keys.join(", "))
        };

        let mut step =
            Step::changes(Verb::WRITE, format!("Secret {binding}"), &content.description)
                .effects(vec![effect]);
        // Update the list first, so that an interruption can't leave an untracked Secret behind.
        if !self.recorded().contains(binding) {
            step = step.run(self.record(&self.all()));
        }
        Ok(step.action(WriteBinding { binding: binding.clone(), content }))
    }

    /// Returns `None` if the release has no such Secret.
    fn delete(&self, binding: &Binding) -> Result<Option<Step>> {
        let secret = match self.fetch(binding) {
            // Deleting a namespace also revokes the user's permissions in it.
            Err(error) if error_code_of(&error) == Some(ErrorCode::Rights) => {
                let detail = "you aren't allowed to read it, so it won't be deleted";
                return Ok(Some(Step::changes(Verb::FORGET, format!("Secret {binding}"), detail)));
            }
            secret => secret?,
        };
        if secret.own().is_none() {
            return Ok(None);
        }
        secret.require_permission(self.tools, "delete")?;

        let detail = "pods that read it will no longer start";
        let step = Step::destroys(
            Danger::DeletesSecret,
            Verb::DELETE,
            format!("Secret {binding}"),
            detail,
        )
        .action(DeleteBinding(binding.clone()));
        Ok(Some(step))
    }

    fn desired(&self) -> BTreeSet<Binding> {
        self.release.profile.users.iter().filter_map(|user| user.binding.clone()).collect()
    }

    fn recorded(&self) -> BTreeSet<Binding> {
        let list = &self.state.secret_annotations.bindings;
        list.iter().filter_map(|entry| Binding::parse(entry)).collect()
    }

    fn all(&self) -> BTreeSet<Binding> {
        &self.desired() | &self.recorded()
    }

    fn record(&self, bindings: &BTreeSet<Binding>) -> Op {
        let Release { target, names, .. } = self.release;
        let list: Vec<String> = bindings.iter().map(ToString::to_string).collect();
        kubectl::annotate_secret(target, &names.secret, BINDINGS, &list.join(","))
    }
}
