//! No load balancer is open to every network unless someone says so.

use serde_json::{Value, json};

use crate::expose::{EXPOSE, live};
use crate::fixtures::assertions::assert_refusal;
use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::{edit_object, read_file};
use crate::fixtures::commands::UPGRADE;
use crate::fixtures::network::{LOAD_BALANCER_IP, with_expose};
use crate::fixtures::releases::{DEPLOYED_MANIFEST, with_next_manifest};
use crate::fixtures::terminal::Dialog;
use crate::harness::objects;
use crate::harness::world::{PROFILE, World};

const PRIVATE: [&str; 3] = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"];
const QUICKLY: [&str; 3] = ["--yes", "--timeout", "1s"];

fn with_balancer(world: World) -> World {
    world.write("balancer", LOAD_BALANCER_IP);
    world
}

fn ranges(world: &World) -> Value {
    live(world)["spec"]["loadBalancerSourceRanges"].take()
}

#[test]
fn expose_refuses_and_offers_two_answers() {
    let world = with_balancer(World::installed());
    let refused = world.run(&["expose", "prodmq", "--annotation", "a=b", "--yes"]);
    assert!(assert_refusal(&refused, 64).contains("needs source ranges"), "{refused}");

    for (words, expected) in [("10.0.0.0/8", json!(PRIVATE)), (" 0.0.0.0/0", json!(["0.0.0.0/0"]))]
    {
        let world = world.copy();
        let hint = shell_words::split(refused.hint_with(words)).unwrap();
        let args: Vec<&str> = hint[1..].iter().map(String::as_str).chain(QUICKLY).collect();
        world.run(&args).assert_exit(0);
        assert_eq!(ranges(&world), expected);
        assert_eq!(live(&world)["metadata"]["annotations"]["a"], "b");
    }
}

#[test]
fn only_a_private_address_needs_no_ranges() {
    let world = World::installed();
    for (ip, code) in [("192.168.1.39", 0), ("fd00::9", 0), ("203.0.113.7", 64)] {
        world.run(&["expose", "prodmq", "--ip", ip, "--dry-run"]).assert_exit(code);
    }

    let world = with_balancer(world);
    world
        .run(&[&["expose", "prodmq", "--ip", LOAD_BALANCER_IP], &QUICKLY[..]].concat())
        .assert_exit(0);
    world.run(&["expose", "prodmq", "--ip", "203.0.113.7", "--dry-run"]).assert_exit(64);
}

#[test]
fn a_service_that_is_already_open_works_as_before() {
    let world = with_balancer(World::installed());
    world.run(&EXPOSE).assert_exit(0);
    edit_object(&world, "service.prodmq-external", |it| {
        it["spec"]["loadBalancerSourceRanges"] = json!([]);
    });

    world.run(&["expose", "prodmq", "--port", "amqp,management", "--dry-run"]).assert_exit(0);
    with_expose(world, "{}").run(&["plan", "prodmq"]).assert_exit(0);
}

#[test]
fn asks_in_a_terminal() {
    let world = with_balancer(World::installed());
    let mut dialog = Dialog::begin(&world, &["expose", "prodmq", "--timeout", "1s"]);
    dialog.answer("other networks", "\r");
    dialog.answer("Continue?", "y\r");
    assert_eq!(dialog.end().1, 0);
    assert_eq!(ranges(&world), json!(PRIVATE));
}

#[test]
fn install_saves_the_answer_in_the_profile() {
    let world = with_expose(with_balancer(World::with_secrets()), "{}");
    let mut dialog = Dialog::begin(&world, &["install", "prodmq", "--timeout", "1s"]);
    dialog.answer("other networks", "\r");
    dialog.answer("Continue?", "y\r");
    dialog.hear("Install the Helm release");
    dialog.answer("Continue?", "y\r");
    let (output, code) = dialog.end();

    assert_eq!((code, ranges(&world)), (0, json!(PRIVATE)), "{output}");
    assert!(read_file(&world, "work/profiles/prodmq.yaml").contains("172.16.0.0/12"));
}

