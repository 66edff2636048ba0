//! An exposed release: status, install, delete, purge, a killed run, and all errors.

use insta::assert_snapshot;
use serde_json::json;

use crate::expose::{BALANCER, live, with_profile};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects;
use crate::harness::world::World;

#[test]
fn removes_the_service_without_a_release() {
    let world = World::installed();
    world.write("balancer", BALANCER);
    world.run(&["expose", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(0);
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    let run = world.run(&["expose", "prodmq", "--remove", "--yes"]).assert_exit(0);
    assert_snapshot!(abbreviate(&run), @r"
    $ mqctl expose prodmq --remove --yes   [exit 0]
    stdout | no longer exposed. To expose it again: mqctl expose prodmq
    stderr | test/rabbitmq/prodmq: expose: 1 to change, 0 to destroy
    stderr |    0.0s Service prodmq-external deleted
    1. reads helm list --filter '^prodmq$' --output json (in any state) HELM_TARGET
    2. reads kubectl TARGET create '--validate=false' --filename - --output json
      < (10 access reviews)
    3. reads kubectl TARGET get --ignore-not-found --output json (the objects of the release)
    4. CHANGES kubectl TARGET create '--validate=false' --filename - --output json
      < (the Lease)
    5. CHANGES kubectl TARGET delete --ignore-not-found '--wait=true' --timeout 2m service/prodmq-external
    6. CHANGES kubectl TARGET delete --raw /apis/coordination.k8s.io/v1/namespaces/rabbitmq/leases/prodmq-mqctl --filename -
      < (only if the Lease is unchanged)
    ");
    let again = world.run(&["expose", "prodmq", "--remove"]).assert_exit(0);
    again.assert_unchanged();
    assert_snapshot!(again.output(), @"
    $ mqctl expose prodmq --remove   [exit 0]
    test / rabbitmq / prodmq     nothing to remove: the release is not exposed
    ");
}

#[test]
fn status_shows_the_external_address() {
    let line = |world: &World| {
        let run = world.run(&["status", "prodmq"]);
        run.stdout.lines().find(|line| line.contains("exposed")).unwrap_or_default().to_owned()
    };
    let world = World::installed();
    assert_eq!(line(&world), "");
    world
        .run(&["expose", "prodmq", "--source-range", "10.0.0.0/8", "--yes", "--timeout", "1s"])
        .assert_exit(75);
    assert_eq!(line(&world), "  exposed       LoadBalancer, no address yet  (10.0.0.0/8)");
    let mut service = live(&world);
    service["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.168.1.39"}]}});
    world.object("service.prodmq-external", &service);
    assert_eq!(line(&world), "  exposed       LoadBalancer 192.168.1.39:5672  (10.0.0.0/8)");
    let exposed = &world.run(&["status", "prodmq", "-o", "json"]).assert_exit(0).json()["exposed"];
    assert_eq!(exposed["connections"], json!(["amqp://user@192.168.1.39:5672"]));
    let world = with_profile(World::installed(), "{}");
    assert_eq!(line(&world), "  exposed       not yet: mqctl expose prodmq");
}

