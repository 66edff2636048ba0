//! A person who does exactly what mqctl prints, and agrees to every plan.

use serde_json::{Map, Value};

use super::ledger::Loss;
use crate::harness::running::RunResult;
use crate::harness::world::{NAME, World};

/// A command that still fails after this many hints is given up.
const MOST_HINTS: usize = 3;

/// What the person has typed and read.
#[derive(Default)]
pub(crate) struct Advised {
    transcript: String,
}

/// The hint of a command that has failed.
enum Step<'a> {
    Command(&'a str),
    /// Lines for the profile, such as `values: {podManagementPolicy: Parallel}`.
    Setting(Map<String, Value>),
    /// Work outside mqctl, such as "let consumers drain queues". The row of the fault does it.
    Manual,
}

impl<'a> Step<'a> {
    fn parse(text: &'a str) -> Self {
        // A remark follows after five spaces.
        let text = text.split_once("     ").map_or(text, |(step, _remark)| step);
        if ["mqctl ", "kubectl ", "helm ", "printf "]
            .iter()
            .any(|program| text.starts_with(program))
        {
            return Self::Command(text);
        }

        // Words may lead to the command, as in "finish it: mqctl credentials rotate mq".
        if let Some(colon) = text.find(": mqctl ") {
            return Self::Command(&text[colon + 2..]);
        }

        let is_field = text.split_once(": ").is_some_and(|(field, _)| !field.contains(' '));
        serde_yaml::from_str(text).ok().filter(|_| is_field).map_or(Self::Manual, Self::Setting)
    }
}

impl Advised {
    pub(crate) fn transcript(&self) -> &str {
        &self.transcript
    }

    /// Takes the steps of a fix of `doctor` in their order.
    pub(crate) fn follow(&mut self, world: &mut World, finding: &Value) {
        let fix = finding["fix"].as_str().expect("a fix");
        self.transcript += &format!("fix: {fix}\n");

        for step in finding["steps"].as_array().expect("steps") {
            if let Some(command) = step["command"].as_str() {
                assert!(fix.contains(command), "`{command}` is not printed in: {fix}");
                self.execute(world, command);
            } else {
                world.add_fields(step["profile"].as_object().expect("fields").clone());
            }
        }
    }

    /// Runs a command in a shell, and follows its first hint while it fails. Returns whether the
    /// last command succeeded.
    pub(super) fn execute(&mut self, world: &mut World, command: &str) -> bool {
        let mut command = command.to_owned();
        for _ in 0..=MOST_HINTS {
            let ran = World::run(&mut shell(world, &command));
            self.record(&command, &ran);
            if ran.code == Some(0) {
                return true;
            }

            match ran.stderr.lines().find_map(|line| line.strip_prefix("hint: ")).map(Step::parse) {
                Some(Step::Command(next)) => next.clone_into(&mut command),
                Some(Step::Setting(fields)) => world.add_fields(fields),
                Some(Step::Manual) | None => break,
            }
        }
        false
    }

    /// Notes a loss that `doctor` has reported.
    pub(super) fn read_finding(&mut self, message: &str) {
        self.transcript += &format!("finding: {message}\n");
    }

    pub(super) fn record(&mut self, command: &str, ran: &RunResult) {
        self.transcript +=
            &format!("$ {command}\n{}{}[{}]\n", ran.stderr, ran.stdout, ran.ending());
    }

    /// Reads the loss from the hint to rebuild, and from the recommended strategies, such as
    /// `1  keep mq-0, forget mq-2, then let it rejoin  loses the classic queues of mq-2 with their
    /// messages  recommended`.
    pub(super) fn announced_loss(&self) -> Loss {
        let is_rebuild =
            |line: &str| line.starts_with("$ mqctl rebuild") && line.contains("loses all messages");
        let mut loss =
            Loss { all_messages: self.transcript.lines().any(is_rebuild), ..Loss::default() };

        let announces = |line: &&str| {
            line.trim_end().ends_with("recommended")
                || line.contains(" with their messages and ")
                || line.starts_with("finding: ")
        };
        for strategy in self.transcript.lines().filter(announces) {
            let (_, rest) = strategy.split_once("classic queues of ").unwrap_or_default();
            let pods = rest
                .split([' ', ','])
                .filter(|word| !word.is_empty())
                .take_while(|word| word.starts_with("mq-"));
            loss.classic_queues_of.extend(pods.map(str::to_owned));
            loss.newest |=
                strategy.contains("what only they knew") || strategy.contains("from the damage on");
        }

        for line in self.transcript.lines().filter(|line| line.contains("that lose all messages")) {
            loss.emptied.extend(line.split('`').skip(1).step_by(2).map(str::to_owned));
        }

        // The ledger's stream has one segment, and its single broker one classic queue.
        let of_files = [
            ("the stream `stream` in `/` loses the messages", "stream"),
            ("loses the messages of the classic queue with the damaged index", "classic.mq-0"),
        ];
        for (words, queue) in of_files {
            if self.transcript.contains(words) {
                loss.emptied.insert(queue.to_owned());
            }
        }
        loss
    }
}

/// Prepares a command line. The consent is in the environment, so that the line stays as it was
/// printed.
pub(crate) fn shell(world: &World, command: &str) -> std::process::Command {
    let mut shell = world.command("sh");
    shell.args(["-c", command]).env("MQCTL_YES", "true").env("MQCTL_CONFIRM", NAME);
    shell
}
