//! Output in a terminal emulator: wrapping, colors, the spinner and `--watch`.

use insta::assert_snapshot;
use rexpect::session::{PtySession, spawn_command};
use vt100::{Color, Parser};

use crate::fixtures::brokers::with_doctor_probes;
use crate::fixtures::cluster::read_file;
use crate::fixtures::network::{listen_on_node_port, with_pods_on_localhost};
use crate::fixtures::outages::{all_brokers_waiting, two_brokers_given_up, two_nodes_lost};
use crate::fixtures::releases::{
    DEPLOYED_MANIFEST, before_init, with_edited_profile, with_next_manifest,
};
use crate::fixtures::terminal::{PROMPT_TIMEOUT_MS, read_until_exit};
use crate::harness::objects::{self, COOKIE};
use crate::harness::world::{PROFILE, World};
use crate::program::REPOSITORY;

const ROWS: u16 = 150;
const STATUS: [&str; 2] = ["status", "prodmq"];

/// Starts mqctl in a terminal of this width, after some shell commands.
fn start(world: &World, columns: u16, before: &str, args: &[&str]) -> PtySession {
    let script = format!("/bin/stty rows {ROWS} cols {columns}\n{before}\nexec \"$0\" \"$@\"");
    spawn_command(world.shell(&script, args), Some(PROMPT_TIMEOUT_MS)).unwrap()
}

fn emulate(output: &str, columns: u16) -> Parser {
    // rexpect reads each byte as a character.
    let bytes: Vec<u8> = output.chars().filter_map(|c| u8::try_from(c).ok()).collect();
    let mut terminal = Parser::new(ROWS, columns, 0);
    terminal.process(&bytes);
    terminal
}

fn show(world: &World, columns: u16, args: &[&str]) -> Parser {
    emulate(&read_until_exit(start(world, columns, "", args)).0, columns)
}

/// Returns the screen's rows. `↩` marks a row that the terminal itself wrapped.
fn rows(terminal: &Parser) -> String {
    let screen = terminal.screen();
    let mark = |(n, row): (u16, String)| row + if screen.row_wrapped(n) { "↩\n" } else { "\n" };
    (0..ROWS)
        .zip(screen.rows(0, screen.size().1))
        .map(mark)
        .collect::<String>()
        .trim_end()
        .to_owned()
}

fn at_three_widths(world: &World, args: &[&str]) -> String {
    let page = |columns: u16| {
        format!("{}\n{}", "=".repeat(columns.into()), rows(&show(world, columns, args)))
    };
    [60, 80, 120].map(page).join("\n")
}

#[track_caller]
fn color_of(terminal: &Parser, word: &str) -> Color {
    let text = rows(terminal);
    let found =
        (0..ROWS).zip(text.lines()).find_map(|(row, line)| Some((row, line.split_once(word)?.0)));
    let (row, before) = found.unwrap_or_else(|| panic!("no `{word}` in\n{text}"));
    terminal.screen().cell(row, before.chars().count().try_into().unwrap()).unwrap().fgcolor()
}

fn degraded() -> World {
    let world = World::installed();
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::unscheduled()));
    world.remove("cluster/answer.prodmq-2");
    let mut answer = objects::broker_status("prodmq-0");
    answer["alarms"] = serde_json::json!(["{resource_limit,disk,rabbit@prodmq-0}"]);
    world.object("answer.prodmq-0", &answer);
    world
}

fn new_image() -> World {
    let manifest = |tag: &str| {
        let labelled = format!("{{labels: {{app.kubernetes.io/version: {tag}}}, name: prodmq");
        let container = format!("name: rabbitmq, image: \"rabbitmq:{tag}\",");
        DEPLOYED_MANIFEST.replace("{name: prodmq", &labelled).replace("name: rabbitmq,", &container)
    };
    let world = with_next_manifest(
        &manifest("4.3.8").replace("512Mi", "1Gi").replace("heartbeat = 60", "heartbeat = 30"),
    );
    world.write("cluster/manifest", &manifest("4.3.5"));
    world
}

