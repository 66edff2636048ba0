//! `mqctl install`: the processes, their order and input, and the output.

mod admission;
mod ownership;
mod released_volumes;
mod resume;

use insta::assert_snapshot;

use crate::harness::abbreviations::abbreviate;
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

#[test]
fn first_install_uses_existing_secrets() {
    let run = World::with_secrets().run(&["install", "prodmq", "--yes"]);
    assert_snapshot!(run, @r#"
    $ mqctl install prodmq --yes   [exit 0]
    stdout | prodmq is ready.
    stdout |   Inside the cluster   amqp://user@prodmq.rabbitmq.svc:5672
    stdout |   From this machine    mqctl connect prodmq
    stdout |   From outside         mqctl expose prodmq
    stdout |   Password             mqctl credentials show prodmq --reveal
    stdout | Next: mqctl status prodmq
    stderr | test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each
    stderr | 
    stderr |   +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
    stderr |   +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects
    stderr | 
    stderr |    0.0s Created Secret prodmq-mqctl-credentials
    stderr |    0.0s Installed the Helm release
    stderr |    0.0s 3 brokers are ready
    stderr |    0.0s The cluster is healthy, and `user` can log in
    stderr |    0.0s The release matches the profile
    1. reads helm get manifest prodmq --namespace rabbitmq --kube-context test
    2. reads helm list --filter '^prodmq$' --output json --deployed --failed --pending --uninstalling --uninstalled --superseded --namespace rabbitmq --kube-context test
    3. reads kubectl --context test --namespace rabbitmq version --output json
    4. CHANGES kubectl --context test --namespace rabbitmq create '--validate=false' --filename - --output json
      < {
      <   "apiVersion": "v1",
      <   "items": [
      <     {
      <       "apiVersion": "v1",
      <       "kind": "Namespace",
      <       "metadata": {
      <         "name": "rabbitmq"
      <       }
      <     },
      <     {
      <       "apiVersion": "coordination.k8s.io/v1",
      <       "kind": "Lease",
      <       "metadata": {
      <         "annotations": {
      <           "mqctl/machine": "MACHINE",
      <           "mqctl/pid": "PID",
      <           "mqctl/started": "TICKS"
      <         },
      <         "labels": {
      <           "app.kubernetes.io/managed-by": "mqctl",
      <           "mqctl/release": "prodmq"
      <         },
      <         "name": "prodmq-mqctl",
      <         "namespace": "rabbitmq"
      <       },
      <       "spec": {
      <         "acquireTime": "NOW",
      <         "holderIdentity": "HOLDER",
      <         "leaseDurationSeconds": 45,
      <         "renewTime": "NOW"
      <       }
      <     },
      <     {
      <       "apiVersion": "v1",
      <       "data": {
      <         ".erlang.cookie": "Q0FOQVJZQ09PS0lFMDEyMzQ1Njc4OQ==",
      <         "admin-password": "Y2FuYXJ5LXBhc3N3b3JkLTAxMjM0NTY3ODk=",
      <         "default-password": "Y2FuYXJ5LXBhc3N3b3JkLTAxMjM0NTY3ODk=",
      <         "erlang-cookie": "Q0FOQVJZQ09PS0lFMDEyMzQ1Njc4OQ==",
      <         "password": "Y2FuYXJ5LXBhc3N3b3JkLTAxMjM0NTY3ODk=",
      <         "rabbitmq-erlang-cookie": "Q0FOQVJZQ09PS0lFMDEyMzQ1Njc4OQ==",
      <         "rabbitmq-password": "Y2FuYXJ5LXBhc3N3b3JkLTAxMjM0NTY3ODk=",
      <         "username": "dXNlcg=="
      <       },
      <       "kind": "Secret",
      <       "metadata": {
      <         "annotations": {
      <           "mqctl/image-tag": "4.3.8-management",
      <           "mqctl/profile": "Zm9ybWF0OiAxCm5hbWVzcGFjZTogcmFiYml0bXEK"
      <         },
      <         "labels": {
      <           "app.kubernetes.io/managed-by": "mqctl",
      <           "mqctl/release": "prodmq"
      <         },
      <         "name": "prodmq-mqctl-credentials",
      <         "namespace": "rabbitmq"
      <       },
      <       "type": "Opaque"
      <     }
      <   ],
      <   "kind": "List"
      < }
    5. CHANGES helm upgrade --install prodmq '~/home/.cache/mqctl/charts/builtin-1.1.0-CHART' --disable-openapi-validation --values - --history-max 10 --timeout 600s --namespace rabbitmq --kube-context test
      < {
      <   "annotations": {
      <     "mqctl/values": "VALUES"
      <   },
      <   "credentials": {
      <     "existingSecret": "prodmq-mqctl-credentials"
      <   },
      <   "image": {
      <     "repository": "rabbitmq",
      <     "tag": "4.3.8-management"
      <   },
      <   "replicas": 3,
      <   "storage": {
      <     "class": "",
      <     "size": "8Gi"
      <   }
      < }
    6. CHANGES kubectl --context test --namespace rabbitmq annotate secret prodmq-mqctl-credentials --overwrite 'mqctl/booted-tag=4.3.8-management'
    7. reads kubectl --context test --namespace rabbitmq exec --stdin prodmq-0 --container rabbitmq -- sh -s mqctl_status:read
    8. reads kubectl --context test --namespace rabbitmq exec --stdin prodmq-1 --container rabbitmq -- sh -s mqctl_status:read
    9. reads kubectl --context test --namespace rabbitmq exec --stdin prodmq-2 --container rabbitmq -- sh -s mqctl_status:read
    10. CHANGES kubectl --context test --namespace rabbitmq delete --raw /apis/coordination.k8s.io/v1/namespaces/rabbitmq/leases/prodmq-mqctl --filename -
      < {
      <   "apiVersion": "v1",
      <   "kind": "DeleteOptions",
      <   "preconditions": {
      <     "resourceVersion": "1",
      <     "uid": "u1"
      <   }
      < }
    wrote home/.cache/mqctl/charts (the built-in chart)
    "#);
}

#[test]
fn generates_and_saves_missing_secrets_first() {
    let world = World::new();
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(
        run.wrote,
        [
            "home/.cache/mqctl/charts (the built-in chart)",
            "work/profiles/prodmq.secrets.yaml (600)"
        ]
    );
    assert_snapshot!(run.stderr, @r"
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  generated Erlang cookie and password (32 characters); also creates namespace rabbitmq
      +  Write prodmq.secrets.yaml               Erlang cookie and password: same as in the Secret, mode 0600
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

       0.0s Created Secret prodmq-mqctl-credentials
       0.0s Wrote prodmq.secrets.yaml
       0.0s Installed the Helm release
       0.0s 3 brokers are ready
       0.0s The cluster is healthy, and `user` can log in
       0.0s The release matches the profile
    ");
    let kept = std::fs::read_to_string(world.path(SECRETS_FILE)).unwrap();
    for (key, manifest_keys) in [
        ("erlangCookie", ["erlang-cookie", ".erlang.cookie"]),
        ("password", ["password", "default-password"]),
    ] {
        let secret = kept
            .lines()
            .find_map(|l| l.strip_prefix(&format!("{key}: \""))?.strip_suffix('"'))
            .unwrap();
        assert!(
            secret.len() == 32 && secret.chars().all(|c| c.is_ascii_alphanumeric()),
            "{key}: {kept}"
        );
        manifest_keys.iter().for_each(|k| assert_eq!(applied(&run, k), objects::base64(secret)));
    }
}

/// Returns an entry of the applied Secret.
fn applied(run: &Transcript, key: &str) -> String {
    let apply = run.plan_changes()[0];
    let list: serde_json::Value = serde_json::from_str(&apply.stdin).unwrap();
    let secret = list["items"].as_array().unwrap().iter().find(|o| o["kind"] == "Secret").unwrap();
    secret["data"][key].as_str().unwrap().to_owned()
}

#[test]
fn prints_the_report_as_json() {
    let run =
        World::with_secrets().run(&["install", "prodmq", "--yes", "-o", "json"]).assert_exit(0);
    let mut report = run.json();
    report["done"].as_array_mut().unwrap().iter_mut().for_each(|step| step["seconds"] = 0.into());
    assert_snapshot!(serde_json::to_string_pretty(&report).unwrap(), @r#"
    {
      "apiVersion": "mqctl/v1",
      "command": "install",
      "done": [
        {
          "seconds": 0,
          "title": "Created Secret prodmq-mqctl-credentials"
        },
        {
          "seconds": 0,
          "title": "Installed the Helm release"
        },
        {
          "seconds": 0,
          "title": "3 brokers are ready"
        },
        {
          "seconds": 0,
          "title": "The cluster is healthy, and `user` can log in"
        },
        {
          "seconds": 0,
          "title": "The release matches the profile"
        }
      ],
      "exitCode": 0,
      "failed": null,
      "kind": "Report",
      "nextSteps": [
        "prodmq is ready.",
        "  Inside the cluster   amqp://user@prodmq.rabbitmq.svc:5672",
        "  From this machine    mqctl connect prodmq",
        "  From outside         mqctl expose prodmq",
        "  Password             mqctl credentials show prodmq --reveal",
        "Next: mqctl status prodmq"
      ],
      "notReached": [],
      "outcome": "Success",
      "target": {
        "context": "test",
        "namespace": "rabbitmq",
        "release": "prodmq"
      }
    }
    "#);
}

#[test]
fn dry_run_changes_nothing() {
    let run = World::new().run(&["install", "prodmq", "--dry-run"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r"
    $ mqctl install prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  generated Erlang cookie and password (32 characters); also creates namespace rabbitmq
      +  Write prodmq.secrets.yaml               Erlang cookie and password: same as in the Secret, mode 0600
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects
    ");
    let json =
        World::new().run(&["install", "prodmq", "--dry-run", "--yes", "-o", "json"]).assert_exit(0);
    json.assert_unchanged();
    assert_eq!((&json.json()["kind"], &json.json()["changes"]), (&"Plan".into(), &true.into()));
}

#[test]
fn reports_that_nothing_changes() {
    let run = World::installed().run(&["install", "prodmq"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.stdout, @"test / rabbitmq / prodmq     nothing to change (revision 1, 3 brokers ready)");
    assert_eq!(
        run.asked_pods(),
        objects::PODS,
        "each broker is asked whether it accepts the password: {run}"
    );
}

#[test]
fn applies_a_changed_profile_with_one_helm_upgrade() {
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}values: {{erlangArguments: \"+S 2:2\"}}\n"));
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert_eq!(run.changing_verbs(), ["upgrade"]);
    assert!(run.plan_changes()[0].stdin.contains(r#""erlangArguments":"+S 2:2""#), "{run}");
    world.run(&["install", "prodmq"]).assert_exit(0).assert_unchanged();
}

#[test]
fn keeps_an_existing_namespace() {
    let world = World::with_secrets();
    world.object("namespace.rabbitmq", &objects::named("Namespace", "rabbitmq"));
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(0);
    assert!(!run.plan_changes()[0].stdin.contains("Namespace"), "{run}");
}

#[test]
fn passes_the_target_to_each_process() {
    let world = World::with_secrets();
    let kubeconfig = world.path("home/kubeconfig");
    let given =
        ["--kubeconfig", kubeconfig.to_str().unwrap(), "--context", "other", "-n", "elsewhere"];
    let run = world.run(&[&["install", "prodmq", "--yes"], &given[..]].concat()).assert_exit(0);
    for call in run.calls.iter().filter(|call| !call.fits("helm version *")) {
        let line = call.args.join(" ");
        let context =
            if call.program == "helm" { "--kube-context other" } else { "--context other" };
        let all = ["--kubeconfig ~/home/kubeconfig", context, "--namespace elsewhere"];
        let is_cluster_wide = call.fits("* namespace/elsewhere") || call.fits("* --all-namespaces");
        let looks_for_original = call.is_read() && call.fits("* --namespace rabbitmq get *");
        let all = if is_cluster_wide || looks_for_original { &all[..2] } else { &all };
        assert!(all.iter().all(|part| line.contains(part)), "{call}");
    }
}

#[test]
fn stops_and_reports_at_a_failed_step() {
    let world = World::with_secrets();
    world.respond("helm upgrade *", 1, "", "Error: INSTALLATION FAILED: no such luck");
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(1);
    assert_snapshot!(run.output(), @r"
    $ mqctl install prodmq --yes   [exit 1]
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

       0.0s Created Secret prodmq-mqctl-credentials
    error: could not install the Helm release: `helm upgrade`: INSTALLATION FAILED: no such luck
    Steps not run: Wait for 3 brokers to start, Test the login, Verify the release
    ");
    let json = world.run(&["install", "prodmq", "--yes", "-o", "json"]).assert_exit(1).json();
    assert_eq!(json["failed"]["title"], "Install the Helm release");
    assert_eq!(
        json["notReached"],
        serde_json::json!(["Wait for 3 brokers to start", "Test the login", "Verify the release"])
    );
}

#[test]
fn reports_another_helm_operation_as_temporary() {
    let world = World::with_secrets();
    let words =
        "Error: UPGRADE FAILED: another operation (install/upgrade/rollback) is in progress";
    world.respond("helm upgrade *", 1, "", words);
    assert_snapshot!(world.run(&["install", "prodmq", "--yes"]).assert_exit(75).output(), @r"
    $ mqctl install prodmq --yes   [exit 75]
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

       0.0s Created Secret prodmq-mqctl-credentials
    error: could not install the Helm release: `helm upgrade`: UPGRADE FAILED: another operation (install/upgrade/rollback) is in progress: another Helm process is changing this release
    hint: run the same command again in a minute
    see: mqctl explain HELM-PENDING
    Steps not run: Wait for 3 brokers to start, Test the login, Verify the release
    ");
}

#[test]
fn timeout_report_shows_the_state_of_each_pod() {
    let world = World::with_secrets();
    world.chart("statefulset.prodmq", &objects::stateful_set(0, "DIGEST"));
    world.chart("pod.prodmq-0", &objects::pod("prodmq-0", &objects::running(false)));
    world.chart("pod.prodmq-1", &objects::pod("prodmq-1", &objects::unscheduled()));
    world.chart("pod.prodmq-2", &objects::pod("prodmq-2", &objects::without_image()));
    let log = "[pod/prodmq-0/rabbitmq] Starting RabbitMQ 4.0.5\n\
        [pod/prodmq-0/rabbitmq] Waiting for Mnesia tables for 30000 ms, 7 retries left\n";
    world.write("cluster/log.prodmq-0", log);
    assert_snapshot!(world.run(&["install", "prodmq", "--yes", "--timeout", "1s"]).assert_exit(75).output(), @r#"
    $ mqctl install prodmq --yes --timeout 1s   [exit 75]
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

       0.0s Created Secret prodmq-mqctl-credentials
       0.0s Installed the Helm release
       0.0s prodmq-0 waiting for tables from peers (retries left: 7)
       0.0s prodmq-1 cannot be scheduled: 0/3 nodes are available: 3 Insufficient memory.
       0.0s prodmq-2 cannot pull image: ImagePullBackOff: Back-off pulling image "rabbitmq:9.9.9"
    error: failed while waiting for 3 brokers to start: timed out after 1s with 0 of 3 brokers ready
      prodmq-0   waiting for tables from peers (retries left: 7)
        | log: Starting RabbitMQ 4.0.5
        | log: Waiting for Mnesia tables for 30000 ms, 7 retries left
      prodmq-1   cannot be scheduled: 0/3 nodes are available: 3 Insufficient memory.
      prodmq-2   cannot pull image: ImagePullBackOff: Back-off pulling image "rabbitmq:9.9.9"
    hint: mqctl doctor prodmq
          # explains why the brokers won't start
    hint: kubectl --context test --namespace rabbitmq get events --sort-by .lastTimestamp
          # shows the events for prodmq
    see: mqctl explain UNSCHEDULABLE
    Steps not run: Test the login, Verify the release
    "#);
}

#[test]
fn checks_brokers_after_the_pods_are_ready() {
    let world = World::with_secrets();
    let mut foreign = objects::broker_status("prodmq-2");
    foreign["cookie"] = "00".repeat(32).into();
    world.chart("answer.prodmq-2", &foreign);
    let run = world.run(&["install", "prodmq", "--yes"]).assert_exit(78);
    assert_snapshot!(abbreviate(&run.stderr), @r"
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

       0.0s Created Secret prodmq-mqctl-credentials
       0.0s Installed the Helm release
       0.0s 3 brokers are ready
    error: failed while testing the login: `prodmq-2` uses a different Erlang cookie
    hint: mqctl doctor prodmq
    see: mqctl explain CRED-MISMATCH
    Steps not run: Verify the release
    ");
}
