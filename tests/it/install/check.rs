//! `mqctl check`

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::charts::{rendered_manifest, use_external_chart};
use crate::harness::objects::named;
use crate::harness::world::{PROFILE, World};

const REVIEW: &str = "kubectl * create *SelfSubjectAccessReview*";
const DRY_RUN: &str = "kubectl * --dry-run=server *";

fn with_storage(world: World) -> World {
    let metadata = json!({"name": "standard", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}});
    world.object("storageclass.standard", &json!({"kind": "StorageClass", "metadata": metadata}));
    world
}

#[test]
fn passes_without_a_profile_and_changes_nothing() {
    let world = with_storage(World::new());
    world.remove("work/profiles/prodmq.yaml");
    let run = world.run(&["check", "-n", "shop"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl check -n shop   [exit 0]
    test / shop / default settings
    tools         passed    helm 3.19, kubectl 1.34, Kubernetes 1.34
    namespace     passed    `shop` will be created
    permissions   passed    you have all 25 permissions needed to install
    storage       passed    StorageClass `standard` exists
    admission     passed    all objects passed a dry run in namespace `default`
    references    passed    everything the pods refer to is available

    All checks passed.
    Next: mqctl --namespace shop init
    ");
}

#[test]
fn fails_if_a_binding_namespace_is_missing() {
    let world = with_storage(World::new());
    let users = "users:
- name: orders
  password: {generate: true}
  binding: {namespace: shop, name: orders-mq}
  permissions: [{vhost: shop, read: '.*'}]
";
    world.profile("prodmq", &format!("{PROFILE}{users}"));
    let run = world.run(&["check", "prodmq"]).assert_exit(1);
    run.assert_unchanged();
    assert!(run.stdout.contains("create namespace shop"), "{run}");

    world.object("namespace.shop", &named("Namespace", "shop"));
    world.run(&["check", "prodmq"]).assert_exit(0);
}

#[test]
fn reports_all_failed_checks_at_once() {
    let world = World::new();
    world.object("namespace.rabbitmq", &named("Namespace", "rabbitmq"));
    let attributes = json!({"verb": "create", "resource": "statefulsets"});
    let review = json!({"spec": {"resourceAttributes": attributes}, "status": {"allowed": false}});
    world.respond(REVIEW, 0, &review.to_string(), "");
    world.respond(
        DRY_RUN,
        1,
        "",
        "pods \"prodmq-0\" is forbidden: failed quota: team: must specify limits.cpu\n",
    );
    let run = world.run(&["check", "prodmq"]).assert_exit(1);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r#"
    $ mqctl check prodmq   [exit 1]
    test / rabbitmq / prodmq
    tools         passed    helm 3.19, kubectl 1.34, Kubernetes 1.34
    namespace     passed    `rabbitmq` exists
    permissions   failed    missing permissions in namespace `rabbitmq`: create statefulsets
      hint: kubectl --context test --namespace rabbitmq auth can-i --list
      hint: mqctl explain RIGHTS
    storage       failed    `storage.class`: the cluster has no default StorageClass; available: standard
      hint: storage: {class: NAME}   # in the profile
    admission     failed    the API server rejected an object: pods "prodmq-0" is forbidden: failed quota: team: must specify limits.cpu
      hint: change `values.resources` in the profile, or ask an administrator; then run the same command again
      hint: mqctl explain ADMISSION
    references    passed    everything the pods refer to is available

    Fix before you install: permissions, storage, admission
    "#);
}

#[test]
fn a_check_without_an_answer_does_not_pass() {
    for (pattern, code, stderr, name) in [
        ("kubectl *", 1, "Unable to connect to the server: EOF", "tools"),
        ("kubectl * version *", 0, "", "tools"),
        (REVIEW, 0, "", "permissions"),
        (DRY_RUN, 1, "failed calling webhook", "admission"),
    ] {
        let world = with_storage(World::new());
        world.respond(pattern, code, "", stderr);
        let run = world.run(&["check"]).assert_exit(69);
        assert!(
            run.stdout.lines().last().unwrap().starts_with(&format!("Could not check: {name}")),
            "{run}"
        );
    }
}

#[test]
fn fails_without_helm() {
    let world = World::new();
    world.remove("bin/helm");
    let page = world.run(&["check", "-o", "json"]).assert_exit(1).json();
    assert_eq!(page["verdict"], "failed");
    assert_eq!(page["checks"][0]["message"], "`helm` is not on PATH");
    assert_eq!(page["checks"][1]["status"], "unknown");
}

#[test]
fn leaves_admission_of_an_installed_release_to_plan() {
    let run = with_storage(World::installed()).run(&["check", "prodmq"]).assert_exit(0);
    assert!(
        run.stdout.contains("skipped") && run.stdout.ends_with("Next: mqctl plan prodmq\n"),
        "{run}"
    );
}

#[test]
fn accepts_a_helm_version_with_two_build_suffixes() {
    let world = with_storage(World::new());
    world.respond("helm version*", 0, "v4.2.0+conda-forge+g3e5ed4b\n", "");
    assert!(world.run(&["check"]).assert_exit(0).stdout.contains("helm 4.2,"));
}

#[test]
fn lists_what_production_needs_until_the_fixes_are_in_the_profile() {
    let world = with_storage(World::new());
    let render = |memory: &str| {
        world.write("cluster/template", &rendered_manifest("builtin").replace("1Gi", memory));
    };

    render("1Gi");
    world.profile("prodmq", &format!("{PROFILE}replicas: 1\n"));
    let run = world.run(&["check", "prodmq"]).assert_exit(0);
    assert_snapshot!(run.output(), @"
    $ mqctl check prodmq   [exit 0]
    test / rabbitmq / prodmq
    tools         passed    helm 3.19, kubectl 1.34, Kubernetes 1.34
    namespace     passed    `rabbitmq` will be created
    permissions   passed    you have all 25 permissions needed to install
    storage       passed    StorageClass `standard` exists
    admission     passed    all objects passed a dry run in namespace `default`
    references    passed    everything the pods refer to is available

    Before you use this profile in production:
      - with a single broker, every restart is an outage
        fix: replicas: 3
      - queues aren't replicated unless their clients ask for a quorum queue
        fix: defaultQueueType: quorum
      - each broker has 1Gi of memory, but RabbitMQ recommends at least 4Gi
        fix: resources: {limits: {memory: 4Gi}}
      - clients send their passwords and messages without TLS
        fix: tls: {generate: true}
      - no backup repository is configured
        fix: backup: {repository: ../backups}
      - a script can delete the data without asking anyone
        fix: protected: true
      - commands act on whichever kube context happens to be current
        fix: context: test
      - the RabbitMQ version isn't pinned, so a new installation may get another one
        fix: version: 4.3.8

    All checks passed, with 8 items to address before production.
    Next: mqctl install prodmq
    ");

    let fixes = run.stdout.lines().filter_map(|line| line.trim().strip_prefix("fix: "));
    world.profile("prodmq", &format!("{PROFILE}{}\n", fixes.collect::<Vec<_>>().join("\n")));
    render("4Gi");
    let report = world.run(&["check", "prodmq", "-o", "json"]).assert_exit(0).json();
    assert_eq!(report["productionGaps"], json!([]));
}

#[test]
fn says_how_to_pass_the_memory_limit_to_an_external_chart() {
    const SETTING: &str = "total_memory_available_override_value";
    let world = with_storage(World::new());
    use_external_chart(&world, "stable", "");
    let brokers = rendered_manifest("builtin").replace(SETTING, "# unset");
    let fix = format!("{SETTING} = 858993456");
    let too_high = format!("{SETTING} = 4GiB");

    for (line, is_listed) in [("", true), (too_high.as_str(), true), (fix.as_str(), false)] {
        let data = json!({"rabbitmq.conf": line});
        let config = json!({"kind": "ConfigMap", "metadata": {"name": "extra"}, "data": data});
        world.write("cluster/template", &format!("{brokers}\n---\n{config}\n"));

        let gaps =
            world.run(&["check", "prodmq", "-o", "json"]).json()["productionGaps"].to_string();
        assert_eq!(gaps.contains(&fix), is_listed, "{gaps}");
    }
}

#[test]
fn does_not_report_missing_tls_for_a_chart_that_was_not_rendered() {
    let world = with_storage(World::new());
    use_external_chart(&world, "stable", "");
    world.write("cluster/template", "# nothing\n");

    let gaps = world.run(&["check", "prodmq", "-o", "json"]).json()["productionGaps"].to_string();

    assert!(gaps.contains("protected: true") && !gaps.contains("without TLS"), "{gaps}");
}

#[test]
fn a_check_that_needs_cluster_wide_permissions_neither_passes_nor_fails() {
    let world = with_storage(World::new());
    world.respond("kubectl * get storageclasses *", 1, "", "storageclasses is forbidden");
    let run = world.run(&["check"]).assert_exit(0);
    assert!(
        run.stdout.contains("forbidden") && run.stdout.contains("that you're allowed to run"),
        "{run}"
    );
}
