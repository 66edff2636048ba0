//! `mqctl migrate`: the plan, moving messages, blockers and retiring the old release.

mod consumers;
mod direct_way;
mod external_service;
mod in_place;
mod queues;
mod rejected;
mod resume;
mod services;
mod settings;
mod without_profile;

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::charts::external_chart_profile;
use crate::fixtures::commands::MIGRATE;
use crate::fixtures::migrations::{
    MIGRATED_QUEUES, inventory, migration_waiting_for_publishers, ready_to_migrate, with_clients,
    with_shovels,
};
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{COOKIE, PASSWORD, base64};
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

const RETIRE: [&str; 4] = ["migrate", "prodmq", "--retire", "--yes"];

/// Returns the inventory of an empty cluster that still has the shovel user.
fn emptied() -> Value {
    let mut inventory = inventory(&MIGRATED_QUEUES, &[0, 0]);
    inventory["hasMigrationUser"] = true.into();
    inventory
}

/// The migration is complete.
fn moved() -> World {
    let world = ready_to_migrate();
    world.run(&MIGRATE).assert_exit(0);
    world
}

/// Checks that arguments and output contain neither the secrets nor the URL with the password.
#[track_caller]
fn without_secrets(run: &Transcript) {
    let hex = PASSWORD.bytes().map(|byte| format!("%{byte:02X}")).collect::<Vec<_>>().concat();
    for call in &run.calls {
        let args = call.args.join(" ");
        for secret in [PASSWORD, COOKIE, &base64(PASSWORD), &base64(COOKIE), &hex] {
            assert!(!args.contains(secret), "{call}");
        }
    }
    for secret in [PASSWORD, COOKIE, &base64(PASSWORD), &hex] {
        assert!(!run.output().contains(secret), "{run}");
    }
}

fn warnings(run: &Transcript) -> String {
    run.output().lines().filter(|line| line.starts_with("warning: ")).collect::<Vec<_>>().join("\n")
}

fn said(run: &Transcript) -> String {
    run.output().replace("~/home/.local/state", "~/.local/state")
}

