//! Finds the last Helm revision or rollout of a release in trouble, and whether it's safe to undo.

use serde::Deserialize;
use serde_json::Value;

use crate::chart;
use crate::diagnosis::doctor::snapshot::last_change::{ChangeHistory, LastChange, ManualEdits};
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::helm::manifest_diff::{FieldChange, ManifestDiff, changed_fields};
use crate::helm::record::ReleaseRecord;
use crate::helm::record_secrets;
use crate::kube::kubectl;
use crate::kube::objects::manifest::{Manifest, Unreadable};
use crate::kube::objects::pod::Pod;
use crate::kube::objects::rabbitmq_cluster::with_stateful_sets;
use crate::kube::objects::stateful_set::{StatefulSet, StatefulSetSpec};
use crate::kube::objects::{self, Metadata, SecretObject};
use crate::kube::target::Origin;
use crate::kube::tools::Tools;
use crate::live::config_edits::{self, ConfigEdits};
use crate::live::redactor::Redactor;
use crate::live::state::pod::image_parts;
use crate::profile::is_valid_tag;
use crate::rabbitmq::log::mask::{MASK, mask_configuration};
use crate::system::conf;
use crate::system::parallel;
use crate::system::secret::in_values;
use crate::system::timestamp::Timestamp;

/// Trouble that begins this many seconds after a change is probably unrelated to it.
const AFTERMATH: i64 = 3600;
/// Helm stamps a revision with its own machine's clock, which may be this many seconds ahead.
const CLOCK_SKEW: i64 = 10;
/// How many seconds Helm may take to get from recording a revision to updating the workload.
const HELM_DELAY: i64 = 30;

/// A history that can't be listed is skipped, since nothing is concluded from its absence. An
/// unreadable manifest in it is also returned, for the report. The redactor learns the secrets of
/// earlier revisions.
pub(super) fn last_change(
    tools: &Tools,
    snapshot: &Snapshot,
    redactor: &mut Redactor,
) -> (Option<LastChange>, Option<Unreadable>) {
    // Old revisions hold old secrets, so a bundle only gets the masked difference.
    let (helm, rollout) = tools.local.unrecorded(|| {
        parallel::both(|| in_helm(tools, snapshot, redactor), || in_rollouts(tools, snapshot))
    });

    match helm.transpose() {
        Ok(helm) => (choose(snapshot, helm, rollout, redactor), None),
        Err(unreadable) => (choose(snapshot, None, rollout, redactor), Some(unreadable)),
    }
}

fn choose(
    snapshot: &Snapshot,
    helm: Option<LastChange>,
    rollout: Option<LastChange>,
    redactor: &Redactor,
) -> Option<LastChange> {
    // If Helm started the rollout, its values say the same thing in the user's own terms.
    let [helm, rollout] = [helm, rollout].map(|it| it.filter(|it| !it.fields.is_empty()));
    let mut change = match (helm, rollout) {
        (Some(helm), Some(rollout)) if follows(&rollout, &helm) => rollout,
        (helm, rollout) => helm.or(rollout)?,
    };
    mask_fields(&mut change.fields, redactor);

    // If a broker has started fine since then, restarting them all again is unlikely to help.
    let is_only_suspect = snapshot.brokers.iter().all(|broker| {
        let created = Timestamp::read(&broker.pod.object.metadata.creation_timestamp);
        broker.is_in_trouble(snapshot) || created < change.time
    });
    // A rollback is a response to trouble, and undoing it would bring that trouble back.
    change.is_reversible &= change.precedes_trouble && is_only_suspect && !change.is_rollback;
    Some(change)
}

fn follows(rollout: &LastChange, helm: &LastChange) -> bool {
    match rollout.time {
        Some(time) => Some(time.plus(-HELM_DELAY)) > helm.time,
        None => !helm.precedes_trouble,
    }
}

pub(super) fn manual_edits(
    tools: &Tools,
    snapshot: &Snapshot,
    redactor: &mut Redactor,
) -> Option<ManualEdits> {
    // The manifest holds secrets, so it must stay out of a bundle.
    let fetch = || config_edits::fetch(tools, &snapshot.target, &snapshot.cluster);
    let ConfigEdits { mut fields, deployed, .. } = tools.local.unrecorded(fetch)?;

    redactor.learn_secrets(&deployed);
    mask_fields(&mut fields, redactor);

    // With a profile, the way back is `mqctl upgrade`, which has its own checks.
    let is_reversible = snapshot.profile.discovered.is_none()
        || workload_in(&with_stateful_sets(&deployed), &snapshot.names.stateful_set)
            .is_some_and(|spec| snapshot.can_return_to(&spec));
    Some(ManualEdits { fields, is_reversible })
}

