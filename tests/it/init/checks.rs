//! What `mqctl init` reports as missing, and what it rejects: cluster, programs, permissions, flags
//! and names.

use insta::assert_snapshot;

use crate::fixtures::releases::before_init;
use crate::harness::transcript::Transcript;

#[test]
fn reports_an_unreachable_cluster() {
    let world = before_init();
    world.write("outage", "");
    let run = world.run(&["init", "prodmq", "--yes"]).assert_exit(0);
    assert!(run.stderr.contains("warning: cannot read the cluster: "), "{run}");
    assert!(world.path("work/profiles/prodmq.yaml").exists());
}

#[test]
fn reports_missing_programs() {
    let world = before_init();
    ["bin/kubectl", "bin/helm"].iter().for_each(|file| world.remove(file));
    let run = world.run(&["init", "prodmq", "--dry-run"]).assert_exit(0);
    assert_snapshot!(run.output(), @"
    $ mqctl init prodmq --dry-run   [exit 0]
    in-cluster / rabbitmq / prodmq     New profile: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create profiles/prodmq.yaml  safe to commit
      +  Write profiles/.gitignore    keeps *.secrets.yaml out of Git
      +  Write prodmq.secrets.yaml    Erlang cookie and password: generated, 32 characters, mode 0600

    warning: cannot read the cluster: `kubectl get`: `kubectl` is not on PATH
    warning: `helm` is not on PATH
    ");
}

#[test]
fn reports_a_profile_of_the_same_name_elsewhere() {
    let world = before_init();
    std::fs::create_dir_all(world.path("home/.config/mqctl/profiles")).unwrap();
    world.write("home/.config/mqctl/profiles/prodmq.yaml", crate::harness::world::PROFILE);
    let warning = |args: &[&str]| {
        let run = world.run(&[&["init", "prodmq", "--dry-run"], args].concat()).assert_exit(0);
        run.stdout
            .lines()
            .filter(|line| line.starts_with("warning: "))
            .map(str::to_owned)
            .collect::<Vec<_>>()
            .join("\n")
    };
    assert_snapshot!(warning(&[]), @"warning: `prodmq` refers to profiles/prodmq.yaml in this directory, but to ~/home/.config/mqctl/profiles/prodmq.yaml elsewhere");
    assert_snapshot!(warning(&["--profile", "other/prodmq.yaml"]), @"warning: `prodmq` refers to ~/home/.config/mqctl/profiles/prodmq.yaml; to use the new profile, pass --profile other/prodmq.yaml");
    assert_eq!(warning(&["--profile", "other/testmq.yaml"]), "");
}

/// Returns what `init` prints when the cluster gives this response.
fn told(pattern: &str, code: u8, stdout: &str, stderr: &str, flags: &[&str]) -> Transcript {
    let world = before_init();
    world.respond(pattern, code, stdout, stderr);
    world.run(&[&["init", "prodmq", "--dry-run"], flags].concat()).assert_exit(0)
}

#[test]
fn reports_what_an_install_would_need() {
    let old = told("helm version *", 0, "v2.17.0+ga690bad", "", &[]);
    assert!(
        old.stdout.contains("warning: `helm` is v2.17.0+ga690bad; mqctl needs 3.13 or later"),
        "{old}"
    );
    let none = told("kubectl * get storageclasses *", 0, r#"{"items":[]}"#, "", &[]);
    assert!(
        none.stdout.contains("the cluster has no default StorageClass; available: none"),
        "{none}"
    );
    let class = before_init()
        .run(&["init", "prodmq", "--dry-run", "--storage-class", "quick"])
        .assert_exit(0);
    let said = "warning: `storage.class`: the cluster has no StorageClass `quick`; available: fast, standard";
    assert!(class.stdout.contains(said), "{class}");
    let even =
        before_init().run(&["init", "prodmq", "--dry-run", "--replicas", "2"]).assert_exit(0);
    assert!(even.stdout.contains("warning: `replicas`: 2 brokers tolerate no more"), "{even}");
}

#[test]
fn reports_missing_permissions() {
    let denied = |verb: &str, resource: &str| {
        format!(
            r#"{{"spec":{{"resourceAttributes":{{"verb":"{verb}","resource":"{resource}","subresource":""}}}},"status":{{"allowed":false}}}}"#
        )
    };
    let answers = [denied("create", "statefulsets"), denied("create", "namespaces")].join("\n");
    let run = told("kubectl * create *", 0, &answers, "", &[]);
    assert_snapshot!(run.output(), @"
    $ mqctl init prodmq --dry-run   [exit 0]
    test / rabbitmq / prodmq     New profile: builtin 1.1.0 · RabbitMQ 4.3.8-management · 3 brokers · 8Gi each

      +  Create profiles/prodmq.yaml  safe to commit
      +  Write profiles/.gitignore    keeps *.secrets.yaml out of Git
      +  Write prodmq.secrets.yaml    Erlang cookie and password: generated, 32 characters, mode 0600

    warning: namespace `rabbitmq` doesn't exist, and you aren't allowed to create it. Ask an administrator to run
             kubectl --context test create namespace rabbitmq
    warning: you're missing permissions needed to install in namespace `rabbitmq`: create statefulsets
    ");
}

#[test]
fn reports_all_invalid_flags() {
    let run = before_init()
        .run(&["init", "prodmq", "--yes", "--replicas", "12", "--size", "8GB", "-n", "A_b"])
        .assert_exit(64);
    run.assert_unchanged();
    assert!(run.calls.is_empty(), "{run}");
    assert_snapshot!(run.output(), @"
    $ mqctl init prodmq --yes --replicas 12 --size 8GB -n A_b   [exit 64]
    error: these options are invalid; nothing was changed
      `--namespace`: expected 1 to 63 characters (a-z, 0-9, `-`), not starting or ending with `-`, found `A_b`
      `--replicas`: expected 1 to 9 brokers, found `12`
      `--size`: expected a size such as 8Gi, found `8GB`
    hint: mqctl init --help
          # describes each option
    ");
}

#[test]
fn rejects_invalid_names() {
    for name in ["Prod", "../prodmq", "prodmq.yaml", "", "a/b"] {
        let run = before_init().run(&["init", name, "--yes"]).assert_exit(64);
        run.assert_unchanged();
        assert!(
            run.stderr.contains("is not a valid profile name: expected 1 to 40 characters (a-z"),
            "{run}"
        );
    }
    let run = before_init().run(&["init", "--yes"]).assert_exit(64);
    assert_snapshot!(run.output(), @"
    $ mqctl init --yes   [exit 64]
    error: a profile name is required when running non-interactively
    hint: mqctl init prodmq --yes
    ");
}

#[test]
fn requires_yes_without_a_terminal() {
    let run = before_init().run(&["init", "prodmq"]).assert_exit(64);
    run.assert_unchanged();
    assert!(
        run.stderr.contains("`init` needs confirmation, but mqctl is not running interactively"),
        "{run}"
    );
}
