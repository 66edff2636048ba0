//! `mqctl ctl`

use std::process::Command;

use crate::fixtures::processes::add_fake_timeout;
use crate::fixtures::releases::unmanaged_release;
use crate::harness::objects;
use crate::harness::transcript::Transcript;
use crate::harness::world::World;

fn ctl(world: &World, words: &str) -> Transcript {
    let args: Vec<&str> = ["ctl", "prodmq"].into_iter().chain(words.split(' ')).collect();
    world.run(&args)
}

#[test]
fn passes_input_output_and_exit_code() {
    let world = World::installed();
    let call = "kubectl * exec --stdin prodmq-1 * 7 rabbitmq-queues peek a b 1 < input";
    world.respond(call, 42, "out\n", "err\n");

    let line =
        r#"echo input | "$0" ctl prodmq --broker 1 --timeout 7s -- rabbitmq-queues peek 'a b' 1"#;
    let run = world.transcribe(&[], &mut world.shell(line, &[])).assert_exit(42);

    assert_eq!([run.stdout.trim(), run.stderr.trim()], ["out", "err"]);
    assert!(run.calls.last().unwrap().has("a b"));
}

#[test]
fn needs_no_profile() {
    let run = ctl(&unmanaged_release(), "-- status").assert_exit(0);
    assert!(run.calls.last().unwrap().fits("kubectl * exec * rabbitmqctl status"));
}

#[test]
fn classifies_commands() {
    let world = World::installed();
    for (words, expected) in [
        ("-q -p shop list_queues name", "reads"),
        ("rabbitmq-queues quorum_status orders", "reads"),
        ("rabbitmq-plugins", "reads"),
        ("reset --help", "reads"),
        ("add_user -- shop", "changes"),
        ("rabbitmq-upgrade revive", "changes"),
        ("rabbitmq-upgrade drain", "destroys"),
        ("export_definitions -", "reads"),
        ("export_definitions /var/lib/rabbitmq/.erlang.cookie", "destroys"),
        ("set_vm_memory_high_watermark 0", "destroys"),
        ("purge_queue status", "destroys"),
        ("purge_queue -- --help", "destroys"),
        ("-p status purge_queue orders", "destroys"),
        ("--vhost=status purge_queue orders", "destroys"),
        ("command_of_a_plugin", "destroys"),
    ] {
        let run = ctl(&world, &format!("--dry-run -o json -- {words}")).assert_exit(0);
        assert_eq!(run.json()["steps"][0]["impact"], expected, "{words}");
        run.assert_unchanged();
    }
}

#[test]
fn changes_need_consent_but_no_lease() {
    let world = World::installed();
    ctl(&world, "-- add_vhost shop").assert_exit(64).assert_unchanged();
    assert_eq!(ctl(&world, "--yes -- add_vhost shop").assert_exit(0).changes().len(), 1);

    let refused = ctl(&world, "--yes -- delete_vhost shop").assert_exit(64);
    refused.assert_unchanged();
    let effects = "prodmq-0: rabbitmqctl delete_vhost shop\nThis command may lose messages";
    assert!(refused.stderr.contains(effects), "{}", refused.stderr);

    let confirmed = ctl(&world, "--confirm prodmq -- delete_vhost shop").assert_exit(0);
    assert_eq!(confirmed.changing_verbs(), ["exec"]);
}

#[test]
fn refuses_secrets_in_arguments() {
    let world = World::installed();
    for words in [
        "add_user shop canary",
        "rabbitmqctl -q change_password -- shop -canary",
        "hash_password canary",
        "status --erlang-cookie=canary",
        r#"set_parameter shovel s {"src-uri":"amqp://shop:canary@old"}"#,
    ] {
        let run = ctl(&world, &format!("-v --confirm prodmq -- {words}")).assert_exit(64);
        assert!(run.calls.is_empty() && run.stdout.is_empty(), "{words}");
        assert!(run.stderr.contains("secret") && !run.stderr.contains("canary"), "{}", run.stderr);
    }
}

#[test]
fn only_reads_avoid_a_broker_that_is_not_ready() {
    let world = World::installed();
    world.object("pod.prodmq-0", &objects::pod("prodmq-0", &objects::running(false)));

    let read = ctl(&world, "-- status").assert_exit(0);
    assert!(read.calls.last().unwrap().has("prodmq-1"));
    assert_eq!(read.stderr, "Using prodmq-1 because prodmq-0 is not ready\n");

    let change = ctl(&world, "--yes -- start_app").assert_exit(0);
    assert!(change.calls.last().unwrap().has("prodmq-0"));
}

#[test]
fn explains_what_cannot_run() {
    let world = World::installed();
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::unscheduled()));

    for (world, words, code, message) in [
        (&world, "--broker 2 -- status", 69, "the container in `prodmq-2` is not running"),
        (&world, "--broker 7 -- status", 64, "broker `7` not found: the release has prodmq-0, "),
        (&world, "-- rabbitmq-server", 64, "unknown tool `rabbitmq-server`"),
        (&World::with_secrets(), "-- status", 69, "`prodmq` has no running brokers"),
    ] {
        let run = ctl(world, words).assert_exit(code);
        assert!(run.stderr.contains(message), "{}", run.stderr);
        run.assert_unchanged();
    }
}

#[test]
fn keeps_the_tool_from_creating_the_cookie_of_the_broker() {
    let world = World::installed();
    let run = ctl(&world, "-- status").assert_exit(0);
    let script = run.calls.last().unwrap().args.iter().find(|word| word.contains("exec timeout"));

    add_fake_timeout(&world.path("bin"));
    let home_of_tool = || {
        let mut shell = Command::new("sh");
        shell.args(["-c", script.unwrap(), "sh", "60", "printenv", "HOME"]);
        shell.env("PATH", format!("{}:/usr/bin:/bin", world.path("bin").display()));
        String::from_utf8(shell.env("HOME", world.path("home")).output().unwrap().stdout).unwrap()
    };

    assert_eq!(home_of_tool(), "/tmp\n");
    world.write("home/.erlang.cookie", "cookie");
    assert_eq!(home_of_tool(), format!("{}\n", world.path("home").display()));
}
