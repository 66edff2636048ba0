//! mqctl's own errors. The tests check the message, the exit code and that nothing changed.

use insta::assert_snapshot;

use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const INSTALL: [&str; 3] = ["install", "prodmq", "--yes"];
const PURGE: [&str; 3] = ["delete", "prodmq", "--purge"];

/// Checks that the command failed with this code and changed nothing. Returns its output.
#[track_caller]
fn refused(run: &Transcript, code: i32) -> String {
    assert_eq!(run.code, Some(code), "{run}");
    run.assert_unchanged();
    run.output()
}

#[test]
fn reports_missing_helm_and_kubectl() {
    for verb in
        [&INSTALL[..], &["plan", "prodmq"], &["status", "prodmq"], &["delete", "prodmq", "--yes"]]
    {
        let world = World::installed();
        world.remove("bin/kubectl");
        assert!(
            refused(&world.run(verb), 69)
                .contains("error: `kubectl` is not on PATH\nhint: install kubectl: https://")
        );
    }
    let world = World::new();
    world.remove("bin/helm");
    let run = world.run(&INSTALL);
    assert!(run.calls.is_empty(), "{run}");
    assert_snapshot!(refused(&run, 69), @"
    $ mqctl install prodmq --yes   [exit 69]
    error: `helm` is not on PATH
    hint: install Helm 3.13 or later: https://helm.sh/docs/intro/install
    ");
}

#[test]
fn rejects_helm_2() {
    let world = World::new();
    world.respond("helm list *", 1, "", "Error: unknown flag: --filter");
    assert_snapshot!(refused(&world.run(&INSTALL), 69), @"
    $ mqctl install prodmq --yes   [exit 69]
    error: `helm` is Helm 2, but mqctl requires Helm 3.13 or later
    hint: install Helm 3 or 4, then convert the release:
          helm 2to3 convert RELEASE
    ");
}

#[test]
fn reports_an_unreachable_cluster() {
    let world = World::new();
    let words = "dial tcp 10.0.0.1:6443: connect: connection refused";
    world.respond(
        "helm *",
        1,
        "",
        &format!(
            "Error: Kubernetes cluster unreachable: Get \"https://10.0.0.1:6443/version\": {words}"
        ),
    );
    world.respond(
        "kubectl *",
        1,
        "",
        "The connection to the server 10.0.0.1:6443 was refused - did you specify the right host or port?",
    );
    assert_snapshot!(refused(&world.run(&INSTALL), 69), @"
    $ mqctl install prodmq --yes   [exit 69]
    error: `kubectl get`: unable to connect to the server: The connection to the server 10.0.0.1:6443 was refused - did you specify the right host or port?
    hint: kubectl --context test cluster-info
          # checks whether the API server responds
    see: mqctl explain UNREACHABLE
    ");
    assert_snapshot!(refused(&world.run(&["status", "prodmq"]), 69), @"
    $ mqctl status prodmq   [exit 69]
    error: the state of `prodmq` is unknown: `kubectl get`: unable to connect to the server: The connection to the server 10.0.0.1:6443 was refused - did you specify the right host or port?
    hint: kubectl --context test cluster-info
          # checks whether the API server responds
    see: mqctl explain UNREACHABLE
    ");
    refused(&world.run(&["delete", "prodmq", "--yes"]), 69);
}

#[test]
fn rejects_an_unknown_context() {
    let world = World::new();
    world.respond(
        "helm *",
        1,
        "",
        "Error: Kubernetes cluster unreachable: context \"other\" does not exist",
    );
    world.respond("kubectl *", 1, "", "error: context \"other\" does not exist");
    let run = world.run(&["install", "prodmq", "--yes", "--context", "other"]);
    assert_snapshot!(refused(&run, 78), @r#"
    $ mqctl install prodmq --yes --context other   [exit 78]
    error: `kubectl get`: context "other" does not exist
    hint: kubectl config get-contexts
    see: mqctl explain CONTEXT
    "#);

    world.profile("prodmq", "format: 1\nnamespace: rabbitmq\ncontext: other\n");
    let run = world.run(&INSTALL);
    assert!(refused(&run, 78).contains("remove `context: other` from the profile"), "{run}");
}

#[test]
fn rejects_a_context_that_the_profile_excludes() {
    let world = World::new();
    world.profile("prodmq", &format!("{PROFILE}context: prod-eu1\n"));
    let run = world.run(&["install", "prodmq", "--yes", "--context", "test"]);
    assert!(run.calls.is_empty(), "{run}");
    assert_snapshot!(refused(&run, 78), @"
    $ mqctl install prodmq --yes --context test   [exit 78]
    error: profile `prodmq` is for kube context `prod-eu1`, not `test`; nothing was changed
    hint: remove --context (or unset MQCTL_CONTEXT)
    see: mqctl explain CONTEXT
    ");
    let run = world.run_with(("MQCTL_CONTEXT", "test"), &INSTALL);
    assert!(refused(&run, 78).contains("is for kube context `prod-eu1`, not `test`"));
    let run = world.run(&["plan", "prodmq"]).assert_exit(0);
    let mut calls = run.calls.iter().filter(|call| !call.fits("helm version *"));
    assert!(calls.all(|call| call.has("prod-eu1")), "{run}");
}

#[test]
fn names_missing_permissions_with_verb_and_resource() {
    let world = World::new();
    let denied = |verb: &str, resource: &str, subresource: &str| {
        let attributes =
            format!(r#"{{"verb":"{verb}","resource":"{resource}","subresource":"{subresource}"}}"#);
        format!(r#"{{"spec":{{"resourceAttributes":{attributes}}},"status":{{"allowed":false}}}}"#)
    };
    let answers = [
        denied("create", "statefulsets", ""),
        denied("create", "pods", "exec"),
        denied("delete", "statefulsets", ""),
    ]
    .join("\n");
    world.respond("kubectl * create *", 0, &answers, "");
    assert_snapshot!(refused(&world.run(&INSTALL), 77), @"
    $ mqctl install prodmq --yes   [exit 77]
    error: missing permissions in namespace `rabbitmq`: create statefulsets, create pods/exec; nothing was changed
    hint: kubectl --context test --namespace rabbitmq auth can-i --list
    see: mqctl explain RIGHTS
    ");
    refused(&world.run(&["delete", "prodmq", "--yes"]), 77);
}

#[test]
fn reports_secrets_without_read_permission() {
    let world = World::new();
    let words = "Error from server (Forbidden): secrets \"prodmq-mqctl-credentials\" is forbidden: User \"ci\" cannot get \
        resource \"secrets\" in API group \"\" in the namespace \"rabbitmq\"";
    world.respond("kubectl * get *", 1, "", words);
    assert_snapshot!(refused(&world.run(&INSTALL), 77), @r#"
    $ mqctl install prodmq --yes   [exit 77]
    error: `kubectl get`: secrets "prodmq-mqctl-credentials" is forbidden: User "ci" cannot get resource "secrets" in API group "" in the namespace "rabbitmq"
    hint: ask an administrator for the `get secrets` permission, or use a different --context
    see: mqctl explain RIGHTS
    "#);
}

#[test]
fn installs_without_permission_to_read_the_namespace() {
    let world = World::with_secrets();
    let words = "Error from server (Forbidden): namespaces \"rabbitmq\" is forbidden: User \"ci\" cannot get resource";
    world.respond("kubectl * get --ignore-not-found * namespace/rabbitmq *", 1, "", words);
    let run = world.run(&INSTALL).assert_exit(0);
    assert!(!run.plan_changes()[0].stdin.contains("Namespace"), "{run}");
}

#[test]
fn accepts_a_class_that_enough_available_volumes_have() {
    let world = World::new();
    world.profile("prodmq", &format!("{PROFILE}storage: {{class: by-hand}}\n"));
    let add_volume = |name: &str, phase: &str| {
        let mut volume = objects::named("PersistentVolume", name);
        volume["spec"]["storageClassName"] = "by-hand".into();
        volume["status"]["phase"] = phase.into();
        world.object(&format!("persistentvolume.{name}"), &volume);
    };

    add_volume("a", "Available");
    add_volume("b", "Available");
    add_volume("c", "Bound");
    assert!(refused(&world.run(&INSTALL), 78).contains("no StorageClass `by-hand`"));

    add_volume("d", "Available");
    world.run(&INSTALL).assert_exit(0);
}

#[test]
fn rejects_an_unknown_storage_class() {
    let world = World::new();
    world.object("storageclass.fast", &objects::named("StorageClass", "fast"));
    world.profile("prodmq", &format!("{PROFILE}storage: {{class: rook-ceph-block}}\n"));
    assert_snapshot!(refused(&world.run(&INSTALL), 78), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: `storage.class`: the cluster has no StorageClass `rook-ceph-block`; nothing was changed
    hint: available: standard, fast
    see: mqctl explain STORAGE-CLASS
    ");
    ["storageclass.fast", "storageclass.standard"]
        .iter()
        .for_each(|f| world.remove(&format!("cluster/{f}")));
    assert!(refused(&world.run(&INSTALL), 78).contains("hint: no StorageClasses are available"));
}

#[test]
fn rejects_a_release_name_used_by_another_chart() {
    let world = World::with_secrets();
    let mut release = objects::release("deployed", "7");
    release["chart"] = "rabbitmq-16.0.16".into();
    world.object("release", &release);
    assert_snapshot!(refused(&world.run(&INSTALL), 78), @"
    $ mqctl install prodmq --yes   [exit 78]
    error: release `prodmq` already exists with chart `rabbitmq-16.0.16`; nothing was changed
    hint: set a different `release` in the profile
    hint: or import it:
          mqctl init NAME --from-release prodmq --namespace rabbitmq --chart PATH
    see: mqctl explain RELEASE-TAKEN
    ");
}

#[test]
fn rejects_changes_that_existing_volumes_prevent() {
    for (change, words) in [
        (
            "image: {tag: 4.0.5-management}",
            "`image.tag`: cannot go from 4.3.8-management to 4.0.5-management",
        ),
        (
            "credentials: {username: other}",
            "the release was installed with user `user`, but the profile specifies `other`",
        ),
    ] {
        let world = World::installed();
        world.profile("prodmq", &format!("{PROFILE}{change}\n"));
        let said = refused(&world.run(&INSTALL), 78);
        assert!(said.contains(words) && said.contains("; nothing was changed\nhint: "), "{said}");
    }
}

#[test]
fn requires_yes_without_a_terminal() {
    let install = World::new().run(&["install", "prodmq"]);
    assert_snapshot!(refused(&install, 64), @r"
    $ mqctl install prodmq   [exit 64]
    test / rabbitmq / prodmq     Install: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create Secret prodmq-mqctl-credentials  generated Erlang cookie and password (32 characters); also creates namespace rabbitmq
      +  Write prodmq.secrets.yaml               Erlang cookie and password: same as in the Secret, mode 0600
      +  Install the Helm release                1 StatefulSet, 2 Services, 4 other objects

    error: `install` needs confirmation, but mqctl is not running interactively; nothing was changed
    hint: review the plan with --dry-run, then confirm with --yes
    see: mqctl explain CONSENT
    ");
    let delete = World::installed().run(&["delete", "prodmq"]);
    assert_snapshot!(refused(&delete, 64), @r"
    $ mqctl delete prodmq   [exit 64]
    test / rabbitmq / prodmq     Delete the release, but keep its volumes, Secret and profile

      ~  Stop prodmq-2
      ~  Stop prodmq-1
      ~  Stop prodmq-0               last, so that it has the newest metadata
      -  Uninstall the Helm release  deletes the StatefulSet, Services and ConfigMap

      Downtime   All queues are unavailable while the brokers are stopped
      Clients    None are connected
      Messages   No message loss is expected

    error: `delete` needs confirmation, but mqctl is not running interactively; nothing was changed
    hint: review the plan with --dry-run, then confirm with --yes
    see: mqctl explain CONSENT
    ");
}

#[test]
fn purge_requires_the_release_name() {
    let purge = World::installed().run(&PURGE);
    assert_snapshot!(refused(&purge, 64), @r"
    $ mqctl delete prodmq --purge   [exit 64]
    test / rabbitmq / prodmq     Delete the release, Secret and volumes

      ·  Save the definitions                    to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      ~  Stop prodmq-2
      ~  Stop prodmq-1
      ~  Stop prodmq-0                           last, so that it has the newest metadata
      -  Uninstall the Helm release              deletes the StatefulSet, Services and ConfigMap
      !  Delete 3 volumes (24Gi)                 DESTRUCTIVE: including all messages, queues, users and definitions
      !  Delete Secret prodmq-mqctl-credentials  DESTRUCTIVE: contains the Erlang cookie and password

      Downtime   All queues are unavailable while the brokers are stopped
      Clients    None are connected
      Keeps      the namespace, the history, the profile and its files

    error: this deletes data and needs confirmation, but mqctl is not running interactively; nothing was changed
    hint: review the plan with --dry-run, then confirm with --confirm prodmq
    see: mqctl explain CONSENT
    ");
    let yes = World::installed().run(&[&PURGE[..], &["--yes"]].concat());
    assert!(refused(&yes, 64).contains("this deletes data"));
    let wrong = World::installed().run(&[&PURGE[..], &["--yes", "--confirm", "prodmp"]].concat());
    assert_snapshot!(refused(&wrong, 64), @r"
    $ mqctl delete prodmq --purge --yes --confirm prodmp   [exit 64]
    test / rabbitmq / prodmq     Delete the release, Secret and volumes

      ·  Save the definitions                    to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      ~  Stop prodmq-2
      ~  Stop prodmq-1
      ~  Stop prodmq-0                           last, so that it has the newest metadata
      -  Uninstall the Helm release              deletes the StatefulSet, Services and ConfigMap
      !  Delete 3 volumes (24Gi)                 DESTRUCTIVE: including all messages, queues, users and definitions
      !  Delete Secret prodmq-mqctl-credentials  DESTRUCTIVE: contains the Erlang cookie and password

      Downtime   All queues are unavailable while the brokers are stopped
      Clients    None are connected
      Keeps      the namespace, the history, the profile and its files

    error: `--confirm prodmp` does not match the release name; nothing was changed
    hint: mqctl delete … --confirm prodmq
    see: mqctl explain CONSENT
    ");
}

#[test]
fn protected_profile_requires_a_terminal() {
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}protected: true\n"));
    let run = world.run(&[&PURGE[..], &["--yes", "--confirm", "prodmq"]].concat());
    assert_snapshot!(refused(&run, 64), @r"
    $ mqctl delete prodmq --purge --yes --confirm prodmq   [exit 64]
    test / rabbitmq / prodmq     Delete the release, Secret and volumes

      ·  Save the definitions                    to ~/home/.local/state/mqctl/prodmq/DATE.json (messages aren't included)
      ~  Stop prodmq-2
      ~  Stop prodmq-1
      ~  Stop prodmq-0                           last, so that it has the newest metadata
      -  Uninstall the Helm release              deletes the StatefulSet, Services and ConfigMap
      !  Delete 3 volumes (24Gi)                 DESTRUCTIVE: including all messages, queues, users and definitions
      !  Delete Secret prodmq-mqctl-credentials  DESTRUCTIVE: contains the Erlang cookie and password

      Downtime   All queues are unavailable while the brokers are stopped
      Clients    None are connected
      Keeps      the namespace, the history, the profile and its files

    warning: `prodmq` is protected: to run this plan, you must type its name in a terminal

    error: `prodmq` is protected: to run this plan, type its name in a terminal; nothing was changed
    hint: to lift the protection, remove any `protected: true` from the profile, then run:
          kubectl --context test --namespace rabbitmq annotate secret prodmq-mqctl-credentials mqctl/protected-
    see: mqctl explain CONSENT
    ");
}

#[test]
fn treats_a_closed_stdin_as_non_interactive() {
    let world = World::new();
    let args = ["install", "prodmq"];
    let run = world.transcribe(&args, &mut world.shell("exec \"$0\" \"$@\" <&-", &args));
    assert!(refused(&run, 64).contains("mqctl is not running interactively"));
}

#[test]
fn ignores_a_closed_output_pipe() {
    for args in [
        &["status", "prodmq"][..],
        &["status", "prodmq", "-o", "json"],
        &["install", "--help"],
        &["version"],
    ] {
        let world = World::installed();
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let run = world.transcribe(args, world.command(args).stdout(writer));
        assert_eq!((run.stderr.as_str(), run.code), ("", Some(0)), "{run}");
    }
}

#[test]
fn rejects_contradicting_arguments() {
    let world = World::new();
    for (args, words) in [
        (&["install", "prodmq", "--force"][..], "unexpected argument '--force' found"),
        (&["install", "prodmq", "bitnami/rabbitmq"], "unexpected argument after NAME"),
        (&["init", "prodmq", "bitnami/rabbitmq"], "hint: put --chart before the chart"),
        (&["init", "prodmq", "--create-namespace"], "hint: leave it out"),
        (&["get", "values"], "mqctl export NAME values"),
        (&["install", "prodmq", "--set", "a=b"], "under `values:` in profiles/NAME.yaml"),
        (&["upgrade", "prodmq", "--values", "values.yaml"], "hint: mqctl help profile"),
        (&["init", "prodmq", "--password=secret"], "`--password`\nhint: export RABBITMQ_PASSWORD"),
        (&["statu", "prodmq"], "'status'"),
        (
            &["install", "prodmq", "--timeout", "soon"],
            "expected a duration such as 10m, 90s or 1h30m",
        ),
        (&["install", "prodmq", "-o", "xml"], "[possible values: text, json, yaml]"),
        (&["credentials", "show", "prodmq", "--force"], "--reveal"),
        (&[], "Usage: mqctl"),
        (&["delete"], "no profile name given"),
    ] {
        let run = world.run(args);
        assert!(refused(&run, 64).contains(words) && run.calls.is_empty(), "{run}");
        assert!(run.stdout.is_empty(), "{run}");
    }
}

#[test]
fn reads_flags_from_environment_variables() {
    let run = World::new().run_with(("MQCTL_OUTPUT", "xml"), &["plan", "prodmq"]);
    assert!(refused(&run, 64).contains("invalid value 'xml'"));
    World::new().run_with(("MQCTL_YES", "true"), &["install", "prodmq"]).assert_exit(0);
    let run = World::new().run_with(("MQCTL_DRY_RUN", "true"), &INSTALL).assert_exit(0);
    run.assert_unchanged();
}
