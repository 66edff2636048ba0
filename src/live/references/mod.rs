//! Checks that the objects a pod refers to exist. Kubernetes will accept a StatefulSet with a
//! misspelled reference, stop the old pod, and only then find that it can't start the new one.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::Result;
use serde_json::Value;

use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::manifest_diff::object_name;
use crate::kube::api::ApiError;
use crate::kube::kubectl;
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::reference::{Place, Reference, ReferencedKind};
use crate::kube::objects::stateful_set::StatefulSetSpec;
use crate::kube::read::Read;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::rendered::RenderedRelease;
use crate::profile::{Profile, Release};
use crate::system::secret::KEYS;
use crate::text::Command;
use crate::text::plurals::named;
use crate::text::printable::one_line;

pub(crate) use planned::Planned;

mod planned;

/// The result of [`check`].
#[derive(Debug, Default)]
pub(crate) struct ReferenceReport {
    pub(crate) missing: Vec<MissingReference>,
    /// The objects that the user isn't allowed to read, such as `PriorityClass/high`. They may well
    /// exist.
    forbidden: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingReference {
    reference: Reference,
    problem: Problem,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Problem {
    NoObject,
    NoKey,
    /// The object or key exists now, but the next revision drops it.
    Removed,
    /// The scheduler won't place a pod whose claim is being deleted.
    BeingDeleted,
}

/// Finds what this StatefulSet's pods will be missing once the `planned` objects are in place.
///
/// # Errors
/// A read fails for any reason other than a missing permission.
pub(crate) fn check(
    tools: &Tools,
    target: &Target,
    set: &StatefulSetSpec,
    planned: &Planned,
) -> Result<ReferenceReport> {
    let mut references = set.references();
    references.retain(|reference| !planned.provides(reference) && !is_automatic(reference));
    if set.template.spec.creates_secrets() {
        references.retain(|reference| reference.kind != ReferencedKind::Secret);
    }

    // Skip names that mqctl masked because they contain a password.
    references.retain(|reference| {
        !reference.name.contains('(')
            && !reference.key.as_ref().is_some_and(|key| key.contains('('))
    });

    let names: BTreeSet<String> = references.iter().map(Reference::object).collect();
    let (objects, forbidden) = fetch(tools, target, &Vec::from_iter(names))?;

    let mut missing = Vec::new();
    for reference in references.into_iter().filter(|it| !forbidden.contains(&it.object())) {
        let live = objects.iter().find(|object| object_name(object) == reference.object());
        if let Some(problem) = find_problem(&reference, live, planned) {
            missing.push(MissingReference { reference, problem });
        }
    }
    Ok(ReferenceReport { missing, forbidden })
}

/// The brokers' StatefulSet from a rendered chart, or the one that the operator would create.
/// `None` doesn't prove that there is none, so a guard asks [`RenderedRelease`] instead.
pub(crate) fn rendered_set(release: &Release, objects: &[Value]) -> Option<StatefulSetSpec> {
    Some(RenderedRelease::new(objects.to_vec()).ok()?.stateful_set(release)?.spec.clone())
}

/// Whether the pod uses this Secret only for the release's credentials, which mqctl knows.
pub(crate) fn needs_only_credentials(profile: &Profile, pod: &PodSpec, secret: &str) -> bool {
    let is_known = |key: &&str| {
        KEYS.iter().any(|(known, _)| known == key)
            || profile.extra_secret_keys().iter().any(|(known, _)| known == key)
    };

    let required = pod.required_keys(secret).unwrap_or_default();
    !required.is_empty() && required.iter().all(is_known)
}

/// Kubernetes creates these objects in every namespace.
fn is_automatic(reference: &Reference) -> bool {
    matches!(
        (reference.kind, reference.name.as_str()),
        (ReferencedKind::ServiceAccount, "default")
            | (ReferencedKind::ConfigMap, "kube-root-ca.crt" | "openshift-service-ca.crt")
    )
}

/// Returns the objects that exist, and the names of any that the user isn't allowed to read.
pub(crate) fn fetch(
    tools: &Tools,
    target: &Target,
    names: &[String],
) -> Result<(Vec<Value>, Vec<String>)> {
    let subjects: Vec<String> = names.iter().map(|name| kubectl_name(name)).collect();
    let reads = tools.read(&kubectl::get(target, &subjects)).0;

    let (mut objects, mut forbidden) = (Vec::new(), Vec::new());
    for (name, (_, read)) in names.iter().zip(reads) {
        match read {
            Read::Found(found) => objects.extend(found),
            Read::Absent => {}
            Read::Unknown(ApiError::Forbidden(_)) => forbidden.push(name.clone()),
            Read::Unknown(reason) => {
                let reason = reason.message();
                let message = one_line(&format!("cannot check whether `{name}` exists: {reason}"));
                return Err(Failure::before_changes(ErrorKind::Unreachable, message).into());
            }
        }
    }
    Ok((objects, forbidden))
}

/// Turns `Secret/Ldap` into `secret/Ldap`.
fn kubectl_name(object: &str) -> String {
    let (kind, name) = object.split_once('/').unwrap_or_default();
    format!("{}/{name}", kind.to_lowercase())
}

fn find_problem(reference: &Reference, live: Option<&Value>, planned: &Planned) -> Option<Problem> {
    let Some(object) = live else {
        return Some(if planned.creates(reference) { Problem::NoKey } else { Problem::NoObject });
    };

    let is_claim = reference.kind == ReferencedKind::PersistentVolumeClaim;
    if is_claim && object["metadata"]["deletionTimestamp"].is_string() {
        Some(Problem::BeingDeleted)
    } else if !has_key(object, reference) {
        Some(Problem::NoKey)
    } else if planned.removes(reference) {
        Some(Problem::Removed)
    } else {
        None
    }
}

/// True for a reference to a whole object.
fn has_key(object: &Value, reference: &Reference) -> bool {
    let Some(key) = &reference.key else { return true };
    let has_key_in = |field: &str| object[field].get(key).is_some();

    // A ConfigMap's binary data can be mounted as a file, but not used as a variable.
    let is_file = matches!(reference.place, Place::Volume(_));
    has_key_in("data") || has_key_in("stringData") || (is_file && has_key_in("binaryData"))
}

impl ReferenceReport {
    /// An error that lists every missing reference, with a command that creates them.
    pub(crate) fn refusal(&self, release: &Release) -> Option<Failure> {
        self.missing.first()?;
        let problems: Vec<String> = self.missing.iter().map(ToString::to_string).collect();
        let message = format!("new pods would fail to start: {}", problems.join("; "));

        let correction = match &release.profile.discovered {
            Some(discovered) => format!("fix the reference in {}", discovered.source()),
            None => "fix the reference in the profile".to_owned(),
        };
        let failure = Failure::before_changes(ErrorKind::Mismatch, message);
        let failure = failure.code(ErrorCode::MissingObject).hint(correction);
        let commands = Creation::of(&self.missing, &release.target).commands;
        Some(match commands.into_iter().reduce(|all, next| all.and(&next)) {
            Some(command) => failure.hint(command.comment("if the reference is correct")),
            None => failure,
        })
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let objects = named(&self.forbidden);
        (!objects.is_empty()).then(|| {
            format!("the pods need objects that you don't have permission to check: {objects}")
        })
    }
}

/// The commands that create missing objects and keys, one for each object.
#[derive(Default)]
pub(crate) struct Creation {
    pub(crate) commands: Vec<Command>,
    /// The words that the user has to replace, each with its meaning.
    pub(crate) placeholders: Vec<(String, String)>,
    /// The objects that no simple command creates.
    pub(crate) others: Vec<String>,
}

impl Creation {
    pub(crate) fn of(missing: &[MissingReference], target: &Target) -> Self {
        let mut creation = Self::default();
        let objects: BTreeSet<String> = missing.iter().map(|it| it.reference.object()).collect();
        for object in objects {
            let uses: Vec<_> =
                missing.iter().filter(|it| it.reference.object() == object).collect();
            match creation.command(&uses, target) {
                Some(command) => creation.commands.push(command),
                None => creation.others.push(object),
            }
        }
        creation
    }

    fn command(&mut self, uses: &[&MissingReference], target: &Target) -> Option<Command> {
        let MissingReference { reference: Reference { kind, name, .. }, problem } = uses.first()?;
        let keys: BTreeSet<&str> =
            uses.iter().filter_map(|it| it.reference.key.as_deref()).collect();

        // kubectl would parse this as a flag, and it isn't a valid object name anyway.
        if name.starts_with('-') {
            return None;
        }

        Some(match (problem, kind) {
            (Problem::NoObject, ReferencedKind::Secret) => {
                target.kubectl(&["create", "secret", "generic", name]).args(self.files(&keys))
            }
            (Problem::NoObject, ReferencedKind::ConfigMap) => {
                target.kubectl(&["create", "configmap", name]).args(self.files(&keys))
            }
            (Problem::NoObject, ReferencedKind::ServiceAccount) => {
                target.kubectl(&["create", "serviceaccount", name])
            }
            (Problem::NoKey, ReferencedKind::Secret) => target.kubectl(&[
                "patch",
                "secret",
                name,
                "--patch",
                &self.patch("stringData", &keys),
            ]),
            (Problem::NoKey, ReferencedKind::ConfigMap) => {
                target.kubectl(&["patch", "configmap", name, "--patch", &self.patch("data", &keys)])
            }
            _ => return None,
        })
    }

    fn files(&mut self, keys: &BTreeSet<&str>) -> Vec<String> {
        let mut keys: Vec<String> = keys.iter().map(|&key| key.to_owned()).collect();
        if keys.is_empty() {
            keys.push(self.placeholder("KEY", "the key that the pod expects".to_owned()));
        }

        let flag = |key| {
            let file = self.placeholder("FILE", format!("the file for `{key}`"));
            format!("--from-file={key}={file}")
        };
        keys.iter().map(flag).collect()
    }

    fn patch(&mut self, field: &str, keys: &BTreeSet<&str>) -> String {
        let mut patch = Value::Null;
        for key in keys {
            patch[field][key] = self.placeholder("VALUE", format!("the value for `{key}`")).into();
        }
        patch.to_string()
    }

    /// Returns `FILE`, then `FILE2` and so on.
    fn placeholder(&mut self, word: &str, meaning: String) -> String {
        let name = match self.placeholders.iter().filter(|(name, _)| name.starts_with(word)).count()
        {
            0 => word.to_owned(),
            earlier => format!("{word}{}", earlier + 1),
        };
        self.placeholders.push((name.clone(), meaning));
        name
    }
}

impl MissingReference {
    /// Whether pods with the `earlier` references already have this problem.
    pub(crate) fn predates_change(&self, earlier: &[Reference]) -> bool {
        self.problem != Problem::Removed && earlier.contains(&self.reference)
    }

    pub(crate) fn secret(&self) -> Option<&str> {
        (self.reference.kind == ReferencedKind::Secret).then_some(&self.reference.name)
    }
}

impl fmt::Display for MissingReference {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Reference { kind, name, key, place } = &self.reference;
        let key = key.as_deref().unwrap_or_default();

        let problem = match self.problem {
            Problem::NoObject => "which does not exist".to_owned(),
            Problem::NoKey => format!("which has no key `{key}`"),
            Problem::Removed if key.is_empty() => "which this change removes".to_owned(),
            Problem::Removed => format!("but this change removes its key `{key}`"),
            Problem::BeingDeleted => "which is being deleted".to_owned(),
        };
        formatter.write_str(&one_line(&format!("{place} refers to {kind} `{name}`, {problem}")))
    }
}
