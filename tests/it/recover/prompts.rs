//! `mqctl recover` in a terminal: every strategy it offers, their prompts, and every way to cancel.

use rexpect::ReadUntil;
use rexpect::session::{PtySession, spawn_command};

use crate::fixtures::cluster::stateful_set_with_policy;
use crate::fixtures::outages::{
    all_brokers_waiting, first_broker_waiting, majority_lost, one_volume_lost, ordered_deadlock,
};
use crate::fixtures::terminal::{PROMPT_TIMEOUT_MS, at_terminal, read_until_exit};
use crate::harness::world::{PROFILE, World};
use crate::recover::repair::refused_step;
use crate::recover::resume::nothing_is_left;

const CHOICE: &str = "Choose a recovery";
const CONSENT: &str = "Continue?";
const NAME: &str = "Type the release name to continue";

type Made = fn() -> World;

/// Waits for the last item, moves down to this one, and selects it.
fn choose(session: &mut PtySession, item: usize) {
    // The plan with helper pods comes first if a volume needs one.
    let prompts = [CHOICE, CONSENT].map(|prompt| ReadUntil::String(prompt.to_owned()));
    if session.exp_any(prompts.into()).unwrap().1 == CONSENT {
        session.send_line("y").unwrap();
        session.exp_string(CHOICE).unwrap();
    }
    session.exp_string("quit").unwrap();
    session.send(&"j".repeat(item)).unwrap();
    session.send("\r").unwrap();
    session.flush().unwrap();
}

/// Returns all cluster changes except saving the evidence, which needs no confirmation.
fn done(world: &World) -> Vec<String> {
    let beyond =
        |text: &String| !text.contains("-mqctl-evidence\")") && !text.contains("read volumes");
    let helpers = |text: &String| !text.contains("delete") || !text.contains("-mqctl-reader-");
    let calls = world.calls();
    let work = calls
        .iter()
        .filter(|call| !call.is_read() && !call.is_lease_call())
        .map(ToString::to_string);
    work.filter(beyond).filter(helpers).collect()
}

/// Selects an item and answers its question. Returns the output and the exit code.
fn answered(
    world: &World,
    args: &[&str],
    item: usize,
    prompt: &str,
    answer: &str,
) -> (String, i32) {
    let mut session = at_terminal(world, &[&["recover", "prodmq"], args].concat());
    choose(&mut session, item);
    session.exp_string(prompt).unwrap();
    session.send_line(answer).unwrap();
    read_until_exit(session)
}

/// `prodmq-2` is known to have stopped last.
fn certain() -> World {
    let world = first_broker_waiting();
    world.object("statefulset.prodmq", &stateful_set_with_policy("OrderedReady", true));
    world
}

#[test]
fn completes_each_offered_strategy() {
    let ways: [(Made, usize, &str, &str, &str); 6] = [
        (certain, 0, "start all brokers together", CONSENT, "y"),
        (certain, 1, "start prodmq-2 first, then the others", CONSENT, "y"),
        (
            all_brokers_waiting,
            0,
            "start prodmq-1 and prodmq-2 first, then the others",
            CONSENT,
            "y",
        ),
        (refused_step, 0, "boot all brokers on Khepri, which now holds the metadata", CONSENT, "y"),
        (one_volume_lost, 0, "start prodmq-2, forget prodmq-1, let it join anew", NAME, "prodmq"),
        (
            majority_lost,
            0,
            "let prodmq-2 go on alone, and prodmq-0 and prodmq-1 join anew",
            NAME,
            "prodmq",
        ),
    ];
    for (world, item, title, prompt, answer) in ways {
        let world = world();
        let (words, code) = answered(&world, &[], item, prompt, answer);
        assert_eq!(code, 0, "{title}: {words}");
        assert!(words.contains("prodmq is back up."), "{title}: {words}");
        assert!(!done(&world).is_empty(), "{title}");
    }
}

#[test]
fn plan_uses_the_selected_strategy() {
    let world = certain();
    let mut session = at_terminal(&world, &["recover", "prodmq"]);
    choose(&mut session, 1);
    let plan = session.exp_string(CONSENT).unwrap();
    assert!(
        plan.contains("Recovery: start the newest broker first")
            && plan.contains("Hold back prodmq-0, prodmq-1"),
        "{plan}"
    );
    session.send_line("n").unwrap();
    let (words, code) = read_until_exit(session);
    assert_eq!((code, done(&world).len()), (1, 0), "{words}");
    assert!(words.contains("error: nothing was changed"), "{words}");
}

#[test]
fn returns_to_the_menu_after_an_explanation() {
    let world = all_brokers_waiting();
    // Output that the user asked for is shown even with `--quiet`.
    let mut session = at_terminal(&world, &["recover", "prodmq", "--quiet"]);
    choose(&mut session, 1);
    session.exp_string("A force boot makes one broker load its own copy").unwrap();
    choose(&mut session, 2);
    session.exp_string("# 1 Record the recovery").unwrap();
    session.exp_string("Don't paste these commands").unwrap();
    choose(&mut session, 0);
    session.exp_string(CONSENT).unwrap();
    assert_eq!(done(&world), [""; 0], "nothing was done until now");
    session.send_line("y").unwrap();
    let (words, code) = read_until_exit(session);
    assert_eq!(code, 0, "{words}");
    nothing_is_left(&world);
}

