//! `mqctl version` shows all versions, and works without a release.

use insta::assert_snapshot;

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
