//! Helper pods that read volumes are only created after confirmation, and only if the evidence
//! isn't available elsewhere.

use insta::assert_snapshot;

use crate::fixtures::commands::COLLECT_EVIDENCE;
use crate::fixtures::outages::{first_broker_waiting, ordered_deadlock};
use crate::fixtures::terminal::{at_terminal, read_until_exit};

#[test]
fn the_refusal_names_the_command_that_was_typed() {
    let run = first_broker_waiting().run(&["force-boot", "prodmq"]).assert_exit(64);
    assert!(run.stderr.contains("error: `force-boot` needs confirmation"), "{run}");
}

#[test]
fn helper_pods_need_consent() {
    for command in ["doctor", "status"] {
        first_broker_waiting().run(&[command, "prodmq", "--yes"]).assert_unchanged();
    }
    let world = first_broker_waiting();
    let run = world.run(&COLLECT_EVIDENCE[..3]).assert_exit(3);
    assert_eq!(run.changing_verbs(), ["apply"], "only the evidence is saved: {run}");
    assert_snapshot!(run.output(), @r"
    $ mqctl recover prodmq --evidence-only   [exit 3]
    test / rabbitmq / prodmq     unhealthy: down · builtin 1.1.0 · Mnesia · 1 of 3 brokers read

      prodmq-0 ··· prodmq-1 ··· prodmq-2

      prodmq-0   waiting for tables from peers (retries left: 9)
      prodmq-1   not created yet
      prodmq-2   not created yet

      newest        unknown
      why           prodmq-1, prodmq-2 may be newer but haven't been read
      all at once   unknown until every volume has been read
      not read      prodmq-1: not created yet; pass --yes to read its volume with a helper pod
      not read      prodmq-2: not created yet; pass --yes to read its volume with a helper pod
       0.0s Saved the evidence in ConfigMap prodmq-mqctl-evidence: what each volume shows
    ");
    let world = first_broker_waiting();
    let run = world.run(&["recover", "prodmq", "--strategy", "auto"]).assert_exit(64);
    run.assert_unchanged();
    assert_snapshot!(run.output(), @"
    $ mqctl recover prodmq --strategy auto   [exit 64]
    problem: no broker is serving clients: prodmq-0 is waiting for prodmq-1, prodmq-2, which Kubernetes won't create until prodmq-0 is ready

    test / rabbitmq / prodmq     Read the data on prodmq-1, prodmq-2 using 2 helper pods

      ~  Run 2 helper pods  deleted afterward; no data is changed

    error: `recover` needs confirmation, but mqctl is not running interactively; nothing was changed
    hint: review the plan with --dry-run, then confirm with --yes
    see: mqctl explain CONSENT
    ");
}

#[test]
fn a_dry_run_shows_the_likely_plan_and_what_it_did_not_read() {
    for command in ["recover prodmq --strategy auto", "force-boot prodmq --broker 0"] {
        let args: Vec<&str> = command.split(' ').chain(["--dry-run"]).collect();
        let run = ordered_deadlock().run(&args).assert_exit(0);
        run.assert_unchanged();

        assert!(run.stdout.contains("start all brokers together"), "{run}");
        assert!(run.stderr.contains("first reads the data on prodmq-1, prodmq-2"), "{run}");
    }

    let newest_first = ["recover", "prodmq", "--strategy", "newest-first", "--dry-run"];
    let run = ordered_deadlock().run(&newest_first).assert_exit(69);
    assert_eq!(run.hint(), "mqctl recover prodmq");
}

#[test]
fn a_force_boot_says_that_unread_volumes_may_show_a_better_way() {
    let args = ["force-boot", "prodmq", "--broker", "0", "--no-helper-pods", "--dry-run"];
    let run = ordered_deadlock().run(&args).assert_exit(0);
    assert!(run.output().contains("may show a way that loses nothing"), "{run}");
}

/// No pod has run since, and prodmq-0 would have joined a peer that served clients.
#[test]
fn saved_readings_spare_helper_pods() {
    let world = first_broker_waiting();
    world.run(&COLLECT_EVIDENCE).assert_exit(0);
    let run = world.run(&COLLECT_EVIDENCE[..3]).assert_exit(0);
    run.assert_unchanged();
    assert!(run.stdout.contains("prodmq-2 (certain)") && !run.stdout.contains("not read"), "{run}");
    assert!(!run.stdout.contains("read failed"), "{run}");
}

#[test]
fn answering_no_creates_no_helper_pod() {
    let world = first_broker_waiting();
    let mut session = at_terminal(&world, &COLLECT_EVIDENCE[..3]);
    let plan = session.exp_string("Continue?").unwrap();
    assert!(plan.contains("Run 2 helper pods"), "{plan}");
    session.send_line("n").unwrap();
    let (output, code) = read_until_exit(session);
    assert_eq!(code, 3, "{output}");
    assert!(
        output.contains("1 of 3 brokers read") && output.contains("prodmq-2 may be newer"),
        "{output}"
    );
    let changes: Vec<_> =
        world.calls().into_iter().filter(|call| !call.is_read()).map(|call| call.stdin).collect();
    assert!(
        changes.len() == 1 && changes[0].contains("evidence.json"),
        "only the evidence is saved: {changes:?}"
    );
}
