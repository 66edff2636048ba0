//! What a plan says about the cluster's readiness for a release, and the profile's for production.

use insta::assert_snapshot;
use serde_json::json;

use crate::fixtures::charts::{rendered_manifest, use_external_chart};
use crate::harness::objects::named;
use crate::harness::world::{PROFILE, World};

const REVIEW: &str = "kubectl * create *SelfSubjectAccessReview*";
const PLAN: [&str; 2] = ["plan", "prodmq"];
const CHECKLIST: [&str; 4] = ["plan", "prodmq", "--offline", "-v"];

fn production_gaps(world: &World) -> String {
    let run = world.run(&[&CHECKLIST[..], &["-o", "json"]].concat()).assert_exit(0);
    run.json()["productionGaps"].to_string()
}

#[test]
fn fails_if_a_binding_namespace_is_missing() {
    let world = World::new();
    let users = "users:
- name: orders
  password: {generate: true}
  binding: {namespace: shop, name: orders-mq}
  permissions: [{vhost: shop, read: '.*'}]
";
    world.profile("prodmq", &format!("{PROFILE}{users}"));
    let run = world.run(&PLAN).assert_exit(78);
    assert!(run.stderr.contains("create namespace shop"), "{run}");

    world.object("namespace.shop", &named("Namespace", "shop"));
    world.run(&PLAN).assert_exit(0);
}

#[test]
fn lists_all_missing_permissions() {
    let world = World::new();
    let denied = [("create", "statefulsets"), ("create", "services"), ("update", "leases")];
    let reviews = denied.map(|(verb, resource)| {
        let attributes = json!({"verb": verb, "resource": resource});
        json!({"spec": {"resourceAttributes": attributes}, "status": {"allowed": false}})
            .to_string()
    });
    world.respond(REVIEW, 0, &reviews.join("\n"), "");

    let run = world.run(&PLAN).assert_exit(77);
    for (verb, resource) in denied {
        assert!(run.stderr.contains(&format!("{verb} {resource}")), "{run}");
    }
}

#[test]
fn only_warns_if_the_namespace_cannot_be_created() {
    let world = World::new();
    let attributes = json!({"verb": "create", "resource": "namespaces"});
    let review = json!({"spec": {"resourceAttributes": attributes}, "status": {"allowed": false}});
    world.respond(REVIEW, 0, &review.to_string(), "");

    let run = world.run(&PLAN).assert_exit(0);
    assert!(run.output().contains("you aren't allowed to create it"), "{run}");
}

#[test]
fn only_warns_without_a_default_storage_class() {
    const WARNING: &str = "the cluster has no default StorageClass; available: standard";
    let world = World::new();
    world.object("storageclass.standard", &named("StorageClass", "standard"));

    for command in [&PLAN[..], &["install", "prodmq", "--yes"]] {
        let run = world.run(command).assert_exit(0);
        assert!(run.output().contains(WARNING), "{run}");
    }

    // Once the volumes exist, it no longer matters.
    let run = world.run(&PLAN).assert_exit(0);
    assert!(!run.output().contains(WARNING), "{run}");
}

#[test]
fn only_warns_about_an_old_kubectl() {
    for world in [World::new(), World::installed()] {
        let versions = json!({"clientVersion": {"gitVersion": "v1.21.0"}});
        world.respond("kubectl * version *", 0, &versions.to_string(), "");

        let run = world.run(&PLAN).assert_exit(0);
        assert!(run.output().contains("`kubectl` is v1.21.0; mqctl needs 1.22"), "{run}");
    }
}

#[test]
fn does_not_warn_about_what_it_cannot_judge() {
    let world = World::new();
    world.respond("kubectl * get storageclasses *", 1, "", "storageclasses is forbidden");
    world.respond("helm version*", 0, "v4.2.0+conda-forge+g3e5ed4b\n", "");

    let run = world.run(&PLAN).assert_exit(0);
    assert!(!run.output().contains("warning:"), "{run}");
}

#[test]
fn rejects_flags_that_would_be_ignored() {
    for flags in [&["--no-sources"][..], &["--offline", "--detailed-exitcode"]] {
        World::new().run(&[&PLAN[..], flags].concat()).assert_exit(64);
    }
}

#[test]
fn lists_what_production_needs_until_the_fixes_are_in_the_profile() {
    let world = World::new();
    let render = |memory: &str| {
        world.write("cluster/template", &rendered_manifest("builtin").replace("1Gi", memory));
    };

    render("1Gi");
    world.profile("prodmq", &format!("{PROFILE}replicas: 1\n"));
    let run = world.run(&CHECKLIST).assert_exit(0);
    assert!(run.calls.iter().all(|call| !call.fits("kubectl *")), "{run}");
    assert_snapshot!(run.stdout, @"
    profiles/prodmq.yaml           ok
    profiles/prodmq.secrets.yaml   no secrets yet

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
        fix: context: NAME
      - the RabbitMQ version isn't pinned, so a new installation may get another one; if the release is installed, pin the version that it runs
        fix: version: 4.3.8
    ");

    let fixes = run.stdout.lines().filter_map(|line| line.trim().strip_prefix("fix: "));
    world.profile("prodmq", &format!("{PROFILE}{}\n", fixes.collect::<Vec<_>>().join("\n")));
    render("4Gi");
    assert_eq!(production_gaps(&world), "[]");
}

#[test]
fn says_how_to_pass_the_memory_limit_to_an_external_chart() {
    const SETTING: &str = "total_memory_available_override_value";
    let world = World::new();
    use_external_chart(&world, "stable", "");
    let brokers = rendered_manifest("builtin").replace(SETTING, "# unset");
    let fix = format!("{SETTING} = 858993456");
    let too_high = format!("{SETTING} = 4GiB");

    for (line, is_listed) in [("", true), (too_high.as_str(), true), (fix.as_str(), false)] {
        let data = json!({"rabbitmq.conf": line});
        let config = json!({"kind": "ConfigMap", "metadata": {"name": "extra"}, "data": data});
        world.write("cluster/template", &format!("{brokers}\n---\n{config}\n"));

        let gaps = production_gaps(&world);
        assert_eq!(gaps.contains(&fix), is_listed, "{gaps}");
    }
}

#[test]
fn does_not_report_missing_tls_for_a_chart_that_was_not_rendered() {
    let world = World::new();
    use_external_chart(&world, "stable", "");
    world.write("cluster/template", "# nothing\n");

    let gaps = production_gaps(&world);

    assert!(gaps.contains("protected: true") && !gaps.contains("without TLS"), "{gaps}");
}
