//! The short form of a plan: what changes in the profile, and what that means for clients and
//! messages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::release_change::ReleaseChange;
use super::steps::{distribution, recreate_statefulset};
use super::{object_changes, rollout};
use crate::context::Context;
use crate::engine::{Impact, Overview, Plan};
use crate::helm::HelmRelease;
use crate::kube::objects;
use crate::live::journal::RecordedChange;
use crate::profile::{self, Release, record};
use crate::rabbitmq::message_counts::Census;
use crate::rabbitmq::queues::QueueType;
use crate::rabbitmq::{connections, message_counts};
use crate::system::secret::in_values::masked;
use crate::system::units::count;
use crate::system::yaml;
use crate::text::printable::one_line;
use crate::text::{Style, Text, text};
use crate::ui::page::{Page, Table};
use crate::ui::prompt::Interactivity;

/// The plan does without numbers that take longer.
const PATIENCE: Duration = Duration::from_secs(5);

/// Other commands, such as `migrate`, add steps that no change of the profile stands for. A
/// pipeline gets a form of the plan that needs no call of a broker.
pub(super) fn is_wanted(context: &Context) -> bool {
    let globals = &context.globals;
    let is_read_by_person = globals.dry_run || context.interactivity == Interactivity::Interactive;
    let is_shown = match globals.command.as_str() {
        "plan" => true,
        "install" | "upgrade" | "scale" => is_read_by_person,
        _ => false,
    };
    is_shown && !context.json() && globals.verbose == 0
}

/// `None` unless the profile of a running release differs from the one that mqctl has applied.
pub(super) fn fetch(
    context: &Context,
    change: &ReleaseChange<'_>,
    plan: &Plan,
) -> Option<Overview> {
    // The steps that repair an interrupted Helm may restart or delete pods.
    if change.state.release.get().is_some_and(HelmRelease::pending) {
        return None;
    }

    let set = change.state.stateful_set.as_ref().filter(|_| plan.changes())?;
    let running = broker_container(&set.manifest, change.release);
    let rows: Vec<_> = plan.notes.profile_changes.iter().flat_map(rows).collect();
    if rows.is_empty() {
        return None;
    }

    let mut summary = format!(
        "{}: {} · {}",
        plan.command,
        count(rows.len(), "change"),
        rollout::summarize(change)
    );
    if !change.later.is_empty() {
        let steps = std::iter::once(change.release).chain(change.later);
        let tags: Vec<&str> = steps.map(|release| release.profile.image.tag.as_str()).collect();
        summary += &format!(", for each of {}", tags.join(", "));
    }

    let mut page = Page::from(Table::new(rows).indent(2));
    let mut effects = effects(context, change, plan);
    effects.extend(changed_ports(change, running));
    if recreate_statefulset::recreates(change) {
        effects.push(["objects", "the StatefulSet is recreated; the volumes stay"].map(Into::into));
    }
    if !effects.is_empty() {
        page.blank();
        page.table(Table::new(effects).indent(2));
    }

    let mut hidden_objects = plan.changes.len();
    if let Some(preview) = change.preview().filter(|_| context.globals.diff) {
        let conflicts = preview.foreign.iter().map(object_changes::conflict_line);
        let lines = object_changes::notes(&preview.changes).into_iter().chain(conflicts);
        page.blank();
        page.lines(lines.map(|line| text!["  ", line]));
        hidden_objects = 0;
    }
    Some(Overview { summary, page, hidden_objects })
}

/// How the profile differs from the one that mqctl has applied last. `None` if that is unknown.
pub(super) fn profile_changes(change: &ReleaseChange<'_>) -> Option<Vec<RecordedChange>> {
    let applied = record::decode(change.state.secret_annotations.profile.as_ref()?)?;
    let mut old = settings(&applied)?;
    let new = settings(&change.final_profile().text.0)?;

    // The chart has chosen the resources that the old profile left out.
    if let Some(set) = &change.state.stateful_set {
        let running = broker_container(&set.manifest, change.release);
        for path in new.keys().filter(|path| path[0] == "resources") {
            if let Some(value) = running.pointer(&format!("/{}", path.join("/"))) {
                old.entry(path.clone()).or_insert_with(|| entries(value));
            }
        }
    }
    Some(compare(&old, &new))
}

/// The entries of each setting by its path: the elements of a list, or the lines of a text.
type Settings = BTreeMap<Vec<String>, Vec<String>>;

fn settings(profile: &str) -> Option<Settings> {
    let fields = keyed_by_name(masked(&yaml::parse_lenient(profile).ok()?));

    let mut settings = Settings::new();
    for (path, value) in yaml::leaves("", fields.as_object()?) {
        // An empty list matters only if it replaces a list of the chart.
        if value != json!([]) || path[1] == "values" {
            settings.insert(path[1..].to_vec(), entries(&value));
        }
    }
    Some(settings)
}

/// Turns each list of named things into a map, so that a field of a user has a path of its own:
/// `users.orders.tags`.
fn keyed_by_name(value: Value) -> Value {
    let fields = match value {
        Value::Object(fields) => fields,
        Value::Array(elements) => {
            let named: Map<String, Value> = elements.iter().filter_map(split_name).collect();
            if named.is_empty() || named.len() < elements.len() {
                return Value::Array(elements);
            }
            named
        }
        scalar => return scalar,
    };
    fields.into_iter().map(|(key, inner)| (key, keyed_by_name(inner))).collect()
}

