//! The prompts in `mqctl init`. Pressing Ctrl-C at any of them changes nothing.

use crate::fixtures::cluster::read_file;
use crate::fixtures::plain_helm::of_unknown_publisher;
use crate::fixtures::releases::{PROFILE_FILE, before_init};
use crate::fixtures::terminal::Dialog;
use crate::harness::world::{PROFILE, World};

/// The usual `init` cluster, with two kube contexts.
fn with_contexts() -> World {
    let world = before_init();
    let contexts = "contexts:\n- name: test\n- name: prod-eu1\n";
    world.write(
        "home/kubeconfig",
        &format!("apiVersion: v1\nkind: Config\ncurrent-context: test\n{contexts}"),
    );
    world
}

/// Each question in order, with an answer. `\x1b[B` is the down arrow.
const CONVERSATION: [(&str, &str); 10] = [
    ("Kube context for this profile", "\x1b[B\x1b[B\r"),
    ("Namespace [rabbitmq]", "shop\r"),
    ("Number of brokers (preferably odd) [3]", "5\r"),
    ("Memory per broker [1Gi]", "4Gi\r"),
    ("StorageClass for the volumes", "\x1b[B\r"),
    ("Volume size per broker [8Gi]", "20Gi\r"),
    ("Replicate queues by default", "\x1b[B\r"),
    ("TLS for clients", "\x1b[B\r"),
    ("Protect the data from scripts", "\x1b[B\r"),
    ("Continue?", "y\r"),
];

/// Returns the fields that the file sets, without comments.
pub fn fields(text: &str) -> Vec<&str> {
    let written = text.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    written.map(|line| line.split(" #").next().unwrap().trim_end()).collect()
}

#[test]
fn writes_each_answer_to_the_profile() {
    let world = with_contexts();
    let mut talk = Dialog::begin(&world, &["init", "prodmq"]);
    CONVERSATION.iter().for_each(|(prompt, answer)| talk.answer(prompt, answer));
    let (heard, code) = talk.end();
    assert_eq!(code, 0, "{heard}");
    for said in ["the cluster's default (standard)", "Next: mqctl install prodmq"] {
        assert!(heard.contains(said), "{said}: {heard}");
    }
    let text = read_file(&world, PROFILE_FILE);
    let expected = "format: 1\nnamespace: shop\ncontext: prod-eu1\nprotected: true\nreplicas: 5\nresources:\n  limits:\n    memory: 4Gi\ndefaultQueueType: quorum\ntls:\n  generate: true\nstorage:\n  class: fast\n  size: 20Gi";
    assert_eq!(fields(&text).join("\n"), expected, "{heard}");
    world.run(&["plan", "prodmq"]).assert_exit(0);
}

#[test]
fn enter_accepts_each_default() {
    let world = with_contexts();
    let mut talk = Dialog::begin(&world, &["init"]);
    talk.answer("Name for the profile and Helm release [rabbitmq]", "prodmq\r");
    CONVERSATION[..9].iter().for_each(|(prompt, _)| talk.answer(prompt, "\r"));
    talk.answer("Continue?", "y\r");
    let (heard, code) = talk.end();
    assert_eq!(
        (code, fields(&read_file(&world, PROFILE_FILE)).join("\n").as_str()),
        (0, "format: 1\nnamespace: rabbitmq\ndefaultQueueType: classic"),
        "{heard}"
    );
    assert!(heard.contains("namespace rabbitmq"), "the namespace is offered in the plan: {heard}");
}

#[test]
fn defaults_to_the_namespace_of_the_kube_context() {
    let in_shop = || {
        let world = before_init();
        let contexts = "contexts: [{name: test, context: {namespace: shop}}]";
        world.write("home/kubeconfig", &format!("current-context: test\n{contexts}\n"));
        world
    };

    let world = in_shop();
    world.run(&["init", "prodmq", "--yes"]).assert_exit(0);
    assert!(fields(&read_file(&world, PROFILE_FILE)).contains(&"namespace: shop"));

    let world = in_shop();
    let mut talk = Dialog::begin(&world, &["init", "prodmq", "--context", "test"]);
    talk.answer("Namespace [shop]", "rabbitmq\r");
    CONVERSATION[2..9].iter().for_each(|(prompt, _)| talk.answer(prompt, "\r"));
    talk.answer("Continue?", "y\r");
    assert_eq!(talk.end().1, 0);
    assert!(fields(&read_file(&world, PROFILE_FILE)).contains(&"namespace: rabbitmq"));
}

