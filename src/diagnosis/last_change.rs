//! Finds the Helm revision or rollout that preceded a release's trouble, and whether it's safe to
//! undo. Timing alone doesn't prove that the change is the cause, so the report never says so.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::snapshot::{BrokerSnapshot, Snapshot, duration};
use crate::helm::manifest_diff::{FieldChange, ManifestDiff, changed_fields};
use crate::helm::record::ReleaseRecord;
use crate::helm::record_secrets;
use crate::kube::kubectl;
use crate::kube::objects::pod::{Pod, PodSpec, Volume};
use crate::kube::objects::rabbitmq_cluster::with_stateful_sets;
use crate::kube::objects::stateful_set::{StatefulSet, StatefulSetSpec};
use crate::kube::objects::{self, Metadata, SecretObject};
use crate::kube::target::Origin;
use crate::kube::tools::Tools;
use crate::live::config_edits::{self, ConfigEdits};
use crate::live::data_location::Separation;
use crate::live::state::PodState;
use crate::live::state::pod::image_parts;
use crate::profile::Release;
use crate::rabbitmq::log::digest::readable;
use crate::rabbitmq::log::mask::{MASK, mask_configuration};
use crate::rabbitmq::versions::{Series, Version};
use crate::system::secret::in_values;
use crate::system::timestamp::Timestamp;
use crate::system::{parallel, yaml};

/// Trouble that begins this many seconds after a change is probably unrelated to it.
const AFTERMATH: i64 = 3600;
/// Helm stamps a revision with its own machine's clock, which may be this many seconds ahead.
const CLOCK_SKEW: i64 = 10;
/// How many seconds Helm may take to get from recording a revision to updating the workload.
const HELM_DELAY: i64 = 30;
const MAX_FIELDS: usize = 8;

/// What changed shortly before the trouble began.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LastChange {
    pub(crate) history: ChangeHistory,
    time: Timestamp,
    /// The last revision from before the trouble.
    pub(crate) from_revision: u32,
    /// The current revision.
    to_revision: u32,
    fields: Vec<FieldChange>,
    /// Going back wouldn't downgrade any data, or remove brokers or volumes.
    #[serde(skip)]
    pub(crate) is_reversible: bool,
}

/// Whose revisions these are: Helm's, or those of the StatefulSet or Deployment.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, JsonSchema, strum::Display)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ChangeHistory {
    Helm,
    #[strum(to_string = "rollout")]
    Rollout,
}

impl LastChange {
    /// A history that can't be read is skipped, since nothing is concluded from its absence.
    pub(super) fn fetch(
        tools: &Tools,
        release: &Release,
        snapshot: &Snapshot,
        redact: &dyn Fn(&str) -> String,
    ) -> Option<Self> {
        // Old revisions hold old secrets, so a bundle only gets the masked difference.
        let (helm, rollout) = tools.local.unrecorded(|| {
            parallel::both(
                || in_helm(tools, release, snapshot),
                || in_rollouts(tools, release, snapshot),
            )
        });

        // If Helm started the rollout, its values say the same thing in the user's own terms.
        let [helm, rollout] = [helm, rollout].map(|it| it.filter(|it| !it.fields.is_empty()));
        let mut change = match (helm, rollout) {
            (Some(helm), Some(rollout)) if rollout.time > helm.time.plus(HELM_DELAY) => rollout,
            (helm, rollout) => helm.or(rollout)?,
        };
        mask_fields(&mut change.fields, |value| redact(value) != value);
        for value in change.values_mut() {
            *value = mask_configuration(value);
        }

        // If a broker has started fine since then, restarting them all again is unlikely to help.
        change.is_reversible &= snapshot.brokers.iter().all(|broker| {
            let created = Timestamp::read(&broker.pod.object.metadata.creation_timestamp);
            broker.is_in_trouble(snapshot) || created < Some(change.time)
        });
        Some(change)
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.fields.iter_mut().flat_map(|field| field.from.iter_mut().chain(&mut field.to))
    }

    pub(super) fn title(&self, now: Timestamp) -> String {
        let Self { history, from_revision, to_revision, .. } = self;
        let age = duration(now.0 - self.time.0);
        format!("changed {age} ago, from {history} revision {from_revision} to {to_revision}:")
    }

    pub(super) fn lines(&self) -> Vec<String> {
        describe(&self.fields, " (use `-o json` to see them all)")
    }
}

