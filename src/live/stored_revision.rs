//! Decides whether Helm may act on a stored revision. Anyone who can edit Secrets in the namespace
//! can forge Helm's records, and Helm applies them with this user's permissions.
//!
//! Nothing here takes approved objects as an argument. An [`Approval`] renders the profile itself,
//! so that no caller can have a record vouch for itself.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, OnceLock};

use serde_json::Value;

use super::preview::render::template_call;
use super::state::ClusterState;
use crate::context::Context;
use crate::helm;
use crate::helm::hooks::{self, Hook, RevisionHooks};
use crate::helm::manifest_diff::object_name;
use crate::helm::privileges::{self, Privilege, PrivilegeKind};
use crate::helm::review::{Review, concern_about_secrets};
use crate::kube::objects::manifest::Manifest;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::profile::Release;
use crate::system::parallel;
use crate::text::printable::one_line;

/// A reason why a person has to look at a revision before Helm acts on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Concern {
    Grants(Privilege),
    Deletes(Privilege),
    Runs(Hook),
    Unreadable,
}

impl fmt::Display for Concern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Grants(privilege) => privilege.fmt(f),
            Self::Deletes(it) => {
                f.write_str(&one_line(&format!("it deletes {}, which {}", it.object, it.detail)))
            }
            Self::Runs(hook) => write!(f, "it runs the hook {hook}"),
            Self::Unreadable => f.write_str("mqctl couldn't review Helm's record of it"),
        }
    }
}

/// What a profile renders, and so what a stored revision may do unattended.
#[derive(Debug)]
pub(crate) struct Approval {
    release: Release,
    /// Most revisions need no approval, so the chart is only rendered on demand.
    objects: OnceLock<Option<Vec<Value>>>,
}

impl Approval {
    pub(crate) fn of(release: &Release) -> Arc<Self> {
        Arc::new(Self { release: release.clone(), objects: OnceLock::new() })
    }

    /// What the operation would do beyond the profile. `review` is `None` if Helm couldn't show the
    /// revision.
    pub(crate) fn concerns(&self, context: &Context, review: Option<&Review>) -> Vec<Concern> {
        let Some(review) = review else { return vec![Concern::Unreadable] };
        let target = &self.release.target;
        if concerns(review, target, Some(&[])).is_empty() {
            return Vec::new();
        }

        let objects = self.objects.get_or_init(|| self.render(context));
        concerns(review, target, objects.as_deref())
    }

    fn render(&self, context: &Context) -> Option<Vec<Value>> {
        // Such a profile only repeats what's in the cluster.
        let Release { profile, target, .. } = &self.release;
        if profile.discovered.is_some() {
            return None;
        }

        let (cache, values) = (context.cache().ok()?, profile.chart_values());
        let template = template_call(&cache, &self.release, &ClusterState::default(), &values);
        let template = template.ok()?;

        // Only a dry run knows the cluster's APIs. But Helm refuses one while the release is pending,
        // and given no values, it would use the record's.
        let dry_run =
            helm::dry_run(target, &profile.chart_source(&cache), template.stdin.0.clone());
        if values.as_object().is_some_and(|values| !values.is_empty())
            && let Some(next) = RevisionHooks::parse(&context.tools.run(&dry_run).ok()?)
        {
            let objects = Manifest::parse(&next.manifest).ok()?.into_objects();
            return Some([objects, next.objects].concat());
        }

        let reply = context.tools.run(&template).ok()?;
        Manifest::parse(helm::read_template(&reply).ok()?).ok().map(Manifest::into_objects)
    }
}

/// Without a profile's objects to compare with, only the grants for peer discovery are acceptable.
fn concerns(review: &Review, target: &Target, profile: Option<&[Value]>) -> Vec<Concern> {
    let approved: BTreeSet<Privilege> = match profile {
        Some(all) => &privileges::in_objects(all, &target.namespace) | &privileges::grants(all),
        None => review.peer_discovery.clone(),
    };

    let brokers = format!("StatefulSet/{}", target.stateful_set);
    let is_concern = |privilege: &&Privilege| {
        // Whoever can forge the record can already edit the StatefulSet and run any image.
        let gains_nothing = privilege.kind == PrivilegeKind::Image
            || (privilege.object == brokers && !privilege.is_outside_namespace());
        !gains_nothing && !privilege.is_among(&approved)
    };

    let mut foreign_hooks = review.hook_objects.clone();
    foreign_hooks.retain(|hook| {
        let content = privileges::content_digest(hook);
        let mut own = profile.into_iter().flatten();
        !own.any(|it| {
            object_name(it) == object_name(hook) && privileges::content_digest(it) == content
        })
    });

    let granted = review.object_privileges.iter().chain(&review.hook_privileges);
    let mut found: Vec<_> = granted.filter(is_concern).cloned().map(Concern::Grants).collect();
    found.extend(review.operation.hooks(&foreign_hooks).into_iter().map(Concern::Runs));
    found.extend(review.deletions.iter().filter(is_concern).cloned().map(Concern::Deletes));
    found
}

/// Checks a `helm rollback` before mqctl suggests it. Helm reads the records itself, because a
/// forged one could look different to another parser. The replies contain secrets.
///
/// # Errors
/// Returns a warning for the user if the rollback can't be reviewed, would lose a secret, or does
/// more than someone who can edit the namespace could do alone.
pub(crate) fn check_rollback(tools: &Tools, target: &Target, revision: u64) -> Result<(), String> {
    let fetch = |revision| RevisionHooks::parse(&tools.run(&hooks::status(target, revision)).ok()?);
    let (Some(last), Some(record)) = parallel::both(|| fetch(None), || fetch(Some(revision)))
    else {
        return Err(warn_against_rollback(revision, &Concern::Unreadable.to_string()));
    };

    let review = Review::of_stored(hooks::Operation::Rollback, &last.manifest, &record, target);
    let mut reasons: Vec<_> =
        concerns(&review, target, None).iter().map(Concern::to_string).collect();
    reasons.extend(concern_about_secrets(tools, target, &last.manifest, &record.manifest));
    if reasons.is_empty() {
        return Ok(());
    }
    Err(warn_against_rollback(revision, &reasons.join("; ")))
}

pub(crate) fn warn_against_rollback(revision: u64, reason: &str) -> String {
    format!("don't roll back to revision {revision} without checking it: {}", one_line(reason))
}
