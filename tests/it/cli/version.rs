//! `mqctl version` shows all versions, and works without a release.

use insta::assert_snapshot;

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::outages::all_brokers_waiting;
use crate::harness::world::World;

/// Masks mqctl's own version.
fn steady(text: &str) -> String {
    text.replace(env!("CARGO_PKG_VERSION"), "VERSION")
}

#[test]
fn shows_all_versions() {
    let run = World::new().run(&["version"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(steady(&run.output()), @r"
    $ mqctl version   [exit 0]
    mqctl     VERSION
    chart     1.1.0 (CHART)
    helm      v3.19.0
    kubectl   v1.34.0
    ");
}

#[test]
fn prints_all_versions_as_json() {
    let run = World::new().run(&["version", "-o", "json"]).assert_exit(0);
    assert_snapshot!(steady(&run.stdout), @r#"
    {
      "apiVersion": "mqctl/v1",
      "kind": "Version",
      "versions": {
        "chart": "1.1.0",
        "chartDigest": "CHART",
        "helm": "v3.19.0",
        "journalFormat": 4,
        "kubectl": "v1.34.0",
        "mqctl": "VERSION"
      }
    }
    "#);
}

#[test]
fn reports_missing_programs_without_an_error() {
    let world = World::new();
    ["bin/helm", "bin/kubectl"].iter().for_each(|file| world.remove(file));
    assert_snapshot!(steady(&world.run(&["version"]).assert_exit(0).output()), @r"
    $ mqctl version   [exit 0]
    mqctl     VERSION
    chart     1.1.0 (CHART)
    helm      not on PATH
    kubectl   not on PATH
    ");
}

#[test]
fn version_flag_prints_one_line_without_processes() {
    let run = World::new().run(&["--version"]).assert_exit(0);
    assert_eq!(run.stdout, concat!("mqctl ", env!("CARGO_PKG_VERSION"), "\n"));
    assert!(run.calls.is_empty(), "{run}");
}

#[test]
fn an_unsupported_helm_only_blocks_deploys() {
    for version in ["v3.9+unreleased+g820aa0c", "v3.12.3", "v4.0.0+g99cd196"] {
        let world = World::with_secrets();
        world.respond("helm version *", 0, version, "");
        let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(69);
        run.assert_unchanged();
        assert!(run.stderr.contains("mqctl needs 3.13 or later (except 4.0.0)"), "{run}");
    }

    let world = with_doctor_probes(World::installed());
    world.respond("helm version *", 0, "v3.12.3", "");
    world.run(&["status", "prodmq"]).assert_exit(0);
    world.run(&["doctor", "prodmq"]).assert_exit(0);

    let outage = all_brokers_waiting();
    outage.respond("helm version *", 0, "v3.12.3", "");
    outage.run(&["recover", "prodmq", "--strategy", "auto", "--yes"]).assert_exit(0);
}

#[test]
fn deploys_with_a_helm_version_of_two_numbers() {
    let world = World::with_secrets();
    world.respond("helm version *", 0, "v3.14+unreleased+g820aa0c", "");
    world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
}
