//! The helm subcommands.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::{Call, Reply};

/// The built-in chart's objects, as a kind and the suffix after the release name.
const OBJECTS: [(&str, &str); 7] = [
    ("NetworkPolicy", ""),
    ("PodDisruptionBudget", ""),
    ("ServiceAccount", ""),
    ("ConfigMap", "-config"),
    ("Service", ""),
    ("Service", "-headless"),
    ("StatefulSet", ""),
];

pub(crate) fn answer(cluster: &Cluster, call: &Call) -> Option<Reply> {
    let file_or = |file: &str, default: &str| {
        Reply::success(cluster.text(file).unwrap_or_else(|| default.to_owned()))
    };

    Some(match call.words()[..] {
        ["version", ..] => Reply::success("v3.19.0\n"),
        ["list", ..] => {
            let release =
                cluster.text(&format!("release{}", second_release(call))).unwrap_or_default();
            Reply::success(format!("[{}]\n", release.trim_end()))
        }
        ["get", "values", ..] => file_or(&of_revision(cluster, call, "values"), "null"),
        ["get", ..] => file_or(&of_revision(cluster, call, "manifest"), ""),
        ["history", ..] => history(cluster),
        ["status", ..] => file_or("status", r#"{"version":2}"#),
        ["search", ..] => Reply::success("[]\n"),
        ["pull", ..] => Reply::default(),
        ["template", "mqctl-values", ..] => parse_values(call),
        ["template", ..] if call.is_value_trial() => echo_values(cluster, call),
        ["template", release, ..] => {
            let objects = OBJECTS.map(|(kind, suffix)| {
                format!("---\nkind: {kind}\nmetadata:\n  name: {release}{suffix}\n")
            });
            file_or("template", &objects.concat())
        }
        ["show", part, chart, ..] => cluster.in_world(&format!("shown.{part}")).map_or_else(
            || {
                Reply::failure(format!(
                    "Error: repo {} not found",
                    chart.split('/').next().unwrap()
                ))
            },
            Reply::success,
        ),
        ["upgrade", ..] if call.is_dry_run() => {
            refuse_foreign_objects(cluster).unwrap_or_else(|| file_or("next", r#"{"manifest":""}"#))
        }
        ["upgrade", ..] => upgrade(cluster, call),
        ["uninstall", release, ..] => uninstall(cluster, release),
        ["rollback", ..] => {
            // Only a StatefulSet that Helm has to recreate gets its pods at once.
            let is_recreated = cluster.files("statefulset.").is_empty();
            for file in cluster.files_in("previous", "") {
                let object = cluster.in_world(&format!("previous/{file}")).unwrap();
                cluster.write(&format!("../chart/{file}"), &object);
                if is_recreated || !file.starts_with("pod.") {
                    cluster.write(&file, &object);
                }
            }
            let revision = call.words().get(2).and_then(|word| word.parse().ok());
            let revision = revision.unwrap_or_else(|| latest_revision(cluster, "") - 1);
            if let Some(manifest) = cluster.text(&format!("manifest.{revision}")) {
                cluster.write("manifest", &manifest);
            }
            cluster.change_json("release", |release| release["status"] = "deployed".into());
            Reply::default()
        }
        _ => return None,
    })
}

/// Makes a record that mqctl wrote the release's first revision.
pub(crate) fn learn_of_record(cluster: &Cluster, secret: &crate::cluster::Object) {
    let record = unpack_record(secret).unwrap();

    let [name, version] = ["name", "version"].map(|key| &record["chart"]["metadata"][key]);
    let chart = format!("{}-{}", name.as_str().unwrap(), version.as_str().unwrap());
    let release = json!({"name": record["name"], "revision": "1", "status": "deployed", "chart": chart, "updated": ""});
    cluster.write("release", &release.to_string());
    cluster.write("manifest", record["manifest"].as_str().unwrap());
}

fn unpack_record(secret: &crate::cluster::Object) -> Option<Value> {
    let packed = STANDARD.decode(STANDARD.decode(secret.data.get("release")?).ok()?).ok()?;
    serde_json::from_reader(flate2::read::GzDecoder::new(&packed[..])).ok()
}

/// The file for the revision that the call names, such as `manifest.2`, or else the general one.
fn of_revision(cluster: &Cluster, call: &Call, file: &str) -> String {
    let flag = call.args.windows(2).find(|pair| pair[0] == "--revision");
    let specific = flag.map(|pair| format!("{file}.{}", pair[1]));
    specific.filter(|file| cluster.has(file)).unwrap_or_else(|| file.to_owned())
}

fn latest_revision(cluster: &Cluster, suffix: &str) -> u32 {
    let release = cluster.json(&format!("release{suffix}")).unwrap_or_default();
    release["revision"].as_str().map_or(0, |number| number.parse().unwrap())
}

/// Every revision before the latest has succeeded.
fn history(cluster: &Cluster) -> Reply {
    let release = cluster.json("release").unwrap_or_default();
    let latest = latest_revision(cluster, "");
    let entry = |revision: u32| {
        let status = match latest - revision {
            0 => release["status"].clone(),
            1 if release["status"] != "deployed" => "deployed".into(),
            _ => "superseded".into(),
        };
        json!({"revision": revision, "status": status, "chart": release["chart"]})
    };
    Reply::success((1..=latest).map(entry).collect::<Value>().to_string())
}

/// Stands in for the chart that prints its values. Only understands plain dotted keys in `--set`.
fn parse_values(call: &Call) -> Reply {
    let Ok(mut values) = serde_yaml::from_str::<Value>(&call.stdin) else {
        return Reply::failure(format!("Error: failed to parse -: {}", call.stdin));
    };

    for pair in call.args.windows(2).filter(|pair| pair[0] == "--set") {
        let (key, value) = pair[1].split_once('=').unwrap();
        *key.split('.').fold(&mut values, |section, key| &mut section[key]) = value.into();
    }
    Reply::success(format!("values: {}\n", STANDARD.encode(values.to_string())))
}

/// Stands in for a chart that reads every value, except for those in `unread-values`.
fn echo_values(cluster: &Cluster, call: &Call) -> Reply {
    let mut values = call.input();
    for pointer in cluster.in_world("unread-values").unwrap_or_default().split_whitespace() {
        remove_value(&mut values, pointer);
    }
    Reply::success(format!("{values:#}\n"))
}

/// Also removes any mappings that are left empty.
fn remove_value(values: &mut Value, pointer: &str) {
    let Some((parent, key)) = pointer.rsplit_once('/') else { return };
    let Some(Value::Object(section)) = values.pointer_mut(parent) else { return };

    section.remove(key);
    if section.is_empty() {
        remove_value(values, parent);
    }
}

/// Returns the file suffix `-next` if the call is about a migration's new release.
fn second_release(call: &Call) -> &'static str {
    if call.fits("*prodmq-next*") { "-next" } else { "" }
}

/// Helm won't install over an object that doesn't have this release's ownership metadata.
fn refuse_foreign_objects(cluster: &Cluster) -> Option<Reply> {
    if cluster.has("release") {
        return None;
    }

    let files = OBJECTS[1..6]
        .iter()
        .rev()
        .map(|(kind, suffix)| format!("{}.prodmq{suffix}", kind.to_lowercase()));
    let foreign = files.filter_map(|file| cluster.object(&file)).find(|object| {
        object
            .metadata
            .annotations
            .get("meta.helm.sh/release-name")
            .is_none_or(|name| name != "prodmq")
    })?;
    Some(Reply::failure(format!(
        "Error: Unable to continue with install: {} \"{}\" in namespace \"rabbitmq\" exists and cannot be imported into \
         the current release: invalid ownership metadata",
        foreign.kind.to_lowercase(),
        foreign.metadata.name
    )))
}

/// Copies the chart's files. The brokers run the version in the tag, and the claims get the size
/// from the values.
fn upgrade(cluster: &Cluster, call: &Call) -> Reply {
    let values = call.input();
    let is_number = |text: &&str| text.starts_with(|first: char| first.is_ascii_digit());
    let digest = find(&values, &["mqctl/values"]).unwrap_or_default();
    let tag = find(&values, &["tag"]).filter(is_number).unwrap_or("4.3.8");
    let version = tag.split(['-', '@']).next().unwrap();
    let size = find(&values, &["size", "requestedSize"]).filter(is_number).unwrap_or("8Gi");

    let suffix = second_release(call);
    let previous = latest_revision(cluster, suffix);
    let revision = previous + 1;
    if suffix.is_empty()
        && let Some(next) = cluster.json("next")
    {
        cluster
            .write(&format!("manifest.{previous}"), &cluster.text("manifest").unwrap_or_default());
        cluster.write("manifest", next["manifest"].as_str().unwrap_or_default());
    }

    for file in cluster.files_in(&format!("chart{suffix}"), "") {
        if file.starts_with("persistentvolumeclaim.") && cluster.has(&file) {
            continue;
        }

        let template = cluster.in_world(&format!("chart{suffix}/{file}")).unwrap();
        let text = template
            .replacen("DIGEST", digest, 1)
            .replacen("REVISION", &revision.to_string(), 1)
            .replacen(r#""version":"4.3.8""#, &format!(r#""version":{}"#, json!(version)), 1)
            .replacen(r#""storage":"8Gi""#, &format!(r#""storage":{}"#, json!(size)), 1);
        cluster.write(&file, &cluster.held_pod(&file).unwrap_or(text));
    }

    // mqctl recognizes its own revision by this time. Snapshots need a fixed one.
    if cluster.in_world("flaky").is_some() {
        let now = jiff::Timestamp::now().strftime("%Y-%m-%d %H:%M:%S%.f +0000 UTC").to_string();
        cluster.change_json(&format!("release{suffix}"), |release| release["updated"] = now.into());
    }
    Reply::default()
}

/// The first string under any of these keys, at any depth, since each family lays out its values
/// differently.
fn find<'a>(values: &'a Value, keys: &[&str]) -> Option<&'a str> {
    values.as_object()?.iter().find_map(|(key, value)| match value {
        Value::String(text) if keys.contains(&key.as_str()) => Some(text.as_str()),
        _ => find(value, keys),
    })
}

/// Leaves the files in `skipped-by-uninstall` alone, as Helm 4.3 does with objects that lack its
/// ownership metadata.
fn uninstall(cluster: &Cluster, release: &str) -> Reply {
    let mut files = vec![
        "release".to_owned(),
        format!("statefulset.{release}"),
        format!("service.{release}"),
        format!("service.{release}-headless"),
    ];
    let pods = crate::kubectl::pods_of(cluster, "cluster", release);
    files.extend(pods.into_iter().map(|(_, file)| file));
    files.extend(recorded_files(cluster, release).unwrap_or_default());

    let skipped = cluster.in_world("skipped-by-uninstall").unwrap_or_default();
    for file in files {
        if !skipped.split_whitespace().any(|name| name == file) {
            cluster.remove(&file);
        }
    }
    Reply::default()
}

/// The objects in the release's latest record, except for those that are marked to be kept.
fn recorded_files(cluster: &Cluster, release: &str) -> Option<Vec<String>> {
    const POLICY: &str = "helm.sh/resource-policy";

    let prefix = format!("secret.sh.helm.release.v1.{release}.v");
    let records = cluster.files(&prefix).into_iter();
    let latest = records.max_by_key(|file| file[prefix.len()..].parse::<u32>().ok())?;
    let record = unpack_record(&cluster.object(&latest)?)?;

    let file_of = |document: &str| {
        let object: Value = serde_yaml::from_str(document).ok()?;
        let (kind, name) = (object["kind"].as_str()?, object["metadata"]["name"].as_str()?);
        let file = format!("{}.{name}", kind.to_lowercase());

        let is_kept = |object: &Value| object["metadata"]["annotations"][POLICY] == "keep";
        (!is_kept(&object) && !is_kept(&cluster.json(&file)?)).then_some(file)
    };
    Some(record["manifest"].as_str()?.split("\n---").filter_map(file_of).collect())
}
