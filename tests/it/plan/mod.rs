//! `mqctl plan` prints the plan as text and as JSON, and changes nothing.

mod admission;
mod drift;
mod drift_brokers;
mod layout;
mod lint;
mod lint_secrets;
mod properties;
mod readiness;
mod rollout;

use insta::assert_snapshot;

use crate::harness::world::{PROFILE, World};

#[test]
fn plans_a_first_install() {
    let run = World::new().run(&["plan", "prodmq"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @r"
    $ mqctl plan prodmq   [exit 0]
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  generated Erlang cookie and password (32 characters); also creates namespace rabbitmq
      +  Write prodmq.secrets.yaml               Erlang cookie and password: same as in the Secret, mode 0600
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects
    ");
}

#[test]
fn json_plan_contains_commands_and_no_secrets() {
    let run = World::with_secrets().run(&["plan", "prodmq", "-o", "json"]).assert_exit(0);
    run.assert_unchanged();
    assert_snapshot!(run.stdout, @r#"
    {
      "apiVersion": "mqctl/v1",
      "changes": true,
      "command": "install",
      "drift": [],
      "explanations": [],
      "forecast": [],
      "kind": "Plan",
      "objects": [],
      "steps": [
        {
          "calls": [
            "kubectl --context test --namespace rabbitmq create '--validate=false' --filename - --output json"
          ],
          "detail": "cookie and password from prodmq.secrets.yaml; also creates namespace rabbitmq",
          "impact": "changes",
          "step": 1,
          "title": "Create Secret prodmq-mqctl-credentials"
        },
        {
          "calls": [
            "helm upgrade --install prodmq ~/home/.cache/mqctl/charts/builtin-1.1.0-CHART --disable-openapi-validation --values - --history-max 10 --timeout 600s --namespace rabbitmq --kube-context test"
          ],
          "detail": "1 StatefulSet, 2 Services, 4 other objects",
          "impact": "changes",
          "step": 2,
          "title": "Install the Helm release"
        },
        {
          "calls": [
            "kubectl --context test --namespace rabbitmq annotate secret prodmq-mqctl-credentials --overwrite 'mqctl/booted-tag=4.3.8-management'"
          ],
          "detail": "up to 10m",
          "impact": "waits",
          "step": 3,
          "title": "Wait for 3 brokers to start"
        },
        {
          "calls": [],
          "detail": "as user; also checks membership, alarms and Erlang cookies",
          "impact": "reads",
          "step": 4,
          "title": "Test the login"
        },
        {
          "calls": [],
          "detail": "version, settings, plugins, volume size and address",
          "impact": "reads",
          "step": 5,
          "title": "Verify the release"
        }
      ],
      "target": {
        "context": "test",
        "namespace": "rabbitmq",
        "release": "prodmq"
      },
      "warnings": []
    }
    "#);
}

#[test]
fn detailed_exitcode_reports_differences() {
    let detailed = ["plan", "prodmq", "--detailed-exitcode"];
    World::new().run(&detailed).assert_exit(2).assert_unchanged();
    World::installed().run(&detailed).assert_exit(0).assert_unchanged();
}

#[test]
fn plan_of_an_unchanged_release_is_empty() {
    let run = World::installed().run(&["plan", "prodmq"]).assert_exit(0);
    assert_snapshot!(run.output(), @r"
    $ mqctl plan prodmq   [exit 0]
    test / rabbitmq / prodmq     nothing to change (revision 1, 3 brokers ready)
    ");
    let json = World::installed().run(&["plan", "prodmq", "-o", "json"]).assert_exit(0).json();
    assert_eq!((&json["changes"], json["steps"].as_array().unwrap().len()), (&false.into(), 0));
}

#[test]
fn warns_about_risky_settings() {
    let world = World::new();
    world.profile("prodmq", &format!("{PROFILE}replicas: 2\n"));
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    assert_snapshot!(run.output(), @r"
    $ mqctl plan prodmq   [exit 0]
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 2 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  generated Erlang cookie and password (32 characters); also creates namespace rabbitmq
      +  Write prodmq.secrets.yaml               Erlang cookie and password: same as in the Secret, mode 0600
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

    warning: `replicas`: 2 brokers tolerate no more failures than 1; use an odd number
    ");
}

#[test]
fn needs_no_confirmation() {
    let run = World::new().run(&["plan", "prodmq", "--no-input"]).assert_exit(0);
    assert!(run.stderr.is_empty(), "{run}");
}
