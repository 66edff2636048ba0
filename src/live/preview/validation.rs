//! Has the API server try a chart's objects. Each one is accepted, rejected or unchecked, and only a
//! success counts as accepted.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use serde::Deserialize;
use serde_json::Value;

use super::field_path;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::helm::manifest_diff::object_name;
use crate::kube::api::{ApiError, Checked, Denier, DryRun, FieldConflict, Problem, Tried};
use crate::kube::objects::{self, Kind};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::system::{parallel, yaml};
use crate::text::printable::one_line;
use crate::text::{Command, Text};

/// What the API server says about a set of objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Validation {
    /// The first object that it wouldn't accept.
    pub(crate) rejection: Option<Rejection>,
    /// The fields that were changed outside Helm.
    pub(crate) conflicts: Vec<FieldConflict>,
    /// The StatefulSet is valid, but server-side apply can't turn the existing one into it.
    pub(super) has_old_field: bool,
    /// The objects that weren't checked, by reason.
    unchecked: BTreeMap<String, BTreeSet<String>>,
    /// The error of a webhook that has to admit an object, but is down.
    webhook_error: Option<String>,
    warnings: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rejection {
    /// Names the object, and the field if there is one.
    pub(crate) reason: String,
    /// Whether it comes from a policy or a quota. Anything else would be invalid in every cluster.
    is_by_rule: bool,
}

impl Validation {
    /// # Errors
    /// The API server rejects an object.
    pub(crate) fn require_accepted(self) -> Result<Self, Failure> {
        let Some(Rejection { reason, is_by_rule }) = &self.rejection else { return Ok(self) };

        let message = format!("the API server rejected an object: {reason}");
        let failure = Failure::before_changes(ErrorKind::InvalidProfile, message);
        if *is_by_rule {
            return Err(failure.code(ErrorCode::Admission));
        }
        Err(failure.hint("correct the entry in the profile's `values` that the chart puts there"))
    }

    /// For a change that runs Helm, and isn't a repair.
    ///
    /// # Errors
    /// A webhook is down, so Helm would stop halfway.
    pub(crate) fn require_webhooks(&self) -> Result<(), Failure> {
        let Some(error) = &self.webhook_error else { return Ok(()) };

        let message = format!("a webhook that has to admit the chart's objects is down: {error}");
        let kinds = "validatingwebhookconfigurations,mutatingwebhookconfigurations";
        Err(Failure::before_changes(ErrorKind::TimedOut, message)
            .hint(Command::kubectl(["get", kinds]).comment("lists the cluster's webhooks"))
            .hint("run the same command again once it responds")
            .code(ErrorCode::Admission))
    }

    /// What a plan has to show: the objects that weren't checked, and the API server's warnings.
    pub(crate) fn warnings(&self) -> Vec<Text> {
        let unchecked = self.unchecked.iter().map(|(reason, objects)| {
            let objects = objects.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
            format!("the API server didn't check {objects}: {reason}")
        });
        unchecked.chain(self.warnings.iter().cloned()).map(Text::from).collect()
    }

    /// Whether any of it quotes the API server, and so possibly an object.
    pub(super) fn has_text(&self) -> bool {
        self.rejection.is_some() || !self.warnings().is_empty()
    }

    /// Keeps what was decided, but takes all wording from the validation of a `public` rendering of
    /// the same chart, which has no secrets.
    pub(super) fn in_words_of(self, public: Self) -> Self {
        const HIDDEN: &str = "details are hidden to avoid revealing secrets";

        let mut unchecked = public.unchecked;
        if unchecked.is_empty() && !self.unchecked.is_empty() {
            unchecked.insert(HIDDEN.to_owned(), ["some objects".to_owned()].into());
        }
        let webhook_error =
            self.webhook_error.map(|_| public.webhook_error.unwrap_or_else(|| HIDDEN.to_owned()));
        let rejection = self.rejection.and(public.rejection);
        Self { rejection, unchecked, webhook_error, warnings: public.warnings, ..self }
    }

    pub(super) fn add_unchecked(&mut self, object: &Value, reason: &str) {
        self.unchecked.entry(reason.to_owned()).or_default().insert(title(object));
    }
}

/// How the objects relate to what's in the namespace.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Setting {
    /// Helm will apply them next to what's there.
    InPlace,
    /// They take the place of other objects, which still count against the quota.
    Replacing,
    /// They're tried in another namespace, whose rules and objects say nothing about theirs.
    Elsewhere,
}

pub(crate) struct Validator<'a> {
    pub(crate) tools: &'a Tools,
    pub(crate) target: &'a Target,
    pub(crate) setting: Setting,
    /// Objects that Helm has been able to deploy.
    pub(crate) deployed: &'a [Value],
    /// Whether Helm will upgrade a release, and so keep the way in which it applies objects.
    pub(crate) is_upgrade: bool,
}

