//! Replaces an empty Erlang cookie. A chart that writes the file only once keeps using an empty one
//! after it has been given a cookie, and a crashing container can't be asked to delete it.

use serde_json::json;

use super::dispatch::{self, COOKIE_FILE};
use super::helm;
use super::owner::{Owner, git};
use crate::chart::ChartFamily;
use crate::chart::families::table::Reserved;
use crate::diagnosis::doctor::snapshot::{BrokerSnapshot, Snapshot};
use crate::diagnosis::finding::Fix;
use crate::text::Command;

pub(crate) fn replace(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Fix {
    set_cookie(snapshot, broker)
        .then(delete_file(snapshot, broker))
        .then(Fix::delete_stuck_pods(&snapshot.target, &[broker.name()]))
}

/// Does nothing if the pod already gets a cookie, since other brokers may be using it.
fn set_cookie(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Fix {
    let template = snapshot.cluster.pod_spec().unwrap_or(&broker.pod.object.spec);
    let mut variables = template.all_containers().flat_map(|container| &container.env);
    if variables.any(|it| it.name.ends_with("COOKIE") && it.value() != Some("")) {
        return Fix::default();
    }

    let is_in_use = snapshot.running().next().is_some();
    if let (Owner::Helm(source, family), None, false) =
        (Owner::of(snapshot), git(snapshot), is_in_use)
        && let Some(value) = cookie_value(family)
    {
        let value = source.prefix.iter().map(String::as_str).chain(value.iter().copied());
        let value = value.collect::<Vec<_>>().join(".");

        // The cookie goes through a pipe, to keep it out of the process list and the history.
        let generate = Command::new(["od", "-An", "-N16", "-tx1", "/dev/urandom"])
            .pipe(Command::new(["tr", "-dc", "0-9a-f"]));
        let upgrade =
            helm::upgrade(snapshot, source, family).args(["--set-file", &format!("{value}=-")]);
        return helm::run_upgrade(generate.pipe(upgrade), source)
            .note(format!("sets `{value}` to a random cookie, which `helm get values` shows"));
    }

    let what = if is_in_use {
        "give the pods the Erlang cookie that the running brokers use"
    } else {
        "give the pods an Erlang cookie"
    };
    dispatch::by_hand(snapshot, what, None)
}

fn cookie_value(family: ChartFamily) -> Option<&'static [&'static str]> {
    let mut secrets = family.table().reserved.iter().filter(|row| row.why == Reserved::Secret);
    secrets.find(|row| row.path.contains(&"erlangCookie")).map(|row| row.path)
}

/// Returns `None` if the file doesn't outlive its pod.
fn delete_file(snapshot: &Snapshot, broker: &BrokerSnapshot) -> Option<Fix> {
    let pod = &broker.pod.object.spec;
    let mount = broker.container.mount_of(COOKIE_FILE)?;
    let claim = pod.volume(mount)?.claim()?;
    let image = broker.container.image.as_deref()?;

    // The helper needs the broker's node to mount the volume, and its user to change it.
    let mut spec = json!({
        "nodeName": broker.pod.node,
        "securityContext": snapshot.pod_field("securityContext"),
        "imagePullSecrets": snapshot.pod_field("imagePullSecrets"),
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}],
        "containers": [{
            "name": "delete",
            "image": image,
            // The size check keeps a real cookie safe. An empty one may have a line break.
            "command": ["find", COOKIE_FILE, "-size", "-2c", "-delete"],
            "securityContext": snapshot.template_field("securityContext"),
            "volumeMounts": [{"name": "data", "mountPath": mount.path(), "subPath": mount.sub_path}],
        }],
    });
    if let Some(fields) = spec.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }

    let name = format!("{}-delete-cookie", broker.name());
    let run = snapshot.kubectl(&["run", &name, "--image", image, "--restart", "Never"]);
    let overrides = json!({"spec": spec}).to_string();
    let run = run.args(["--rm", "--attach", "--overrides", &overrides]);
    Some(Fix::in_place(run).note("a temporary pod deletes the empty cookie file, and nothing else"))
}
