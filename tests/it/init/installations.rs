//! `mqctl init` for each kind of installation, and the adoption of running brokers.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::cluster::{edit_object, read_file};
use crate::fixtures::installations::{
    helm_release, own_manifests, rabbitmq_cluster, rendered_chart, subchart,
};
use crate::fixtures::migrations::prepare_migration;
use crate::fixtures::releases::{APPLICATION, PROFILE_FILE, with_argo_cd};
use crate::harness::objects::PASSWORD;
use crate::harness::world::SECRETS_FILE;
use crate::program::REPOSITORY;

const INIT: [&str; 3] = ["init", "prodmq", "--yes"];
const WITH_VALUES: [&str; 7] = [
    "init",
    "prodmq",
    "--yes",
    "--chart",
    "./charts/bitnami-like",
    "--set",
    "fullnameOverride=prodmq",
];
const ADOPT: [&str; 4] = ["install", "prodmq", "--adopt-objects", "--yes"];

#[test]
fn the_table_in_the_docs_is_true() {
    let page = std::fs::read_to_string(format!("{REPOSITORY}/docs/without-a-profile.md")).unwrap();
    let table = page.lines().filter(|line| line.starts_with("| "));
    let rows: Vec<Vec<&str>> = table.map(|line| line.split('|').map(str::trim).collect()).collect();
    let worlds = [helm_release, rendered_chart, subchart, rabbitmq_cluster, own_manifests];
    assert_eq!(rows[0].len() - 3, worlds.len());

    for row in &rows[1..] {
        for (index, world) in worlds.iter().enumerate() {
            let (kind, cell) = (rows[0][index + 2], row[index + 2]);
            for command in row[1].split('`').skip(1).step_by(2) {
                let world = world();
                world.allow_unforeseen_calls();
                let mut args: Vec<&str> =
                    command.split(' ').chain(["prodmq", "--dry-run"]).collect();
                if command == "init" && index == 0 {
                    args.extend(["--chart", "./charts/bitnami-like"]);
                }

                let run = world.run(&args);
                let is_true = match cell {
                    "yes" => !matches!(run.code, Some(64 | 65 | 78)),
                    "no" => run.code == Some(65),
                    "takes it over" => run.code == Some(0) && run.stdout.contains("Take over"),
                    "adopts it" => {
                        run.stdout.contains("Take over: operator")
                            || run.output().contains("Adopt")
                            || run.stderr.contains("--adopt-objects")
                    }
                    "leads to `migrate`" => run.stderr.contains(" migrate prodmq"),
                    _ => false,
                };
                assert!(is_true, "{kind}: `{command}` should be \"{cell}\"\n{}", run.output());
                assert_eq!(world.dead_ends(&run), [""; 0]);
            }
        }
    }
}