#[test]
fn explains_a_question_and_goes_back_after_a_warning() {
    let world = before_init();
    let mut talk =
        Dialog::begin(&world, &["init", "prodmq", "-n", "shop", "--storage-class", "fast"]);
    talk.answer(CONVERSATION[2].0, "?\r");
    talk.hear("3 brokers survive one failure");
    talk.answer(CONVERSATION[2].0, "2\r");
    talk.hear("warning: 2 brokers tolerate no more failures than 1");
    talk.answer(CONVERSATION[3].0, "<\r");
    talk.answer(CONVERSATION[2].0, "\r");
    talk.answer(CONVERSATION[3].0, "\r");
    CONVERSATION[5..9].iter().for_each(|(prompt, _)| talk.answer(prompt, "\r"));
    talk.answer("Continue?", "y\r");
    let (heard, code) = talk.end();
    assert_eq!(code, 0, "{heard}");
    assert_eq!(
        fields(&read_file(&world, PROFILE_FILE)),
        ["format: 1", "namespace: shop", "defaultQueueType: classic", "storage:", "  class: fast"]
    );
}

#[test]
fn skips_questions_answered_by_flags() {
    let world = with_contexts();
    let flags = [
        "--context",
        "test",
        "-n",
        "shop",
        "--replicas",
        "1",
        "--storage-class",
        "fast",
        "--size",
        "1Gi",
    ];
    let mut talk =
        Dialog::begin(&world, &[&["init", "prodmq", "--username", "shop"], &flags[..]].concat());
    // A single broker can't replicate queues.
    for prompt in ["Memory per broker", "TLS for clients", "Protect the data from scripts"] {
        talk.answer(prompt, "\r");
    }
    talk.answer("Continue?", "y\r");
    let (heard, code) = talk.end();
    assert_eq!(code, 0, "{heard}");
    for skipped in ["Namespace [", "Kube context", "Replicate queues"] {
        assert!(!heard.contains(skipped), "{heard}");
    }
}

#[test]
fn rejects_invalid_flags_before_asking() {
    let world = with_contexts();
    let (heard, code) = Dialog::begin(&world, &["init", "prodmq", "--size", "8GB"]).end();
    assert_eq!(code, 64, "{heard}");
    assert!(
        heard.contains("`--size`: expected a size such as 8Gi") && !heard.contains("Kube context"),
        "{heard}"
    );
    assert!(world.calls().is_empty(), "{heard}");
}

#[test]
fn repeats_a_question_after_an_invalid_answer() {
    let world = before_init();
    let mut talk = Dialog::begin(&world, &["init", "prodmq"]);
    talk.answer("Namespace [rabbitmq]", "Shop\r");
    talk.hear("expected 1 to 63 characters (a-z, 0-9, `-`)");
    for _ in "Shop".chars() {
        talk.session.send("\x7f").unwrap();
    }
    talk.answer("Namespace [rabbitmq]", "shop\r");
    talk.answer("Number of brokers (preferably odd) [3]", "12\r");
    talk.hear("expected 1 to 9 brokers, found `12`");
    talk.session.send_control('c').unwrap();
    let (heard, code) = talk.end();
    assert_eq!(code, 130, "{heard}");
}

#[test]
fn ctrl_c_at_any_question_changes_nothing() {
    for reached in 0..CONVERSATION.len() {
        let world = with_contexts();
        let before = world.files();
        let mut talk = Dialog::begin(&world, &["init", "prodmq"]);
        CONVERSATION[..reached].iter().for_each(|(prompt, answer)| talk.answer(prompt, answer));
        talk.hear(CONVERSATION[reached].0);
        talk.session.send_control('c').unwrap();
        let (heard, code) = talk.end();
        assert_eq!(code, 130, "{heard}");
        assert!(
            heard.contains("interrupted; nothing was changed") && heard.contains("\x1b[?25h"),
            "{heard:?}"
        );
        assert!(
            world.files() == before && world.calls().iter().all(stand_in::Call::is_read),
            "{heard}"
        );
    }
}

