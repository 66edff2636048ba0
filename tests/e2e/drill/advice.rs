//! Simulates a user who does exactly what mqctl says and confirms every plan.

use serde_json::{Map, Value};

use super::ledger::Loss;
use crate::harness::running::RunResult;
use crate::harness::world::{NAME, World};
use crate::hints;

/// Give up on a command that still fails after this many hints.
const MOST_HINTS: usize = 3;

/// What the user has typed and read.
#[derive(Default)]
pub(crate) struct Advised {
    transcript: String,
    /// Whether the user knows that a silent node is powered off, which mqctl can't find out.
    pub(super) knows_power_is_off: bool,
}

/// One step of a fix or hint.
enum Step<'a> {
    Command(&'a str),
    /// Lines for the profile, such as `values: {podManagementPolicy: Parallel}`.
    Setting(Map<String, Value>),
    /// Work outside mqctl, such as "let consumers drain queues". The fault's row handles it.
    Manual,
}

impl<'a> Step<'a> {
    fn parse(text: &'a str) -> Self {
        if ["mqctl ", "kubectl ", "helm ", "printf "]
            .iter()
            .any(|program| text.starts_with(program))
        {
            return Self::Command(text);
        }

        let is_field = text.split_once(": ").is_some_and(|(field, _)| !field.contains(' '));
        serde_yaml::from_str(text).ok().filter(|_| is_field).map_or(Self::Manual, Self::Setting)
    }
}

impl Advised {
    pub(crate) fn transcript(&self) -> &str {
        &self.transcript
    }

    /// Runs `doctor`, and pastes the fix that it prints for a finding from its JSON report.
    pub(crate) fn follow(&mut self, world: &mut World, finding: &Value) {
        let fix = printed_fix(finding, || world.mqctl(&["doctor", NAME]));
        self.paste(world, &fix);
    }

    /// Pastes each line into a shell or the profile.
    pub(crate) fn paste(&mut self, world: &mut World, fix: &PrintedFix) {
        self.transcript += &fix.text;
        for line in &fix.steps {
            match Step::parse(line) {
                Step::Command(command) => {
                    self.execute(world, command);
                }
                Step::Setting(fields) => world.add_fields(fields),
                Step::Manual => {}
            }
        }
    }

    /// Runs a command in a shell, following a hint each time it fails. Returns whether the
    /// last command succeeded.
    pub(super) fn execute(&mut self, world: &mut World, command: &str) -> bool {
        let mut command = command.to_owned();
        for _ in 0..=MOST_HINTS {
            let ran = World::run(&mut shell(world, &command));
            self.record(&command, &ran);
            if ran.code == Some(0) {
                return true;
            }

            match self.pick_hint(&ran.stderr) {
                Some(Step::Command(next)) => next.clone_into(&mut command),
                Some(Step::Setting(fields)) => world.add_fields(fields),
                Some(Step::Manual) | None => break,
            }
        }
        false
    }

    /// The first hint, unless a later one lets the user state what they know.
    fn pick_hint<'a>(&self, stderr: &'a str) -> Option<Step<'a>> {
        let statement = hints::pasteable(stderr)
            .find(|hint| self.knows_power_is_off && hint.contains("--powered-off"));
        statement.or_else(|| hints::pasteable(stderr).next()).map(Step::parse)
    }

    /// Records a loss that `doctor` reported.
    pub(super) fn read_finding(&mut self, message: &str) {
        self.transcript += &format!("finding: {message}\n");
    }

    pub(super) fn record(&mut self, command: &str, ran: &RunResult) {
        self.transcript +=
            &format!("$ {command}\n{}{}[{}]\n", ran.stderr, ran.stdout, ran.ending());
    }

    /// Reads the loss from the hint to rebuild, and from the recommended strategies, such as
    /// `1  keep mq-0, forget mq-2, then let it rejoin  loses the classic queues on mq-2 and their
    /// messages  recommended`.
    pub(super) fn announced_loss(&self) -> Loss {
        let has_rebuilt = self.transcript.contains("$ mqctl rebuild");
        let all_messages = has_rebuilt && self.transcript.contains("loses all messages");
        let mut loss = Loss { all_messages, ..Loss::default() };

        let announces = |line: &&str| {
            line.trim_end().ends_with("recommended")
                || line.contains(" with their messages and ")
                || line.starts_with("finding: ")
        };
        for strategy in self.transcript.lines().filter(announces) {
            // The phrase is mid-sentence in a strategy or finding, but begins a line in a plan.
            let (_, rest) = strategy
                .split_once("classic queues on ")
                .or_else(|| strategy.split_once("Classic queues on "))
                .unwrap_or_default();
            let pods = rest
                .split([' ', ','])
                .filter(|word| !word.is_empty())
                .take_while(|word| word.starts_with("mq-"));
            loss.classic_queues_of.extend(pods.map(str::to_owned));
            loss.newest |= strategy.contains("anything stored only there")
                || strategy.contains("after the damaged record");
        }

        for line in
            self.transcript.lines().filter(|line| line.contains("that will lose all messages"))
        {
            loss.emptied.extend(line.split('`').skip(1).step_by(2).map(str::to_owned));
        }

        // The ledger's stream has one segment, and a single broker has only one classic queue.
        let of_files = [
            ("the stream `stream` in `/` will lose the messages", "stream"),
            ("loses the messages in the classic queue with the damaged index", "classic.mq-0"),
        ];
        for (words, queue) in of_files {
            if self.transcript.contains(words) {
                loss.emptied.insert(queue.to_owned());
            }
        }
        loss
    }
}