#[test]
fn says_what_works_now_and_then_how_to_get_a_profile() {
    let worlds = [subchart(), own_manifests(), with_argo_cd(rendered_chart())];
    let runs = worlds.map(|world| world.run(&INIT).assert_exit(78));
    assert_snapshot!(runs.map(|run| run.stderr).join("\n"), @r#"
    error: `prodmq` is a subchart of a larger Helm release, so mqctl can't take it over; nothing was changed
    hint: mqctl --namespace rabbitmq doctor prodmq
          # works without a profile, as do status, recover and backup
    hint: for a profile:
          mqctl --namespace rabbitmq migrate prodmq --chart builtin
          # this moves the messages to a second release

    error: `prodmq` doesn't come from a chart that mqctl knows, so mqctl can't take it over; nothing was changed
    hint: mqctl --namespace rabbitmq doctor prodmq
          # works without a profile, as do status, recover and backup
    hint: for a profile:
          mqctl --namespace rabbitmq migrate prodmq --chart builtin
          # this moves the messages to a second release

    error: `prodmq` was rendered without a Helm release, so mqctl needs its chart and values; nothing was changed
    hint: mqctl --namespace rabbitmq doctor prodmq
          # works without a profile, as do status, recover and backup
    hint: for a profile:
          mqctl --namespace rabbitmq init prodmq --chart oci://registry-1.docker.io/bitnamicharts/rabbitmq --chart-version 16.0.16 -f FILE
          then: if Argo CD Application `shop` deploys anything else, move that to another one; if it's itself in Git, remove its finalizers there and sync before you remove it, then:
          kubectl --namespace argocd patch applications.argoproj.io/shop --type merge --patch '{"metadata":{"finalizers":null}}' && kubectl --namespace argocd delete applications.argoproj.io/shop && mqctl --namespace rabbitmq install prodmq --adopt-objects --gitops-paused
          # replace FILE with its values file
    "#);
}

#[test]
fn migrate_only_promises_a_switch_in_place_if_there_is_a_way_to_it() {
    for (world, is_promised) in
        [(helm_release(), true), (rendered_chart(), true), (subchart(), false)]
    {
        prepare_migration(&world);
        world.respond("helm upgrade --install prodmq-next *", 0, r#"{"manifest": ""}"#, "");
        let run =
            world.run(&["migrate", "prodmq", "--chart", "builtin", "--dry-run"]).assert_exit(0);
        assert_eq!(run.stdout.contains(" init prodmq"), is_promised, "{run}");
    }
}

#[test]
fn adopting_running_brokers_leaves_the_restart_to_an_upgrade() {
    let world = rendered_chart();
    let init = world.run(&WITH_VALUES).assert_exit(0);
    assert!(init.stdout.contains("mqctl install prodmq --adopt-objects"), "{init}");
    assert!(read_file(&world, SECRETS_FILE).contains(PASSWORD));

    let plan = world.run(&["install", "prodmq", "--adopt-objects", "--dry-run"]).assert_exit(0);
    assert_snapshot!(plan.stdout, @r"
    test / rabbitmq / prodmq     Adopt the running brokers, then upgrade them

      ~  Adopt 2 objects  as they are, into a new Helm release
           Secret/prodmq, StatefulSet/prodmq
           A second plan will apply the profile, and restart one broker at a time
    ");

    let run = world.run(&ADOPT).assert_exit(0);
    assert_eq!(run.changing_verbs()[..2], ["create", "patch"], "{run}");
    assert!(run.stderr.contains("Roll out the change"), "{run}");
    assert!(run.plan_changes().iter().any(|call| call.line().contains("partition")), "{run}");
}

#[test]
fn refuses_a_chart_or_user_that_the_brokers_do_not_have() {
    let other_chart = rendered_chart();
    edit_object(&other_chart, "statefulset.prodmq", |set| {
        set["metadata"]["labels"]["helm.sh/chart"] = "rabbitmq-0.21.18".into();
    });
    let run = other_chart.run(&WITH_VALUES).assert_exit(78);
    assert!(run.stderr.contains("was rendered from chart `rabbitmq-0.21.18`"), "{run}");

    for user in ["shop", "guest"] {
        let other_user = rendered_chart();
        edit_object(&other_user, "statefulset.prodmq", |set| {
            let variables = &mut set["spec"]["template"]["spec"]["containers"][0]["env"];
            variables
                .as_array_mut()
                .unwrap()
                .push(json!({"name": "RABBITMQ_USERNAME", "value": user}));
        });
        let run = other_user.run(&WITH_VALUES).assert_exit(78);
        let expected = format!("runs with user `{user}`, but the values say `user`");
        assert!(run.stderr.contains(&expected), "{run}");
    }
}

#[test]
fn checks_the_data_before_it_hands_anything_to_helm() {
    let world = rendered_chart();
    world.run(&WITH_VALUES).assert_exit(0);
    edit_object(&world, "statefulset.prodmq", |set| {
        let broker = &mut set["spec"]["template"]["spec"]["containers"][0];
        broker["volumeMounts"][0]["subPath"] = "rmq".into();
    });

    let run = world.run(&ADOPT).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("would start empty"), "{run}");
}

#[test]
fn argo_cd_has_to_let_go_for_good() {
    let world = with_argo_cd(rendered_chart());
    world.run(&WITH_VALUES).assert_exit(0);
    edit_object(&world, APPLICATION, |application| application["spec"] = json!({}));

    let paused = world.run(&[&ADOPT[..], &["--gitops-paused"]].concat()).assert_exit(78);
    paused.assert_unchanged();
    assert_snapshot!(paused.stderr, @r#"
    error: Argo CD Application `shop` has to let go of the brokers for good, even if it's paused; nothing was changed
    hint: if Argo CD Application `shop` deploys anything else, move that to another one; if it's itself in Git, remove its finalizers there and sync before you remove it, then:
          kubectl --namespace argocd patch applications.argoproj.io/shop --type merge --patch '{"metadata":{"finalizers":null}}' && kubectl --namespace argocd delete applications.argoproj.io/shop && mqctl install prodmq --adopt-objects --gitops-paused
    hint: mqctl install prodmq --without-chart
          # or leave the chart to it
    see: mqctl explain GITOPS
    "#);

    // mqctl can't tell an Application that's gone from one that it can't see.
    world.remove(&format!("cluster/{APPLICATION}"));
    let unseen = world.run(&ADOPT).assert_exit(78);
    unseen.assert_unchanged();
    assert!(unseen.stderr.contains("check that namespace `argocd` has the right one"), "{unseen}");
    world.run(&[&ADOPT[..], &["--gitops-paused"]].concat()).assert_exit(0);
}

/// An Application of the same name in `argocd` would be somebody else's.
#[test]
fn the_application_is_deleted_in_the_namespace_where_it_was_found() {
    let world = with_argo_cd(rendered_chart());
    edit_object(&world, APPLICATION, |it| it["metadata"]["namespace"] = "gitops".into());

    for run in [world.run(&WITH_VALUES).assert_exit(0), world.run(&ADOPT).assert_exit(78)] {
        assert!(run.output().contains("--namespace gitops delete"), "{run}");
    }
}

#[test]
fn a_rabbitmq_cluster_keeps_its_settings() {
    let world = rabbitmq_cluster();
    let run = world.run(&INIT).assert_exit(0);
    assert!(run.stdout.contains("mqctl install prodmq --adopt-objects"), "{run}");

    assert!(run.stderr.contains("the install will remove `spec.tls.caSecretName`,"), "{run}");

    let profile: Value = serde_yaml::from_str(&read_file(&world, PROFILE_FILE)).unwrap();
    assert_eq!(profile["chart"]["ref"], "operator");
    assert_eq!(
        profile["values"],
        json!({"configuration": "heartbeat = 30\n", "extraPlugins": ["rabbitmq_mqtt"]})
    );
}