/// kubectl receives the signal, too, and no question follows.
#[test]
fn ctrl_c_ends_a_hanging_cluster_check() {
    let world = before_init();
    world.remove("bin/kubectl");
    let script = r#"#!/bin/sh
        if [ "$1" = config ]; then echo '{"kind": "Config"}'; exit; fi
        echo looking >/dev/tty
        exec /bin/sleep 60"#;
    world.write("bin/kubectl", script);
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    std::fs::set_permissions(world.path("bin/kubectl"), executable).unwrap();
    let before = world.files();
    let mut talk = Dialog::begin(&world, &["init", "prodmq"]);
    talk.hear("looking");
    talk.hear("looking");
    talk.session.send_control('c').unwrap();
    let (heard, code) = talk.end();
    assert_eq!(code, 130, "{heard}");
    assert!(!heard.contains("Namespace [") && world.files() == before, "{heard}");
}

#[test]
fn answering_no_changes_nothing() {
    let world = with_contexts();
    let before = world.files();
    let mut talk = Dialog::begin(&world, &["init", "prodmq"]);
    CONVERSATION[..9].iter().for_each(|(prompt, answer)| talk.answer(prompt, answer));
    talk.answer("Continue?", "n\r");
    let (heard, code) = talk.end();
    assert_eq!(code, 1, "{heard}");
    assert!(world.files() == before, "{heard}");
}

#[test]
fn shows_the_difference_to_an_existing_profile() {
    let world = before_init();
    world.profile("prodmq", &format!("{PROFILE}replicas: 5\n"));
    for (answer, kept) in [("n\r", true), ("y\r", false)] {
        let mut talk = Dialog::begin(&world, &["init", "prodmq"]);
        CONVERSATION[1..9].iter().for_each(|(prompt, _)| talk.answer(prompt, "\r"));
        talk.hear("-replicas: 5");
        talk.answer("Continue?", answer);
        let (heard, code) = talk.end();
        assert_eq!(
            (code, read_file(&world, PROFILE_FILE).contains("\nreplicas: 5")),
            (i32::from(kept), kept),
            "{heard}"
        );
    }
}

#[test]
fn asks_questions_without_a_cluster() {
    let world = with_contexts();
    world.respond(
        "kubectl *",
        1,
        "",
        "The connection to the server 10.0.0.1:6443 was refused - did you specify the right host or port?",
    );
    let mut talk = Dialog::begin(&world, &["init", "prodmq"]);
    talk.answer(CONVERSATION[0].0, "\r");
    talk.hear("warning: cannot read the cluster");
    CONVERSATION[1..9].iter().for_each(|(prompt, _)| talk.answer(prompt, "\r"));
    talk.answer("Continue?", "y\r");
    let (heard, code) = talk.end();
    assert_eq!(
        (code, fields(&read_file(&world, PROFILE_FILE)).join("\n").as_str()),
        (0, "format: 1\nnamespace: rabbitmq\ndefaultQueueType: classic"),
        "{heard}"
    );
}

/// Only asks for what can't be inferred from the release.
#[test]
fn imports_a_release_after_two_answers() {
    let world = of_unknown_publisher();
    let mut talk = Dialog::begin(&world, &["init", "prodmq", "--from-release", "prodmq"]);
    talk.answer("Release namespace [rabbitmq]", "\r");
    talk.answer(
        "Location of chart rabbitmq-6.18.2 (directory, .tgz or REPO/CHART)",
        "./charts/stable-like\r",
    );
    talk.answer("Continue?", "y\r");
    let (heard, code) = talk.end();
    assert!(code == 0 && heard.contains("Next: mqctl upgrade prodmq"), "{heard}");
    assert!(fields(&read_file(&world, PROFILE_FILE)).contains(&"  ref: ../charts/stable-like"));
}
