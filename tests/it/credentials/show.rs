//! `mqctl credentials show` prints fingerprints, and secrets only on request.

use insta::assert_snapshot;
use sha2::{Digest as _, Sha256};

use crate::harness::objects::{COOKIE, PASSWORD};
use crate::harness::world::World;

const SHOW: [&str; 3] = ["credentials", "show", "prodmq"];

#[test]
fn shows_fingerprints_of_the_file_and_the_secret() {
    let run = World::installed().run(&SHOW).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl credentials show prodmq   [exit 0]
                                    cookie      password
      prodmq.secrets.yaml           e79a…46     set
      Secret in the cluster         e79a…46     same
      broker prodmq-0               e79a…46     accepted
      broker prodmq-1               e79a…46     accepted
      broker prodmq-2               e79a…46     accepted
    ");
}

#[test]
fn shows_a_dash_for_a_missing_secret() {
    assert_snapshot!(World::new().run(&SHOW).assert_exit(0).output(), @"
    $ mqctl credentials show prodmq   [exit 0]
                                    cookie      password
      prodmq.yaml                   -           -
    There is no Secret or broker to compare with.
    Next: mqctl install prodmq
    ");
}

#[test]
fn prints_fingerprints_as_json() {
    let run = World::installed().run(&[&SHOW[..], &["-o", "json"]].concat()).assert_exit(0);
    assert_snapshot!(run.stdout, @r#"
    {
      "agree": true,
      "apiVersion": "mqctl/v1",
      "cluster": {
        "erlangCookie": {
          "fingerprint": "sha256:e79a60fa4346"
        },
        "password": {
          "fingerprint": "hidden"
        }
      },
      "kind": "Credentials",
      "profile": {
        "erlangCookie": {
          "fingerprint": "sha256:e79a60fa4346"
        },
        "password": {
          "fingerprint": "hidden"
        }
      },
      "sources": [
        {
          "erlangCookie": {
            "fingerprint": "sha256:e79a60fa4346"
          },
          "name": "prodmq.secrets.yaml",
          "password": {
            "matches": true
          }
        },
        {
          "erlangCookie": {
            "fingerprint": "sha256:e79a60fa4346"
          },
          "name": "Secret in the cluster",
          "password": {
            "matches": true
          }
        },
        {
          "erlangCookie": {
            "fingerprint": "sha256:e79a60fa4346"
          },
          "name": "broker prodmq-0",
          "password": {
            "accepted": true
          }
        },
        {
          "erlangCookie": {
            "fingerprint": "sha256:e79a60fa4346"
          },
          "name": "broker prodmq-1",
          "password": {
            "accepted": true
          }
        },
        {
          "erlangCookie": {
            "fingerprint": "sha256:e79a60fa4346"
          },
          "name": "broker prodmq-2",
          "password": {
            "accepted": true
          }
        }
      ],
      "target": {
        "context": "test",
        "namespace": "rabbitmq",
        "release": "prodmq"
      }
    }
    "#);
}

#[test]
fn reveals_no_secret_to_a_pipe() {
    for output in ["text", "json"] {
        let run = World::installed()
            .run(&[&SHOW[..], &["--reveal", "-o", output]].concat())
            .assert_exit(64);
        assert!(!run.stdout.contains(PASSWORD) && run.calls.is_empty(), "{run}");
        let words = "error: refusing to print secrets because stdout is not a terminal\nhint: use \
             --force to print them anyway\n";
        assert_eq!(run.stderr, words);
    }
}

#[test]
fn force_reveals_secrets_to_a_pipe() {
    let run =
        World::installed().run(&[&SHOW[..], &["--reveal", "--force"]].concat()).assert_exit(0);
    assert!(run.stdout.contains(COOKIE) && run.stdout.contains(PASSWORD), "{run}");
    let run = World::installed()
        .run(&[&SHOW[..], &["--reveal", "--force", "-o", "json"]].concat())
        .assert_exit(0);
    assert_eq!(run.json()["cluster"]["password"]["value"], PASSWORD);
    World::installed().run(&[&SHOW[..], &["--force"]].concat()).assert_exit(64);
}

#[test]
fn shows_the_secrets_file_without_a_cluster() {
    let world = World::with_secrets();
    world.respond(
        "kubectl * get *",
        1,
        "",
        "Unable to connect to the server: dial tcp 10.0.0.1:6443: i/o timeout",
    );
    assert_snapshot!(world.run(&SHOW).assert_exit(69).output(), @"
    $ mqctl credentials show prodmq   [exit 69]
    source                     Erlang cookie   password for `user`
    profile and secrets file   e79a…46         set
    Secret in the cluster      unknown         unknown
    error: `kubectl get`: unable to connect to the server: dial tcp 10.0.0.1:6443: i/o timeout
    hint: kubectl --context test cluster-info
          # checks whether the API server responds
    see: mqctl explain UNREACHABLE
    ");
}

#[test]
fn never_prints_a_hash_of_the_password() {
    let hash = format!("{:x}", Sha256::digest(PASSWORD));
    let short = format!("{}…", &hash[..4]);
    let world = World::installed();

    for command in [&SHOW[..], &["export", "prodmq", "profile"]] {
        for output in ["text", "json"] {
            let run = world.run(&[command, &["-o", output]].concat()).assert_exit(0);
            let text = run.output();
            assert!(!text.contains(&hash[..12]) && !text.contains(&short), "{run}");
        }
    }
}
