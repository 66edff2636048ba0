//! `mqctl init NAME --from-release RELEASE` creates a profile for a plain Helm release and verifies
//! its secrets.

use insta::assert_snapshot;
use serde_json::Value;

use crate::fixtures::assertions::assert_not_leaked;
use crate::fixtures::charts::external_release;
use crate::fixtures::cluster::read_file;
use crate::fixtures::credentials::CREDENTIALS_SECRET;
use crate::fixtures::plain_helm::{
    IMPORT_STABLE, add_helm_responses, bitnami, helm_history, installed_by_helm, stable,
    without_helm_responses,
};
use crate::fixtures::releases::PROFILE_FILE;
use crate::harness::abbreviations::abbreviate;
use crate::harness::objects::{self, COOKIE, PASSWORD, base64};
use crate::harness::transcript::Transcript;
use crate::harness::world::{SECRETS_FILE, World};

/// Returns the profile lines that aren't commented out.
pub fn fields(world: &World) -> String {
    let text = read_file(world, PROFILE_FILE);
    let said = text.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    said.map(|line| line.split(" #").next().unwrap().trim_end()).collect::<Vec<_>>().join("\n")
}

/// Checks that the secrets don't appear in any output or profile.
#[track_caller]
fn canaries(world: &World, run: &Transcript) {
    for secret in [PASSWORD, COOKIE] {
        assert_not_leaked(secret, run);
        let profile = read_file(world, PROFILE_FILE);
        assert!(
            !profile.contains(secret) && !profile.contains(base64(secret).trim_end_matches('=')),
            "{profile}"
        );
        assert!(read_file(world, SECRETS_FILE).contains(&format!(": \"{secret}\"\n")), "{run}");
        assert!(read_file(world, CREDENTIALS_SECRET).contains(&base64(secret)), "{run}");
    }
}

