use super::*;
use crate::helm::manifest_diff::ManifestDiff;

fn target() -> Target {
    Target { release: "mq".to_owned(), stateful_set: "mq".to_owned(), ..Target::default() }
}

fn revision(checksum: &str) -> Vec<Value> {
    let sources = json!([
        {"configMap": {"name": "mq-config"}},
        {"configMap": {"name": format!("mq-mqctl-config-{checksum}"), "optional": true}},
    ]);
    let pod = json!({"volumes": [{"name": "config", "projected": {"sources": sources}}]});
    let files = json!({"90-configuration.conf": "canary"});
    vec![
        json!({"kind": "StatefulSet", "metadata": {"name": "mq"}, "spec": {"template": {"spec": pod}}}),
        json!({"kind": "ConfigMap", "metadata": {"name": "mq-config"}, "data": files}),
    ]
}

/// One of the chart's objects, marked as kept.
fn kept(kind: &str, name: &str, data: &Value) -> Mountable {
    let annotations = json!({"meta.helm.sh/release-name": "mq", "mqctl/kept-whole": "true"});
    let metadata = json!({"name": name, "labels": {KEPT_FOR: "mq"}, "annotations": annotations});
    Mountable::read(&json!({"kind": kind, "metadata": metadata, "data": data})).unwrap()
}

fn mount(name: &str, key: Option<&str>) -> Mount {
    Mount { object: Kind::ConfigMap.named(name), key: key.map(str::to_owned) }
}

/// The kubectl subcommand that cleans up the object while revision `new` is current.
fn cleanup_of(kind: &str, name: &str, in_use: &[Mount]) -> Option<String> {
    let op = clean_up(&target(), &kept(kind, name, &json!({})), &revision("new"), in_use)?;
    op.command().subcommand.clone()
}

#[test]
fn freezes_a_changing_configuration_without_showing_it() {
    assert!(freeze(&target(), &revision("old"), &revision("old")).is_none());

    let op = freeze(&target(), &revision("old"), &revision("new")).unwrap();
    assert_eq!(op.affected()[0].object.name, "mq-mqctl-config-old");
    assert!(!format!("{op:?}").contains("canary"));
}

#[test]
fn plan_omits_the_name_of_the_frozen_copy() {
    let diff = ManifestDiff::between_objects(revision("old"), revision("new"));
    assert!(diff.restarts_pods && diff.objects.is_empty(), "{diff:?}");
}

#[test]
fn finds_dropped_objects_and_keys() {
    let dropped = |name, key| mount(name, key).dropped_by(&revision("new"));

    assert_eq!(dropped("mq-config", None), None);
    assert_eq!(dropped("mq-config", Some("90-configuration.conf")), None);
    assert_eq!(dropped("mq-config", Some("a")), Some(mount("mq-config", Some("a"))));
    assert_eq!(dropped("mq-streams", Some("a")), Some(mount("mq-streams", None)));
}

#[test]
fn saves_restores_and_releases_a_key() {
    let secret = |data| kept("Secret", "mq", &data);

    let patch = secret(json!({"a": "1"})).keep_patch(&target(), Some("a")).unwrap();
    assert_eq!(secret(patch["data"].clone()).restore_patches(), [json!({"data": {"a": "1"}})]);

    let restored = secret(json!({"a": "1", "a.mqctl-kept": "1"}));
    assert!(restored.restore_patches().is_empty());

    let finished = restored.release_patch(Some(&secret(json!({}))));
    assert_eq!(finished["data"], json!({"a": null, "a.mqctl-kept": null}));
    let rolled_back = restored.release_patch(Some(&secret(json!({"a": "1"}))));
    assert_eq!(rolled_back["data"], json!({"a.mqctl-kept": null}));
}

#[test]
fn keeps_what_a_pod_still_needs() {
    for name in ["mq-mqctl-config-old", "mq-streams"] {
        assert_eq!(cleanup_of("ConfigMap", name, &[mount(name, None)]), None);
        assert_eq!(cleanup_of("ConfigMap", name, &[]).unwrap(), "delete");
    }
    assert_eq!(cleanup_of("ConfigMap", "mq-config", &[mount("mq-config", Some("a"))]), None);
}

#[test]
fn rollback_leaves_only_ordinary_objects() {
    let copy = "mq-mqctl-config-new";
    assert_eq!(cleanup_of("ConfigMap", copy, &[mount(copy, None)]).unwrap(), "delete");
    assert_eq!(cleanup_of("ConfigMap", "mq-config", &[]).unwrap(), "patch");
}

#[test]
fn forged_marks_delete_no_secret_and_no_foreign_object() {
    assert_eq!(cleanup_of("Secret", "mq", &[]).unwrap(), "patch");

    let metadata = json!({"name": "mq-mqctl-config-old", "labels": {KEPT_FOR: "mq"}});
    let foreign = Mountable::read(&json!({"kind": "ConfigMap", "metadata": metadata})).unwrap();
    assert!(!foreign.is_kept_for(&target()));
    assert!(foreign.keep_patch(&target(), None).is_none());
}
