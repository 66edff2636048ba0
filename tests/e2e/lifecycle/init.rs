//! `init` with flags, and the objects that `inspect` announces.

use serde_json::{Value, json};

use crate::harness::environment::{Helm, KHEPRI, image};
use crate::harness::kills::kill_after;
use crate::harness::outage::BOOT;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World};

pub(super) fn tests() -> Vec<Test> {
    vec![
        Setup::builtin(Helm::Four, KHEPRI, 1)
            .test("init and inspect", |world| init_and_inspect(world))
            .long(),
        Setup::builtin(Helm::Four, KHEPRI, 1).test("init restores a lost profile", restore).long(),
    ]
}

fn init_and_inspect(world: &World) {
    std::fs::remove_file(profile(world)).expect("the profile of the suite");
    init(world);
    again(world);
    let objects = inspected(world);

    // The objects exist before the broker runs.
    kill_after(world, &["install", NAME, "--yes"], "helm release installed");
    world.namespace.until("all objects exist", BOOT, |namespace| {
        objects.iter().all(|(kind, name)| !namespace.object(&kind.to_lowercase(), name).is_null())
    });
    again(world);
}

/// Helm's values do not contain `users`, and a rotation writes the Secret with the record again.
fn restore(world: &mut World) {
    world.install();
    world.namespace.kubectl(&[
        "create",
        "secret",
        "generic",
        "shop",
        "--from-literal=password=a-long-password-of-the-shop",
    ]);
    let password = json!({"secret": {"name": "shop", "key": "password"}});
    world.set_field("/users", json!([{"name": "shop", "password": password, "permissions": []}]));
    world.mqctl(&["upgrade", NAME, "--yes"]).expect(0);
    world.mqctl(&["credentials", "rotate", NAME, "--confirm", NAME, "--yes"]).expect(0);
    let applied = std::fs::read_to_string(profile(world)).expect("the profile");

    std::fs::remove_dir_all(world.work().join("profiles")).expect("the profiles");
    world.mqctl(&["--namespace", &world.namespace.0, "init", NAME, "--yes"]).expect(0);

    assert_eq!(std::fs::read_to_string(profile(world)).expect("the profile"), applied);
    let plan = world.mqctl(&["plan", NAME]).expect(0);
    assert!(plan.stdout.contains("nothing to change"), "{}", plan.summary());
}

fn profile(world: &World) -> std::path::PathBuf {
    world.work().join("profiles/mq.yaml")
}

fn arguments(world: &World) -> Vec<String> {
    let flags = [
        "init",
        NAME,
        "--yes",
        "--replicas",
        "1",
        "--size",
        "1Gi",
        "--image-tag",
        KHEPRI,
        "--namespace",
    ];
    let mut arguments: Vec<String> = flags.map(str::to_owned).to_vec();
    arguments.extend([world.namespace.0.clone(), "--image-repository".to_owned(), image()]);
    arguments
}

/// Writes the files, private secrets and the namespace.
fn init(world: &World) {
    use std::os::unix::fs::PermissionsExt as _;
    let arguments = arguments(world);
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let dry = world.mqctl(&[&words[..], &["--dry-run"]].concat()).expect(0);
    assert!(dry.stdout.contains(&format!("namespace {}", world.namespace.0)), "{}", dry.summary());
    world.assert_nothing_changed();
    let ran = world.mqctl(&words).expect(0);
    assert!(!ran.stderr.contains("warning: "), "this cluster lacks nothing: {}", ran.summary());
    assert!(world.namespace.exists(), "{}", ran.summary());
    let mode =
        std::fs::metadata(world.secrets_file()).expect("the secrets file").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
}

/// The same flags change nothing, before and after the install.
fn again(world: &World) {
    let files = || {
        [profile(world), world.secrets_file()]
            .map(|file| std::fs::read(file).expect("a file of init's"))
    };
    let before = files();
    let arguments = arguments(world);
    let ran = world.mqctl(&arguments.iter().map(String::as_str).collect::<Vec<_>>()).expect(0);
    assert!(ran.stdout.contains("nothing to write"), "{}", ran.summary());
    assert!(files() == before, "the same answers changed a file");
}

/// Returns kind and name of each object that Helm renders. The table of names must match without
/// Helm.
fn inspected(world: &World) -> Vec<(String, String)> {
    let page = world.mqctl(&["inspect", NAME, "-o", "json"]).expect(0).json();
    assert_eq!(page["rendered"], true, "{page:#}");
    let text = |object: &Value, key: &str| object[key].as_str().expect("a text").to_owned();
    let all = page["objects"].as_array().expect("objects");
    let helms = all.iter().filter(|object| object["madeBy"] == "helm");
    let mut rendered: Vec<_> =
        helms.map(|object| (text(object, "kind"), text(object, "name"))).collect();
    let checked = mqctl::profile::load(&profile(world)).expect("what init wrote");
    let mut tabled = checked.chart_objects();
    rendered.sort();
    tabled.sort();
    assert_eq!(rendered, tabled, "helm and the table of names");
    all.iter().map(|object| (text(object, "kind"), text(object, "name"))).collect()
}