/// How the brokers' ConfigMaps differ from the current Helm revision.
pub(crate) struct ManualEdits {
    fields: Vec<FieldChange>,
    /// Reapplying the revision wouldn't downgrade any data, or remove brokers or volumes.
    pub(crate) is_reversible: bool,
}

impl ManualEdits {
    pub(super) fn fetch(
        tools: &Tools,
        release: &Release,
        snapshot: &Snapshot,
        redact: &dyn Fn(&str) -> String,
    ) -> Option<Self> {
        // The manifest holds secrets, so it must stay out of a bundle.
        let fetch = || config_edits::fetch(tools, &snapshot.target, &snapshot.cluster);
        let ConfigEdits { mut fields, deployed, .. } = tools.local.unrecorded(fetch)?;

        let secrets: Vec<_> = deployed.iter().flat_map(secret_lines).collect();
        mask_fields(&mut fields, |value| redact(value) != value || is_among(&secrets, value));

        // With a profile, the way back is `mqctl upgrade`, which has its own checks.
        let is_reversible = snapshot.profile.discovered.is_none()
            || workload_in(&with_stateful_sets(&deployed), &snapshot.names.stateful_set)
                .is_some_and(|spec| can_return_to(release, snapshot, &spec));

        let mut edits = Self { fields, is_reversible };
        for value in edits.values_mut() {
            *value = mask_configuration(value);
        }
        Some(edits)
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.fields.iter_mut().flat_map(|field| field.from.iter_mut().chain(&mut field.to))
    }

    pub(super) fn lines(&self) -> Vec<String> {
        describe(&self.fields, "")
    }
}

/// If one of a field's values is a secret, the other one is too.
fn mask_fields(fields: &mut [FieldChange], is_secret: impl Fn(&str) -> bool) {
    for FieldChange { from, to, .. } in fields {
        if from.iter().chain(&*to).any(|value| is_secret(value)) {
            for value in from.iter_mut().chain(to) {
                MASK.clone_into(value);
            }
        }
    }
}

/// A value's name doesn't always give it away, but the chart knows what to put in a Secret.
fn is_among(secrets: &[String], value: &str) -> bool {
    let is_part = |whole: &str, part: &str| part.len() > "false".len() && whole.contains(part);
    let bare = value.trim().trim_matches('"');
    secrets.iter().any(|it| it == bare || is_part(it, bare) || is_part(bare, it))
}

fn describe(fields: &[FieldChange], overflow_hint: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for FieldChange { path, from, to } in fields.iter().take(MAX_FIELDS) {
        let difference = match (from.as_deref().map(readable), to.as_deref().map(readable)) {
            (Some(from), Some(to)) => format!("{from} → {to}"),
            (Some(from), None) => format!("- {from}"),
            (None, to) => format!("+ {}", to.unwrap_or_default()),
        };
        lines.push(format!("{}   {difference}", readable(path)));
    }

    if fields.len() > MAX_FIELDS {
        let more = fields.len() - MAX_FIELDS;
        lines.push(format!("and {more} more{overflow_hint}"));
    }
    lines
}

/// Given when each revision was made, picks the one that the trouble followed.
fn suspect(snapshot: &Snapshot, times: &[Option<Timestamp>]) -> Option<(usize, Timestamp)> {
    let onsets = snapshot.in_trouble().filter_map(onset);
    let onset = onsets.min().unwrap_or(snapshot.now);
    let index = times.iter().rposition(|it| it.is_some_and(|it| it <= onset.plus(CLOCK_SKEW)))?;
    let time = times[index]?;

    // People delete a failing pod, which resets its age, but the rollout remains unfinished.
    let set = objects::read::<StatefulSet>(&snapshot.set).ok()?;
    (onset.0 - time.0 < AFTERMATH || set.is_rolling_out()).then_some((index, time))
}

fn onset(broker: &BrokerSnapshot) -> Option<Timestamp> {
    let Pod { metadata, status, .. } = &broker.pod.object;
    match status.condition("Ready", "False") {
        // Without a readiness probe, the condition flips on every restart.
        Some(unready) if broker.container.readiness_probe.is_some() => {
            Timestamp::read(unready.last_transition_time.as_ref()?)
        }
        _ => Timestamp::read(&metadata.creation_timestamp),
    }
}

