//! Asks the API server whether it would admit a pod. It accepts a StatefulSet whose pods it would
//! deny, so only a dry run of the pod itself can tell.

use anyhow::Result;
use serde_json::Value;

use super::quota::Quotas;
use crate::chart::refusal::names_pod_field;
use crate::kube::api::{ApiError, Checked, Denier, DryRun};
use crate::kube::kubectl;
use crate::kube::objects::{self, Kind, rabbitmq_cluster, stateful_set};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::system::parallel;

/// Whether the brokers' pods can be replaced, from best to worst. Each has the API server's reason.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Verdict {
    Admitted,
    Unchecked(String),
    /// Only the current pods would be denied.
    NoWayBack(String),
    /// The dry run was denied, but the real pod might not be.
    Doubtful(String),
    Denied(String),
}

/// The API server's answer for one pod.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    Admitted,
    /// There is no denier if the pod is invalid.
    Denied(Option<Denier>, String),
    /// A webhook that every pod has to pass is down.
    Unavailable(String),
    Unknown(String),
}

/// Judges the pods of the revision with the objects `next`, or else those of the live StatefulSet.
pub(crate) fn of_replacement(tools: &Tools, target: &Target, next: Option<&[Value]>) -> Verdict {
    judge(tools, target, next).unwrap_or_else(|error| Verdict::Unchecked(format!("{error:#}")))
}

fn judge(tools: &Tools, target: &Target, next: Option<&[Value]>) -> Result<Verdict> {
    let subject = [Kind::StatefulSet.named(&target.stateful_set).to_string()];
    let Some(old) = tools.read(&kubectl::get(target, &subject)).require()?.pop() else {
        return Ok(Verdict::Unchecked("the pods have no StatefulSet".to_owned()));
    };
    let new = next.map_or_else(|| old.clone(), |objects| next_set(target, &old, objects));

    let ask_for = |set: &Value| ask(tools, target, &stateful_set::pod_of(set, 0));
    let (for_new, for_old) = if next.is_some() {
        parallel::both(|| ask_for(&new), || ask_for(&old))
    } else {
        let answer = ask_for(&old);
        (answer.clone(), answer)
    };

    let denied = if next.is_some_and(changes_rules) { Verdict::Doubtful } else { Verdict::Denied };

    // The change may fix a field that `next_set` had to take from the old pod.
    let may_be_guessed = |by: Option<&Denier>, reason: &str| {
        // A policy may object to the account in its own words.
        let is_about_account =
            by == Some(&Denier::NoAccount) || reason.to_lowercase().contains("account");
        next.is_some() && (target.has_operator || is_about_account)
    };

    let denies_both = for_new == for_old;
    let verdict = match (for_new, for_old) {
        (Answer::Unknown(reason), _) => Verdict::Unchecked(reason),
        (Answer::Denied(by, reason), _) => {
            match (depends_on_user(tools, target, by.as_ref(), &reason), denies_both) {
                (Some(true), true) => Verdict::Unchecked(reason),
                // This user may create the old pod, so the policy objects to the change itself.
                (Some(true), false) | (None, true) => Verdict::Doubtful(reason),
                (_, true) if may_be_guessed(by.as_ref(), &reason) => Verdict::Doubtful(reason),
                _ => return Ok(denied(reason)),
            }
        }
        (Answer::Unavailable(reason), _) => Verdict::Doubtful(reason),
        (Answer::Admitted, Answer::Denied(_, reason)) => Verdict::NoWayBack(reason),
        (Answer::Admitted, _) => Verdict::Admitted,
    };

    let shortfall = Quotas::fetch(tools, target)?.shortfall_for_pods(tools, &new)?;
    Ok(shortfall.map_or(verdict, denied))
}

/// A chart may bring the very object that lets its pods in.
pub(super) fn changes_rules(objects: &[Value]) -> bool {
    let rules = ["LimitRange", "PriorityClass", "ResourceQuota", "RuntimeClass", "PolicyException"];
    objects.iter().any(|it| rules.contains(&objects::kind(it)))
}

/// The StatefulSet once these objects are deployed, as far as mqctl can tell.
fn next_set(target: &Target, old: &Value, objects: &[Value]) -> Value {
    let find = |kind, name: &str| {
        objects.iter().find(|it| objects::kind(it) == kind && objects::name(it) == name)
    };

    let Some(mut new) = find("StatefulSet", objects::name(old)).cloned() else {
        // Only the operator knows the whole pod.
        let mut new = old.clone();
        let cluster = find(rabbitmq_cluster::KIND, &target.release);
        let wanted = cluster.map_or(&Value::Null, |cluster| &cluster["spec"]);
        if let Some(broker) = new.pointer_mut("/spec/template/spec/containers/0") {
            for key in ["image", "resources"].into_iter().filter(|it| !wanted[it].is_null()) {
                broker[key] = wanted[key].clone();
            }
        }
        return new;
    };

    // The API server denies a pod whose service account Helm has yet to create.
    let current = &old["spec"]["template"]["spec"]["serviceAccountName"];
    if let Some(account) = new.pointer_mut("/spec/template/spec/serviceAccountName")
        && account.as_str().is_some_and(|name| find("ServiceAccount", name).is_some())
    {
        account.clone_from(current);
    }
    new
}

/// Whether the pod's controller might get another answer. `None` if there's no way to tell, because
/// most users can't read a policy, which leaves only its message.
fn depends_on_user(
    tools: &Tools,
    target: &Target,
    by: Option<&Denier>,
    reason: &str,
) -> Option<bool> {
    let rules = match by {
        Some(Denier::Policy(name)) => fetch_policy(tools, target, name),
        Some(Denier::Webhook) => None,
        _ => return Some(false),
    };
    if let Some(rules) = rules {
        return Some(rules.contains("userInfo") || rules.contains("authorizer"));
    }

    // These are the words of a policy's author, not Kubernetes'.
    let signs = ["username", "controller", "directly", "by hand"];
    if signs.iter().any(|sign| reason.to_lowercase().contains(sign)) {
        return Some(true);
    }
    names_pod_field(reason).then_some(false)
}

/// Sends the pod as a server-side dry run. A full quota is no denial here, because the pods that
/// will make room still count.
pub(crate) fn ask(tools: &Tools, target: &Target, pod: &Value) -> Answer {
    let tried = tools.api(target).dry_run(DryRun::Create, std::slice::from_ref(pod)).remove(0);
    match tried.checked {
        // The API server checks the quota and the name last.
        Checked::Accepted(_)
        | Checked::Rejected(
            ApiError::AlreadyExists(_) | ApiError::Denied { by: Denier::FullQuota, .. },
        ) => Answer::Admitted,
        Checked::Rejected(ApiError::Denied { by, message }) => Answer::Denied(Some(by), message),
        Checked::Rejected(ApiError::Invalid { message, .. }) => Answer::Denied(None, message),
        Checked::Unchecked(ApiError::WebhookDown(message)) => Answer::Unavailable(message),
        Checked::Rejected(error) | Checked::Unchecked(error) => {
            Answer::Unknown(error.message().to_owned())
        }
    }
}

/// The spec of a policy, if mqctl can read it.
fn fetch_policy(tools: &Tools, target: &Target, name: &str) -> Option<String> {
    let query = kubectl::get(target, &[Kind::ValidatingAdmissionPolicy.named(name).to_string()]);
    Some(tools.read(&query).visible().pop()?["spec"].to_string())
}
