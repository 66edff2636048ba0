//! `--retire` hands the external Service over to the new release, and names the Services that it
//! can't.

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::{RETIRE, moved, warnings};
use crate::fixtures::charts::external_chart_profile;
use crate::fixtures::cluster::{edit_object, read_file, read_object};
use crate::fixtures::network::LOAD_BALANCER_IP;
use crate::harness::objects;
use crate::harness::world::World;

const SERVICE: &str = "service.prodmq-external";
const NEW_PROFILE: &str = "work/profiles/prodmq-next.yaml";
const PURGE: [&str; 5] = ["delete", "prodmq", "--purge", "--confirm", "prodmq"];
const SWITCH: &str = "*patch service prodmq-external *";

/// The messages have moved, and the old profile has a load balancer with a fixed address.
fn exposed() -> World {
    let world = moved();
    let expose = format!("expose: {{ip: {LOAD_BALANCER_IP}, sourceRanges: [10.0.0.0/8]}}\n");
    world.profile("prodmq", &(external_chart_profile("bitnami", "") + &expose));
    world.write("balancer", LOAD_BALANCER_IP);
    world.write("nodeport", "30672");
    world.run(&["expose", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(0);
    world
}

/// The release that owns the Service, and the one that it leads to.
fn owner_and_target(world: &World) -> [Value; 2] {
    let service = read_object(world, SERVICE);
    let target = &service["spec"]["selector"]["app.kubernetes.io/instance"];
    [service["metadata"]["labels"]["mqctl/release"].clone(), target.clone()]
}

/// Runs the line of the output that starts with these words.
#[track_caller]
fn paste(world: &World, output: &str, start: &str) {
    let line = output.lines().find_map(|line| Some(&line[line.find(start)?..]));
    let line = line.unwrap_or_else(|| panic!("no `{start}` in {output}"));
    let script = format!(r#"mqctl() {{ "$0" "$@" --yes --timeout 1s; }}; {line}"#);
    world.transcribe(&[], &mut world.shell(&script, &[])).assert_exit(0);
}

#[test]
fn the_new_release_inherits_the_service() {
    let world = exposed();
    let mut expected = read_object(&world, SERVICE)["spec"].clone();
    let run = world.run(&RETIRE).assert_exit(0);
    assert_snapshot!(run.stdout, @"
    Kept volumes data-prodmq-0, data-prodmq-1, data-prodmq-2, Secret prodmq-mqctl-credentials and the profile.
    prodmq is retired. To delete its data, run mqctl delete prodmq --purge
    profiles/prodmq-next.yaml now has `expose`. Commit it if you keep it in Git.
    ");
    let section = "expose: {ip: 127.83.0.1, name: prodmq-external, ports: [amqp], sourceRanges: [10.0.0.0/8], type: LoadBalancer}";
    assert!(read_file(&world, NEW_PROFILE).contains(section));

    let spec = &read_object(&world, SERVICE)["spec"];
    expected["selector"] = spec["selector"].clone();
    assert_eq!(*spec, expected);
    assert_eq!(owner_and_target(&world), ["prodmq-next"; 2]);

    for command in ["upgrade", "expose"] {
        world.run(&[command, "prodmq-next", "--yes"]).assert_exit(0);
        assert!(!world.path("cluster/service.prodmq-next-external").exists());
    }
    let status = world.run(&["status", "prodmq-next"]).assert_exit(0);
    assert!(
        status.stdout.contains(LOAD_BALANCER_IP) && !status.stdout.contains("drift"),
        "{status}"
    );

    let purged = world.run(&PURGE).assert_exit(0);
    assert!(!purged.output().contains("prodmq-external"), "{purged}");
    assert_eq!(owner_and_target(&world), ["prodmq-next"; 2]);

    world.run(&["expose", "prodmq-next", "--remove", "--yes"]).assert_exit(0);
    assert!(!world.path(&format!("cluster/{SERVICE}")).exists());
}

#[test]
fn an_interrupted_retirement_finishes_the_handover() {
    for moment in ["kill/before", "kill/after"] {
        let world = exposed();
        world.run_killed(moment, SWITCH, &RETIRE);

        let run = world.run(&RETIRE).assert_exit(0);
        assert!(run.calls.iter().any(|call| call.fits("*get endpointslices*")), "{run}");
        assert_eq!(owner_and_target(&world), ["prodmq-next"; 2]);
        assert_eq!(read_file(&world, NEW_PROFILE).matches("name: prodmq-external").count(), 1);
    }
}

#[test]
fn the_new_release_leaves_the_service_alone_until_it_is_switched() {
    let world = exposed();
    world.run_killed("kill/before", SWITCH, &RETIRE);
    world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0);

    world.run(&["upgrade", "prodmq-next", "--yes"]).assert_exit(0);
    world.run(&["delete", "prodmq-next", "--purge", "--confirm", "prodmq-next"]).assert_exit(0);
    assert_eq!(owner_and_target(&world), ["prodmq"; 2]);
}

#[test]
fn the_old_release_only_takes_the_service_back_on_request() {
    let world = exposed();
    world.run_killed("kill/after", SWITCH, &RETIRE);

    // The first run ends the retirement, and the second one the migration.
    let [first, abandoned] =
        [(); 2].map(|()| world.run(&["abandon", "prodmq", "--yes"]).assert_exit(0));
    assert!(first.stderr.contains("now belongs to prodmq-next"), "{first}");
    assert_eq!(world.journal()["migration"], Value::Null);

    let refused = world.run(&["expose", "prodmq", "--yes"]).assert_exit(78);
    assert_snapshot!(refused.stderr, @"
    error: Service `prodmq-external` belongs to `prodmq-next`; nothing was changed
    hint: kubectl --context test --namespace rabbitmq label service/prodmq-external --overwrite mqctl/release=prodmq && mqctl expose prodmq
          # takes its address and its clients back
    hint: expose: {name: prodmq-2-external}   # in the profile, for a second Service
    see: mqctl explain OWNERSHIP
    ");
    let plan = world.run(&["plan", "prodmq"]).assert_exit(0).output();
    assert!(plan.contains("so it stays as it is") && !plan.contains("Create Service"), "{plan}");
    let status = world.run(&["status", "prodmq"]);
    assert!(status.stdout.contains("prodmq-external belongs to prodmq-next"), "{status}");
    assert_eq!(owner_and_target(&world), ["prodmq-next"; 2]);

    paste(&world, &abandoned.output(), "kubectl ");
    assert_eq!(owner_and_target(&world), ["prodmq"; 2]);
}

#[test]
fn the_old_brokers_keep_running_until_the_service_has_endpoints() {
    let world = exposed();
    let not_ready = json!({"conditions": {"ready": false}, "targetRef": {"name": "prodmq-next-0"}});
    let slices = json!({"items": [{"endpoints": [not_ready]}, {"endpoints": null}]});
    world.respond("*get endpointslices*", 0, &slices.to_string(), "");

    let run = world.run(&[&RETIRE[..], &["--timeout", "1s"]].concat()).assert_exit(75);
    assert!(run.stderr.contains("doesn't lead to a ready broker of `prodmq-next`"), "{run}");
    assert!(world.path("cluster/pod.prodmq-2").exists());

    world.forget_responses("*get endpointslices*");
    world.run(&RETIRE).assert_exit(0);
}

#[test]
fn refuses_if_the_new_brokers_lack_a_port_that_works_now() {
    let world = exposed();
    edit_object(&world, SERVICE, |service| {
        service["spec"]["ports"] = json!([
            {"name": "amqps", "port": 5671, "targetPort": 5671},
            // Neither release listens on this one.
            {"name": "mqtt", "port": 1883, "targetPort": 1883},
        ]);
    });
    edit_object(&world, "answer.prodmq-next-0", |status| {
        status["listeners"] = json!({"open": [{"port": 5672}]});
    });

    let run = world.run(&RETIRE).assert_exit(78);
    run.assert_unchanged();
    assert_snapshot!(run.stderr, @"
    error: the clients of Service `prodmq-external` couldn't use `prodmq-next`: nothing listens on port `amqps` (5671); nothing was changed
    hint: (1) open profiles/prodmq-next.yaml; (2) add this to the profile: tls: {generate: true}; (3) apply the profile:
          mqctl upgrade prodmq-next
          (4) run the same command again
    see: mqctl explain PORT-MISMATCH
    ");
}

#[test]
fn refuses_if_a_policy_only_keeps_clients_from_the_new_brokers() {
    let world = exposed();
    edit_object(&world, "pod.prodmq-next-0", |pod| {
        pod["metadata"]["labels"] = json!({"tier": "new"});
    });
    edit_object(&world, "answer.prodmq-next-0", |status| {
        status["listeners"] = json!({"open": [{"port": 5672, "protocol": "amqp"}]});
    });
    let mut policy = objects::named("NetworkPolicy", "closed");
    policy["spec"] =
        json!({"podSelector": {"matchLabels": {"tier": "new"}}, "policyTypes": ["Ingress"]});
    world.object("networkpolicy.closed", &policy);

    let run = world.run(&RETIRE).assert_exit(78);
    run.assert_unchanged();
    assert!(run.stderr.contains("a NetworkPolicy keeps them from port 5672"), "{run}");
}

#[test]
fn a_service_that_the_profile_cannot_describe_stays_out_of_it() {
    let with_own_address = exposed();
    let profile = read_file(&with_own_address, NEW_PROFILE) + "expose: {type: NodePort}\n";
    with_own_address.write(NEW_PROFILE, &profile);

    let with_other_port = exposed();
    edit_object(&with_other_port, SERVICE, |service| {
        let ports = service["spec"]["ports"].as_array_mut().unwrap();
        ports.push(json!({"name": "legacy", "port": 5000, "targetPort": 5672}));
    });

    for world in [with_own_address, with_other_port] {
        let profile = read_file(&world, NEW_PROFILE);
        let run = world.run(&RETIRE).assert_exit(0);
        assert!(run.stderr.contains("yours to change or delete"), "{run}");
        assert_eq!(read_file(&world, NEW_PROFILE), profile);

        world.run(&PURGE).assert_exit(0);
        assert_eq!(owner_and_target(&world), ["prodmq-next"; 2]);
    }
}

#[test]
fn a_service_that_the_user_has_switched_survives() {
    for (command, owner) in [(&RETIRE[..], "prodmq-next"), (&PURGE, "prodmq")] {
        let world = exposed();
        edit_object(&world, SERVICE, |service| {
            service["spec"]["selector"] = json!({"app.kubernetes.io/instance": "prodmq-next"});
        });

        world.run(command).assert_exit(0);
        assert_eq!(owner_and_target(&world), [owner, "prodmq-next"]);
    }
}

#[test]
fn names_the_services_that_will_have_no_endpoints() {
    let world = moved();
    edit_object(&world, "pod.prodmq-0", |pod| pod["metadata"]["labels"]["tier"] = "old".into());
    for (name, selector) in [
        ("prodmq-lb", json!({"tier": "old"})),
        ("both-releases", json!({"role": "bus"})),
        ("shop", json!({"app": "shop"})),
    ] {
        let mut service = objects::named("Service", name);
        let ports = json!([{"port": 15672, "targetPort": "stats"}]);
        service["spec"] = json!({"selector": selector, "ports": ports});
        world.object(&format!("service.{name}"), &service);
    }

    let plan = [&RETIRE[..], &["--dry-run"]].concat();
    let output = world.run(&plan).assert_exit(0).output();
    assert_snapshot!(output[output.find("warning: ").unwrap()..], @"
    warning: Service prodmq-lb will be left without endpoints, and prodmq-next has no port named `stats`; to point it to prodmq-next:
             kubectl --context test --namespace rabbitmq set selector service prodmq-lb app.kubernetes.io/instance=prodmq-next,app.kubernetes.io/name=rabbitmq
    ");

    world.respond("*get services --output*", 1, "", "Error from server (Forbidden): no");
    let run = world.run(&plan).assert_exit(0);
    assert!(warnings(&run).contains("could not check whether other Services"), "{run}");
}