#[test]
fn a_profile_has_to_name_its_networks_and_with_tls_its_ports() {
    let world = with_balancer(World::with_secrets());
    let mut expose = "expose: {}".to_owned();
    for problem in ["which ports", "needs source ranges"] {
        world.profile("prodmq", &format!("{PROFILE}tls: {{generate: true}}\n{expose}\n"));
        let refused = world.run(&["install", "prodmq", "--yes"]);
        assert!(assert_refusal(&refused, 65).contains(problem), "{refused}");
        world.run(&["export", "prodmq", "manifests"]).assert_exit(65);

        let addition =
            refused.hint().strip_prefix("expose: {").unwrap().split("  #").next().unwrap();
        let addition = addition.trim_end();
        expose = format!("{}, {addition}", &expose[..expose.len() - 1]).replace("{, ", "{");
    }

    world.profile("prodmq", &format!("{PROFILE}tls: {{generate: true}}\n{expose}\n"));
    let plan = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(plan.stdout.contains("LoadBalancer, amqps, from 10.0.0.0/8"), "{plan}");
}

#[test]
fn a_charts_new_load_balancer_needs_ranges_too() {
    let service = |more: &str| {
        let metadata = "kind: Service\nmetadata: {name: prodmq-stream-0}";
        format!("{DEPLOYED_MANIFEST}---\n{metadata}\nspec: {{type: LoadBalancer{more}}}\n")
    };
    let refused = with_next_manifest(&service("")).run(&UPGRADE);
    assert_refusal(&refused, 65);
    assert!(refused.hint().starts_with("values: {stream: {sourceRanges: [10.0.0.0/8"), "{refused}");

    for more in [", loadBalancerSourceRanges: [0.0.0.0/0]", ", loadBalancerIP: 192.168.1.39"] {
        with_next_manifest(&service(more)).run(&["plan", "prodmq"]).assert_exit(0);
    }
}

#[test]
fn a_missing_answer_does_not_block_a_repair() {
    let world = with_expose(World::installed(), "{}");
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::without_image()));
    let plan = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert!(
        plan.stdout.contains("leaving it as it is") && !plan.stdout.contains("Create Service"),
        "{plan}"
    );
}

#[test]
fn doctor_reports_plaintext_that_is_open_to_every_network() {
    let internal = "networking.gke.io/load-balancer-type=Internal";
    for (flags, is_reported) in [
        (&["--source-range", "0.0.0.0/0"][..], true),
        (&["--source-range", "10.0.0.0/8"], false),
        (&["--ip", LOAD_BALANCER_IP], false),
        (&["--source-range", "0.0.0.0/0", "--annotation", internal], false),
        (&["--source-range", "0.0.0.0/0", "--annotation", "dns/internal-hostname=mq"], true),
    ] {
        let world = with_doctor_probes(with_balancer(World::installed()));
        let labels =
            json!({"app.kubernetes.io/instance": "prodmq", "app.kubernetes.io/name": "rabbitmq"});
        edit_object(&world, "pod.prodmq-0", |pod| pod["metadata"]["labels"] = labels);
        world.run(&[&["expose", "prodmq"], flags, &QUICKLY].concat()).assert_exit(0);

        let report = world.run(&["doctor", "prodmq"]).stdout;
        assert_eq!(report.contains("OPEN-PLAINTEXT"), is_reported, "{flags:?}: {report}");
        if let Some((_, fix)) = report.split_once("mqctl expose").filter(|_| is_reported) {
            let fix = fix.lines().next().unwrap().replace("NETWORK", "10.0.0.0/8");
            let args: Vec<&str> =
                ["expose"].into_iter().chain(fix.split_whitespace()).chain(QUICKLY).collect();
            world.run(&args).assert_exit(0);
            assert!(!world.run(&["doctor", "prodmq"]).stdout.contains("OPEN-PLAINTEXT"));
        }
    }
}
