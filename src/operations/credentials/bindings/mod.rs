//! The Secrets that applications read their connection details from (`users[].binding`).
//!
//! They can be in any namespace, and few users are allowed to list Secrets everywhere, so they're
//! tracked in an annotation on mqctl's own Secret. That list only says where to look: mqctl changes
//! or deletes a Secret only if the Secret itself identifies this release as its owner.

use std::collections::BTreeSet;

use anyhow::Result;

use crate::engine::Step;
use crate::error::code::ErrorCode;
use crate::error::error_code_of;
use crate::kube::tools::Tools;
use crate::live::credentials::binding_secret::BindingSecret;
use crate::live::credentials::users::UserState;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::rabbitmq::users::{Binding, Passwords};
use changes::{BindingChanges, Removal, Write, all, desired, recorded};
use content::Content;

pub(crate) mod changes;
pub(crate) mod content;
mod tasks;

/// Reads the bindings of a release, and plans their changes.
pub(crate) struct Bindings<'a> {
    pub(crate) tools: &'a Tools,
    pub(crate) release: &'a Release,
    pub(crate) state: &'a ClusterState,
}

impl Bindings<'_> {
    /// What an install or upgrade has to change.
    ///
    /// # Errors
    /// A Secret belongs to someone else, or mqctl can't write it.
    pub(crate) fn fetch_changes(
        &self,
        users: Option<&UserState>,
        issues_certificate: bool,
    ) -> Result<BindingChanges> {
        let mut changes = BindingChanges::default();
        if let Some(users) = users {
            let Some(passwords) = &users.passwords else { return Ok(changes) };
            changes.writes = self.fetch_writes(passwords, issues_certificate)?;
        }

        for binding in recorded(self.state).difference(&desired(self.release)) {
            changes.removals.push((binding.clone(), self.fetch_removal(binding)?));
        }
        Ok(changes)
    }

    fn fetch_writes(&self, passwords: &Passwords, issues_certificate: bool) -> Result<Vec<Write>> {
        let mut writes = Vec::new();
        for user in &self.release.profile.users {
            let Some(binding) = &user.binding else { continue };
            let content = Content::new(self.release, user, &passwords.by_user[&user.name]);
            let secret = self.fetch(binding)?;
            secret.require_own_or_missing()?;

            let mut keys = self.changed_keys(&secret, &content);
            if issues_certificate {
                keys.insert(content::AUTHORITY);
            }
            if !keys.is_empty() || !recorded(self.state).contains(binding) {
                writes.push(self.check_write(&secret, content, &keys)?);
            }
        }
        Ok(writes)
    }

    /// The steps that copy a renewed certificate's CA to each binding. `is_new` means that it may
    /// differ from the current CA.
    pub(crate) fn update_authority(&self, is_new: bool) -> Result<Vec<Step>> {
        let mut steps = Vec::new();
        for binding in recorded(self.state) {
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
        let mut steps = Vec::new();
        for binding in &all(self.release, self.state) {
            let removal = self.fetch_removal(binding)?;
            steps.extend((removal != Removal::Gone).then(|| removal.step(binding)));
        }
        Ok(steps)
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
        Ok(self.check_write(secret, content, keys)?.step(self.release, self.state))
    }

    fn check_write(
        &self,
        secret: &BindingSecret,
        content: Content,
        keys: &BTreeSet<&str>,
    ) -> Result<Write> {
        let binding = secret.binding.clone();
        if secret.own().is_none() {
            let namespace = format!("namespace/{}", binding.namespace);
            if self.release.profile.restored.get(&namespace).is_none() {
                secret.require_namespace(self.tools)?;
            }
            secret.require_permission(self.tools, "create")?;
        } else if !keys.is_empty() {
            secret.require_permission(self.tools, "patch")?;
        }

        let changed_keys = secret.own().map(|_| keys.iter().map(|&key| key.to_owned()).collect());
        Ok(Write { binding, content: content.into(), changed_keys })
    }

    fn fetch_removal(&self, binding: &Binding) -> Result<Removal> {
        let secret = match self.fetch(binding) {
            // Deleting a namespace also revokes the user's permissions in it.
            Err(error) if error_code_of(&error) == Some(ErrorCode::Rights) => {
                return Ok(Removal::Unreadable);
            }
            secret => secret?,
        };
        if secret.own().is_none() {
            return Ok(Removal::Gone);
        }
        secret.require_permission(self.tools, "delete")?;
        Ok(Removal::Delete)
    }
}
