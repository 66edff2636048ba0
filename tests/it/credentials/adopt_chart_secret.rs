//! `mqctl credentials adopt` for a release of plain Helm. The Secret of the chart contains both
//! secrets.

use insta::assert_snapshot;

use crate::charts::external::speak;
use crate::credentials::leaks::nowhere;
use crate::harness::objects::{self, COOKIE, PASSWORD};
use crate::harness::plain_helm::{Family, SECRET, bitnami, plain, stable, text};
use crate::harness::world::{SECRETS_FILE, World};

/// Writes a profile as a user would.
fn by_hand(family: &Family) -> World {
    let world = plain(family);
    world.remove("work/charts");
    speak(&world, family.chart, "");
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
            nowhere(secret, &run);
            assert!(
                text(&world, SECRETS_FILE).contains(secret)
                    && text(&world, SECRET).contains(&objects::base64(secret))
            );
        }
        world.run(&["credentials", "show", "prodmq"]).assert_exit(0);
        world.run(&["credentials", "adopt", "prodmq", "--yes"]).assert_exit(0).assert_unchanged();
    }
}

/// Only the Secret is left, which some charts keep. No broker runs that could confirm it.
#[test]
fn adopts_the_secret_of_a_deleted_release() {
    let world = by_hand(&stable());
    // Somebody's file of another life is no match for it.
    world.secrets_file("ANOTHERCOOKIE", "another-password");
    let gone = ["release", "statefulset.prodmq", "pod.prodmq-0", "pod.prodmq-1", "pod.prodmq-2"];
    gone.iter().for_each(|file| world.remove(&format!("cluster/{file}")));
    let run = world.run(&["credentials", "adopt", "prodmq", "--yes"]).assert_exit(0);
    assert!(
        text(&world, SECRETS_FILE).contains(PASSWORD)
            && text(&world, SECRETS_FILE).contains(COOKIE),
        "{run}"
    );
    assert_snapshot!(run.output(), @"
    $ mqctl credentials adopt prodmq --yes   [exit 0]
    adopted; no broker has booted yet.     mqctl install prodmq     starts the brokers
    test/rabbitmq/prodmq: credentials adopt: 2 to change, 0 to destroy
    warning: no broker has booted yet, so mqctl could not test the adopted credentials
    warning: mqctl does not know which RabbitMQ version wrote the volumes: make sure that it was `image.tag` 4.3.6-management
       0.0s prodmq.secrets.yaml written
       0.0s Secret prodmq-mqctl-credentials written
    ");
}
