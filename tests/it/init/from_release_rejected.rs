//! Errors from `mqctl init --from-release`. None of them changes anything.

use insta::assert_snapshot;
use serde_json::{Value, json};

use crate::fixtures::assertions::assert_not_leaked;
use crate::fixtures::charts::external_release;
use crate::fixtures::cluster::read_file;
use crate::fixtures::plain_helm::{
    IMPORT_STABLE, add_helm_responses, bitnami, helm_history, installed_by_helm,
    of_unknown_publisher, stable, without_helm_responses,
};
use crate::fixtures::releases::PROFILE_FILE;
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::world::{SECRETS_FILE, World};

#[track_caller]
fn refused(world: &World, args: &[&str], code: i32) -> String {
    let run = world.run(args).assert_exit(code);
    run.assert_unchanged();
    [PASSWORD, COOKIE].iter().for_each(|secret| assert_not_leaked(secret, &run));
    run.stderr
}

#[test]
fn rejects_an_external_chart_for_a_new_release() {
    let init = ["init", "prodmq", "--chart", "./charts/mq", "--replicas", "1", "--yes"];
    World::new().run(&init).assert_exit(64).assert_unchanged();
}

#[test]
fn rejects_a_missing_release() {
    let world = installed_by_helm(&stable());
    let init =
        ["init", "prodmq", "--from-release", "rabbit", "--chart", "./charts/stable-like", "--yes"];
    world.respond("helm history rabbit *", 1, "", "Error: release: not found");
    assert_snapshot!(refused(&world, &init, 78), @"
    error: no Helm release `rabbit` in namespace `rabbitmq`; existing releases: prodmq; nothing was changed
    hint: helm list --all-namespaces
          # then add --namespace NAME
    ");
    world.remove("cluster/release");
    assert_snapshot!(refused(&world, &init, 78), @"
    error: no Helm release `rabbit` in namespace `rabbitmq`; existing releases: none; nothing was changed
    hint: helm list --all-namespaces
          # then add --namespace NAME
    ");
}

#[test]
fn rejects_a_release_without_rabbitmq() {
    let world = without_helm_responses(&stable());
    let set = json!({"kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {"template": {"spec": {"containers": [{"name": "db", "image": "postgres:17"}]}}}});
    add_helm_responses(&world, &stable(), &helm_history(&[("deployed", "postgresql-16.0.0")]));
    world.write("cluster/manifest", &format!("---\n{set}\n"));
    assert_snapshot!(refused(&world, &IMPORT_STABLE, 78), @"
    error: `prodmq` uses chart `postgresql-16.0.0`, which does not run RabbitMQ; nothing was changed
    hint: helm --kube-context test --namespace rabbitmq list
    see: mqctl explain RELEASE-TAKEN
    ");
}

#[test]
fn rejects_a_cluster_of_the_operator_in_another_chart() {
    let world = without_helm_responses(&stable());
    add_helm_responses(&world, &stable(), &helm_history(&[("deployed", "my-queue-1.0.0")]));
    world.write("cluster/manifest", "---\nkind: RabbitmqCluster\nmetadata: {name: prodmq}\n");
    assert!(refused(&world, &IMPORT_STABLE, 78).contains("which mqctl doesn't know"));
}

#[test]
fn rejects_a_pending_release() {
    let world = installed_by_helm(&stable());
    let mut pending = external_release("6.18.2");
    pending["status"] = "pending-upgrade".into();
    world.object("release", &pending);
    assert_snapshot!(refused(&world, &IMPORT_STABLE, 75), @"
    error: `prodmq` has been pending-upgrade since 2026-11-22 08:57 (revision 1), so Helm may still be running; nothing was changed
    hint: try again once Helm has finished
    see: mqctl explain HELM-PENDING
    ");
    pending["status"] = "pending-install".into();
    world.object("release", &pending);
    let said = refused(&world, &IMPORT_STABLE, 75);
    assert!(
        said.contains("`prodmq` has been pending-install since") && !said.contains("rollback"),
        "{said}"
    );
}

#[test]
fn rejects_a_release_without_a_deployed_revision() {
    let world = without_helm_responses(&stable());
    let mut uninstalled = external_release("6.18.2");
    uninstalled["status"] = "uninstalled".into();
    world.object("release", &uninstalled);
    add_helm_responses(&world, &stable(), &helm_history(&[("uninstalled", "rabbitmq-6.18.2")]));
    assert_snapshot!(refused(&world, &IMPORT_STABLE, 78), @"
    error: `prodmq` is uninstalled and has no deployed revision; nothing was changed
    hint: helm --kube-context test --namespace rabbitmq history prodmq
    ");
    let world = installed_by_helm(&stable());
    world.remove("cluster/statefulset.prodmq");
    assert_snapshot!(refused(&world, &IMPORT_STABLE, 78), @"
    error: StatefulSet `prodmq` of release `prodmq` no longer exists; nothing was changed
    hint: helm --kube-context test --namespace rabbitmq rollback prodmq 1
          # restores it
    ");
}

#[test]
fn rejects_a_missing_or_different_chart() {
    let world = installed_by_helm(&stable());
    assert_snapshot!(refused(&of_unknown_publisher(), &["init", "prodmq", "--from-release", "prodmq", "--yes"], 64), @"
    error: --chart is required: `prodmq` was installed with rabbitmq-6.18.2; nothing was changed
    hint: helm pull REPOSITORY/rabbitmq --version 6.18.2 --untar
          # then add --chart ./rabbitmq
    ");
    let with = |chart: &str| {
        refused(
            &world,
            &["init", "prodmq", "--from-release", "prodmq", "--chart", chart, "--yes"],
            78,
        )
    };
    assert_snapshot!(with("./charts/bitnami-like"), @"
    error: cannot create a profile for `prodmq`; nothing was changed
      chart.version         the chart is version 16.0.16, not `6.18.2`
    hint: helm pull REPOSITORY/rabbitmq --version 6.18.2 --untar
          # then add --chart ./rabbitmq
    ");
    assert_snapshot!(with("./charts/nowhere"), @"
    error: cannot create a profile for `prodmq`; nothing was changed
      chart.ref             `profiles/../charts/nowhere`: no chart found: cannot read `./charts/nowhere/Chart.yaml`: No such file or directory (os error 2)
    hint: helm pull REPOSITORY/rabbitmq --version 6.18.2 --untar
          # then add --chart ./rabbitmq
    ");
    world.write("work/profiles/nginx-6.18.2.tgz", "");
    world.write("shown.chart", "apiVersion: v2\nname: nginx\nversion: 6.18.2\n");
    world.write("shown.values", "");
    assert_snapshot!(with("./profiles/nginx-6.18.2.tgz"), @"
    error: `prodmq` uses chart `rabbitmq-6.18.2`, but --chart is stable nginx-6.18.2; nothing was changed
    hint: helm pull REPOSITORY/rabbitmq --version 6.18.2 --untar
          # then add --chart ./rabbitmq
    see: mqctl explain RELEASE-TAKEN
    ");
}

#[test]
fn quotes_helm_if_the_chart_is_unknown() {
    let world = without_helm_responses(&stable());
    world.respond("helm show *", 1, "", "Error: repo stable not found");
    add_helm_responses(&world, &stable(), &helm_history(&[("deployed", "rabbitmq-6.18.2")]));
    let init =
        ["init", "prodmq", "--from-release", "prodmq", "--chart", "stable/rabbitmq", "--yes"];
    assert_snapshot!(refused(&world, &init, 69), @"
    error: could not fetch chart `stable/rabbitmq` 6.18.2: helm: repo stable not found; nothing was changed
    hint: helm repo add stable https://charts.helm.sh/stable
          # then run the same command again
    hint: or point --chart at a copy of the chart
    ");
}

#[test]
fn rejects_flags_that_the_release_determines() {
    let run = installed_by_helm(&stable())
        .run(&[&IMPORT_STABLE[..], &["--replicas", "5"]].concat())
        .assert_exit(64);
    assert!(run.calls.is_empty() && run.stderr.contains("cannot be used with"), "{run}");
    assert!(
        refused(
            &installed_by_helm(&stable()),
            &["init", "prodmq", "--from-release", "-n", "x"],
            64
        )
        .contains("--from-release")
    );
    let odd = ["init", "prodmq", "--from-release", "No_Name", "--yes"];
    assert!(
        refused(&installed_by_helm(&stable()), &odd, 64).contains("`--from-release`: expected")
    );
}

#[test]
fn rejects_another_user() {
    assert_snapshot!(refused(&installed_by_helm(&stable()), &[&IMPORT_STABLE[..], &["--username", "shop"]].concat(), 78), @"
    error: `prodmq` was installed with user `user`, not `shop`; nothing was changed
    hint: omit --username
    see: mqctl explain USERNAME
    ");
    let world = installed_by_helm(&stable());
    let mut secret = objects::secret(COOKIE, PASSWORD);
    secret["data"]["username"] = objects::base64("shop").into();
    world.object("secret.prodmq-mqctl-credentials", &secret);
    assert_snapshot!(refused(&world, &IMPORT_STABLE, 78), @"
    error: `prodmq` was installed with user `user`, but mqctl's Secret is for `shop`; nothing was changed
    hint: kubectl --context test --namespace rabbitmq get secret prodmq-mqctl-credentials --output yaml
          # shows which release it belongs to
    see: mqctl explain USERNAME
    ");
}

#[test]
fn keeps_an_existing_profile_with_other_content() {
    let world = installed_by_helm(&stable());
    world.profile("prodmq", "format: 1\nnamespace: rabbitmq\nreplicas: 5\n");
    let before = read_file(&world, PROFILE_FILE);
    let said = refused(&world, &IMPORT_STABLE, 64);
    assert!(
        said.starts_with(
            "error: `profiles/prodmq.yaml` already exists with different contents; nothing \
             was changed\n"
        ),
        "{said}"
    );
    assert!(said.contains("add --replace to overwrite it"), "{said}");
    assert_eq!(read_file(&world, PROFILE_FILE), before);
    world.run(&[&IMPORT_STABLE[..], &["--replace"]].concat()).assert_exit(0);
    assert!(read_file(&world, PROFILE_FILE).contains("stable-like"));
}

#[test]
fn rejects_a_statefulset_with_an_unexpected_name() {
    let mut family = stable();
    family.given["fullnameOverride"] = "other".into();
    assert_snapshot!(refused(&installed_by_helm(&family), &IMPORT_STABLE, 78), @r"
    error: `prodmq` has StatefulSet `prodmq` with PVC `data-prodmq-0`, but mqctl expects `other` with PVC `data-other-0` for this chart; nothing was changed
    hint: mqctl doctor rabbitmq/prodmq
          # works without a profile, as do status, recover and backup
    hint: for a profile:
          mqctl migrate rabbitmq/prodmq --chart builtin
          # this moves the messages to a second release
    ");
}

/// The chart's Secret was changed, but the brokers' password wasn't.
#[test]
fn rejects_unconfirmed_passwords() {
    let world = installed_by_helm(&stable());
    world.object(
        "runs-with",
        &objects::broker_credentials(Some(COOKIE), "changed-by-hand", PASSWORD),
    );
    assert_snapshot!(refused(&world, &IMPORT_STABLE, 78), @"
    error: the brokers of `prodmq` rejected every known password for `user`; nothing was changed
    hint: write the correct password to profiles/prodmq.secrets.yaml (key `password`, mode 0600), then run the same command again
    see: mqctl explain CRED-UNKNOWN
    ");
}

#[test]
fn rejects_a_running_broker_that_does_not_answer() {
    let world = installed_by_helm(&stable());
    objects::PODS.iter().for_each(|pod| world.remove(&format!("cluster/answer.{pod}")));
    let said = refused(&world, &IMPORT_STABLE, 69);
    assert!(said.contains("`prodmq-0` is running but could not be queried"), "{said}");
}

/// A crashed broker has a cookie that mqctl cannot read.
#[test]
fn rejects_unknown_credentials_without_running_brokers() {
    let mut family = stable();
    family.given["rabbitmq"] = json!({});
    let world = installed_by_helm(&family);
    world.remove("cluster/secret.prodmq");
    objects::PODS.iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));
    assert_snapshot!(refused(&world, &IMPORT_STABLE, 78), @"
    error: could not find the password for `user` on `prodmq`; nothing was changed
    hint: write the correct password to profiles/prodmq.secrets.yaml (key `password`, mode 0600), then run the same command again
    see: mqctl explain CRED-UNKNOWN
    ");
}

#[test]
fn replaces_and_backs_up_an_old_secrets_file() {
    let world = installed_by_helm(&stable());
    world.secrets_file("ANOTHERCOOKIE", "another-password");
    let run = world.run(&IMPORT_STABLE).assert_exit(0);
    assert!(read_file(&world, SECRETS_FILE).contains(PASSWORD), "{run}");
    assert!(run.wrote.iter().any(|file| file.starts_with("work/profiles/old-")), "{run}");
}

#[test]
fn names_missing_permissions() {
    let world = installed_by_helm(&stable());
    world.respond(
        "kubectl * get statefulsets *",
        1,
        "",
        "Error from server (Forbidden): statefulsets.apps is forbidden: User \"ci\" cannot list resource",
    );
    assert!(refused(&world, &IMPORT_STABLE, 77).contains("statefulsets.apps is forbidden"));
}

/// Even if the output is not valid JSON.
#[test]
fn never_quotes_values_from_helm_output() {
    let world = without_helm_responses(&stable());
    world.respond("helm get values *", 0, &Value::from(PASSWORD).to_string(), "");
    add_helm_responses(&world, &stable(), &helm_history(&[("deployed", "rabbitmq-6.18.2")]));
    let said = refused(&world, &IMPORT_STABLE, 1);
    assert!(said.contains("`helm get values` returned invalid JSON"), "{said}");
}

#[test]
fn refuses_an_unknown_chart() {
    let mut family = bitnami();
    family.given =
        json!({"nodes": 3, "login": {"name": "user", "password": PASSWORD, "cookie": COOKIE}});
    let world = without_helm_responses(&family);
    add_helm_responses(&world, &family, &helm_history(&[("deployed", "mq-1.2.0")]));
    let init =
        ["init", "shop", "--from-release", "prodmq", "--chart", "./charts/unknown-like", "--yes"];
    assert_snapshot!(refused(&world, &init, 78), @r"
    error: `prodmq` uses chart `mq-1.2.0`, whose values mqctl does not recognize; nothing was changed
    hint: mqctl doctor rabbitmq/prodmq
          # works without a profile, as do status, recover and backup
    hint: for a profile:
          mqctl migrate rabbitmq/prodmq --chart builtin
          # this moves the messages to a second release
    ");
}