/// Whether a finding's fix only runs commands in a broker, which a restart might undo.
pub(super) fn changes_only_live_state(finding: &Value) -> bool {
    let steps = finding["steps"].as_array().expect("steps");
    let mut commands = steps.iter().filter_map(|step| step["command"].as_str()).peekable();
    commands.peek().is_some() && commands.all(|it| it.contains(" exec ") || it.contains(" ctl "))
}

/// Returns the command that a warning prints on the line after `lead_in`.
#[track_caller]
pub(super) fn command_below<'a>(output: &'a str, lead_in: &str) -> &'a str {
    let command = output.lines().skip_while(|line| !line.ends_with(lead_in)).nth(1);
    command.unwrap_or_else(|| panic!("no command below `{lead_in}` in:\n{output}")).trim_start()
}

/// The first choice among the fixes that `doctor` prints for a finding.
pub(crate) struct PrintedFix {
    text: String,
    /// Everything after each `fix:` and `then:` label.
    steps: Vec<String>,
}

/// There are no steps if the problem has gone away since `finding` was reported.
pub(crate) fn printed_fix(finding: &Value, doctor: impl Fn() -> RunResult) -> PrintedFix {
    let code = finding["code"].as_str().expect("a code");
    let steps = finding["steps"].as_array().expect("steps");

    // The two runs may select the release with different flags, so compare single words.
    let commands = steps.iter().filter_map(|step| step["command"].as_str());
    let words: Vec<&str> = commands.flat_map(str::split_whitespace).collect();

    // Findings about traffic depend on a short sample, so a single run can miss them.
    let text = (0..3).find_map(|_| {
        let page = doctor().stdout;
        let fixes = page
            .split("      see:   ")
            .filter(|block| block.contains(&format!(" {code}  ")))
            .filter_map(|block| Some(&block[block.find("      fix:   ")?..]));
        let closest =
            fixes.min_by_key(|fix| words.iter().filter(|it| !fix.contains(**it)).count())?;

        // Reading the log repairs nothing, so the user moves on to the alternative.
        let mut choices = closest.split("      or:    ");
        let first = choices.next()?;
        Some(match choices.next() {
            Some(other) if first.contains(" logs ") => format!("{first}      fix:   {other}"),
            _ => first.to_owned(),
        })
    });
    let text = text.unwrap_or_else(|| format!("doctor no longer prints a fix for {code}\n"));

    let steps = text
        .lines()
        .map(str::trim)
        .filter_map(|line| line.strip_prefix("fix:   ").or(line.strip_prefix("then:  ")));
    PrintedFix { steps: steps.map(str::to_owned).collect(), text }
}

/// Prepares a command line. Confirmation comes from the environment so that the line runs exactly
/// as printed.
pub(crate) fn shell(world: &World, command: &str) -> std::process::Command {
    // With the recommended kuberc, `kubectl delete` asks first, and the user says yes.
    let asks = command.contains("kubectl ") && command.contains(" delete ");
    let script = if asks { format!("yes | {{ {command}\n}}") } else { command.to_owned() };

    let mut shell = world.command("sh");
    shell.args(["-c", &script]).env("MQCTL_YES", "true").env("MQCTL_CONFIRM", NAME);
    shell
}