#[test]
fn install_creates_the_service_of_the_profile() {
    let world = with_profile(World::with_secrets(), "{sourceRanges: [10.0.0.0/8]}");
    world.write("balancer", BALANCER);
    let run = world.run(&["install", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["create", "upgrade", "apply", "annotate"]);
    assert_snapshot!(abbreviate(&run.output()), @"
    $ mqctl install prodmq --yes --timeout 1s   [exit 0]
    external address: amqp://user@127.83.0.1:5672
    prodmq is ready.   mqctl status prodmq
      inside the cluster   amqp://user@prodmq.rabbitmq.svc:5672
      from this computer   mqctl connect prodmq
      from outside         the address above
      password             mqctl credentials show prodmq --reveal
    test/rabbitmq/prodmq: install: 3 to change, 0 to destroy
    warning: `expose.ports`: passwords and messages are sent unencrypted through amqp
       0.0s Secret prodmq-mqctl-credentials written
       0.0s helm release installed
       0.0s Service prodmq-external written
       0.0s (3 brokers become ready)
       0.0s one cluster, no alarm, logged in as user
    warning: cannot connect to 127.83.0.1:5672 from 127.0.0.1: connection refused; test it from a client's network
       0.0s external address is ready
       0.0s the release matches the profile
    ");
    world.run(&["install", "prodmq"]).assert_exit(0).assert_unchanged();
    world.run(&["expose", "prodmq"]).assert_exit(0).assert_unchanged();
    let mut service = live(&world);
    service["spec"]["publishNotReadyAddresses"] = json!(true);
    world.object("service.prodmq-external", &service);
    let run = world.run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(2);
    assert_snapshot!(run.output(), @"
    $ mqctl plan prodmq --detailed-exitcode   [exit 2]
    test / rabbitmq / prodmq     builtin 1.1.0 · RabbitMQ 4.3.6-management · 3 brokers · 8Gi default class

      1  changes   Service prodmq-external  endpoints of ready brokers instead of all brokers
      2  waits     external address         up to 2m, then tests a connection
      3  reads     compare with profile     version, settings, plugins, volume size and address

    warning: `expose.ports`: passwords and messages are sent unencrypted through amqp
    ");
}

#[test]
fn delete_keeps_the_service_and_purge_removes_it() {
    let world = World::installed();
    world.write("balancer", BALANCER);
    world.run(&["expose", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(0);
    let before = live(&world);
    let run = world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    assert_snapshot!(run.stdout, @"
    kept: volumes data-prodmq-0, data-prodmq-1, data-prodmq-2, Secret prodmq-mqctl-credentials, Service prodmq-external, profile
    restore with all messages: mqctl install prodmq     delete all data: mqctl delete prodmq --purge
    ");
    assert_eq!(live(&world), before);
    assert_snapshot!(world.run(&["status", "prodmq"]).assert_exit(1).output(), @r"
    $ mqctl status prodmq   [exit 1]
    test / rabbitmq / prodmq     unhealthy: not installed     builtin 1.1.0 · RabbitMQ 4.3.6-management · no release
      kept volumes: data-prodmq-0, data-prodmq-1, data-prodmq-2
      kept Secret: prodmq-mqctl-credentials
      kept Service: prodmq-external
      install it: mqctl install prodmq
    ");
    let run = world.run(&["delete", "prodmq", "--purge", "--dry-run"]).assert_exit(0);
    assert_snapshot!(run.output(), @r"
    $ mqctl delete prodmq --purge --dry-run   [exit 0]
    test / rabbitmq / prodmq     delete release, volumes, Secret, Service prodmq-external

      1  DESTROYS  3 volumes (24Gi)                 with all messages, queues, users and definitions
      2  changes   Service prodmq-external          deleted with its address; external clients lose their access
      3  DESTROYS  Secret prodmq-mqctl-credentials  with the Erlang cookie and the password

    stays         the namespace, the history, the profile with its files
    warning: no broker can export the definitions first; ~/home/.local/state/mqctl/prodmq contains no backup
    ");
    world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    assert!(!world.path("cluster/service.prodmq-external").exists());
}

#[test]
fn resumes_after_a_kill_at_any_change() {
    let expose = ["expose", "prodmq", "--yes", "--timeout", "1s"];
    let remove = ["expose", "prodmq", "--remove", "--yes"];
    let closed = || {
        let world = World::installed();
        world.write("balancer", BALANCER);
        world
    };
    let exposed = || {
        let world = closed();
        world.run(&expose).assert_exit(0);
        world
    };

    World::after_each_kill(closed, &expose, |world| world.assert_completes(&expose));
    World::after_each_kill(exposed, &remove, |world| world.assert_completes(&remove));
}

#[test]
fn rejected_requests_change_nothing() {
    let foreign = objects::named("Service", "prodmq-external");
    let world = World::installed();
    world.object("service.prodmq-external", &foreign);
    let run = world.run(&["expose", "prodmq", "--yes"]).assert_exit(78);
    run.assert_unchanged();
    let refusal = "`service/prodmq-external` already exists, and mqctl didn't create it";
    assert!(run.stderr.contains(refusal), "{run}");
    world.run(&["expose", "prodmq", "--remove", "--yes"]).assert_exit(0).assert_unchanged();

    let world = with_profile(World::with_secrets(), "{type: NodePort}");
    world.object("service.prodmq-external", &foreign);
    world.run(&["install", "prodmq", "--yes"]).assert_exit(78).assert_unchanged();
    // A purge leaves it where it is.
    let world = World::installed();
    world.object("service.prodmq-external", &foreign);
    world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    assert!(world.path("cluster/service.prodmq-external").exists());
}

#[test]
fn explains_each_rejection() {
    let refused = |world: World, args: &[&str], code: i32| {
        let run = world.run(&[&["expose", "prodmq"], args].concat()).assert_exit(code);
        run.assert_unchanged();
        run.output()
    };
    assert_snapshot!(refused(World::with_secrets(), &["--yes"], 78), @r"
    $ mqctl expose prodmq --yes   [exit 78]
    error: `prodmq` is not installed, so there is nothing to expose; nothing was changed
    hint: mqctl install prodmq
    ");
    assert_snapshot!(refused(World::installed(), &[], 64), @"
    $ mqctl expose prodmq   [exit 64]
    test/rabbitmq/prodmq: expose: 1 to change, 0 to destroy
    warning: `sourceRanges`: missing, so everyone who reaches the load balancer can try to log in
    warning: `ports`: passwords and messages are sent unencrypted through amqp
    error: expose needs confirmation, but mqctl runs non-interactively; nothing was changed
    hint: check the plan with --dry-run, then confirm with --yes
    see: mqctl explain CONSENT
    ");
    assert_snapshot!(refused(World::installed(), &["--type", "NodePort", "--ip", "10.0.0.1"], 64), @"
    $ mqctl expose prodmq --type NodePort --ip 10.0.0.1   [exit 64]
    error: `ip` needs the type LoadBalancer, not NodePort; nothing was changed
    hint: remove `ip` from the flags and from `expose` in the profile
    ");
    assert_snapshot!(refused(with_profile(World::installed(), "{sourceRanges: [10.0.0.0/8]}"), &["--type", "NodePort"], 64), @r"
    $ mqctl expose prodmq --type NodePort   [exit 64]
    error: `sourceRanges` needs the type LoadBalancer, not NodePort; nothing was changed
    hint: remove `sourceRanges` from the flags and from `expose` in the profile
    ");
    assert_snapshot!(refused(World::installed(), &["--port", "ampq"], 64), @"
    $ mqctl expose prodmq --port ampq   [exit 64]
    error: invalid value 'ampq' for '--port <PORT>' [possible values: amqp, amqps, management, management-tls, prometheus, stream, streams, mqtt, mqtts, stomp, stomps, web-mqtt, web-stomp, web-mqtt-tls, web-stomp-tls]
    hint: a similar value exists: 'amqp'
    ");
    assert_snapshot!(refused(World::installed(), &["--source-range", "10.0.0.1"], 64), @"
    $ mqctl expose prodmq --source-range 10.0.0.1   [exit 64]
    error: invalid value '10.0.0.1' for '--source-range <NETWORK>': expected a network such as 192.168.0.0/16; write a single address with /32
    hint: mqctl help expose
    ");
    let world = World::installed();
    let denied = r#"{"spec":{"resourceAttributes":{"verb":"patch","resource":"services"}},"status":{"allowed":false}}"#;
    world.respond("kubectl * create *", 0, denied, "");
    assert_snapshot!(refused(world, &["--yes"], 77), @"
    $ mqctl expose prodmq --yes   [exit 77]
    error: not permitted in namespace `rabbitmq`: patch services; nothing was changed
    hint: kubectl --context test --namespace rabbitmq auth can-i --list
    see: mqctl explain RIGHTS
    ");
}
