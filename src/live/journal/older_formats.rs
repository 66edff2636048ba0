//! Turns what earlier versions of mqctl recorded into the JSON of today's journal. The result is as
//! untrusted as any journal, and gets the same validation.

use serde_json::{Value, json};
use strum::VariantArray as _;

use crate::kube::objects;
use crate::rabbitmq::service_level::Restriction;
use crate::system::timestamp::Timestamp;

/// Formats 1 to 3. One number could have several shapes, so each change goes by the field itself.
/// Fields that were only added have defaults instead.
pub(super) fn migrate(journal: &mut Value) {
    // `scale` edited the profile first, so an upgrade finishes it.
    if journal["operation"].get("scale").is_some() {
        journal["operation"] = "upgrade".into();
    }

    // Accepting one difference used to accept every kind of refusal.
    if let Some(Value::Object(switch)) = journal.pointer_mut("/operation/switch-chart")
        && let Some(has_differences) = switch.remove("hasKnownDifferences")
    {
        let confirmed = if has_differences == true { Restriction::VARIANTS } else { &[] };
        switch.insert("intended".to_owned(), json!({"confirmed": confirmed}));
    }

    if let Some(Value::Object(details)) = journal.pointer_mut("/recovery/details")
        && details.remove("deletesClaim") == Some(true.into())
        && let Some(lost) = details.get("lost").cloned()
    {
        details.insert("withNewClaims".to_owned(), lost);
    }

    if let Some(Value::Object(replaced)) = journal.get_mut("replaced") {
        replaced.entry("since").or_insert(json!(Timestamp::default()));
    }
}

/// Before there was a journal, mqctl annotated its Secret and the StatefulSet. Returns `None` if
/// they have no such annotations.
pub(super) fn from_annotations(secret: &Value, stateful_set: &Value) -> Option<Value> {
    let note = |key| objects::annotation(secret, key);
    let parsed = |key| serde_json::from_str::<Value>(note(key)?).ok();
    let list = |key| note(key).map(|text| json!(words(text)));

    let operation = parsed("mqctl/restore").map(|it| restore(&it));
    let fields = [
        ("operation", operation.or_else(|| rebuild(note("mqctl/rebuild")?))),
        ("sizeBeforeShutdown", parsed("mqctl/deleted-brokers")),
        ("outdatedPods", list("mqctl/rotating").or_else(|| list("mqctl/outdated-pods"))),
        ("replacedSecrets", list("mqctl/outgoing-secrets")),
        ("stop", objects::annotation(stateful_set, "mqctl/stopped").and_then(stop)),
        ("lastBackup", parsed("mqctl/last-backup")),
        ("failedBackup", note("mqctl/failed-backup").map(Value::from)),
    ];

    let journal: Value =
        fields.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    (journal != json!({})).then_some(journal)
}

fn words(list: &str) -> Vec<&str> {
    list.split(',').filter(|word| !word.is_empty()).collect()
}

/// The volumes may still be the old release's, so an unfinished restore starts over.
fn restore(note: &Value) -> Value {
    let stage = if note["isFilled"] == true { "filled" } else { "clearing" };
    json!({"restore": {"backup": note["backup"], "stage": stage, "startsLinks": note["startsLinks"]}})
}

/// Reads `OLD,OLD QUEUE_TYPE BACKUP`, with `-` for an empty part.
fn rebuild(note: &str) -> Option<Value> {
    if note.starts_with("finished ") {
        return None;
    }

    let mut parts = note.splitn(3, ' ');
    let mut next = || parts.next().filter(|part| *part != "-");
    let old_objects = words(next().unwrap_or_default());
    Some(json!({"rebuild": {"oldObjects": old_objects, "queueType": next(), "backup": next()}}))
}

/// Reads `REPLICAS GENERATION TIME USER`.
fn stop(note: &str) -> Option<Value> {
    let mut parts = note.splitn(4, ' ');
    let mut number = || parts.next()?.parse::<u64>().ok();
    let (replicas, generation) = (number()?, number()?);
    let (since, user) = (parts.next()?, parts.next()?);
    Some(json!({"replicas": replicas, "generation": generation, "since": since, "user": user}))
}
