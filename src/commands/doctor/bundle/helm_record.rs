//! Helm release records are stored unpacked in a bundle, so mqctl can mask them and people can read
//! them.

use serde_json::{Value, json};

use crate::helm::record::{self, ReleaseRecord};
use crate::system::yaml;

/// If the Secret is a release record, returns the revision's status, values and objects. Chart
/// files and notes are omitted.
pub(super) fn unpack(secret: &Value) -> Option<Value> {
    let record = ReleaseRecord::read(secret)?;
    let release = record.reveal();
    let mut info = release["info"].clone();
    info.as_object_mut()?.remove("notes");

    Some(json!({
        "name": release["name"],
        "info": info,
        "chart": {"metadata": release["chart"]["metadata"]},
        "config": release["config"],
        "manifest": yaml::parse_documents(record.manifest()),
    }))
}

/// Repacks the records in kubectl's output the way Helm stores them. Any record that is already
/// packed is dropped, because it could be a decompression bomb.
pub(super) fn pack_all(output: &str) -> String {
    let documents = serde_json::Deserializer::from_str(output).into_iter::<Value>();
    let Ok(documents) = documents.collect::<Result<Vec<_>, _>>() else {
        return output.to_owned();
    };

    let mut packed = String::new();
    for mut document in documents {
        pack(&mut document);
        if let Some(Value::Array(items)) = document.get_mut("items") {
            items.iter_mut().for_each(pack);
        }
        packed += &format!("{document}\n");
    }
    packed
}

fn pack(object: &mut Value) {
    let Some(release) = object.pointer_mut("/data/release") else { return };
    let Some(objects) = release["manifest"].as_array() else {
        *release = "".into();
        return;
    };

    let mut manifest = String::new();
    for object in objects {
        manifest += &format!("---\n{object}\n");
    }
    release["manifest"] = manifest.into();
    *release = record::pack(release).into();
}
