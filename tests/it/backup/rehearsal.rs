//! A restore into another namespace, and the commands that follow it, leave production alone.

use std::fs;

use serde_json::{Value, json};

use super::RESTORE;
use crate::fixtures::backups::{BACKUP_ID, with_sound_archives};
use crate::fixtures::cluster::edit_object;
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const PRODUCTION: &str = "
plugins: [rabbitmq_shovel, rabbitmq_queue_federation, rabbitmq_exchange_federation, rabbitmq_stream]
expose: {ip: 192.0.2.1}
backup: {repository: 's3:example.com/b', schedule: '0 2 * * *', secret: restic, image: 'mqctl:1'}
users:
- {name: orders, password: {generate: true}, binding: {namespace: shop, name: orders-mq}, permissions: []}
values:
  ingress: {enabled: true, host: mq.example.com}
  service: {type: LoadBalancer, annotations: {external-dns.alpha.kubernetes.io/hostname: dns.example.com}}
  stream: {brokers: [{host: s0.example.com}, {host: s1.example.com}, {host: s2.example.com}]}
";
const TEMPLATE: &str = "kind: StatefulSet\nspec: {podManagementPolicy: Parallel}\n";

fn with_production_binding(world: World) -> World {
    let mut secret = objects::named("Secret", "orders-mq");
    secret["metadata"]["annotations"] = json!({"mqctl/binding-of": "rabbitmq/prodmq"});
    world.object("secret.orders-mq", &secret);
    world.profile("prodmq", &format!("{PROFILE}{PRODUCTION}"));
    world
}

/// An empty namespace, and a backup of production, which has a shovel.
fn before_rehearsal() -> World {
    let world = with_production_binding(World::new());
    world.write("cluster/template", TEMPLATE);
    world.allow_unforeseen_calls();

    fs::create_dir_all(world.path(&format!("work/backups/rabbitmq/prodmq/{BACKUP_ID}"))).unwrap();
    for (path, mut bytes) in with_sound_archives().files_below("work/backups") {
        if path.ends_with("/manifest.json") {
            let mut manifest: Value = serde_json::from_slice(&bytes).unwrap();
            manifest["profile"] = format!("{PROFILE}{PRODUCTION}").into();
            manifest["copies"][0]["links"] = json!([{"plugin": "shovel", "name": "from-eu"}]);
            bytes = manifest.to_string().into();
        }
        fs::write(world.path(&path), bytes).unwrap();
    }
    world
}

fn rehearse(world: &World, flags: &[&str]) -> Transcript {
    world.run(&[&RESTORE[..], &["--repository=backups", "-n", "copy"], flags].concat())
}

#[track_caller]
fn assert_isolated(run: &Transcript) {
    for call in run.changes() {
        let text = format!("{} {}", call.args.join(" "), call.stdin);
        for words in ["orders-mq", "CronJob", "192.0.2.1", "LoadBalancer", "_shovel", "_federation"]
        {
            assert!(!text.contains(words), "{words}: {text}");
        }
        if call.verb() == "upgrade" {
            assert_eq!(call.input()["ingress"]["enabled"], false);
            assert!(
                !text.contains("dns.example.com") && !text.contains("s0.example.com"),
                "{text}"
            );
        }
    }
}

#[test]
fn a_rehearsal_leaves_production_alone_with_either_profile() {
    for has_profile in [true, false] {
        let world = before_rehearsal();
        if !has_profile {
            fs::remove_dir_all(world.path("work/profiles")).unwrap();
        }

        let plan = rehearse(&world, &["--dry-run"]).assert_exit(0).stdout;
        assert!(plan.contains("a rehearsal of the release in `rabbitmq`"), "{plan}");
        for words in ["Secret shop/orders-mq", "CronJob", "prodmq-external", "links will start"] {
            assert!(!plan.contains(words), "{words}\n{plan}");
        }

        // The stand-in can't fill the volumes, so the second run resumes the first.
        for _ in 0..2 {
            let run = rehearse(&world, &["--timeout=1s"]);
            assert!(run.changing_verbs().contains(&"upgrade"), "{run}");
            assert_isolated(&run);
        }
    }
}