fn mask_fields(fields: &mut [FieldChange], redactor: &Redactor) {
    for FieldChange { from, to, .. } in fields {
        // If one of a field's values is a secret, the other one is too.
        let is_secret = from.iter().chain(&*to).any(|value| redactor.is_secret_value(value));

        for value in from.iter_mut().chain(to) {
            *value = match conf::setting(value) {
                _ if !is_secret => mask_configuration(value),
                Some(setting) if setting.key.contains('.') => {
                    redactor.redact(&format!("{} = {MASK}", setting.key))
                }
                _ => MASK.to_owned(),
            };
        }
    }
}

/// Given when each revision was made, returns the index of the one that the trouble followed.
fn suspect(snapshot: &Snapshot, times: &[Option<Timestamp>]) -> Option<usize> {
    let onsets = snapshot.in_trouble().filter_map(onset);
    let onset = onsets.min().unwrap_or(snapshot.now);
    let index = times.iter().rposition(|it| it.is_some_and(|it| it <= onset.plus(CLOCK_SKEW)))?;

    // People delete a failing pod, which resets its age, but the rollout remains unfinished.
    let set = objects::read::<StatefulSet>(&snapshot.raw_set).ok()?;
    (onset.0 - times[index]?.0 < AFTERMATH || set.is_rolling_out()).then_some(index)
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

fn in_helm(
    tools: &Tools,
    snapshot: &Snapshot,
    redactor: &mut Redactor,
) -> Option<Result<LastChange, Unreadable>> {
    if snapshot.target.origin == Origin::Objects || snapshot.cluster.release.get()?.revision == "1"
    {
        return None;
    }

    let secrets = tools.read(&record_secrets::list(&snapshot.target)).visible();
    let mut records: Vec<ReleaseRecord> = secrets.iter().filter_map(ReleaseRecord::read).collect();
    records.sort_by_key(ReleaseRecord::revision);

    // A recovery's force boot is only a passing revision, not a change that anyone made.
    if let Ok(key) = snapshot.profile.force_boot_key() {
        let is_forced = |record: &ReleaseRecord| {
            chart::find(&record.values(), &key) == Some(&Value::Bool(true))
        };
        if !records.last().is_some_and(is_forced) {
            records.retain(|record| !is_forced(record));
        }
    }
    let [.., previous, new] = &records[..] else { return None };

    // Everything since the last revision that worked counts as one change.
    let suspect = suspect(snapshot, &records.iter().map(time_of).collect::<Vec<_>>());
    let since_trouble = suspect.and_then(|index| {
        let mut earlier = records[..index].iter();
        let old = earlier.rfind(|it| matches!(it.status(), "superseded" | "deployed"))?;
        match between_revisions(snapshot, [old, &records[index], new], redactor) {
            Ok(change) if change.fields.is_empty() => None,
            change => Some(change.map(|change| LastChange { precedes_trouble: true, ..change })),
        }
    });

    // Rolling back a failed upgrade restores the old values, but not the old data.
    since_trouble.or_else(|| {
        let change = between_revisions(snapshot, [previous, new, new], redactor);
        Some(change.map(|change| {
            let precedes_trouble = change.is_rollback && suspect == Some(records.len() - 1);
            LastChange { precedes_trouble, ..change }
        }))
    })
}

fn time_of(record: &ReleaseRecord) -> Option<Timestamp> {
    Some(Timestamp(record.listed().started_at()?.as_second()))
}

/// Takes the revision before a change, the one that began it, and the current one.
fn between_revisions(
    snapshot: &Snapshot,
    [old, first, new]: [&ReleaseRecord; 3],
    redactor: &mut Redactor,
) -> Result<LastChange, Unreadable> {
    let diff = ManifestDiff::between(old.manifest(), new.manifest())?;
    let manifests = [Manifest::parse(old.manifest())?, Manifest::parse(new.manifest())?]
        .map(|manifest| with_stateful_sets(manifest.objects()));
    for manifest in &manifests {
        redactor.learn_secrets(manifest);
    }

    // A rollback covers the whole release, which may include a database.
    let name = &snapshot.names.stateful_set;
    let affects_other_data = diff.objects.iter().any(|object| {
        object.kind == "PersistentVolumeClaim"
            || (object.kind == "StatefulSet" && object.name != *name)
    });

    // It would also bring back a replaced credential, and delete a new one.
    let [old_credentials, new_credentials] = manifests.each_ref().map(|it| credentials_in(it));
    let workload = workload_in(&manifests[0], name);
    let keeps_data = !affects_other_data
        && old_credentials == new_credentials
        && workload.as_ref().is_some_and(|old| snapshot.keeps_storage_with(old));

    Ok(LastChange {
        history: ChangeHistory::Helm,
        time: time_of(first),
        from_revision: old.revision(),
        to_revision: new.revision(),
        is_rollback: first.is_rollback(),
        precedes_trouble: false,
        fields: helm_fields(old, new, diff),
        previous_tag: workload.as_ref().and_then(|old| tag_in(snapshot, old)),
        keeps_data,
        is_reversible: keeps_data
            && !new.is_rollback()
            && workload.is_some_and(|old| snapshot.can_return_to(&old)),
    })
}

/// Returns `None` for anything that isn't a valid tag, since a fix may print it.
fn tag_in(snapshot: &Snapshot, workload: &StatefulSetSpec) -> Option<String> {
    let image = workload.template.spec.container(&snapshot.names.container)?.image.as_deref()?;
    let (_, tag) = image_parts(image)?;
    is_valid_tag(tag).then(|| tag.to_owned())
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

/// The contents of the manifest's Secrets, except for rabbitmq.conf.
fn credentials_in(manifest: &[Value]) -> Vec<String> {
    let secrets = manifest.iter().filter(|object| objects::kind(object) == "Secret");

    let mut credentials = Vec::new();
    for secret in secrets.filter_map(|object| objects::read::<SecretObject>(object).ok()) {
        let texts = secret.all_texts();
        let values = texts.reveal_all().filter(|(key, _)| *key != "rabbitmq.conf");
        credentials.extend(values.map(|(_, value)| value.to_owned()));
    }
    credentials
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

fn in_rollouts(tools: &Tools, snapshot: &Snapshot) -> Option<LastChange> {
    let live = snapshot.cluster.stateful_set.as_ref().filter(|set| set.generation > 1)?;
    let kind = if snapshot.profile.is_deployment() { "replicasets" } else { "controllerrevisions" };
    let query =
        kubectl::list_all(&snapshot.target, kind).with_labels(&snapshot.target.broker_selector);

    let mut rollouts: Vec<Rollout> = tools.read(&query).parse().ok()?;
    rollouts.retain(|rollout| {
        rollout.metadata.owner_references.iter().any(|it| it.name == snapshot.names.stateful_set)
    });
    rollouts.sort_by_key(Rollout::number);

    // Going back to a template renumbers its revision, and nothing records when that happened.
    let times: Vec<_> = rollouts.iter().map(Rollout::created).collect();
    let new = rollouts.last()?;
    let is_rollback = times.iter().any(|time| *time > new.created());

    let since_trouble = suspect(snapshot, &times).filter(|index| *index > 0 && !is_rollback);
    let index = since_trouble.unwrap_or(rollouts.len() - 1);
    let old = rollouts[..index].last()?;

    let mut fields = changed_fields(old.template(), new.template());
    fields.retain(|field| field.path != "metadata.labels.pod-template-hash");

    let mut restored = live.spec.clone();
    restored.template = objects::read(old.template()).ok()?;
    Some(LastChange {
        history: ChangeHistory::Rollout,
        time: if is_rollback { None } else { times[index] },
        from_revision: old.number()?,
        to_revision: new.number()?,
        is_rollback,
        precedes_trouble: since_trouble.is_some(),
        fields,
        previous_tag: tag_in(snapshot, &restored),
        keeps_data: snapshot.keeps_storage_with(&restored),
        // Undoing a mere restart would only restart the brokers again.
        is_reversible: old.template().get("spec") != new.template().get("spec")
            && snapshot.can_return_to(&restored),
    })
}
