//! Follows the `mqctl` commands that a refusal suggests.

use crate::harness::transcript::Transcript;
use crate::harness::world::World;

/// An `mqctl` command in a hint.
struct Suggestion {
    args: Vec<String>,
    /// Whether it can run right away, rather than after another step or with a blank filled in.
    is_next: bool,
}

impl World {
    /// Tries each suggestion as a dry run, and describes those that don't lead anywhere. `refused`
    /// must not have changed anything.
    pub fn dead_ends(&self, refused: &Transcript) -> Vec<String> {
        let Some(refusal) = error_of(refused) else { return Vec::new() };
        let original = essentials(&shell_words::split(&refused.line).unwrap()[1..]);

        let mut problems = Vec::new();
        for Suggestion { args, is_next } in suggestions(refused) {
            let line = format!("mqctl {}", args.join(" "));
            let words = ["mqctl"].into_iter().chain(args.iter().map(String::as_str));
            if let Err(error) = mqctl::app::command().try_get_matches_from(words.clone())
                && error.use_stderr()
            {
                problems.push(format!("`{line}` doesn't parse: {error}\n{}", refused.output()));
                continue;
            }
            if !is_next {
                continue;
            }

            let args: Vec<&str> = words.skip(1).collect();
            let next = self.run(&[&["--timeout", "1s", "--dry-run"], &args[..]].concat());
            let leads_back = || {
                suggestions(&next).iter().any(|it| it.is_next && essentials(&it.args) == original)
            };
            let problem = match error_of(&next) {
                Some(error) if error == refusal => "ends in the same refusal",
                Some(_) if leads_back() => "leads back to the first command",
                _ => continue,
            };
            problems.push(format!("`{line}` {problem}\n{}{}", refused.output(), next.output()));
        }
        problems
    }
}

pub fn error_of(run: &Transcript) -> Option<&str> {
    run.stderr.lines().find(|line| line.starts_with("error: "))
}

fn suggestions(run: &Transcript) -> Vec<Suggestion> {
    let hints = run.stderr.split_once("error: ").map_or("", |(_, rest)| rest);
    let hints = hints.split("\nsee: ").next().unwrap();

    let mut found = Vec::new();
    for hint in hints.split("\nhint: ").skip(1) {
        let mut follows_a_step = false;
        for line in hint.lines().flat_map(|line| line.split(" && ")).map(str::trim) {
            let Some(command) = line.strip_prefix("mqctl ") else {
                // A lead-in may ask for something else first, and any other command is a step too.
                let words: Vec<&str> = line.split(|c: char| !c.is_alphabetic()).collect();
                let has_order =
                    ["then", "after", "afterward", "once"].iter().any(|it| words.contains(it));
                follows_a_step |= has_order || !(line.ends_with(':') || line.starts_with('#'));
                continue;
            };

            let mut args = shell_words::split(command).unwrap();
            args.truncate(args.iter().position(|it| it == "|" || it == ">").unwrap_or(args.len()));

            let is_blank = |word: &String| word.chars().all(|c| c.is_ascii_uppercase());
            let is_later = hint.contains("# then run") || hint.contains("# once ");
            let is_next = !follows_a_step && !is_later && !args.iter().any(is_blank);
            found.push(Suggestion { args, is_next });
            follows_a_step = true;
        }
    }
    found
}

/// Leaves out the flags that only say where and how to run a command.
pub fn essentials(args: &[String]) -> Vec<String> {
    let mut kept = Vec::new();
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--timeout" | "--confirm" | "--namespace" | "-n" | "-o" => drop(args.next()),
            "--yes" | "--dry-run" => {}
            _ => kept.push(arg.clone()),
        }
    }
    kept
}

#[test]
fn notices_each_kind_of_dead_end() {
    let world = World::with_secrets();
    let mut refused = world.run(&["restart", "prodmq"]);
    assert_eq!(world.dead_ends(&refused), [""; 0]);

    let error = error_of(&refused).unwrap().to_owned();
    for (hint, problem) in [
        ("mqctl restart prodmq --gently", "doesn't parse"),
        ("mqctl restart prodmq", "ends in the same refusal"),
    ] {
        refused.stderr = format!("{error}\nhint: {hint}\n");
        assert!(world.dead_ends(&refused).concat().contains(problem), "{refused}");
    }

    // `upgrade` says to install first.
    refused.line = "mqctl install prodmq".to_owned();
    refused.stderr = "error: no\nhint: mqctl upgrade prodmq\n".to_owned();
    assert!(world.dead_ends(&refused).concat().contains("leads back"));
}
