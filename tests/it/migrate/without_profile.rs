//! Migrations from a release that has no profile, and within the built-in chart.

use insta::assert_snapshot;
use serde_json::json;

use super::{RETIRE, said, without_secrets};
use crate::fixtures::cluster::edit_object;
use crate::fixtures::commands::MIGRATE;
use crate::fixtures::migrations::prepare_migration;
use crate::fixtures::releases::{with_flux, without_mqctl};
use crate::harness::objects::{self, COOKIE, PASSWORD, base64};
use crate::harness::world::World;

fn written_by_hand() -> World {
    let world = without_mqctl(World::installed());
    world.program("helm");
    world.object("runs-with", &objects::broker_credentials(Some(COOKIE), PASSWORD, PASSWORD));
    edit_object(&world, "statefulset.prodmq", |set| {
        set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
        let broker = &mut set["spec"]["template"]["spec"]["containers"][1];
        broker["image"] = json!("rabbitmq:4");
        broker["resources"] = json!({"limits": {"memory": "3Gi"}});
    });
    prepare_migration(&world);
    world
}

fn read(world: &World, file: &str) -> String {
    std::fs::read_to_string(world.path(&format!("work/profiles/{file}"))).unwrap()
}

#[test]
fn takes_the_settings_and_the_password_from_the_cluster() {
    let world = written_by_hand();
    let plan = world.run(&["migrate", "prodmq", "--chart", "builtin", "--dry-run"]);
    assert_snapshot!(said(&plan.assert_exit(0)), @r"
    $ mqctl migrate prodmq --chart builtin --dry-run   [exit 0]
    test / rabbitmq / prodmq-next     Migrate from prodmq: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi standard

      ·  Count the messages                           prodmq: 2 queues, 10,000 messages, 0 clients
      +  Write profiles/.gitignore                    keeps *.secrets.yaml out of Git
      +  Create profiles/prodmq-next.yaml             review it for secrets before you commit it
      +  Create Secret prodmq-next-mqctl-credentials  cookie and password from prodmq-next.secrets.yaml
      +  Write prodmq-next.secrets.yaml               Erlang cookie and password: copied from the Secret in the cluster, mode 0600
      +  Install the Helm release                     1 StatefulSet, 2 Services, 4 other objects
      +  Import definitions                           users, queues, policies and bindings from prodmq; saved to ~/.local/state/mqctl/prodmq/DATE.json
      +  Create 2 shovels                             one per queue; a message only leaves prodmq once prodmq-next confirms it
           The shovels will log in to prodmq as mqctl-migrate, which can only read queues
      ·  Move the messages                            waits up to 10m, then compares the counts
      -  Delete the shovels                           and their user, once all clients have left prodmq

      Side by side   prodmq has no profile, so mqctl won't reuse its volumes
      Cost           3 extra brokers until prodmq is retired, each with 8Gi of storage and up to 3Gi of memory
      Clients        point them to amqp://user@prodmq-next.rabbitmq.svc:5672, consumers first; until then, prodmq keeps serving them
      Rollback       prodmq runs until --retire and keeps its volumes (mqctl --namespace rabbitmq start prodmq), but moved messages exist only in prodmq-next

    warning: not carried over: the sidecars `metrics`
    warning: not carried over: any other files, affinity, external address, NetworkPolicy and monitoring of prodmq; compare with its manifests
    ");

    without_secrets(&world.run(&MIGRATE).assert_exit(0));
    let secrets = read(&world, "prodmq-next.secrets.yaml");
    assert!(secrets.contains(COOKIE) && secrets.contains(PASSWORD));
    world.run(&["migrate", "prodmq", "--yes"]).assert_exit(0).assert_unchanged();
}

#[test]
fn says_that_a_profile_allows_bitnami_to_switch_in_place() {
    let world = written_by_hand();
    edit_object(&world, "statefulset.prodmq", |set| {
        set["metadata"]["annotations"]["meta.helm.sh/release-name"] = json!("prodmq");
        set["metadata"]["labels"]["helm.sh/chart"] = json!("rabbitmq-16.0.16");
        set["spec"]["template"]["spec"]["containers"][1]["volumeMounts"] =
            json!([{"name": "data", "mountPath": "/opt/bitnami/rabbitmq/.rabbitmq/mnesia"}]);
    });

    let plan = world.run(&["migrate", "prodmq", "--chart", "builtin", "--dry-run"]).assert_exit(0);
    assert!(plan.stdout.contains("init prodmq"), "{plan}");
}

#[test]
fn stops_a_wrapper_release_and_uninstalls_nothing() {
    let world = written_by_hand();
    edit_object(&world, "statefulset.prodmq", |set| {
        set["metadata"]["annotations"]["meta.helm.sh/release-name"] = json!("prodmq");
    });
    world.run(&RETIRE).assert_exit(78).assert_unchanged();
    world.run(&MIGRATE).assert_exit(0);

    world.run_killed("kill/after", "kubectl * --replicas 1", &RETIRE);
    let status = world.run(&["status", "prodmq"]).output();
    assert!(status.contains("migrate prodmq --retire"), "{status}");

    let run = world.run(&RETIRE).assert_exit(0);
    assert!(!run.calls.iter().any(|call| call.fits("helm uninstall*")), "{run}");
    assert!(run.stdout.contains("statefulset/prodmq still exists"), "{run}");
}

#[test]
fn a_retirement_says_how_to_resume_flux() {
    let world = with_flux(written_by_hand(), &json!({}), &json!({}));
    world.run(&MIGRATE).assert_exit(0);

    let run = world.run(&RETIRE).assert_exit(0);
    let last = run.stdout.lines().last().unwrap();
    assert!(last.starts_with("Flux Kustomization `apps` has to stay paused."), "{run}");
    assert!(last.contains("--namespace flux-system patch") && last.contains(r#""suspend":null"#));
}

#[test]
fn keeps_guest_only_if_applications_can_log_in_with_it() {
    for open_users in [vec!["guest"], vec![]] {
        let world = written_by_hand();
        edit_object(&world, "statefulset.prodmq", |set| {
            set["spec"]["template"]["spec"]["containers"][1]["env"] = json!([]);
        });
        edit_object(&world, "definitions.json", |definitions| {
            definitions["users"] = json!([{"name": "guest", "password": "guest"}]);
        });
        world.object("runs-with", &json!({"erlang-cookie": base64(COOKIE)}));
        world.object("open-users", &json!(open_users));

        let run = world.run(&MIGRATE).assert_exit(0);
        let import = run.calls.iter().find(|call| call.fits("*definitions:import")).unwrap();
        assert_eq!(import.input().to_string().contains("guest"), !open_users.is_empty());
        assert!(read(&world, "prodmq-next.yaml").contains("username: mqctl-admin"));
    }
}

#[test]
fn refuses_to_replace_the_password_of_an_application() {
    let world = written_by_hand();
    std::fs::create_dir(world.path("work/profiles")).unwrap();
    let fields = "plugins: [rabbitmq_shovel]\ncredentials: {username: shop}";
    world.profile("prodmq-next", &format!("format: 1\nnamespace: rabbitmq\n{fields}\n"));

    let run = world.run(&MIGRATE).assert_exit(78);
    assert!(
        run.stderr.contains("user `shop` from `prodmq` would get a different password"),
        "{run}"
    );
}

#[test]
fn refuses_if_the_old_service_would_select_the_new_pods() {
    let world = written_by_hand();
    edit_object(&world, "service.prodmq", |service| {
        service["spec"]["selector"] = json!({"app.kubernetes.io/name": "rabbitmq"});
    });
    assert_snapshot!(world.run(&MIGRATE).assert_exit(78).stderr, @"
    error: Service `prodmq` would also send clients to the pods of `prodmq-next`; nothing was changed
    hint: kubectl --context test --namespace rabbitmq set selector service prodmq role=bus
    ");
}

#[test]
fn converts_queues_within_the_builtin_chart() {
    let world = World::installed();
    prepare_migration(&world);
    assert_snapshot!(world.run(&MIGRATE[..4]).assert_exit(64).stderr, @"
    error: `prodmq` already uses this chart: builtin 1.1.0; nothing was changed
    hint: to change its settings, edit the profile and run:
          mqctl upgrade prodmq
    hint: mqctl migrate prodmq --chart builtin --as prodmq-next
          # to move to a second release
    ");

    let options = ["--as", "prodmq-next", "--queues", "quorum", "--dry-run"];
    let plan = world.run(&[&MIGRATE[..4], &options].concat()).assert_exit(0);
    assert!(plan.stdout.contains("1 queue will be converted from classic to quorum"), "{plan}");
    world.run(&MIGRATE).assert_exit(0);
}