#[test]
fn names_the_problem_before_it_asks() {
    let world = ordered_deadlock();
    let mut session = at_terminal(&world, &["recover", "prodmq"]);
    let opening = session.exp_string("helper pods").unwrap();
    let words = opening.split_whitespace().collect::<Vec<_>>().join(" ");
    let problem = "no broker is serving clients: prodmq-0 is waiting for prodmq-1, prodmq-2, which \
         Kubernetes won't create until prodmq-0 is ready";
    assert!(words.contains(problem), "{opening}");
}

#[test]
fn explains_only_the_store_of_the_brokers() {
    let world = all_brokers_waiting();
    let mut session = at_terminal(&world, &["recover", "prodmq"]);
    choose(&mut session, 1);
    let explanation =
        session.exp_string("Choose a recovery").unwrap() + &session.exp_string("quit").unwrap();
    assert!(explanation.contains("On Mnesia"), "{explanation}");
    assert!(!explanation.to_lowercase().contains("khepri"), "{explanation}");
}

#[test]
fn quitting_changes_nothing() {
    for world in [all_brokers_waiting(), one_volume_lost(), refused_step()] {
        let mut session = at_terminal(&world, &["recover", "prodmq"]);
        choose(&mut session, 3);
        let (words, code) = read_until_exit(session);
        assert_eq!((code, done(&world).len()), (0, 0), "{words}");
    }
}

#[test]
fn declining_changes_nothing() {
    for answer in ["n", ""] {
        let world = refused_step();
        let (words, code) = answered(&world, &[], 0, CONSENT, answer);
        assert_eq!((code, done(&world).len()), (1, 0), "{answer:?}: {words}");
        assert!(words.contains("error: nothing was changed"), "{words}");
    }
}

#[test]
fn a_wrong_name_changes_nothing() {
    for name in ["prodmp", "", "y"] {
        let world = one_volume_lost();
        let (words, code) = answered(&world, &["--yes"], 0, NAME, name);
        assert_eq!((code, done(&world).len()), (1, 0), "{name:?}: {words}");
        assert!(
            words.contains("that does not match the release name; nothing was changed"),
            "{words}"
        );
    }
}

#[test]
fn protected_profile_needs_the_name_only_for_data_loss() {
    let protected = |world: World| {
        world.profile("prodmq", &format!("{PROFILE}protected: true\n"));
        world
    };
    let world = protected(one_volume_lost());
    let (words, code) = answered(&world, &["--confirm", "prodmq"], 0, NAME, "prodmq");
    assert_eq!(code, 0, "{words}");
    let (words, code) = answered(&protected(all_brokers_waiting()), &[], 0, CONSENT, "y");
    assert_eq!(code, 0, "{words}");
}

#[test]
fn ctrl_c_at_any_prompt_changes_nothing() {
    let prompts: [(Made, &str); 4] = [
        (all_brokers_waiting, CHOICE),
        (all_brokers_waiting, CONSENT),
        (one_volume_lost, CHOICE),
        (one_volume_lost, NAME),
    ];
    for (world, prompt) in prompts {
        let world = world();
        let mut session = at_terminal(&world, &["recover", "prodmq"]);
        if prompt == CHOICE {
            session.exp_string("quit").unwrap();
        } else {
            choose(&mut session, 0);
            session.exp_string(prompt).unwrap();
        }
        session.send_control('c').unwrap();
        let (words, code) = read_until_exit(session);
        assert_eq!((code, done(&world).len()), (130, 0), "{prompt}: {words}");
        assert!(
            words.contains("\x1b[?25h") && words.contains("interrupted; nothing was changed"),
            "{words:?}"
        );
    }
}

#[test]
fn ctrl_c_after_an_explanation() {
    let world = all_brokers_waiting();
    let mut session = at_terminal(&world, &["recover", "prodmq"]);
    choose(&mut session, 1);
    session.exp_string("A force boot makes").unwrap();
    session.exp_string("quit").unwrap();
    session.send_control('c').unwrap();
    let (words, code) = read_until_exit(session);
    assert_eq!((code, done(&world).len()), (130, 0), "{words}");
}

#[test]
fn asks_nothing_in_ci_and_without_input() {
    let world = all_brokers_waiting();
    let mut command = world.command(&["recover", "prodmq"]);
    command.env("CI", "1");
    let ci = spawn_command(command, Some(PROMPT_TIMEOUT_MS)).unwrap();
    for session in [ci, at_terminal(&world, &["recover", "prodmq", "--no-input"])] {
        let (words, code) = read_until_exit(session);
        assert_eq!(code, 64, "{words}");
        assert!(
            words.contains(
                "`--strategy` is required when running non-interactively; no broker was \
                 started or stopped"
            ),
            "{words}"
        );
    }
    assert_eq!(done(&world), [""; 0]);
}