impl Validator<'_> {
    /// Tries `objects`, and removes the fields from them that Helm will drop. It only looks for
    /// conflicts in those that `may_conflict`.
    ///
    /// # Errors
    /// Helm fails, or the user pressed Ctrl-C.
    pub(crate) fn validate(
        &self,
        objects: &mut [Value],
        may_conflict: impl Fn(&Value) -> bool,
    ) -> Result<Validation> {
        let api = self.tools.api(self.target);
        let mut validation = Validation::default();

        // The API server stops at a field that it doesn't know, so it has to see the rest again.
        loop {
            let shared: Vec<Value> =
                objects.iter().filter(|it| may_conflict(it)).cloned().collect();
            let (forced, unforced) = parallel::both(
                || api.dry_run(DryRun::Apply { is_forced: true }, objects),
                || api.dry_run(DryRun::Apply { is_forced: false }, &shared),
            );
            self.tools.stop_if_interrupted()?;

            let mut has_dropped = false;
            for (object, tried) in objects.iter_mut().zip(&forced) {
                has_dropped |= self.drop_known_fields(object, &tried.checked, &mut validation);
                has_dropped |= self.drop_repeats(object, &tried.checked, &mut validation)?;
            }
            if has_dropped {
                continue;
            }

            for (object, tried) in objects.iter().zip(forced).chain(shared.iter().zip(unforced)) {
                self.judge(object, tried, objects, &mut validation)?;
            }
            return Ok(validation);
        }
    }

    /// Removes the fields that Kubernetes doesn't have, but that are already deployed. Only a Helm
    /// that drops them could have done that, and it will again. Returns whether there were any.
    fn drop_known_fields(
        &self,
        object: &mut Value,
        checked: &Checked,
        validation: &mut Validation,
    ) -> bool {
        let Checked::Rejected(ApiError::Invalid { fields, .. }) = checked else { return false };
        let name = title(object);
        let Some(deployed) = self.deployed.iter().find(|it| title(it) == name) else {
            return false;
        };

        let mut has_dropped = false;
        for field in fields.iter().filter(|field| field.problem == Problem::Undeclared) {
            let path = format!(".{}", field.path);
            if field_path::to_pointer(deployed, &path).is_some()
                && field_path::remove(object, &path)
            {
                has_dropped = true;
                validation.warnings.insert(format!(
                    "{name}: `{}` has no effect, because Kubernetes has no such field",
                    one_line(&field.path)
                ));
            }
        }
        has_dropped
    }

    /// Keeps only the last of several variables with the same name, if Helm won't mind them. Returns
    /// whether there were any.
    fn drop_repeats(
        &self,
        object: &mut Value,
        checked: &Checked,
        validation: &mut Validation,
    ) -> Result<bool> {
        let Checked::Rejected(ApiError::Invalid { fields, .. }) = checked else { return Ok(false) };
        let name = title(object);

        let mut has_dropped = false;
        for field in fields.iter().filter(|field| field.problem == Problem::Duplicated) {
            let pointer = field_path::to_pointer(object, &format!(".{}", field.path));
            let list =
                pointer.filter(|it| it.ends_with("/env")).and_then(|it| object.pointer_mut(&it));
            if let Some(Value::Array(variables)) = list
                && !self.uses_server_side_apply()?
                && keep_last_of_each_name(variables)
            {
                has_dropped = true;
                validation.warnings.insert(format!(
                    "{name}: `{}` sets a variable twice, and only the last value applies",
                    one_line(&field.path)
                ));
            }
        }
        Ok(has_dropped)
    }

    pub(super) fn judge(
        &self,
        object: &Value,
        tried: Tried,
        all: &[Value],
        validation: &mut Validation,
    ) -> Result<()> {
        // Another namespace may warn about Pod Security where the real one doesn't.
        if self.setting != Setting::Elsewhere {
            let warn = |warning| format!("the API server warns about {}: {warning}", title(object));
            validation.warnings.extend(tried.warnings.iter().map(warn));
        }

        match tried.checked {
            Checked::Accepted(_) => {}
            Checked::Rejected(ApiError::Conflict { fields, .. }) => {
                validation.conflicts.extend(fields.into_iter().filter(|it| it.manager != "helm"));
            }
            Checked::Rejected(error) => {
                if let Some(reason) = self.excuse(object, &error, all)? {
                    validation.add_unchecked(object, reason);
                } else if self.is_caused_by_old_field(object, &error) {
                    validation.has_old_field = true;
                } else {
                    validation.rejection.get_or_insert_with(|| rejection(object, &error));
                }
            }
            Checked::Unchecked(ApiError::Forbidden(_)) => {
                let namespace = &self.target.namespace;
                let reason =
                    format!("you aren't allowed to do a dry run in namespace `{namespace}`");
                validation.add_unchecked(object, &reason);
            }
            Checked::Unchecked(error) => {
                if matches!(error, ApiError::WebhookDown(_)) && self.setting != Setting::Elsewhere {
                    validation.webhook_error = Some(error.message().to_owned());
                }
                validation.add_unchecked(object, error.message());
            }
        }
        Ok(())
    }

    /// Why Helm wouldn't get the same error as the dry run, if so.
    fn excuse(
        &self,
        object: &Value,
        error: &ApiError,
        all: &[Value],
    ) -> Result<Option<&'static str>> {
        let creates = |kind: &str, pointer: &str, value: &Value| {
            all.iter().any(|it| objects::kind(it) == kind && it.pointer(pointer) == Some(value))
        };
        let is_about_namespace =
            matches!(error, ApiError::Denied { .. } | ApiError::NoNamespace(_))
                || error.has(Problem::Immutable);

        Ok(match error {
            _ if self.setting == Setting::Elsewhere && is_about_namespace => Some(
                "the dry run had to use the namespace `default`, whose own rules got in the way",
            ),
            ApiError::Denied { by: Denier::FullQuota, .. }
                if self.setting == Setting::Replacing =>
            {
                Some("the quota is full until the old objects are gone")
            }
            ApiError::NoNamespace(_)
                if creates("Namespace", "/metadata/name", &object["metadata"]["namespace"]) =>
            {
                Some("the chart has yet to create the namespace")
            }
            ApiError::NoSuchKind(_)
                if creates("CustomResourceDefinition", "/spec/names/kind", &object["kind"]) =>
            {
                Some("the chart has yet to create the CRD")
            }
            _ if error.has(Problem::Duplicated) && !self.uses_server_side_apply()? => {
                Some("a list has the same entry twice, which only a dry run minds")
            }
            _ => None,
        })
    }

    /// Whether the StatefulSet is invalid only when merged with an old field, such as a `value`
    /// replaced by a `valueFrom`. Server-side apply keeps such a field if Helm 3 or another program
    /// wrote it.
    fn is_caused_by_old_field(&self, object: &Value, error: &ApiError) -> bool {
        if Kind::of(object) != Some(Kind::StatefulSet) || !error.has(Problem::Exclusive) {
            return false;
        }
        let replaced =
            self.tools.api(self.target).dry_run(DryRun::Replace, std::slice::from_ref(object));
        matches!(replaced[..], [Tried { checked: Checked::Accepted(_), .. }])
    }

    /// Helm 4 does, except for the operator and for a release that Helm 3 installed.
    pub(super) fn uses_server_side_apply(&self) -> Result<bool> {
        if self.is_upgrade {
            let reply = self.tools.recall(&helm::metadata(self.target))?;
            let metadata: ReleaseMetadata = helm::parse_json("helm get metadata", &reply)?;
            return Ok(metadata.apply_method.as_deref() == Some("ssa"));
        }
        let is_helm_3 = self.tools.recall(&helm::version())?.stdout.starts_with("v3.");
        Ok(!is_helm_3 && !self.target.has_operator)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReleaseMetadata {
    apply_method: Option<String>,
}

/// Returns whether it removed any.
fn keep_last_of_each_name(items: &mut Vec<Value>) -> bool {
    let before = items.len();
    let mut seen = BTreeSet::new();

    items.reverse();
    items.retain(|item| seen.insert(item["name"].to_string()));
    items.reverse();
    items.len() < before
}

fn rejection(object: &Value, error: &ApiError) -> Rejection {
    let mut reason = error.message().to_owned();

    // The API server doesn't say where it found a bad quantity, nor what a webhook denied.
    if error.has(Problem::Quantity)
        && let Some((field, value)) = find_bad_quantity(object)
    {
        reason =
            format!("{}: `{field}` is `{value}`, not a quantity such as `512Mi`", title(object));
    } else if !reason.contains(objects::name(object)) {
        reason = format!("{}: {reason}", title(object));
    }
    Rejection { reason, is_by_rule: matches!(error, ApiError::Denied { .. }) }
}

/// Returns its path and its value.
fn find_bad_quantity(object: &Value) -> Option<(String, String)> {
    let takes_quantity = |path: &[String]| match path {
        [.., last] if last == "sizeLimit" => true,
        [.., parent, _] => parent == "limits" || parent == "requests",
        _ => false,
    };

    let mut fields = yaml::walk(object.as_object()?).into_iter();
    let (path, value) =
        fields.find(|(path, value)| takes_quantity(path) && objects::quantity(value).is_none())?;
    Some((yaml::dotted(&path), yaml::sanitize(value.as_str()?)))
}

fn title(object: &Value) -> String {
    one_line(&object_name(object))
}