/// A release with one broker, whose profile now asks for more memory.
fn outdated_single_broker() -> World {
    let world = World::new();
    let mut set: serde_json::Value =
        serde_json::from_str(&read_file(&world, "chart/statefulset.prodmq")).unwrap();
    set["spec"]["replicas"] = 1.into();
    set["status"]["readyReplicas"] = 1.into();
    set["status"]["updatedReplicas"] = 1.into();
    world.write("chart/statefulset.prodmq", &set.to_string());

    let mut answer = objects::broker_status("prodmq-0");
    for list in ["members", "up"] {
        answer[list].as_array_mut().unwrap().truncate(1);
    }
    world.write("chart/answer.prodmq-0", &answer.to_string());
    for pod in &objects::PODS[1..] {
        world.remove(&format!("chart/pod.{pod}"));
        world.remove(&format!("chart/persistentvolumeclaim.data-{pod}"));
    }

    let profile = format!("{PROFILE}replicas: 1\n");
    world.profile("prodmq", &profile);
    world.run(&["install", "prodmq", "--yes"]).assert_exit(0);

    let manifest = DEPLOYED_MANIFEST.replace("replicas: 3", "replicas: 1");
    world.write("cluster/manifest", &manifest);
    world.object("next", &serde_json::json!({"manifest": manifest.replace("512Mi", "2Gi")}));
    world.profile("prodmq", &format!("{profile}resources: {{limits: {{memory: 2Gi}}}}\n"));
    world
}

#[test]
fn the_main_screens_fit_in_80_by_24() {
    let new = before_init();
    let running = with_pods_on_localhost();
    listen_on_node_port(&running);
    let healthy = with_doctor_probes(World::installed());
    let outdated = with_edited_profile("", "resources: {limits: {memory: 2Gi}}\n");
    let single = outdated_single_broker();
    let down = all_brokers_waiting();

    for (world, command) in [
        (&new, "--help"),
        (&new, "init prodmq --yes"),
        (&new, "export prodmq profile"),
        (&new, "install prodmq --yes"),
        (&new, "delete prodmq --yes"),
        // The progress lines may push the top of the plan off the screen, once it's confirmed.
        (&outdated, "upgrade prodmq --dry-run"),
        (&single, "upgrade prodmq --yes"),
        (&down, "recover prodmq --strategy auto --dry-run"),
        (&running, "expose prodmq --type NodePort --yes"),
        (&running, "status prodmq"),
        (&healthy, "doctor prodmq"),
    ] {
        let args: Vec<&str> = command.split(' ').collect();
        let (output, code) = read_until_exit(start(world, 80, "", &args));
        let page = rows(&emulate(&output, 80));

        // The shell's prompt takes the last row. Only the path of a saved file may be too wide.
        let is_too_wide = page.lines().any(|row| row.ends_with('↩') && !row.contains("/home/"));
        assert!(code == 0 && page.lines().count() < 24 && !is_too_wide, "{command}\n{page}");
    }
}

