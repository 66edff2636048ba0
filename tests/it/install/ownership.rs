//! Existing objects whose names collide with the chart's. mqctl finds them before running Helm, and
//! adopts them on request.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::charts::{external_release, use_external_chart};
use crate::fixtures::releases::{DEPLOYED_MANIFEST, with_next_manifest};
use crate::fixtures::terminal::{at_terminal, read_until_exit};
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const ADOPT: [&str; 4] = ["install", "prodmq", "--adopt-objects", "--yes"];

/// Returns an object with the labels and annotations of a release.
fn of_release(kind: &str, name: &str, release: &str, namespace: &str) -> Value {
    let annotations =
        json!({"meta.helm.sh/release-name": release, "meta.helm.sh/release-namespace": namespace});
    let labels = json!({"app.kubernetes.io/managed-by": "Helm"});
    json!({"kind": kind, "metadata": {"annotations": annotations, "labels": labels, "name": name}})
}

/// No release exists, but this object does.
fn with_object(file: &str, object: &Value) -> World {
    let world = World::with_secrets();
    world.object("namespace.rabbitmq", &objects::named("Namespace", "rabbitmq"));
    world.object(file, object);
    world
}

/// A Service that was created manually.
fn by_hand() -> World {
    with_object("service.prodmq", &objects::named("Service", "prodmq"))
}

#[track_caller]
fn refused(run: &Transcript) -> String {
    assert_eq!(run.code, Some(78), "{run}");
    run.assert_unchanged();
    run.stderr.clone()
}

#[test]
fn finds_existing_objects_before_running_helm() {
    for verb in ["install", "plan"] {
        assert!(
            refused(&by_hand().run(&[verb, "prodmq"])).contains("see: mqctl explain OWNERSHIP"),
            "{verb}"
        );
    }
    assert_snapshot!(refused(&by_hand().run(&["install", "prodmq", "--yes"])), @"
    error: `Service/prodmq` already exists and is not managed by Helm; nothing was changed
    hint: mqctl install prodmq --adopt-objects
          # adopts it and overwrites it with the chart's version
    hint: set a different `release` in the profile, or `fullnameOverride` under `values`
    see: mqctl explain OWNERSHIP
    ");
}

#[test]
fn adopts_existing_objects_on_request() {
    let plan = by_hand().run(&["install", "prodmq", "--adopt-objects", "--dry-run"]).assert_exit(0);
    plan.assert_unchanged();
    assert_snapshot!(plan.stdout, @"
    test / rabbitmq / prodmq     Adopt existing objects before planning the change

      ~  Adopt 1 object  the chart will overwrite the contents
           Service/prodmq is not managed by Helm
    ");
    let world = by_hand();
    let run = world.run(&ADOPT).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["apply", "create", "upgrade", "annotate"], "{run}");
    let list: Value = serde_json::from_str(&run.plan_changes()[0].stdin).unwrap();
    assert_eq!(list["items"].as_array().unwrap().len(), 1, "this object alone: {list:#}");
    assert_eq!(list["items"][0]["metadata"]["annotations"]["meta.helm.sh/release-name"], "prodmq");
    assert!(run.plan_changes()[0].args.contains(&"--force-conflicts".to_owned()), "{run}");
    assert!(run.stdout.contains("prodmq is ready."), "the install goes on: {run}");
}

#[test]
fn resumes_after_a_kill() {
    let world = by_hand();
    world.write(
        "kill/after",
        "kubectl * apply --server-side --force-conflicts --field-manager helm *\n",
    );
    world.run_with_children(&ADOPT).assert_exit(128 + 9);
    let run = world.run(&ADOPT).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["create", "upgrade", "annotate"], "{run}");
}

