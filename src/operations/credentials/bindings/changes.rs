//! What has to happen to a release's bindings, and the steps that do it.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::content::Content;
use super::tasks::{DeleteBinding, WriteBinding};
use crate::engine::{Danger, Step, Verb};
use crate::kube::annotations::BINDINGS;
use crate::kube::kubectl;
use crate::kube::op::Op;
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::rabbitmq::users::Binding;

#[derive(Default)]
pub(crate) struct BindingChanges {
    pub(crate) writes: Vec<Write>,
    /// The recorded bindings that the profile no longer has.
    pub(crate) removals: Vec<(Binding, Removal)>,
}

/// A write that the user is allowed to make.
pub(crate) struct Write {
    pub(super) binding: Binding,
    pub(super) content: Arc<Content>,
    /// `None` if the Secret is new.
    pub(super) changed_keys: Option<Vec<String>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Removal {
    Delete,
    Unreadable,
    /// The release has no such Secret.
    Gone,
}

impl BindingChanges {
    pub(crate) fn steps(&self, release: &Release, state: &ClusterState) -> Vec<Step> {
        let mut steps: Vec<Step> = self.writes.iter().map(|it| it.step(release, state)).collect();

        let mut remaining = all(release, state);
        for (binding, removal) in &self.removals {
            remaining.remove(binding);
            steps.push(removal.step(binding).run(record(release, &remaining)));
        }
        steps
    }
}

impl Write {
    pub(super) fn step(&self, release: &Release, state: &ClusterState) -> Step {
        let Self { binding, content, changed_keys } = self;
        let effect = match changed_keys.as_deref() {
            None => {
                format!("Anyone who can read Secrets in `{}` can use this login", binding.namespace)
            }
            Some([]) => {
                "The Secret is unchanged, but mqctl will keep it up to date from now on".to_owned()
            }
            Some(keys) => format!("~ {} (mqctl won't restart any applications)", keys.join(", ")),
        };

        let mut step =
            Step::changes(Verb::WRITE, format!("Secret {binding}"), &content.description)
                .effects(vec![effect]);
        // Update the list first, so that an interruption can't leave an untracked Secret behind.
        if !recorded(state).contains(binding) {
            step = step.run(record(release, &all(release, state)));
        }
        step.action(WriteBinding { binding: binding.clone(), content: Arc::clone(content) })
    }
}

impl Removal {
    pub(super) fn step(self, binding: &Binding) -> Step {
        let secret = format!("Secret {binding}");
        match self {
            Self::Delete => {
                let detail = "pods that read it will no longer start";
                Step::destroys(Danger::DeletesSecret, Verb::DELETE, secret, detail)
                    .action(DeleteBinding(binding.clone()))
            }
            Self::Unreadable => {
                let detail = "you aren't allowed to read it, so it won't be deleted";
                Step::changes(Verb::FORGET, secret, detail)
            }
            Self::Gone => {
                Step::changes(Verb::FORGET, secret, "it's gone or belongs to someone else")
            }
        }
    }
}

pub(super) fn desired(release: &Release) -> BTreeSet<Binding> {
    release.profile.users.iter().filter_map(|user| user.binding.clone()).collect()
}

pub(super) fn recorded(state: &ClusterState) -> BTreeSet<Binding> {
    let list = &state.secret_annotations.bindings;
    list.iter().filter_map(|entry| Binding::parse(entry)).collect()
}

pub(super) fn all(release: &Release, state: &ClusterState) -> BTreeSet<Binding> {
    &desired(release) | &recorded(state)
}

fn record(release: &Release, bindings: &BTreeSet<Binding>) -> Op {
    let Release { target, names, .. } = release;
    let list: Vec<String> = bindings.iter().map(ToString::to_string).collect();
    kubectl::annotate_secret(target, &names.secret, BINDINGS, &list.join(","))
}
