//! Predicts whether Kubernetes can store a release. Helm only finds out once it has begun.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};

use crate::error::{ErrorKind, Failure};

/// What Kubernetes allows in a Secret or a ConfigMap, in bytes.
const MAX_DATA: usize = 1 << 20;

/// Helm's record is one Secret with the gzipped chart, values and manifest in base64, which leaves
/// room for 768 KiB. The known charts take less than 100.
const MAX_COMPRESSED: usize = 668 << 10;

/// # Errors
/// One of the objects, or Helm's record of them, would be too large. Exit code 65.
pub(crate) fn require_storable(values: &Value, objects: &[Value]) -> Result<(), Failure> {
    let record = json!([values, objects]).to_string();
    if record.len() <= MAX_COMPRESSED {
        return Ok(());
    }

    let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
    let compressed = gzip.write_all(record.as_bytes()).and_then(|()| gzip.finish());
    let size = compressed.map_or(record.len(), |bytes| bytes.len());

    let problem = if size > MAX_COMPRESSED {
        let (size, limit) = (size >> 10, MAX_COMPRESSED >> 10);
        format!(
            "its values and objects take {size} KiB when compressed, and the limit is {limit} KiB"
        )
    } else if objects.iter().any(|object| data_size(object) > MAX_DATA) {
        "one of its ConfigMaps or Secrets is larger than 1 MiB".to_owned()
    } else {
        return Ok(());
    };
    Err(Failure::new(
        ErrorKind::InvalidProfile,
        format!("Kubernetes can't store this release: {problem}"),
    )
    .hint("move large text into a ConfigMap of your own and mount it, or into `definitions`"))
}

fn data_size(object: &Value) -> usize {
    let size = |field: &str| -> usize {
        let entries = object[field].as_object().into_iter().flatten();
        entries.filter_map(|(_, content)| content.as_str()).map(str::len).sum()
    };
    let data = if object["kind"] == "Secret" { size("data") / 4 * 3 } else { size("data") };
    data + size("stringData")
}