#[test]
fn the_plan_for_the_edit_in_the_readme_fits_with_its_question() {
    let readme = std::fs::read_to_string(format!("{REPOSITORY}/README.md")).unwrap();
    let (_, rest) = readme.split_once("```yaml\n").unwrap();
    let world = with_edited_profile("", rest.split_once("```").unwrap().0);
    world.allow_unforeseen_calls();

    let mut session = start(&world, 80, "", &["upgrade", "prodmq"]);
    let screen = rows(&emulate(&(session.exp_string("[y/N]").unwrap() + "[y/N]"), 80));
    assert!(screen.lines().count() <= 24, "{screen}");
    assert_snapshot!(screen, @r"
    test / rabbitmq / prodmq     Upgrade

      +  plugins                   rabbitmq_mqtt
      +  resources.limits.memory   2Gi
      ~  tls.generate              false -> true

      ~  Test the change                on a trial broker
      ~  Write Secret prodmq-mqctl-tls  a new certificate, valid for 2 years
           + a CA in Secret prodmq-mqctl-ca, outside the release
             reused from profiles/prodmq.ca.secrets.yaml, or saved there (not in CI)
      ~  Upgrade the Helm release       1 object changed
      ~  Roll out the change            prodmq-2, prodmq-1, prodmq-0: each must
                                        serve as well as before

      Restarts   3 brokers, one at a time
      Clients    None are connected
      Messages   No message loss is expected
      Rollback   Automatic if a broker fails, or serves worse than before

    Continue? [y/N]
    ");
}

#[test]
fn status_and_doctor_fit() {
    assert_snapshot!("status", at_three_widths(&degraded(), &STATUS));
    let world = degraded();
    world.respond("kubectl * exec *", 1, "", "error: unable to upgrade connection");
    let doctor = at_three_widths(&world, &["doctor", "prodmq"]);
    assert_snapshot!("doctor", doctor);
}

#[test]
fn plans_fit_and_end_with_the_next_command() {
    assert_snapshot!("first-plan", at_three_widths(&World::with_secrets(), &["plan", "prodmq"]));

    let change =
        at_three_widths(&new_image(), &["install", "prodmq", "--dry-run", "--backup-dir", "/tmp"]);
    let time = regex::Regex::new("[0-9-]{10}T[0-9-]{8}Z").unwrap();
    assert_snapshot!("change", time.replace_all(&change, "TIME"));
}

#[test]
fn a_wrapped_next_command_can_be_pasted() {
    let context = "the team's  cluster # with a long name";
    let page = rows(&show(&World::with_secrets(), 60, &["plan", "prodmq", "--context", context]));
    let (_, command) = page.rsplit_once("\nNext: ").unwrap_or_else(|| panic!("{page}"));
    assert!(command.contains(" \\\n") && !command.contains('↩'), "{page}");

    let pasted = World::new().shell(&format!("printf '<%s>' {command}"), &[]).output().unwrap();
    assert_eq!(
        String::from_utf8(pasted.stdout).unwrap(),
        format!("<mqctl><--context><{context}><install><prodmq>")
    );
}

#[test]
fn keeps_the_command_of_a_plan_without_steps_on_one_line() {
    let world = World::new();
    let install = ["install", "prodmq", "--without-chart", "--yes"];
    world.run(&install).assert_exit(0);

    let page = rows(&show(&world, 40, &install));
    assert!(
        page.contains("already exist.") && page.contains("mqctl install prodmq --without-chart"),
        "{page}"
    );
}

#[test]
fn explanations_fit() {
    assert_snapshot!("explanation", at_three_widths(&World::new(), &["explain", "BOOT-MNESIA"]));
}

#[test]
fn recovery_folds_refused_strategies_until_asked() {
    let world = all_brokers_waiting();
    let mut session = start(&world, 60, "", &["recover", "prodmq", "--yes"]);
    let page = rows(&emulate(&session.exp_string("Choose a recovery").unwrap(), 60));
    assert!(!page.contains("refused"), "{page}");
    assert!(!page.contains('↩'), "{page}");
    // Completed steps show their durations.
    let (table, _) = page.split_once("✓ Saved the evidence").unwrap();
    assert_snapshot!("strategies", table.split_once("Recovery strategies").unwrap().1);
    session.exp_string("quit").unwrap();
    session.send_line("j").unwrap();
    session.exp_string("refused:").unwrap();
}

#[test]
fn colors_verdicts_dangers_and_diffs() {
    let [red, green] = [1, 2].map(Color::Idx);
    let world = World::installed();
    assert_eq!(color_of(&show(&world, 80, &STATUS), "healthy"), green);
    assert_eq!(color_of(&show(&world, 80, &["status", "other"]), "error:"), red);
    assert_eq!(
        color_of(&show(&world, 80, &["delete", "prodmq", "--purge", "--dry-run"]), "DESTRUCTIVE"),
        red
    );
    let doctor = show(&degraded(), 80, &["doctor", "prodmq"]);
    assert_eq!(
        ["unhealthy", "×", "prodmq"].map(|word| color_of(&doctor, word)),
        [red, red, Color::Default]
    );
    let plan = show(&new_image(), 80, &["plan", "prodmq"]);
    assert_eq!(["- heartbeat", "+ heartbeat"].map(|word| color_of(&plan, word)), [red, green]);
}

#[test]
fn obeys_the_choice_of_colors() {
    let world = World::installed();
    for choice in ["export NO_COLOR=1", "export MQCTL_COLOR=never", "export TERM=dumb"] {
        let (output, _) = read_until_exit(start(&world, 80, choice, &STATUS));
        assert_eq!(color_of(&emulate(&output, 80), "healthy"), Color::Default, "{choice}");
    }
    assert!(
        world.run(&["status", "prodmq", "--color", "always"]).stdout.contains("\x1b[32mhealthy")
    );
}

#[test]
fn leaves_json_scripts_and_secrets_alone() {
    let world = World::installed();
    world.secrets_file(
        COOKIE,
        "a password  healthy  that is longer than the terminal is wide, with spaces",
    );
    for args in [
        &["explain", "COOKIE", "-o", "json"][..],
        &["completions", "fish"],
        &["credentials", "show", "prodmq", "--reveal", "--force"],
    ] {
        let (output, _) = read_until_exit(start(&world, 60, "exec 2>/dev/null", args));
        let piped: String = world.run(args).stdout.bytes().map(char::from).collect();
        assert_eq!(output.replace("\r\n", "\n"), piped, "{args:?}");
    }
}

#[test]
fn removes_escape_sequences_of_the_cluster_from_colored_pages() {
    let world = World::installed();
    world.respond("kubectl * get *", 1, "", "Error from server: \x1b[35mdenied \x1b[2J");
    let terminal = show(&world, 80, &STATUS);
    assert_eq!(color_of(&terminal, "denied"), Color::Default);
    assert!(rows(&terminal).contains("hint: mqctl status prodmq -v"), "{}", rows(&terminal));
}

#[test]
fn shows_a_spinner_during_a_slow_read() {
    let world = World::installed();
    // The stand-in doesn't respond until it gets the lock.
    let lock = std::fs::File::open(world.path("")).unwrap();
    let lock = nix::fcntl::Flock::lock(lock, nix::fcntl::FlockArg::LockExclusive).unwrap();
    let mut session = start(&world, 80, "true", &STATUS);
    let waiting = session.exp_string("Waiting for ").unwrap() + "Waiting for ";
    drop(lock);
    let page = rows(&emulate(&(waiting + &read_until_exit(session).0), 80));
    assert!(page.starts_with("test / rabbitmq / prodmq") && !page.contains("Waiting"), "{page}");
}

#[test]
fn status_shows_the_rest_of_the_page_while_a_broker_hangs() {
    let world = World::installed();
    world.write("hold", "kubectl * exec --stdin prodmq-1 *");
    let mut session = start(&world, 100, "true", &STATUS);

    let footer = "Still waiting for prodmq-1";
    let meanwhile = session.exp_string(footer).unwrap() + footer;
    assert!(rows(&emulate(&meanwhile, 100)).contains("prodmq-2"), "{meanwhile}");

    std::fs::remove_file(world.path("hold")).unwrap();
    let page = rows(&emulate(&(meanwhile + &read_until_exit(session).0), 100));
    assert!(page.starts_with("test / rabbitmq / prodmq     healthy"), "{page}");
    assert!(!page.to_lowercase().contains("waiting") && !page.contains("unknown"), "{page}");
}

#[test]
fn watch_redraws_in_place_and_outlasts_a_failed_read() {
    let world = World::installed();
    world.fail_times("kubectl * get * statefulset/*", 1, "error: out of order");
    let mut session = start(&world, 80, "", &["status", "prodmq", "--watch"]);
    let first = session.exp_string("Ctrl-C to quit.").unwrap();
    assert!(first.contains("is unknown"), "{first}");
    let page = rows(&emulate(&(first + &session.exp_string("Ctrl-C to quit.").unwrap()), 80));
    assert!(
        page.starts_with("test / rabbitmq / prodmq     healthy") && !page.contains("unknown"),
        "{page}"
    );
    session.send_control('c').unwrap();
    assert_eq!(read_until_exit(session).1, 130);
}

#[test]
fn status_names_a_command_while_a_broker_starts() {
    let world = World::installed();
    world.object("pod.prodmq-2", &objects::pod("prodmq-2", &objects::running(false)));
    let run = world.run(&STATUS).assert_exit(4);
    assert!(run.stdout.ends_with("Next: mqctl doctor prodmq\n"), "{run}");
}

#[test]
fn each_screen_of_a_recovery_fits_a_standard_terminal() {
    let walks = [
        (two_nodes_lost(), [("but continue", "j\r"), ("to continue:", "\r")]),
        (two_brokers_given_up(), [("quit", "\r"), ("[y/N]", "\r")]),
        (all_brokers_waiting(), [("quit", "\r"), ("[y/N]", "\r")]),
    ];

    let mut screens = Vec::new();
    for (world, answers) in walks {
        let mut session = start(&world, 80, "", &["recover", "prodmq"]);
        for (prompt, keys) in answers {
            let screen = rows(&emulate(&(session.exp_string(prompt).unwrap() + prompt), 80));
            assert!(screen.lines().count() <= 24, "{screen}");
            screens.push(screen);

            session.send(keys).unwrap();
            session.flush().unwrap();
        }
        read_until_exit(session);
    }
    assert_snapshot!(screens[0], @"
    problem: only 1 of 3 brokers is running

      prodmq-0   ready
      prodmq-1   its volume is on a node that is gone or unreachable
      prodmq-2   its volume is on a node that is gone or unreachable

      If you wait          Nothing changes and nothing is lost. mqctl shows what to
                           fix.
      If you continue      No known queue depends on prodmq-1, prodmq-2. The newest
                           queues and users may be lost. No volume is deleted.
      If they're running   The same, but brokers that are only cut off keep their
                           clients and go on confirming messages, which the
                           survivors never get.

    Is the power off on the nodes of prodmq-1 and prodmq-2?
    > I don't know, so wait
      Yes, continue without prodmq-1 and prodmq-2
      I don't know, but continue
    ");
}
