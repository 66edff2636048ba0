//! Objects that `helm uninstall` leaves behind, although it exits with 0.

use crate::fixtures::charts::with_helm_record;
use crate::harness::objects;
use crate::harness::world::World;

const PURGE: [&str; 5] = ["delete", "prodmq", "--purge", "--confirm", "prodmq"];
const CLAIM: &str = "cluster/persistentvolumeclaim.data-prodmq-0";

/// The release also has ConfigMap `extra`, with these annotations in its manifest.
fn with_skipped_config_map(annotations: &str) -> World {
    let manifest = format!(
        "---\napiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: extra\n  annotations: {annotations}\n"
    );
    let world = with_helm_record(&manifest, "deployed");
    world.object("configmap.extra", &objects::named("ConfigMap", "extra"));
    world.write("skipped-by-uninstall", "configmap.extra");
    world
}

#[test]
fn keeps_the_volumes_until_the_stateful_set_is_gone() {
    let world = World::installed();
    world.write("skipped-by-uninstall", "statefulset.prodmq");

    let run = world.run(&PURGE);
    assert!(run.stderr.contains("Helm reported success"), "{run}");
    assert!(run.stderr.contains("delete statefulset/prodmq"), "{run}");
    assert!(world.path(CLAIM).exists(), "{run}");

    let again = world.run(&PURGE);
    assert!(again.stderr.contains("delete statefulset/prodmq"), "{again}");
    assert!(world.path(CLAIM).exists(), "{again}");

    world.remove("cluster/statefulset.prodmq");
    world.run(&PURGE).assert_exit(0);
    assert!(!world.path(CLAIM).exists());
}

#[test]
fn a_second_delete_names_the_stateful_set_that_was_skipped() {
    let world = World::installed();
    world.write("skipped-by-uninstall", "statefulset.prodmq");
    world.run(&["delete", "prodmq", "--yes"]);

    let again = world.run(&["delete", "prodmq", "--yes"]).assert_exit(78);
    again.assert_unchanged();
    assert!(again.stderr.contains("delete statefulset/prodmq"), "{again}");
}

#[test]
fn names_another_object_that_is_still_there() {
    let world = with_skipped_config_map("{}");
    let run = world.run(&PURGE);
    assert!(run.stderr.contains("delete configmap/extra"), "{run}");
    assert!(world.path(CLAIM).exists(), "{run}");
}

#[test]
fn accepts_an_object_that_the_chart_keeps() {
    with_skipped_config_map("{helm.sh/resource-policy: keep}").run(&PURGE).assert_exit(0);
}