fn split_name(element: &Value) -> Option<(String, Value)> {
    let mut fields = element.as_object()?.clone();
    let name = fields.remove("name")?.as_str()?.to_owned();
    Some((name, fields.into()))
}

fn entries(value: &Value) -> Vec<String> {
    match value {
        Value::Array(elements) if !elements.is_empty() => elements.iter().map(yaml::flow).collect(),
        Value::String(text) if !text.is_empty() => text.lines().map(one_line).collect(),
        other => vec![yaml::flow(other)],
    }
}

fn compare(old: &Settings, new: &Settings) -> Vec<RecordedChange> {
    let schema = profile::schema();

    let mut changes = Vec::new();
    for path in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
        let field = path.iter().fold(&schema, |section, key| &section["properties"][key]);
        let default = field.get("default").filter(|default| **default != json!([]));
        let default = default.map(entries).unwrap_or_default();
        let [before, after] = [old, new].map(|settings| settings.get(path).unwrap_or(&default));
        if before != after {
            changes.push(RecordedChange {
                field: one_line(&path.join(".")),
                old: before.iter().filter(|entry| !after.contains(entry)).cloned().collect(),
                new: after.iter().filter(|entry| !before.contains(entry)).cloned().collect(),
            });
        }
    }
    changes
}

fn rows(RecordedChange { field, old, new }: &RecordedChange) -> Vec<[Text; 2]> {
    let row = |style: Style, sign: char, value: &str| {
        [style.text(format!("{sign} {field}")), value.into()]
    };

    match (old.as_slice(), new.as_slice()) {
        ([], []) => vec![row(Style::Changed, '~', "in another order")],
        ([old], [new]) => vec![row(Style::Changed, '~', &format!("{old} -> {new}"))],
        _ => {
            let removed = old.iter().map(|entry| row(Style::Removed, '-', entry));
            removed.chain(new.iter().map(|entry| row(Style::Added, '+', entry))).collect()
        }
    }
}

fn broker_container<'a>(set: &'a Value, release: &Release) -> &'a Value {
    let containers = set["spec"]["template"]["spec"]["containers"].as_array();
    let is_broker = |container: &&Value| container["name"] == *release.names.container;
    containers.into_iter().flatten().find(is_broker).unwrap_or(&Value::Null)
}

/// `None` for the operator, which adds the ports itself.
fn changed_ports(change: &ReleaseChange<'_>, running: &Value) -> Option<[String; 2]> {
    let release = change.release;
    let preview = change.preview().filter(|_| !release.profile.uses_operator())?;
    let next = preview.rendered.iter().find(|object| {
        objects::kind(object) == "StatefulSet"
            && objects::name(object) == release.names.stateful_set
    })?;
    let [old, new] = [running, broker_container(next, release)].map(|container| {
        let ports = container["ports"].as_array().into_iter().flatten();
        ports.filter_map(|port| port["containerPort"].as_u64()).collect::<BTreeSet<_>>()
    });

    let mut changes = Vec::new();
    for (verb, ports) in [("opens", &new - &old), ("closes", &old - &new)] {
        let ports: Vec<String> = ports.iter().map(u64::to_string).collect();
        if !ports.is_empty() {
            changes.push(format!("{verb} {}", ports.join(", ")));
        }
    }
    (!changes.is_empty()).then(|| ["ports".to_owned(), changes.join("; ")])
}

fn effects(context: &Context, change: &ReleaseChange<'_>, plan: &Plan) -> Vec<[String; 2]> {
    let row = |subject: &str, effect: String| [subject.to_owned(), effect];
    if !rollout::stops_brokers(change) {
        let leaving = "those of the leaving brokers reconnect".to_owned();
        return Vec::from_iter(change.removes_brokers().then(|| row("clients", leaving)));
    }

    let (clients, census) = ask_broker(context, change).unwrap_or_default();
    let connections = clients.map_or("all connections".to_owned(), |all| count(all, "connection"));
    let away = match &census {
        _ if change.release.profile.replicas < 3 || distribution::needs_shutdown(change) => {
            "all queues".to_owned()
        }
        Some(Census { queues, .. }) => {
            let fragile =
                queues.iter().filter(|it| it.kind == QueueType::Classic || it.members.len() < 3);
            count(fragile.count(), "queue")
        }
        None => "classic queues".to_owned(),
    };

    let mut lost = match census.map(|census| Census::fleeting(&census.queues)) {
        Some(None) => "no queue holds transient messages right now".to_owned(),
        Some(Some(fleeting)) => format!("a restart loses the transient ones: now {fleeting}"),
        None => "a restart loses the transient ones; their number is unknown".to_owned(),
    };
    if plan.impact() == Impact::Destructive {
        lost += "; but see DESTROYS";
    }
    vec![
        row("clients", format!("{connections} must reconnect; {away} away during a restart")),
        row("messages", lost),
    ]
}

fn ask_broker(
    context: &Context,
    change: &ReleaseChange<'_>,
) -> Option<(Option<usize>, Option<Census>)> {
    let Release { target, .. } = change.release;
    let pod = change.state.ready().next()?;
    let clients = connections::list().within(PATIENCE);
    let counts = message_counts::count_messages().within(PATIENCE);

    let commands = [clients.on(target, pod), counts.on(target, pod)];
    let replies = context.tools.run_all(&commands);
    let [Ok(listed), Ok(counted)] = replies.as_slice() else { return None };
    Some((clients.read(listed).unwrap_or_default().count(), counts.read(counted).ok()))
}
