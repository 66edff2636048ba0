//! `mqctl init --chart` for a new release.

use insta::assert_snapshot;

use crate::fixtures::charts::{CHARTS, with_public_chart};
use crate::fixtures::cluster::read_file;
use crate::fixtures::releases::{PROFILE_FILE, before_init};
use crate::harness::world::{SECRETS_FILE, World};

const INIT: [&str; 4] = ["init", "prodmq", "--yes", "--chart"];

fn settings(world: &World) -> String {
    let text = read_file(world, PROFILE_FILE);
    let fields = crate::init::questions::fields(&text);
    fields.join("\n")
}

#[test]
fn every_known_chart_installs_without_editing() {
    for family in ["stable", "bitnami", "cloudpirates", "groundhog2k"] {
        let world = before_init();
        std::os::unix::fs::symlink(CHARTS, world.path("work/charts")).unwrap();

        let chart = format!("charts/{family}-like");
        world.run(&[&INIT[..], &[&chart]].concat()).assert_exit(0);
        assert!(settings(&world).contains(&format!("ref: ../{chart}")), "{}", settings(&world));
        assert!(!read_file(&world, PROFILE_FILE).contains("# resources"));
        world.run(&["plan", "prodmq", "--offline"]).assert_exit(0);

        let again = world.run(&[&INIT[..], &[&chart]].concat()).assert_exit(0);
        assert!(again.stdout.contains("is up to date"), "{again}");
    }
}

#[test]
fn a_public_chart_gets_the_tested_version_and_an_image_that_exists() {
    let world = with_public_chart("4.1.3-debian-12-r1");
    let run = world.run(&[&INIT[..], &["bitnami/rabbitmq"]].concat()).assert_exit(0);

    assert!(run.calls.iter().any(|call| call.fits("helm show chart * 16.0.14*")), "{run}");
    assert_snapshot!(settings(&world), @"
    format: 1
    namespace: rabbitmq
    chart:
      ref: bitnami/rabbitmq
      version: 16.0.14
    image:
      repository: bitnamilegacy/rabbitmq
      tag: 4.1.3-debian-12-r1
    defaultQueueType: classic
    ");
}

#[test]
fn refuses_a_chart_whose_image_is_too_old_unless_a_flag_replaces_it() {
    let world = with_public_chart("3.8.2-debian-10-r30");
    let init = [&INIT[..], &["bitnami/rabbitmq"]].concat();

    let run = world.run(&init).assert_exit(64);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl init prodmq --yes --chart bitnami/rabbitmq   [exit 64]
    error: `--chart`: its default image tag is `3.8.2-debian-10-r30`, but mqctl needs RabbitMQ 3.10 or later; nothing was changed
    hint: use --image-tag to choose a newer tag of `bitnamilegacy/rabbitmq`
    ");
    world.run(&[&init[..], &["--image-tag", "3.13.7"]].concat()).assert_exit(0);
}

#[test]
fn the_stable_chart_gets_a_supported_tag() {
    let world = before_init();
    world.write("shown.chart", "apiVersion: v1\nname: rabbitmq\nversion: 6.18.2\n");
    let values = std::fs::read_to_string(format!("{CHARTS}/stable-like/values.yaml")).unwrap();
    world.write("shown.values", &values.replace("4.0.5-management", "3.8.2-debian-10-r30"));

    let run = world.run(&[&INIT[..], &["stable/rabbitmq"]].concat()).assert_exit(0);
    assert!(run.output().contains("RabbitMQ 3.10.25"), "{run}");
    assert!(settings(&world).contains("tag: 3.10.25"), "{}", settings(&world));
}

#[test]
fn refuses_a_missing_or_unknown_chart() {
    let world = before_init();
    std::os::unix::fs::symlink(CHARTS, world.path("work/charts")).unwrap();

    let output = ["./nowhere", "charts/unknown-like", "bitnami"]
        .map(|chart| world.run(&[&INIT[..], &[chart]].concat()).assert_exit(64).output());
    assert_snapshot!(output.join(""), @"
    $ mqctl init prodmq --yes --chart ./nowhere   [exit 64]
    error: `--chart`: no chart found: cannot read `./nowhere/Chart.yaml`: No such file or directory (os error 2); nothing was changed
    $ mqctl init prodmq --yes --chart charts/unknown-like   [exit 64]
    error: `--chart`: mqctl does not recognize this chart's values; nothing was changed
    hint: for a modified copy of a known chart, write a profile with `chart.dialect`
    $ mqctl init prodmq --yes --chart bitnami   [exit 64]
    error: `--chart`: expected builtin, operator, REPO/CHART, oci://HOST/CHART, or a path such as ./charts/rabbitmq, found `bitnami`; did you mean `bitnami/rabbitmq`?; nothing was changed
    ");
}

#[test]
fn checks_the_image_against_the_chosen_chart() {
    let image = ["--image-repository", "mirror.example/bitnami/rabbitmq"];
    let world = before_init();
    world.run(&[&INIT[..], &["builtin"], &image].concat()).assert_exit(64);

    let stable = format!("{CHARTS}/stable-like");
    world.run(&[&INIT[..], &[&stable], &image].concat()).assert_exit(0);
    assert!(settings(&world).contains(image[1]));
}

#[test]
fn refuses_a_given_password_that_the_chart_would_change() {
    let world = before_init();
    let chart = format!("{CHARTS}/stable-like");
    let init = [&INIT[..], &[&chart]].concat();

    let run = world.run_with(("RABBITMQ_PASSWORD", "p@ss/word"), &init).assert_exit(64);
    assert!(run.stderr.contains("`$RABBITMQ_PASSWORD`: the chart puts it"), "{run}");
    assert!(!world.path(SECRETS_FILE).exists());
}

#[test]
fn accepts_flags_that_only_the_chosen_chart_allows() {
    let world = with_public_chart("4.1.3-debian-12-r1");
    let flags = ["bitnami/rabbitmq", "--image-tag", "4.1.3-debian-12-r1", "--username", "guest"];
    world.run(&[&INIT[..], &flags].concat()).assert_exit(0);
}

#[test]
fn pins_the_version_that_helm_picks_from_a_range() {
    let world = with_public_chart("4.1.3-debian-12-r1");
    let flags = ["bitnami/rabbitmq", "--chart-version", "16.x"];
    let run = world.run(&[&INIT[..], &flags].concat()).assert_exit(0);

    assert!(run.calls.iter().any(|call| call.has("16.x")), "{run}");
    assert!(settings(&world).contains("version: 16.0.14"), "{}", settings(&world));
}