/// Charts keep some objects when a release is deleted, such as a Secret with the only copy of a
/// password.
#[test]
fn adopts_only_objects_whose_release_is_gone() {
    let left = with_object("service.prodmq", &of_release("Service", "prodmq", "old", "rabbitmq"));
    assert!(
        refused(&left.run(&["install", "prodmq"])).contains("belongs to the deleted release `old`")
    );
    assert_eq!(left.run(&ADOPT).assert_exit(0).changing_verbs()[0], "apply");
    let lives = with_object("service.prodmq", &of_release("Service", "prodmq", "old", "rabbitmq"));
    let mut old = objects::release("deployed", "3");
    old["name"] = "old".into();
    lives.respond("helm list --filter ^old$ *", 0, &json!([old]).to_string(), "");
    assert_snapshot!(refused(&lives.run(&ADOPT)), @"
    error: `Service/prodmq` already exists and belongs to the release `old`; nothing was changed
    hint: set a different `release` in the profile, or `fullnameOverride` under `values`
    see: mqctl explain OWNERSHIP
    ");
    let elsewhere =
        with_object("service.prodmq", &of_release("Service", "prodmq", "prodmq2", "other"));
    assert!(refused(&elsewhere.run(&ADOPT)).contains("belongs to the release `prodmq2`"));
}

#[test]
fn rejects_objects_that_the_chart_cannot_update() {
    let world = by_hand();
    let words = "The Service \"prodmq\" is invalid: spec.clusterIPs[0]: Invalid value: []string{\"None\"}: may not change once set";
    world.respond("kubectl * apply * --dry-run=server *", 1, "", words);
    assert_snapshot!(refused(&world.run(&ADOPT)), @r#"
    error: `Service/prodmq` already exists and is not managed by Helm; the chart cannot replace it: The Service "prodmq" is invalid: spec.clusterIPs[0]: Invalid value: []string{"None"}: may not change once set; nothing was changed
    hint: set a different `release` in the profile, or `fullnameOverride` under `values`
    see: mqctl explain OWNERSHIP
    "#);
}

#[test]
fn ignores_objects_of_the_same_release() {
    let world =
        with_object("service.prodmq", &of_release("Service", "prodmq", "prodmq", "rabbitmq"));
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert!(!run.changing_verbs().contains(&"apply"), "{run}");
}

#[test]
fn checks_all_objects_of_an_external_chart() {
    let world =
        with_object("configmap.prodmq-config", &objects::named("ConfigMap", "prodmq-config"));
    use_external_chart(&world, "bitnami", "");
    assert!(
        refused(&world.run(&["install", "prodmq", "--yes"])).contains("`ConfigMap/prodmq-config`")
    );
}

/// Helm refuses to render if such objects exist, but only reports the first one.
#[test]
fn lists_all_objects_that_would_block_an_upgrade() {
    let world = World::installed();
    use_external_chart(&world, "bitnami", "");
    world.object("release", &external_release("16.0.16"));
    for object in ["PodDisruptionBudget", "ServiceAccount"] {
        world.object(
            &format!("{}.prodmq", object.to_lowercase()),
            &objects::named(object, "prodmq"),
        );
    }
    for object in ["service.prodmq", "service.prodmq-headless", "statefulset.prodmq"] {
        let text = std::fs::read_to_string(world.path(&format!("cluster/{object}"))).unwrap();
        let mut live: Value = serde_json::from_str(&text).unwrap();
        let marks = of_release("", "", "prodmq", "rabbitmq");
        (live["metadata"]["labels"], live["metadata"]["annotations"]) =
            (marks["metadata"]["labels"].clone(), marks["metadata"]["annotations"].clone());
        world.object(object, &live);
    }
    let words = "Error: UPGRADE FAILED: Unable to continue with update: ServiceAccount \"prodmq\" in namespace \"rabbitmq\" exists and cannot be imported into the current release: invalid ownership metadata; label validation error";
    world.fail_times("helm upgrade * --dry-run *", 1, words);
    let stderr = refused(&world.run(&["upgrade", "prodmq", "--yes"]));
    assert!(
        stderr.contains("(and 1 more)") && stderr.contains("mqctl upgrade prodmq --adopt-objects"),
        "{stderr}"
    );
}

#[test]
fn checks_objects_that_a_new_revision_adds() {
    let world = with_next_manifest(&format!(
        "{DEPLOYED_MANIFEST}---\nkind: Service\nmetadata: {{name: prodmq-new}}\n"
    ));
    world.run(&["upgrade", "prodmq", "--dry-run"]).assert_exit(0).assert_unchanged();
    world.object("service.prodmq-new", &objects::named("Service", "prodmq-new"));
    assert!(refused(&world.run(&["upgrade", "prodmq", "--yes"])).contains("`Service/prodmq-new`"));
}

#[test]
fn offers_adoption_at_a_terminal() {
    let world = by_hand();
    let mut session = at_terminal(&world, &["install", "prodmq"]);
    let page = session.exp_string("Continue?").unwrap();
    assert!(page.contains("Adopt 1 object"), "{page}");
    session.send_line("y").unwrap();
    session.exp_string("Install the Helm release").unwrap();
    session.exp_string("Continue?").unwrap();
    session.send_line("y").unwrap();
    let (words, code) = read_until_exit(session);
    assert_eq!(code, 0, "{words}");
}
