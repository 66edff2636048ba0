//! Helm's release records in a bundle. They are stored unpacked, so that they can be masked and read. Pure.

use serde_json::{Value, json};

use crate::tools::helm::record::{self, ReleaseRecord};
use crate::tools::yaml;

/// Returns the status, the values and the objects of a revision, if the Secret is a record. The files of the chart and
/// its notes are left out.
pub(super) fn unpack(secret: &Value) -> Option<Value> {
    let record = ReleaseRecord::read(secret)?;
    let (release, mut info) = (record.reveal(), record.reveal()["info"].clone());
    info.as_object_mut()?.remove("notes");
    Some(json!({
        "name": release["name"], "info": info, "chart": {"metadata": release["chart"]["metadata"]},
        "config": release["config"], "manifest": yaml::parse_documents(record.manifest()),
    }))
}

/// Returns the output of kubectl with its records packed as Helm does it. A record that the bundle has packed already
/// is dropped, because it could expand without a limit.
pub(super) fn pack_all(output: &str) -> String {
    let documents = serde_json::Deserializer::from_str(output).into_iter::<Value>();
    let Ok(mut documents) = documents.collect::<Result<Vec<_>, _>>() else { return output.to_owned() };
    for document in &mut documents {
        pack(document);
        document.get_mut("items").and_then(Value::as_array_mut).into_iter().flatten().for_each(pack);
    }
    documents.iter().map(|document| document.to_string() + "\n").collect()
}

fn pack(object: &mut Value) {
    let Some(release) = object.pointer_mut("/data/release") else { return };
    *release = match release["manifest"].as_array() {
        Some(objects) => {
            release["manifest"] = objects
                .iter()
                .flat_map(|object| ["---\n".into(), object.to_string(), "\n".into()])
                .collect::<String>()
                .into();
            record::pack(release).into()
        }
        None => "".into(),
    };
}