#[test]
fn later_commands_keep_the_rehearsal_isolated_until_it_is_promoted() {
    let world = with_production_binding(World::installed());
    let mark = |value: Value| {
        edit_object(&world, "secret.prodmq-mqctl-credentials", |secret| {
            secret["metadata"]["annotations"]["mqctl/rehearsal-of"] = value.clone();
        });
    };
    let run =
        |args: &[&str]| world.run(&[args, &["prodmq", "-n", "copy", "--confirm=prodmq"]].concat());

    mark("rabbitmq".into());
    for command in [&["upgrade"][..], &["install"], &["delete"], &["install"]] {
        let run = run(command).assert_exit(0);
        if command != ["delete"] {
            assert_isolated(&run);
        }
    }
    let status = run(&["status"]);
    assert!(!status.stdout.contains("drift"), "{status}");
    let expose = run(&["expose", "--source-range=10.0.0.0/8", "--dry-run"]).assert_exit(0);
    assert!(!expose.stdout.contains("192.0.2.1"), "{expose}");

    // Even then, no hint suggests taking the binding from production.
    mark("".into());
    let refusal = run(&["upgrade"]).assert_exit(78);
    assert!(refusal.stderr.contains("belongs to release `rabbitmq/prodmq`"), "{refusal}");
    assert!(!refusal.stderr.contains("annotate"), "{refusal}");
}

#[test]
fn refuses_a_rehearsal_that_it_cannot_isolate() {
    let world = before_rehearsal();
    let refusal = rehearse(&world, &["--start-links"]).assert_exit(64);
    refusal.assert_unchanged();

    let service = "kind: Service\nmetadata: {name: own}\nspec: {ports: [{nodePort: 30672}]}\n";
    for plugins in [
        "kind: ConfigMap\ndata: {enabled_plugins: '[rabbitmq_shovel_management].'}",
        "kind: Secret\ndata: {enabled_plugins: W3JhYmJpdG1xX3Nob3ZlbF0u}",
        "kind: ConfigMap\ndata: {init.sh: rabbitmq-plugins enable rabbitmq_shovel}",
    ] {
        world.write("cluster/template", &format!("{TEMPLATE}---\n{service}---\n{plugins}\n"));
        let refusal = rehearse(&world, &[]).assert_exit(78);
        refusal.assert_unchanged();
        assert!(refusal.stderr.contains("Service/own, shovel `from-eu`"), "{refusal}");
    }
}

#[test]
fn an_alert_or_a_comment_does_not_enable_a_plugin() {
    let world = before_rehearsal();
    let alerts = "kind: PrometheusRule\nspec: {expr: rabbitmq_shovel_dynamic} # rabbitmq_shovel";
    let plugins = "kind: ConfigMap\ndata: {enabled_plugins: '[]. % rabbitmq_shovel'}";
    world.write("cluster/template", &format!("{TEMPLATE}---\n{alerts}\n---\n{plugins}\n"));

    rehearse(&world, &["--dry-run"]).assert_exit(0);
}

#[test]
fn an_existing_release_does_not_become_a_rehearsal() {
    let plan = rehearse(&with_sound_archives(), &[BACKUP_ID, "--dry-run"]).assert_exit(0).stdout;
    assert!(!plan.contains("rehearsal"), "{plan}");
}

#[test]
fn the_leftovers_of_a_deleted_release_do_not_turn_the_isolation_off() {
    let world = with_sound_archives();
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);

    let refusal = rehearse(&world, &[BACKUP_ID]).assert_exit(78);
    refusal.assert_unchanged();

    let purge: Vec<&str> = refusal.hint_with("--purge").split(' ').skip(1).collect();
    world.run(&[&purge[..], &["--confirm", "prodmq"]].concat()).assert_exit(0);

    let plan = rehearse(&world, &[BACKUP_ID, "--dry-run"]).assert_exit(0).stdout;
    assert!(plan.contains("a rehearsal of the release in `rabbitmq`"), "{plan}");
}