fn in_helm(tools: &Tools, release: &Release, snapshot: &Snapshot) -> Option<LastChange> {
    if snapshot.target.origin == Origin::Objects || snapshot.cluster.release.get()?.revision == "1"
    {
        return None;
    }

    let secrets = tools.read(&record_secrets::list(&snapshot.target)).visible();
    let mut records: Vec<ReleaseRecord> = secrets.iter().filter_map(ReleaseRecord::read).collect();
    records.sort_by_key(ReleaseRecord::revision);

    let time_of = |it: &ReleaseRecord| Some(Timestamp(it.listed().started_at()?.as_second()));
    let (index, time) = suspect(snapshot, &records.iter().map(time_of).collect::<Vec<_>>())?;
    let old =
        records[..index].iter().rfind(|it| matches!(it.status(), "superseded" | "deployed"))?;
    let new = records.last()?;

    // A rollback is a response to trouble, and undoing it would bring that trouble back.
    if records[index].is_rollback() {
        return None;
    }

    let diff = ManifestDiff::between(old.manifest(), new.manifest());
    let manifests = [old, new].map(|it| with_stateful_sets(&yaml::parse_documents(it.manifest())));
    let workload = &snapshot.names.stateful_set;

    // A rollback covers the whole release, which may include a database.
    let affects_other_data = diff.objects.iter().any(|object| {
        object.kind == "PersistentVolumeClaim"
            || (object.kind == "StatefulSet" && object.name != *workload)
    });

    // It would also bring back a replaced credential, and delete a new one.
    let [old_secrets, new_secrets] = manifests
        .each_ref()
        .map(|objects| objects.iter().flat_map(secret_lines).collect::<Vec<_>>());
    let is_reversible = !affects_other_data
        && old_secrets == new_secrets
        && !new.is_rollback()
        && workload_in(&manifests[0], workload)
            .is_some_and(|old| can_return_to(release, snapshot, &old));

    let mut change = LastChange {
        history: ChangeHistory::Helm,
        time,
        from_revision: old.revision(),
        to_revision: new.revision(),
        fields: helm_fields(old, new, diff),
        is_reversible,
    };

    let secrets = [old_secrets, new_secrets].concat();
    mask_fields(&mut change.fields, |value| is_among(&secrets, value));
    Some(change)
}

/// Compares the charts and the user's values. If those values are the same, compares the objects.
fn helm_fields(old: &ReleaseRecord, new: &ReleaseRecord, diff: ManifestDiff) -> Vec<FieldChange> {
    let mut fields = changed_fields(&old.values(), &new.values());

    // A line that only moved or gained a line break shows up as both removed and added.
    let all = fields.clone();
    fields.retain(|field| {
        let mut others = all.iter().filter(|other| other.path == field.path && *other != field);
        let is_masked = field.from.iter().chain(&field.to).any(|it| it.contains(in_values::MASK));
        is_masked || !others.any(|other| (&other.to, &other.from) == (&field.from, &field.to))
    });

    if fields.is_empty() {
        for change in diff.objects {
            for field in change.fields {
                let path = format!("{} {}", change.object, field.path);
                fields.push(FieldChange { path, ..field });
            }
        }
    }

    let [from, to] = [old, new].map(|record| Some(record.listed().chart));
    if from != to {
        fields.insert(0, FieldChange { path: "chart".to_owned(), from, to });
    }
    fields
}

/// The contents of a Secret, except for rabbitmq.conf, which is masked setting by setting.
fn secret_lines(object: &Value) -> Vec<String> {
    let ("Secret", Ok(secret)) = (objects::kind(object), objects::read::<SecretObject>(object))
    else {
        return Vec::new();
    };

    let encoded = secret.texts();
    let plain = secret.string_data.iter().filter_map(|(key, it)| Some((&**key, it.as_str()?)));
    let texts = encoded.reveal_all().chain(plain).filter(|(key, _)| *key != "rabbitmq.conf");

    // Some charts take a value that's already encoded.
    let mut lines = Vec::new();
    for (_, text) in texts {
        lines.push(BASE64_STANDARD.encode(text));
        lines.extend(text.lines().map(|line| line.trim().to_owned()));
    }
    lines
}

fn workload_in(manifest: &[Value], name: &str) -> Option<StatefulSetSpec> {
    let workload = manifest.iter().find(|it| {
        matches!(objects::kind(it), "StatefulSet" | "Deployment") && objects::name(it) == name
    })?;
    Some(objects::read::<StatefulSet>(workload).ok()?.spec)
}

