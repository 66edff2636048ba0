//! `mqctl credentials adopt` for a plain Helm release, where the chart's Secret holds both secrets.

use insta::assert_snapshot;

use crate::fixtures::assertions::assert_not_leaked;
use crate::fixtures::charts::use_external_chart;
use crate::fixtures::cluster::read_file;
use crate::fixtures::credentials::CREDENTIALS_SECRET;
use crate::fixtures::plain_helm::{Family, bitnami, installed_by_helm, stable};
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::world::{SECRETS_FILE, World};

/// Writes a profile as a user would.
fn by_hand(family: &Family) -> World {
    let world = installed_by_helm(family);
    world.remove("work/charts");
    use_external_chart(&world, family.chart, "");
    world
}

#[test]
fn adopts_credentials_from_the_secret_of_the_chart() {
    for family in [stable(), bitnami()] {
        let world = by_hand(&family);
        let dry = world.run(&["credentials", "adopt", "prodmq", "--dry-run"]).assert_exit(0);
        let said =
            "prodmq.secrets.yaml              Erlang cookie and password from Secret prodmq\n";
        assert!(dry.stdout.contains(said), "{dry}");
        let run = world.run(&["credentials", "adopt", "prodmq", "--yes", "-vv"]).assert_exit(0);
        for secret in [PASSWORD, COOKIE] {
            assert_not_leaked(secret, &run);
            assert!(
                read_file(&world, SECRETS_FILE).contains(secret)
                    && read_file(&world, CREDENTIALS_SECRET).contains(&objects::base64(secret))
            );
        }
        world.run(&["credentials", "show", "prodmq"]).assert_exit(0);
        world.run(&["credentials", "adopt", "prodmq", "--yes"]).assert_exit(0).assert_unchanged();
    }
}

/// Only the Secret is left, since some charts keep it. No broker is running to confirm it.
#[test]
fn adopts_the_secret_of_a_deleted_release() {
    let world = by_hand(&stable());
    // It takes precedence over a secrets file left from another installation.
    world.secrets_file("ANOTHERCOOKIE", "another-password");
    let gone = ["release", "statefulset.prodmq", "pod.prodmq-0", "pod.prodmq-1", "pod.prodmq-2"];
    gone.iter().for_each(|file| world.remove(&format!("cluster/{file}")));
    let run = world.run(&["credentials", "adopt", "prodmq", "--yes"]).assert_exit(0);
    assert!(
        read_file(&world, SECRETS_FILE).contains(PASSWORD)
            && read_file(&world, SECRETS_FILE).contains(COOKIE),
        "{run}"
    );
    assert_snapshot!(run.output(), @"
    $ mqctl credentials adopt prodmq --yes   [exit 0]
    Adopted the credentials.
    Next: mqctl install prodmq
          # starts the brokers
    test / rabbitmq / prodmq     Adopt the cluster's credentials

      ~  Write prodmq.secrets.yaml              Erlang cookie and password from Secret prodmq; backup: old-eb8c8e7a7aea.prodmq.secrets.yaml
      ~  Write Secret prodmq-mqctl-credentials  Erlang cookie and password from Secret prodmq

    warning: no broker has booted yet, so mqctl could not test the adopted credentials
    warning: mqctl can't tell which RabbitMQ version wrote the volumes; make sure it matches `image.tag` (4.3.8-management)

       0.0s Wrote prodmq.secrets.yaml
       0.0s Wrote Secret prodmq-mqctl-credentials
    ");
}