#[test]
fn plan_explains_the_reason_and_the_message_transfer() {
    let world = ready_to_migrate();
    let run = world
        .run(&["migrate", "prodmq", "--chart", "builtin", "--as", "prodmq-next", "--dry-run"])
        .assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(said(&run), @r"
    $ mqctl migrate prodmq --chart builtin --as prodmq-next --dry-run   [exit 0]
    test / rabbitmq / prodmq-next     Migrate from prodmq: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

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

      Side by side   prodmq-next gets its own volumes and address, while prodmq keeps running
      Cost           3 extra brokers until prodmq is retired, each with 8Gi of storage and up to 1Gi of memory
      Clients        point them to amqp://user@prodmq-next.rabbitmq.svc:5672, consumers first; until then, prodmq keeps serving them
      Rollback       prodmq runs until --retire and keeps its volumes (mqctl install prodmq), but moved messages exist only in prodmq-next
    ");
}

#[test]
fn moves_and_counts_all_messages() {
    let world = ready_to_migrate();
    let run = world.run(&MIGRATE).assert_exit(0);
    without_secrets(&run);
    assert_snapshot!(said(&run), @r"
    $ mqctl migrate prodmq --chart builtin --as prodmq-next --yes   [exit 0]
    All messages from prodmq are now in prodmq-next.
    Connect to amqp://user@prodmq-next.rabbitmq.svc:5672
    Next: mqctl migrate prodmq --retire
          # keeps the volumes
    test / rabbitmq / prodmq-next     Migrate from prodmq: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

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

      Side by side   prodmq-next gets its own volumes and address, while prodmq keeps running
      Cost           3 extra brokers until prodmq is retired, each with 8Gi of storage and up to 1Gi of memory
      Clients        point them to amqp://user@prodmq-next.rabbitmq.svc:5672, consumers first; until then, prodmq keeps serving them
      Rollback       prodmq runs until --retire and keeps its volumes (mqctl install prodmq), but moved messages exist only in prodmq-next

       0.0s before: prodmq has 2 queues with 10,000 messages, prodmq-next has 0 queues with 0 messages
       0.0s Counted the messages
       0.0s Wrote profiles/.gitignore
       0.0s Created profiles/prodmq-next.yaml
       0.0s Created Secret prodmq-next-mqctl-credentials
       0.0s Wrote prodmq-next.secrets.yaml
       0.0s Installed the Helm release
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
       0.0s The release matches the profile
       0.0s Imported and verified the definitions
       0.0s Created 2 shovels
       0.0s 0 messages left out of 10,000
       0.0s now: prodmq has 2 queues with 0 messages, prodmq-next has 2 queues with 10,000 messages
       0.0s prodmq has no messages left
       0.0s Deleted the shovels
    ");
    let (kept, wrote): (Vec<&String>, Vec<&String>) =
        run.wrote.iter().partition(|file| file.contains("/state/mqctl/prodmq/"));
    assert!(
        kept.len() == 1 && kept[0].ends_with("(600)"),
        "the old definitions, for nobody else: {kept:?}"
    );
    assert_snapshot!(wrote.into_iter().map(String::as_str).collect::<Vec<_>>().join("
"), @"
    home/.cache/mqctl/charts (the built-in chart)
    work/profiles/.gitignore (644)
    work/profiles/prodmq-next.secrets.yaml (600)
    work/profiles/prodmq-next.yaml (644)
    ");
    let done: Vec<String> = run
        .plan_changes()
        .iter()
        .map(|call| call.to_string().lines().next().unwrap().to_owned())
        .collect();
    assert_snapshot!(done.join("\n"), @r"
    kubectl --context test --namespace rabbitmq create '--validate=false' --filename - --output json
    helm upgrade --install prodmq-next '~/home/.cache/mqctl/charts/builtin-1.1.0-CHART' --disable-openapi-validation --values - --history-max 10 --timeout 600s --namespace rabbitmq --kube-context test
    kubectl --context test --namespace rabbitmq annotate secret prodmq-next-mqctl-credentials --overwrite 'mqctl/booted-tag=4.3.8-management'
    kubectl --context test --namespace rabbitmq exec --stdin prodmq-next-0 --container rabbitmq -- sh -s mqctl_definitions:import
    kubectl --context test --namespace rabbitmq exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_migration:create_user
    kubectl --context test --namespace rabbitmq exec --stdin prodmq-next-0 --container rabbitmq -- sh -s mqctl_migration:create_shovels
    kubectl --context test --namespace rabbitmq exec --stdin prodmq-next-0 --container rabbitmq -- sh -s mqctl_migration:delete_shovels
    kubectl --context test --namespace rabbitmq exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_migration:delete_user
    ");
    let shovels = run.calls.iter().find(|call| call.fits("*create_shovels")).unwrap();
    assert!(
        shovels.args.contains(&"prodmq-next-0".to_owned()),
        "they run on the new side: {shovels}"
    );
    for words in ["prodmq.rabbitmq.svc:5672", PASSWORD, r#"["/","orders"]"#] {
        assert!(shovels.stdin.contains(words), "{words}");
    }
    let secrets =
        std::fs::read_to_string(world.path("work/profiles/prodmq-next.secrets.yaml")).unwrap();
    assert!(secrets.contains(COOKIE) && secrets.contains(PASSWORD), "the same secrets as before");
    let again = world.run(&MIGRATE).assert_exit(0);
    again.assert_unchanged();
    assert_snapshot!(said(&again), @"
    $ mqctl migrate prodmq --chart builtin --as prodmq-next --yes   [exit 0]
    test / rabbitmq / prodmq-next     nothing to move: prodmq has no messages or clients. To retire it, run mqctl migrate prodmq --retire
    ");
}

#[test]
fn new_profile_keeps_the_settings_of_the_old_one() {
    let world = moved();
    let text = std::fs::read_to_string(world.path("work/profiles/prodmq-next.yaml")).unwrap();
    let lines: Vec<&str> =
        text.lines().filter(|line| !line.starts_with('#') && !line.is_empty()).collect();
    assert_snapshot!(lines.join("\n"), @"
    format: 1                            # file format version
    namespace: rabbitmq                  # created if it doesn't exist
    chart:                               # Helm chart to install
      ref: builtin                       # builtin, operator, a path or REPO/CHART
    image:                               # broker container image
      repository: rabbitmq               # without the tag
      tag: 4.3.8-management              # RabbitMQ version
    replicas: 3                          # 1 to 9 brokers; use an odd number
    defaultQueueType: classic            # classic isn't replicated; quorum is, but
    storage:                             # each broker's volume
      size: 8Gi                          # at least 64Mi
    credentials:                         # secret sources, never the actual secrets
      username: user                     # the initial administrator
    values:                              # additional chart values
      plugins:
      - rabbitmq_management
      - rabbitmq_prometheus
      - rabbitmq_shovel
    ");
    world.run(&["status", "prodmq-next"]).assert_exit(0);
    world.run(&["plan", "prodmq-next", "--detailed-exitcode"]).assert_exit(0);
}

#[test]
fn report_covers_both_clusters() {
    let report =
        ready_to_migrate().run(&[&MIGRATE[..], &["-o", "json"]].concat()).assert_exit(0).json();
    let side = |queues: u64, messages: u64| json!({"queues": queues, "messages": messages});
    assert_eq!(report["moved"]["before"], json!({"old": side(2, 10_000), "new": side(0, 0)}));
    assert_eq!(report["moved"]["after"], json!({"old": side(2, 0), "new": side(2, 10_000)}));
}

#[test]
fn reports_queues_missing_in_the_new_cluster() {
    let world = ready_to_migrate();
    world.object("prodmq-next.moved", &with_shovels(inventory(&MIGRATED_QUEUES[..1], &[6000])));
    let run = world.run(&MIGRATE).assert_exit(3);
    assert_snapshot!(abbreviate(&run.stderr), @r"
    test / rabbitmq / prodmq-next     Migrate from prodmq: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ·  Count the messages                           prodmq: 2 queues, 10,000 messages, 0 clients
      +  Write profiles/.gitignore                    keeps *.secrets.yaml out of Git
      +  Create profiles/prodmq-next.yaml             review it for secrets before you commit it
      +  Create Secret prodmq-next-mqctl-credentials  cookie and password from prodmq-next.secrets.yaml
      +  Write prodmq-next.secrets.yaml               Erlang cookie and password: copied from the Secret in the cluster, mode 0600
      +  Install the Helm release                     1 StatefulSet, 2 Services, 4 other objects
      +  Import definitions                           users, queues, policies and bindings from prodmq; saved to ~/home/.local/state/mqctl/prodmq/DATE.json
      +  Create 2 shovels                             one per queue; a message only leaves prodmq once prodmq-next confirms it
           The shovels will log in to prodmq as mqctl-migrate, which can only read queues
      ·  Move the messages                            waits up to 10m, then compares the counts
      -  Delete the shovels                           and their user, once all clients have left prodmq

      Side by side   prodmq-next gets its own volumes and address, while prodmq keeps running
      Cost           3 extra brokers until prodmq is retired, each with 8Gi of storage and up to 1Gi of memory
      Clients        point them to amqp://user@prodmq-next.rabbitmq.svc:5672, consumers first; until then, prodmq keeps serving them
      Rollback       prodmq runs until --retire and keeps its volumes (mqctl install prodmq), but moved messages exist only in prodmq-next

       0.0s before: prodmq has 2 queues with 10,000 messages, prodmq-next has 0 queues with 0 messages
       0.0s Counted the messages
       0.0s Wrote profiles/.gitignore
       0.0s Created profiles/prodmq-next.yaml
       0.0s Created Secret prodmq-next-mqctl-credentials
       0.0s Wrote prodmq-next.secrets.yaml
       0.0s Installed the Helm release
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
       0.0s The release matches the profile
       0.0s Imported and verified the definitions
       0.0s Created 2 shovels
       0.0s 0 messages left out of 10,000
       0.0s now: prodmq has 2 queues with 0 messages, prodmq-next has 1 queue with 6,000 messages
       0.0s prodmq has no messages left
       0.0s Deleted the shovels
    warning: the new cluster is missing 1 queue: / bills
    warning: counted 10,000 messages before, but 6,000 now
    ");
    let world = ready_to_migrate();
    world.object("prodmq-next.moved", &with_shovels(inventory(&MIGRATED_QUEUES, &[6000, 3999])));
    let run = world.run(&MIGRATE).assert_exit(3);
    assert!(run.stderr.contains("warning: counted 10,000 messages before, but 9,999 now"), "{run}");
    let served = ready_to_migrate();
    served.object(
        "prodmq-next.moved",
        &with_clients(with_shovels(inventory(&MIGRATED_QUEUES, &[6000, 3999])), 1),
    );
    served.run(&MIGRATE).assert_exit(0);
}

#[test]
fn warns_about_streams_and_transient_messages() {
    let world = ready_to_migrate();
    let mut old = inventory(&[("orders", "quorum"), ("audit", "stream")], &[3, 0]);
    (old["transientMessages"], old["otherLinks"]) = (json!(12), json!(1));
    world.object("inventory.prodmq", &old);
    let run = world
        .run(&["migrate", "prodmq", "--chart", "builtin", "--as", "prodmq-next", "--dry-run"])
        .assert_exit(0);
    assert_snapshot!(warnings(&run), @"
    warning: streams won't be moved: / audit. Let their consumers finish on prodmq, or republish the data to prodmq-next
    warning: 12 messages in transient or exclusive queues won't be moved
    warning: the shovels and federation upstreams in prodmq (1) only run there until --retire moves them
    ");
    assert!(run.stdout.contains("1 shovel "), "{run}");
}

#[test]
fn messages_that_cannot_move_are_never_called_moved() {
    let queues = [MIGRATED_QUEUES[0], MIGRATED_QUEUES[1], ("audit", "stream")];
    for (in_stream, transient, words) in
        [(100, 0, "100 messages in the stream `audit`"), (0, 12, "12 messages in transient")]
    {
        let world = moved();
        let mut old = inventory(&queues, &[0, 0, in_stream]);
        old["transientMessages"] = json!(transient);
        world.object("inventory.prodmq", &old);

        let run = world.run(&MIGRATE).assert_exit(3);
        assert!(run.stderr.contains(&format!("`prodmq` still has {words}")), "{run}");
        world.run(&RETIRE).assert_exit(64).assert_unchanged();
        let retired = world.run(&[&RETIRE[..], &["--confirm", "prodmq"]].concat()).assert_exit(0);

        for claim in ["All messages", "no messages left", "--purge"] {
            assert!(
                !format!("{}{}", run.output(), retired.output()).contains(claim),
                "{run}{retired}"
            );
        }
    }
}

#[test]
fn keeps_the_shovels_while_clients_are_connected() {
    let world = migration_waiting_for_publishers();
    let run = world.run(&MIGRATE).assert_exit(75);
    assert!(!run.calls.iter().any(|call| call.stdin.contains("parameters:clear")), "{run}");
    assert_snapshot!(abbreviate(&run.stderr), @"
    test / rabbitmq / prodmq-next     Migrate from prodmq: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ·  Count the messages    prodmq: 2 queues, 10,000 messages, 7 clients
      +  Create 2 shovels      one per queue; a message only leaves prodmq once prodmq-next confirms it
           The shovels will log in to prodmq as mqctl-migrate, which can only read queues
      ·  Move the messages     waits up to 10m, then compares the counts
      ~  Finish the migration  deletes any shovels, once all clients have left prodmq

      Side by side   prodmq-next gets its own volumes and address, while prodmq keeps running
      Cost           3 extra brokers until prodmq is retired, each with 8Gi of storage and up to 1Gi of memory
      Clients        point them to amqp://user@prodmq-next.rabbitmq.svc:5672, consumers first; until then, prodmq keeps serving them
      Rollback       prodmq runs until --retire and keeps its volumes (mqctl install prodmq), but moved messages exist only in prodmq-next

       0.0s before: prodmq has 2 queues with 10,000 messages, prodmq-next has 2 queues with 0 messages
       0.0s Counted the messages
       0.0s Created 2 shovels
       0.0s 0 messages left out of 10,000
       0.0s now: prodmq has 2 queues with 0 messages, prodmq-next has 2 queues with 10,000 messages
       0.0s prodmq has no messages left
    error: could not finish the migration: 7 clients are still connected to `prodmq`: 10.1.2.1:4711 (user shop), 10.1.2.2:4711 (user shop), 10.1.2.3:4711 (user shop), 10.1.2.4:4711 (user shop), 10.1.2.5:4711 (user shop), …
      `prodmq` keeps serving its consumers, and has 0 messages. Shovels keep forwarding 2 queues to `prodmq-next`.
    hint: point the clients to amqp://user@prodmq-next.rabbitmq.svc:5672, consumers first
    hint: mqctl migrate prodmq
          # after each move, so that the messages follow
    see: mqctl explain MIGRATION
    ");
    let refused = world.run(&RETIRE).assert_exit(78);
    refused.assert_unchanged();
    assert_snapshot!(refused.output(), @"
    $ mqctl migrate prodmq --retire --yes   [exit 78]
    error: cannot retire `prodmq`: 7 clients are still connected to `prodmq`: 10.1.2.1:4711 (user shop), 10.1.2.2:4711 (user shop), 10.1.2.3:4711 (user shop), 10.1.2.4:4711 (user shop), 10.1.2.5:4711 (user shop), …; nothing was changed
    hint: mqctl migrate prodmq
          # to move the rest
    hint: point its clients to amqp://user@prodmq-next.rabbitmq.svc:5672
    see: mqctl explain MIGRATION
    ");
    // The clients have switched to the new cluster.
    world.object("inventory.prodmq", &inventory(&MIGRATED_QUEUES, &[0, 0]));
    let run = world.run(&MIGRATE).assert_exit(0);
    assert_eq!(run.stdout.matches("All messages from prodmq are now in").count(), 1, "{run}");
    assert!(
        !run.calls.iter().any(|call| call.fits("*create_shovels")),
        "those that are there stay: {run}"
    );
}

#[test]
fn stops_waiting_for_messages_at_the_timeout() {
    let world = ready_to_migrate();
    world.object("prodmq.moved", &inventory(&MIGRATED_QUEUES, &[0, 17]));
    let run = world.run(&[&MIGRATE[..], &["--timeout", "1s"]].concat()).assert_exit(75);
    assert_snapshot!(run.stderr, @r"
    test / rabbitmq / prodmq-next     Migrate from prodmq: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      ·  Count the messages                           prodmq: 2 queues, 10,000 messages, 0 clients
      +  Write profiles/.gitignore                    keeps *.secrets.yaml out of Git
      +  Create profiles/prodmq-next.yaml             review it for secrets before you commit it
      +  Create Secret prodmq-next-mqctl-credentials  cookie and password from prodmq-next.secrets.yaml
      +  Write prodmq-next.secrets.yaml               Erlang cookie and password: copied from the Secret in the cluster, mode 0600
      +  Install the Helm release                     1 StatefulSet, 2 Services, 4 other objects
      +  Import definitions                           users, queues, policies and bindings from prodmq; saved to ~/home/.local/state/mqctl/prodmq/DATE.json
      +  Create 2 shovels                             one per queue; a message only leaves prodmq once prodmq-next confirms it
           The shovels will log in to prodmq as mqctl-migrate, which can only read queues
      ·  Move the messages                            waits up to 1s, then compares the counts
      -  Delete the shovels                           and their user, once all clients have left prodmq

      Side by side   prodmq-next gets its own volumes and address, while prodmq keeps running
      Cost           3 extra brokers until prodmq is retired, each with 8Gi of storage and up to 1Gi of memory
      Clients        point them to amqp://user@prodmq-next.rabbitmq.svc:5672, consumers first; until then, prodmq keeps serving them
      Rollback       prodmq runs until --retire and keeps its volumes (mqctl install prodmq), but moved messages exist only in prodmq-next

       0.0s before: prodmq has 2 queues with 10,000 messages, prodmq-next has 0 queues with 0 messages
       0.0s Counted the messages
       0.0s Wrote profiles/.gitignore
       0.0s Created profiles/prodmq-next.yaml
       0.0s Created Secret prodmq-next-mqctl-credentials
       0.0s Wrote prodmq-next.secrets.yaml
       0.0s Installed the Helm release
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
       0.0s The release matches the profile
       0.0s Imported and verified the definitions
       0.0s Created 2 shovels
       0.0s 17 messages left out of 10,000
    error: failed while moving the messages: 17 messages left in `prodmq` after 1s: / bills; the shovels are still running
    hint: run the same command again to continue
    hint: kubectl --context test --namespace rabbitmq exec prodmq-next-0 --container rabbitmq -- rabbitmqctl shovel_status
          # shows the state of each shovel
    Steps not run: Delete the shovels
    ");
    assert!(!run.calls.iter().any(|call| call.stdin.contains("parameters:clear")), "{run}");
}

#[test]
fn asks_for_a_plain_listener_only_if_nothing_else_is_in_the_way() {
    let world = ready_to_migrate();
    let tls = ", auth: {tls: {enabled: true}}, extraConfiguration: listeners.tcp = none";
    world.profile("prodmq", &external_chart_profile("bitnami", tls));

    let first = world.run(&MIGRATE).assert_exit(78).stderr;
    assert!(
        first.contains("prodmq-next.yaml yourself") && first.contains("no plain AMQP"),
        "{first}"
    );

    let new = "format: 1\nnamespace: rabbitmq\ntls: {generate: true}\nplugins: [rabbitmq_shovel]\n";
    world.profile("prodmq-next", new);
    let second = world.run(&MIGRATE).assert_exit(78);
    second.assert_unchanged();
    assert!(second.stderr.contains("error: `prodmq` has no plain AMQP listener"), "{second}");
}