/// A StatefulSet's `ControllerRevision`, or a Deployment's `ReplicaSet`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Rollout {
    metadata: Metadata,
    revision: Option<u32>,
    data: Value,
    spec: Value,
}

impl Rollout {
    fn number(&self) -> Option<u32> {
        let annotation = self.metadata.annotation("deployment.kubernetes.io/revision");
        self.revision.or_else(|| annotation?.parse().ok())
    }

    fn template(&self) -> &Value {
        &self.data.get("spec").unwrap_or(&self.spec)["template"]
    }

    fn created(&self) -> Option<Timestamp> {
        Timestamp::read(&self.metadata.creation_timestamp)
    }
}

fn in_rollouts(tools: &Tools, release: &Release, snapshot: &Snapshot) -> Option<LastChange> {
    let live = snapshot.cluster.stateful_set.as_ref().filter(|set| set.generation > 1)?;
    let kind = if snapshot.profile.is_deployment() { "replicasets" } else { "controllerrevisions" };
    let query =
        kubectl::list_all(&snapshot.target, kind).with_labels(&snapshot.target.broker_selector);

    let mut rollouts: Vec<Rollout> = tools.read(&query).parse().ok()?;
    rollouts.retain(|rollout| {
        rollout.metadata.owner_references.iter().any(|it| it.name == snapshot.names.stateful_set)
    });
    rollouts.sort_by_key(Rollout::number);

    let times: Vec<_> = rollouts.iter().map(Rollout::created).collect();
    let (index, time) = suspect(snapshot, &times)?;
    let (old, new) = (rollouts[..index].last()?, rollouts.last()?);

    // Going back to a template renumbers its revision, and nothing records when that happened.
    if times.iter().any(|time| *time > new.created()) {
        return None;
    }

    let mut fields = changed_fields(old.template(), new.template());
    fields.retain(|field| field.path != "metadata.labels.pod-template-hash");

    let mut restored = live.spec.clone();
    restored.template = objects::read(old.template()).ok()?;
    Some(LastChange {
        history: ChangeHistory::Rollout,
        time,
        from_revision: old.number()?,
        to_revision: new.number()?,
        fields,
        // Undoing a mere restart would only restart the brokers again.
        is_reversible: old.template().get("spec") != new.template().get("spec")
            && can_return_to(release, snapshot, &restored),
    })
}

/// Whether the brokers would keep their number, their volumes and a version that can read them.
pub(super) fn can_return_to(release: &Release, snapshot: &Snapshot, old: &StatefulSetSpec) -> bool {
    let Ok(current) = objects::read::<StatefulSet>(&snapshot.set) else { return false };
    let mut restored = current.clone();
    restored.spec.clone_from(old);
    if Separation::between(&current, &restored, release).is_some() {
        return false;
    }

    let live = &current.spec;
    let pods = [old, live].map(|spec| &spec.template.spec);

    let [old_volumes, volumes] = pods.map(lasting_volumes);
    let has_same_storage = old.replicas.unwrap_or(1) == live.replicas.unwrap_or(1)
        && old.claim_names() == live.claim_names()
        && old_volumes == volumes
        && ["whenDeleted", "whenScaled"]
            .iter()
            .all(|event| old.deletes_claims(event) == live.deletes_claims(event));

    // Even a failed boot may have migrated the data, so only an image that never arrived is safe.
    // An earlier pod may still have run it, which rules out another series.
    let images = pods.map(|pod| pod.container(&snapshot.names.container)?.image.as_deref());
    let [old_version, version] = images.map(|image| Version::parse(image_parts(image?)?.1));
    let mut updated =
        snapshot.cluster.pods.iter().filter(|pod| pod.image.as_deref() != images[0]).peekable();
    let [old_series, series] = images.map(|image| Series::parse(image_parts(image?)?.1));
    let never_ran = old_series == series
        && updated.peek().is_some()
        && updated
            .all(|pod| matches!(pod.state, PodState::ImagePullFailed(_)) && pod.restarts == 0);

    has_same_storage
        && (images[0] == images[1] || (version.is_some() && version == old_version) || never_ran)
}

fn lasting_volumes(pod: &PodSpec) -> Vec<&Volume> {
    pod.volumes.iter().filter(|volume| !volume.is_temporary()).collect()
}