#[test]
fn creates_a_profile_from_a_stable_release() {
    let world = installed_by_helm(&stable());
    let run = world.run(&[&IMPORT_STABLE[..], &["-vv"]].concat()).assert_exit(0);
    canaries(&world, &run);
    assert_snapshot!(fields(&world), @"
    format: 1
    namespace: rabbitmq
    chart:
      ref: ../charts/stable-like
      version: 6.18.2
    image:
      repository: docker.io/library/rabbitmq
      tag: 4.3.8-management
    replicas: 3
    storage:
      size: 8Gi
    credentials:
      username: user
    values:
      fullnameOverride: prodmq
      image:
        debug: true
      rabbitmq:
        plugins: rabbitmq_management
      service:
        type: LoadBalancer
    ");
    let mut run = installed_by_helm(&stable()).run(&IMPORT_STABLE).assert_exit(0);
    run.calls.retain(|call| !call.is_value_trial());
    assert_snapshot!(abbreviate(&run), @r#"
    $ mqctl init prodmq --from-release prodmq --chart ./charts/stable-like --yes   [exit 0]
    stdout | No pods were changed. The first upgrade will restart them, so that they read the Erlang cookie and password from Secret prodmq-mqctl-credentials.
    stdout | Next: mqctl upgrade prodmq
    stderr | test / rabbitmq / prodmq     Take over: stable rabbitmq-6.18.2 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each
    stderr | 
    stderr |   ·  Compare the profile with the release   the profile renders the same objects
    stderr |   +  Create profiles/prodmq.yaml            review it for secrets before you commit it
    stderr |   +  Write profiles/.gitignore              keeps *.secrets.yaml out of Git
    stderr |   +  Write prodmq.secrets.yaml              Erlang cookie and password from Secret prodmq
    stderr |   ~  Write Secret prodmq-mqctl-credentials  Erlang cookie and password from Secret prodmq
    stderr | 
    stderr |    0.0s The profile matches the release
    stderr |    0.0s Created profiles/prodmq.yaml
    stderr |    0.0s Wrote profiles/.gitignore
    stderr |    0.0s Wrote prodmq.secrets.yaml
    stderr |    0.0s Wrote Secret prodmq-mqctl-credentials
    1. reads helm get manifest prodmq --revision 1 HELM_TARGET
    2. reads helm get values prodmq --revision 1 --output json --all HELM_TARGET
    3. reads helm get values prodmq --revision 1 --output json HELM_TARGET
    4. reads helm history prodmq --output json HELM_TARGET
    5. reads helm list --filter '^prodmq$' --output json (in any state) HELM_TARGET
    6. reads helm list --max 0 --output json (in any state) HELM_TARGET
    7. reads helm template prodmq ./charts/stable-like --values - HELM_TARGET
      < {
      <   "fullnameOverride": "prodmq",
      <   "image": {
      <     "debug": true,
      <     "registry": "docker.io",
      <     "repository": "library/rabbitmq",
      <     "tag": "4.3.8-management"
      <   },
      <   "livenessProbe": {
      <     "initialDelaySeconds": 600
      <   },
      <   "persistence": {
      <     "size": "8Gi"
      <   },
      <   "rabbitmq": {
      <     "erlangCookie": "CANARYCOOKIE0123456789",
      <     "existingErlangSecret": "prodmq-mqctl-credentials",
      <     "existingPasswordSecret": "prodmq-mqctl-credentials",
      <     "password": "canary-password-0123456789",
      <     "plugins": "rabbitmq_management",
      <     "username": "user"
      <   },
      <   "replicas": 3,
      <   "service": {
      <     "type": "LoadBalancer"
      <   }
      < }
    8. reads helm template prodmq ./charts/stable-like --values - HELM_TARGET
      < {
      <   "fullnameOverride": "prodmq",
      <   "image": {
      <     "debug": true,
      <     "registry": "docker.io",
      <     "repository": "library/rabbitmq",
      <     "tag": "4.3.8-management"
      <   },
      <   "livenessProbe": {
      <     "initialDelaySeconds": 600
      <   },
      <   "persistence": {
      <     "size": "8Gi"
      <   },
      <   "rabbitmq": {
      <     "existingErlangSecret": "prodmq-mqctl-credentials",
      <     "existingPasswordSecret": "prodmq-mqctl-credentials",
      <     "plugins": "rabbitmq_management",
      <     "username": "user"
      <   },
      <   "replicas": 3,
      <   "service": {
      <     "type": "LoadBalancer"
      <   }
      < }
    9. reads helm template prodmq ./charts/stable-like --values - HELM_TARGET
      < {
      <   "fullnameOverride": "prodmq",
      <   "image": {
      <     "debug": true,
      <     "registry": "docker.io",
      <     "repository": "library/rabbitmq",
      <     "tag": "4.3.8-management"
      <   },
      <   "persistence": {
      <     "size": "8Gi"
      <   },
      <   "rabbitmq": {
      <     "erlangCookie": "CANARYCOOKIE0123456789",
      <     "existingErlangSecret": "prodmq-mqctl-credentials",
      <     "existingPasswordSecret": "prodmq-mqctl-credentials",
      <     "password": "canary-password-0123456789",
      <     "plugins": "rabbitmq_management",
      <     "username": "user"
      <   },
      <   "replicas": 3,
      <   "service": {
      <     "type": "LoadBalancer"
      <   }
      < }
    10. reads helm template prodmq ./charts/stable-like --values - HELM_TARGET
      < {
      <   "fullnameOverride": "prodmq",
      <   "image": {
      <     "debug": true,
      <     "registry": "docker.io",
      <     "repository": "library/rabbitmq",
      <     "tag": "4.3.8-management"
      <   },
      <   "persistence": {
      <     "size": "8Gi"
      <   },
      <   "rabbitmq": {
      <     "erlangCookie": "CANARYCOOKIE0123456789",
      <     "password": "canary-password-0123456789",
      <     "plugins": "rabbitmq_management"
      <   },
      <   "replicas": 3,
      <   "service": {
      <     "type": "LoadBalancer"
      <   }
      < }
    11. reads helm template prodmq ./charts/stable-like --values - HELM_TARGET
      < {
      <   "fullnameOverride": "prodmq",
      <   "image": {
      <     "debug": true,
      <     "tag": "4.3.8-management"
      <   },
      <   "persistence": {
      <     "size": "8Gi"
      <   },
      <   "rabbitmq": {
      <     "erlangCookie": "CANARYCOOKIE0123456789",
      <     "password": "canary-password-0123456789",
      <     "plugins": "rabbitmq_management"
      <   },
      <   "replicas": 3,
      <   "service": {
      <     "type": "LoadBalancer"
      <   }
      < }
    12. reads helm template prodmq ./charts/stable-like --values - HELM_TARGET
      < {
      <   "fullnameOverride": "prodmq",
      <   "image": {
      <     "debug": true,
      <     "tag": "4.3.8-management"
      <   },
      <   "persistence": {
      <     "size": "8Gi"
      <   },
      <   "rabbitmq": {
      <     "erlangCookie": "CANARYCOOKIE0123456789",
      <     "password": "canary-password-0123456789",
      <     "plugins": "rabbitmq_management"
      <   },
      <   "replicas": 3,
      <   "service": {
      <     "type": "LoadBalancer"
      <   }
      < }
    13. reads kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_status:read
    14. reads kubectl TARGET exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_status:read
    15. reads kubectl TARGET exec --stdin prodmq-1 --container rabbitmq -- sh -s mqctl_status:read
    16. reads kubectl TARGET exec --stdin prodmq-2 --container rabbitmq -- sh -s mqctl_status:read
    17. CHANGES kubectl TARGET create '--validate=false' --filename - --output json
      < (the Lease)
    18. CHANGES kubectl TARGET apply --server-side --force-conflicts --field-manager mqctl --filename - --output name
      < {
      <   "apiVersion": "v1",
      <   "data": {
      <     ".erlang.cookie": "Q0FOQVJZQ09PS0lFMDEyMzQ1Njc4OQ==",
      <     "admin-password": "Y2FuYXJ5LXBhc3N3b3JkLTAxMjM0NTY3ODk=",
      <     "default-password": "Y2FuYXJ5LXBhc3N3b3JkLTAxMjM0NTY3ODk=",
      <     "erlang-cookie": "Q0FOQVJZQ09PS0lFMDEyMzQ1Njc4OQ==",
      <     "password": "Y2FuYXJ5LXBhc3N3b3JkLTAxMjM0NTY3ODk=",
      <     "rabbitmq-erlang-cookie": "Q0FOQVJZQ09PS0lFMDEyMzQ1Njc4OQ==",
      <     "rabbitmq-password": "Y2FuYXJ5LXBhc3N3b3JkLTAxMjM0NTY3ODk=",
      <     "username": "dXNlcg=="
      <   },
      <   "kind": "Secret",
      <   "metadata": {
      <     "annotations": {
      <       "mqctl/image-tag": "4.3.8-management",
      <       "mqctl/profile": ""
      <     },
      <     "labels": {
      <       "app.kubernetes.io/managed-by": "mqctl",
      <       "mqctl/release": "prodmq"
      <     },
      <     "name": "prodmq-mqctl-credentials",
      <     "namespace": "rabbitmq"
      <   },
      <   "type": "Opaque"
      < }
    19. CHANGES kubectl TARGET annotate secret prodmq-mqctl-credentials --overwrite 'mqctl/booted-tag=4.3.8-management'
    20. CHANGES kubectl TARGET delete --raw /apis/coordination.k8s.io/v1/namespaces/rabbitmq/leases/prodmq-mqctl --filename -
      < (only if the Lease is unchanged)
    wrote work/profiles/.gitignore (644)
    wrote work/profiles/prodmq.secrets.yaml (600)
    wrote work/profiles/prodmq.yaml (644)
    "#);
}

#[test]
fn creates_a_profile_from_a_bitnami_release() {
    let world = installed_by_helm(&bitnami());
    let init = [
        "init",
        "prodmq",
        "--from-release",
        "prodmq",
        "-n",
        "rabbitmq",
        "--chart",
        "./charts/bitnami-like",
    ];
    let dry = world.run(&[&init[..], &["--dry-run"]].concat()).assert_exit(0);
    dry.assert_unchanged();
    assert_snapshot!(dry.output(), @r"
    $ mqctl init prodmq --from-release prodmq -n rabbitmq --chart ./charts/bitnami-like --dry-run   [exit 0]
    test / rabbitmq / prodmq     Take over: bitnami rabbitmq-16.0.16 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi standard

      ·  Compare the profile with the release   the profile renders the same objects
      +  Create profiles/prodmq.yaml            review it for secrets before you commit it
      +  Write profiles/.gitignore              keeps *.secrets.yaml out of Git
      +  Write prodmq.secrets.yaml              Erlang cookie and password from Secret prodmq
      ~  Write Secret prodmq-mqctl-credentials  Erlang cookie and password from Secret prodmq
    ");
    let run = world.run(&[&init[..], &["--yes", "-vv", "-o", "json"]].concat()).assert_exit(0);
    canaries(&world, &run);
    assert_snapshot!(fields(&world), @"
    format: 1
    namespace: rabbitmq
    chart:
      ref: ../charts/bitnami-like
      version: 16.0.16
    image:
      repository: docker.io/library/rabbitmq
      tag: 4.3.8-management
    replicas: 3
    storage:
      class: standard
      size: 8Gi
    credentials:
      username: user
    values:
      auth:
        updatePassword: false
      extraConfiguration: |
        heartbeat = 60
        vm = 1
      fullnameOverride: prodmq
    ");
}

#[test]
fn second_run_changes_nothing() {
    let world = installed_by_helm(&stable());
    world.run(&IMPORT_STABLE).assert_exit(0);
    let run = world.run(&IMPORT_STABLE).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r"
    $ mqctl init prodmq --from-release prodmq --chart ./charts/stable-like --yes   [exit 0]
    test / rabbitmq / prodmq     nothing to write: profiles/prodmq.yaml matches the release, and the credentials are already in the secrets file and the Secret
    ");
}

#[test]
fn resumes_after_a_kill_at_any_change() {
    World::after_each_kill(
        || installed_by_helm(&stable()),
        &IMPORT_STABLE,
        |world| {
            canaries(world, &world.run(&IMPORT_STABLE).assert_exit(0));
            world.run(&["credentials", "show", "prodmq"]).assert_exit(0);
        },
    );
}

/// Without `--revision`, Helm returns the values of the failed revision.
#[test]
fn ignores_values_of_a_failed_revision() {
    let world = without_helm_responses(&stable());
    world.object("release", &{
        let mut release = external_release("6.18.2");
        release["status"] = "failed".into();
        release["revision"] = "3".into();
        release
    });
    let chart = "rabbitmq-6.18.2";
    add_helm_responses(
        &world,
        &stable(),
        &helm_history(&[("superseded", chart), ("deployed", chart), ("failed", "rabbitmq-9.0.0")]),
    );
    let run = world.run(&IMPORT_STABLE).assert_exit(0);
    let revision =
        |call: &&stand_in::Call| call.args.windows(2).any(|two| two == ["--revision", "2"]);
    let gets: Vec<_> = run.calls.iter().filter(|call| call.fits("helm get values *")).collect();
    assert!(gets.len() == 2 && gets.iter().all(revision), "{run}");
    let said = "warning: revision 3 failed, so the profile is based on deployed revision 2\n";
    assert!(run.stderr.contains(said), "{run}");
}

/// The values have one password, but the brokers accept the one in the chart's Secret.
#[test]
fn brokers_decide_between_two_passwords() {
    let mut family = stable();
    family.given["rabbitmq"]["password"] = "never-was-true".into();
    let world = installed_by_helm(&family);
    let run = world.run(&IMPORT_STABLE).assert_exit(0);
    canaries(&world, &run);
    assert_not_leaked("never-was-true", &run);
}

/// The chart has no Secret, so the values contain the only copy.
#[test]
fn confirms_credentials_from_values() {
    let world = installed_by_helm(&stable());
    world.remove("cluster/secret.prodmq");
    let run = world.run(&[&IMPORT_STABLE[..], &["--dry-run"]].concat()).assert_exit(0);
    assert!(run.stdout.contains("Erlang cookie and password from the release's values"), "{run}");
    let run = world.run(&IMPORT_STABLE).assert_exit(0);
    canaries(&world, &run);
}

/// The first broker is deadlocked. It can confirm the cookie, but doesn't accept logins.
#[test]
fn reports_credentials_that_no_broker_can_confirm() {
    let world = installed_by_helm(&stable());
    ["prodmq-1", "prodmq-2"].iter().for_each(|pod| world.remove(&format!("cluster/pod.{pod}")));
    let mut waiting = objects::broker_status("prodmq-0");
    waiting["running"] = false.into();
    waiting["login"] = Value::Null;
    world.object("answer.prodmq-0", &waiting);
    world.object("pod.prodmq-0", &objects::pod("prodmq-0", &objects::running(false)));
    let run = world.run(&IMPORT_STABLE).assert_exit(0);
    canaries(&world, &run);
    assert!(
        run.stderr.contains(
            "warning: no broker has booted yet, so mqctl could not test the adopted credentials\n"
        ),
        "{run}"
    );
}

/// A chart path on the command line is relative to the current directory. In a profile, it's
/// relative to that file.
#[test]
fn creates_the_profile_folder() {
    let world = installed_by_helm(&stable());
    std::fs::remove_dir(world.path("work/profiles")).unwrap();
    let run = world.run(&IMPORT_STABLE).assert_exit(0);
    canaries(&world, &run);
    assert!(fields(&world).contains("ref: ../charts/stable-like\n"), "{run}");
    world.run(&["credentials", "show", "prodmq"]).assert_exit(0);
}

/// Shells complete directory names this way, and Helm accepts it.
#[test]
fn accepts_a_chart_folder_without_a_leading_dot() {
    let world = installed_by_helm(&stable());
    world
        .run(&[
            "init",
            "prodmq",
            "--from-release",
            "prodmq",
            "--chart",
            "charts/stable-like",
            "--yes",
        ])
        .assert_exit(0);
    assert!(fields(&world).contains("ref: ../charts/stable-like\n"), "{}", fields(&world));
}

#[test]
fn detects_the_family_of_a_packed_chart_from_release_values() {
    let world = installed_by_helm(&bitnami());
    world.write("work/rabbitmq-16.0.16.tgz", "");
    world.write("shown.chart", "apiVersion: v2\nname: rabbitmq\nversion: 16.0.16\n");
    world.write("shown.values", "");
    let init = [
        "init",
        "prodmq",
        "--from-release",
        "prodmq",
        "--chart",
        "./rabbitmq-16.0.16.tgz",
        "--yes",
    ];
    world.run(&init).assert_exit(0);
    assert!(fields(&world).contains(
        "chart:\n  ref: ../rabbitmq-16.0.16.tgz\n  version: 16.0.16\n  dialect: bitnami\n"
    ));
}

/// The StatefulSet was recreated as `Parallel` after the last revision, and must stay that way.
#[test]
fn keeps_parallel_pod_management() {
    let world = installed_by_helm(&stable());
    let set = read_file(&world, "cluster/statefulset.prodmq").replace("OrderedReady", "Parallel");
    world.write("cluster/statefulset.prodmq", &set);
    let run = world.run(&IMPORT_STABLE).assert_exit(0);
    assert!(
        run.calls.iter().any(|call| call.input()["podManagementPolicy"] == "Parallel"),
        "{run}"
    );
}

#[test]
fn accepts_a_profile_name_other_than_the_release() {
    let world = installed_by_helm(&stable());
    let init =
        ["init", "shop", "--from-release", "prodmq", "--chart", "./charts/stable-like", "--yes"];
    let run = world.run(&init).assert_exit(0);
    assert!(read_file(&world, "work/profiles/shop.yaml").contains("\nrelease: prodmq "), "{run}");
    assert_eq!(run.stdout.lines().last().unwrap(), "Next: mqctl upgrade shop");
    world.run(&["credentials", "show", "shop"]).assert_exit(0);
}
