//! An exposed release: status, install, delete, purge, a killed run, and all errors.

use insta::assert_snapshot;
use serde_json::json;

use crate::expose::{EXPOSE, live};
use crate::fixtures::network::{LOAD_BALANCER_IP, with_expose};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects;
use crate::harness::world::World;

#[test]
fn removes_the_service_without_a_release() {
    let world = World::installed();
    world.write("balancer", LOAD_BALANCER_IP);
    world.run(&EXPOSE).assert_exit(0);
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    let run = world.run(&["expose", "prodmq", "--remove", "--yes"]).assert_exit(0);
    assert_snapshot!(abbreviate(&run), @"
    $ mqctl expose prodmq --remove --yes   [exit 0]
    stdout | prodmq is no longer exposed.
    stdout | To expose it again: mqctl expose prodmq
    stderr | test / rabbitmq / prodmq     Delete the external Service
    stderr | 
    stderr |   -  Delete Service prodmq-external  releases its address and cuts off external clients
    stderr | 
    stderr |    0.0s Deleted Service prodmq-external
    1. reads helm list --filter '^prodmq$' --output json (in any state) HELM_TARGET
    2. CHANGES kubectl TARGET create '--validate=false' --filename - --output json
      < (the Lease)
    3. CHANGES kubectl TARGET delete --ignore-not-found '--wait=false' service/prodmq-external
    4. CHANGES kubectl TARGET delete --raw /apis/coordination.k8s.io/v1/namespaces/rabbitmq/leases/prodmq-mqctl --filename -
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
fn a_reinstall_does_not_suggest_exposing_again() {
    let world = World::installed();
    world.write("balancer", LOAD_BALANCER_IP);
    world.run(&EXPOSE).assert_exit(0);
    world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);

    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert!(run.stdout.contains("From outside         already exposed"), "{run}");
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
    let world = with_expose(World::installed(), "{}");
    assert_eq!(line(&world), "  exposed       not yet; run mqctl expose prodmq");
}

#[test]
fn install_creates_the_service_of_the_profile() {
    let world = with_expose(World::with_secrets(), "{sourceRanges: [10.0.0.0/8]}");
    world.write("balancer", LOAD_BALANCER_IP);
    let run = world.run(&["install", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["create", "upgrade", "apply", "annotate"]);
    assert_snapshot!(abbreviate(&run.output()), @r"
    $ mqctl install prodmq --yes --timeout 1s   [exit 0]
    External address: amqp://user@127.83.0.1:5672
    prodmq is ready.
      Inside the cluster   amqp://user@prodmq.rabbitmq.svc:5672
      From this machine    mqctl connect prodmq
      From outside         already exposed; `status` shows the address
      Password             mqctl credentials show prodmq --reveal
    Next: mqctl status prodmq
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects
      +  Create Service prodmq-external          LoadBalancer, amqp, from 10.0.0.0/8

    warning: `expose.ports`: passwords and messages are sent unencrypted over amqp

       0.0s Created Secret prodmq-mqctl-credentials
       0.0s Installed the Helm release
       0.0s Created Service prodmq-external
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
    warning: cannot connect to 127.83.0.1:5672 from 127.0.0.1: connection refused; test it from a client's network
       0.0s The external address is assigned
       0.0s The release matches the profile
    ");
    world.run(&["install", "prodmq"]).assert_exit(0).assert_unchanged();
    world.run(&["expose", "prodmq"]).assert_exit(0).assert_unchanged();
    let mut service = live(&world);
    service["spec"]["publishNotReadyAddresses"] = json!(true);
    world.object("service.prodmq-external", &service);
    let run = world.run(&["plan", "prodmq", "--detailed-exitcode"]).assert_exit(2);
    assert_snapshot!(run.output(), @r"
    $ mqctl plan prodmq --detailed-exitcode   [exit 2]
    test / rabbitmq / prodmq     Upgrade: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ~  Update Service prodmq-external  endpoints for ready brokers only
    ");
}

#[test]
fn delete_keeps_the_service_and_purge_removes_it() {
    let world = World::installed();
    world.write("balancer", LOAD_BALANCER_IP);
    world.run(&EXPOSE).assert_exit(0);
    let before = live(&world);
    let run = world.run(&["delete", "prodmq", "--yes"]).assert_exit(0);
    assert_snapshot!(run.stdout, @"
    Kept volumes data-prodmq-0, data-prodmq-1, data-prodmq-2, Secret prodmq-mqctl-credentials, Service prodmq-external and the profile.
    To reinstall with the existing data: mqctl install prodmq
    To delete all data: mqctl delete prodmq --purge
    ");
    assert_eq!(live(&world), before);
    assert_snapshot!(world.run(&["status", "prodmq"]).assert_exit(4).output(), @"
    $ mqctl status prodmq   [exit 4]
    test / rabbitmq / prodmq     unhealthy: not installed     builtin 1.1.0 · RabbitMQ 4.3.8-management · no release
      Retained volumes: data-prodmq-0, data-prodmq-1, data-prodmq-2
      Retained Secret: prodmq-mqctl-credentials
      Retained Service: prodmq-external
      To install it: mqctl install prodmq
    ");
    let run = world.run(&["delete", "prodmq", "--purge", "--dry-run"]).assert_exit(0);
    assert_snapshot!(run.output(), @"
    $ mqctl delete prodmq --purge --dry-run   [exit 0]
    test / rabbitmq / prodmq     Delete the release, Secret, Service prodmq-external and volumes

      !  Delete 3 volumes (24Gi)                 DESTRUCTIVE: including all messages, queues, users and definitions
      -  Delete Service prodmq-external          releases its address and cuts off external clients
      !  Delete Secret prodmq-mqctl-credentials  DESTRUCTIVE: contains the Erlang cookie and password

      Keeps   the namespace, the history, the profile and its files

    warning: no broker can export the definitions first; there are no backups in ~/home/.local/state/mqctl/prodmq
    ");
    world.run(&["delete", "prodmq", "--purge", "--confirm", "prodmq"]).assert_exit(0);
    assert!(!world.path("cluster/service.prodmq-external").exists());
}

#[test]
fn resumes_after_a_kill_at_any_change() {
    let remove = ["expose", "prodmq", "--remove", "--yes"];
    let closed = || {
        let world = World::installed();
        world.write("balancer", LOAD_BALANCER_IP);
        world
    };
    let exposed = || {
        let world = closed();
        world.run(&EXPOSE).assert_exit(0);
        world
    };

    World::after_each_kill(closed, &EXPOSE, |world| world.assert_completes(&EXPOSE));
    World::after_each_kill(exposed, &remove, |world| world.assert_completes(&remove));
}

#[test]
fn rejected_requests_change_nothing() {
    let foreign = objects::named("Service", "prodmq-external");
    let world = World::installed();
    world.object("service.prodmq-external", &foreign);
    let run = world.run(&EXPOSE).assert_exit(78);
    run.assert_unchanged();
    let refusal = "`service/prodmq-external` already exists, and mqctl didn't create it";
    assert!(run.stderr.contains(refusal), "{run}");
    world.run(&["expose", "prodmq", "--remove", "--yes"]).assert_exit(0).assert_unchanged();

    let world = with_expose(World::with_secrets(), "{type: NodePort}");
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
    assert_snapshot!(refused(World::installed(), &["--source-range", "10.0.0.0/8"], 64), @"
    $ mqctl expose prodmq --source-range 10.0.0.0/8   [exit 64]
    test / rabbitmq / prodmq     Expose as LoadBalancer, amqp, from 10.0.0.0/8

      +  Create Service prodmq-external
           The profile doesn't set `expose`, so install and upgrade will leave this Service alone

    warning: `ports`: passwords and messages are sent unencrypted over amqp

    error: `expose` needs confirmation, but mqctl is not running interactively; nothing was changed
    hint: review the plan with --dry-run, then confirm with --yes
    see: mqctl explain CONSENT
    ");
    assert_snapshot!(refused(World::installed(), &["--type", "NodePort", "--ip", "10.0.0.1"], 64), @"
    $ mqctl expose prodmq --type NodePort --ip 10.0.0.1   [exit 64]
    error: `ip` requires type LoadBalancer, not NodePort; nothing was changed
    hint: remove that flag, or pass --type LoadBalancer
    ");
    assert_snapshot!(refused(World::installed(), &["--port", "ampq"], 64), @"
    $ mqctl expose prodmq --port ampq   [exit 64]
    error: invalid value 'ampq' for '--port <PORT>' [possible values: amqp, amqps, management, management-tls, prometheus, stream, streams, mqtt, mqtts, stomp, stomps, web-mqtt, web-stomp, web-mqtt-tls, web-stomp-tls]
    hint: a similar value exists: 'amqp'
    ");
    assert_snapshot!(refused(World::installed(), &["--source-range", "10.0.0.1"], 64), @"
    $ mqctl expose prodmq --source-range 10.0.0.1   [exit 64]
    error: invalid value '10.0.0.1' for '--source-range <NETWORK>': expected a network such as 192.168.0.0/16 (use /32 for a single address)
    hint: mqctl help expose
    ");
    let world = World::installed();
    let denied = r#"{"spec":{"resourceAttributes":{"verb":"patch","resource":"services"}},"status":{"allowed":false}}"#;
    world.respond("kubectl * create *", 0, denied, "");
    assert_snapshot!(refused(world, &["--type", "NodePort", "--yes"], 77), @"
    $ mqctl expose prodmq --type NodePort --yes   [exit 77]
    error: missing permissions in namespace `rabbitmq`: patch services; nothing was changed
    hint: kubectl --context test --namespace rabbitmq auth can-i --list
    see: mqctl explain RIGHTS
    ");
}
