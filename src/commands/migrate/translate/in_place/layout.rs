//! Writes the profile the way a person would: important fields first, and short ones on one line.

use serde_json::{Map, Value, json};

use crate::system::yaml;

const WIDTH: usize = 100;

const FIRST_FIELDS: [&str; 9] = [
    "format",
    "release",
    "namespace",
    "context",
    "protected",
    "version",
    "replicas",
    "storage",
    "resources",
];

const PERMANENT_VALUES: [&str; 6] = [
    "fullnameOverride",
    "selectorLabels",
    "nodeNames",
    "clusterDomain",
    "storage",
    "podSecurityContext",
];

pub(super) fn write(mut fields: Map<String, Value>) -> String {
    let mut values = match fields.remove("values") {
        Some(Value::Object(values)) => values,
        _ => Map::new(),
    };

    let mut text = take_entries(&mut fields, &FIRST_FIELDS, 0);
    text.push_str(&entries(&fields, 0));

    text.push_str("\nvalues:\n");
    text.push_str(
        "  # Never change these names, paths and IDs. The brokers' data depends on them.\n",
    );
    text.push_str(&take_entries(&mut values, &PERMANENT_VALUES, 2));
    text.push_str("\n  # These match how the release ran with its previous chart.\n");
    text + &entries(&values, 2)
}

fn take_entries(map: &mut Map<String, Value>, keys: &[&str], indent: usize) -> String {
    keys.iter().filter_map(|key| Some(entry(key, &map.remove(*key)?, indent))).collect()
}

fn entries(map: &Map<String, Value>, indent: usize) -> String {
    map.iter().map(|(key, value)| entry(key, value, indent)).collect()
}

fn entry(key: &str, value: &Value, indent: usize) -> String {
    let start = format!("{:indent$}{}:", "", yaml::scalar(key));
    if let Some(line) = on_one_line(&start, value) {
        return line;
    }

    let dash = format!("{:indent$}-", "");
    let nested = match value {
        Value::Object(map) if !map.is_empty() => Some(entries(map, indent + 2)),
        Value::Array(list) if !list.is_empty() => list.iter().map(|it| item(&dash, it)).collect(),
        _ => None,
    };
    match nested {
        Some(lines) => format!("{start}\n{lines}"),
        None => yaml::block(&Map::from_iter([(key.to_owned(), value.clone())]), indent),
    }
}

fn item(dash: &str, value: &Value) -> Option<String> {
    on_one_line(dash, value).or_else(|| {
        let lines = entries(value.as_object()?, dash.len() + 1);
        Some(format!("{dash} {}", lines.trim_start()))
    })
}

fn on_one_line(start: &str, value: &Value) -> Option<String> {
    let flow = yaml::flow(value);
    let fits = start.len() + flow.len() < WIDTH && !flow.contains(r"\n");

    // More characters are special in flow style, and the keys come from the cluster.
    let is_exact = || yaml::parse_lenient(&format!("it: {flow}")) == Ok(json!({"it": value}));
    (fits && is_exact()).then(|| format!("{start} {flow}\n"))
}
