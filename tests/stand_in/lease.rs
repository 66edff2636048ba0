//! The Lease and the journal, whose resource versions the API server checks.

use crate::cluster::{Cluster, Object};
use crate::{Call, Reply};

pub(crate) fn replace(cluster: &Cluster, mut object: Object) -> Result<Reply, Reply> {
    let current = as_seen(cluster, &object.file(), object.metadata.resource_version.as_deref())?;
    object.metadata.uid = Some("u1".to_owned());
    Ok(store_next_version(cluster, object, &current))
}

/// A JSON patch that first tests the holder.
pub(crate) fn renew(cluster: &Cluster, name: &str, call: &Call) -> Result<Reply, Reply> {
    let lease = existing(cluster, &format!("lease.{name}"))?;
    let patch: serde_json::Value = serde_json::from_str(call.value_of("--patch").unwrap()).unwrap();
    if lease.spec["holderIdentity"] != patch[0]["value"] {
        return Err(Reply::failure(
            "The request is invalid: the server rejected our request due to an error in our request",
        ));
    }
    Ok(store_next_version(cluster, lease.clone(), &lease))
}

pub(crate) fn delete(cluster: &Cluster, path: &str, call: &Call) -> Result<Reply, Reply> {
    let file = format!("lease.{}", path.rsplit('/').next().unwrap());
    let lease = as_seen(cluster, &file, call.input()["preconditions"]["resourceVersion"].as_str())?;
    cluster.remove(&lease.file());
    Ok(Reply::default())
}

fn existing(cluster: &Cluster, file: &str) -> Result<Object, Reply> {
    let error = format!("Error from server (NotFound): {file} not found");
    cluster.object(file).ok_or_else(|| Reply::failure(error))
}

fn as_seen(cluster: &Cluster, file: &str, version: Option<&str>) -> Result<Object, Reply> {
    let object = existing(cluster, file)?;
    if object.metadata.resource_version.as_deref() == version {
        return Ok(object);
    }
    Err(Reply::failure(format!(
        "Error from server (Conflict): Operation cannot be fulfilled on {file}: the object has been modified"
    )))
}

fn store_next_version(cluster: &Cluster, mut lease: Object, current: &Object) -> Reply {
    let version: u32 = current.metadata.resource_version.as_ref().unwrap().parse().unwrap();
    lease.metadata.resource_version = Some((version + 1).to_string());
    cluster.store(&lease);
    Reply::success(lease.json() + "\n")
}
