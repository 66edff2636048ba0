//! Starts child processes; no other module does. A `CommandSpec` is data and never contains a secret. `CommandRunner`
//! runs it.

use std::fmt;
use std::io::Read as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use duct::Expression;
use flate2::Compression;
use flate2::bufread::GzEncoder;
use zeroize::Zeroizing;

use super::atomic_file::TemporaryFile;
use super::rabbitmq::character_codes;
use super::secret::{SecretKind, SecretStore};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::terminal::{output, spinner};

pub(crate) mod recording;
mod stream;
#[cfg(test)]
mod tests;
pub(crate) mod tied;
mod user_programs;

/// The signal of Ctrl-C. The terminal sends it to the child processes, too.
const SIGINT: i32 = 2;

/// A program that mqctl starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Program {
    Helm,
    Kubectl,
    /// Reports whether a secrets file is tracked. mqctl works without Git.
    Git,
    /// The command that prints a secret, as the profile names it.
    Named(String),
}

impl Program {
    pub fn name(&self) -> &str {
        match self {
            Self::Helm => "helm",
            Self::Kubectl => "kubectl",
            Self::Git => "git",
            Self::Named(name) => name,
        }
    }
}

/// One call of a program. `Display` prints it as a command line to paste.
#[derive(Clone, Debug, PartialEq)]
pub struct CommandSpec {
    pub program: Program,
    pub args: Vec<String>,
    pub stdin: Stdin,
    /// The time after which mqctl ends the child process.
    pub limit: Duration,
    /// The working folder of the child process, if it is not that of mqctl.
    pub folder: Option<PathBuf>,
}

/// The standard input of a child process: text with placeholders for secrets.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Stdin(pub Vec<StdinPart>);

/// A piece of standard input.
#[derive(Clone, Debug, PartialEq)]
pub enum StdinPart {
    Text(String),
    /// A secret as base64, which needs no quotes.
    Secret(SecretKind),
    /// A secret as a JSON string, with its quotes.
    JsonSecret(SecretKind),
    /// Text that a plan must not contain, or that is too large for a plan.
    Source(Arc<dyn StdinSource>),
    /// JSON whose strings contain references to secrets.
    JsonWithReferences(String),
    /// Other parts, as [`compress`] returns them.
    Compressed(Stdin),
}

impl StdinPart {
    /// Wraps a text that contains secrets. Only its name is printed.
    pub(crate) fn hidden(name: &str, text: String) -> Self {
        Self::Source(Arc::new(HiddenText { name: name.to_owned(), text: Zeroizing::new(text) }))
    }
}

struct HiddenText {
    name: String,
    text: Zeroizing<String>,
}

impl StdinSource for HiddenText {
    fn read(&self) -> Result<Zeroizing<String>> {
        Ok(self.text.clone())
    }
}

impl fmt::Display for HiddenText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl fmt::Debug for HiddenText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HiddenText({})", self.name)
    }
}

/// Text that mqctl reads when the child process starts. Only the name of the source is printed.
pub trait StdinSource: fmt::Debug + fmt::Display + Send + Sync {
    /// Reads the text.
    fn read(&self) -> Result<Zeroizing<String>>;

    /// Explains why a child process that received this text failed.
    fn explain(&self, _reply: &CommandOutput) -> Option<Failure> {
        None
    }
}

/// Two sources are equal if they have the same name.
impl PartialEq for dyn StdinSource {
    fn eq(&self, other: &Self) -> bool {
        self.to_string() == other.to_string()
    }
}

impl CommandSpec {
    pub fn new<S: Into<String>>(program: Program, args: impl IntoIterator<Item = S>) -> Self {
        let args = args.into_iter().map(Into::into).collect();
        Self { program, args, stdin: Stdin::default(), limit: Duration::from_secs(30), folder: None }
    }

    #[must_use]
    pub fn with_stdin(mut self, parts: Vec<StdinPart>) -> Self {
        self.stdin = Stdin(parts);
        self
    }

    #[must_use]
    pub fn with_timeout(mut self, limit: Duration) -> Self {
        self.limit = limit;
        self
    }

    /// The command line. If the command runs something in a pod, the line alone does not tell what it does, so the input
    /// follows, with the names of secrets in their place. Manifests and values stay out, because they may contain secrets of
    /// a chart.
    pub(crate) fn with_code(&self) -> String {
        let function_input = self.stdin.0.iter().find_map(|part| match part {
            StdinPart::Compressed(input) => Some(input),
            _ => None,
        });
        let runs_code = self.args.windows(2).any(|words| words == ["exec", "--stdin"]);

        match function_input {
            Some(input) => format!("{self}\n< {input}"),
            None if runs_code => format!("{self}\n< {}", self.stdin.to_string().trim_end().replace('\n', "\n< ")),
            None => self.to_string(),
        }
    }
}

impl fmt::Display for CommandSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.program.name())?;
        for arg in &self.args {
            write!(f, " {}", shell_words::quote(arg))?;
        }
        Ok(())
    }
}

impl fmt::Display for Stdin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for part in &self.0 {
            match part {
                StdinPart::Text(text) | StdinPart::JsonWithReferences(text) => f.write_str(text)?,
                StdinPart::Secret(secret) | StdinPart::JsonSecret(secret) => write!(f, "({secret})")?,
                StdinPart::Source(source) => write!(f, "({source})")?,
                StdinPart::Compressed(inner) => inner.fmt(f)?,
            }
        }
        Ok(())
    }
}

impl Stdin {
    /// Explains why the child process failed, if one of its sources recognizes the error.
    pub(crate) fn explain(&self, reply: &CommandOutput) -> Option<Failure> {
        self.0.iter().find_map(|part| match part {
            StdinPart::Source(source) => source.explain(reply),
            StdinPart::Compressed(inner) => inner.explain(reply),
            _ => None,
        })
    }

    /// Returns the text for `-vv`. It leaves out the objects of a Helm release, because a chart may render a secret
    /// value into any field.
    fn for_trace(&self) -> String {
        let text = self.to_string();
        if text.contains("meta.helm.sh/release-name") { "(objects of the Helm release)".to_owned() } else { text }
    }

    /// The bytes for the child process.
    ///
    /// # Errors
    /// A secret is unknown, or a source cannot be read.
    pub fn fill(&self, secrets: &SecretStore) -> Result<Zeroizing<Vec<u8>>> {
        let mut bytes = Zeroizing::new(Vec::new());
        for part in &self.0 {
            let text = match part {
                StdinPart::Text(text) => Zeroizing::new(text.clone()),
                StdinPart::Secret(kind) => secrets.resolve(*kind)?.to_base64(),
                StdinPart::JsonSecret(kind) => secrets.resolve(*kind)?.to_json(),
                StdinPart::Source(source) => source.read()?,
                StdinPart::JsonWithReferences(json) => secrets.fill_json(json)?,
                StdinPart::Compressed(inner) => compress(&inner.fill(secrets)?),
            };
            bytes.extend_from_slice(text.as_bytes());
        }
        Ok(bytes)
    }
}

/// Returns the bytes as gzip, in the segments of an Erlang binary, such as `16#1f8b:16,16#08:8`.
///
/// With numbers, a broker needs about 100 bytes of memory for each compressed byte. With a string in base64, it needed 340
/// through `erl_call` and 700 through `rabbitmqctl` (measured on 4.3.6).
pub(crate) fn compress(bytes: &[u8]) -> Zeroizing<String> {
    let mut packed = Zeroizing::new(Vec::new());
    // Reading from memory into memory cannot fail.
    GzEncoder::new(bytes, Compression::fast()).read_to_end(&mut packed).ok();

    let segments = packed.chunks(250).map(|chunk| format!("16#{}:{}", hex::encode(chunk), chunk.len() * 8));
    Zeroizing::new(Zeroizing::new(segments.collect::<Vec<_>>()).join(","))
}

/// The output of a child process. It does not implement `Debug`, because it may contain a Kubernetes Secret.
#[derive(Clone)]
pub struct CommandOutput {
    /// The exit code; `None` if a signal or the time limit ended the child process.
    pub code: Option<i32>,
    pub stdout: Zeroizing<String>,
    pub stderr: String,
    pub timed_out: bool,
}

impl CommandOutput {
    pub fn success(&self) -> bool {
        self.code == Some(0)
    }
}

/// Runs child processes, and contains the settings that they all share.
#[derive(Clone, Debug, Default)]
pub struct CommandRunner {
    /// The folders of `PATH`, in which mqctl looks for programs.
    pub path: Vec<PathBuf>,
    /// The number of `-v` flags. `-v` prints each call and its duration. `-vv` also prints the standard input, with
    /// placeholders instead of secrets.
    pub verbosity: u8,
    /// The environment variables that contain a secret of the profile. Child processes do not need them and do not get
    /// them.
    withheld: Arc<Mutex<Vec<String>>>,
    /// The copy of the kubeconfig that Helm and kubectl read during the whole run.
    kubeconfig: OnceLock<Arc<TemporaryFile>>,
    /// Whether the user has pressed Ctrl-C. A child process may end by it before mqctl's own signal handler has run.
    pub(crate) interrupted: Arc<AtomicBool>,
    mode: Arc<Mutex<recording::Mode>>,
}

impl CommandRunner {
    pub fn new(path: Vec<PathBuf>, verbosity: u8) -> Self {
        Self { path, verbosity, ..Self::default() }
    }

    /// Makes Helm and kubectl read this copy of the kubeconfig instead of the user's files. Only the first call has an
    /// effect.
    pub(crate) fn pin(&self, kubeconfig: TemporaryFile) {
        self.kubeconfig.set(Arc::new(kubeconfig)).ok();
    }

    pub(crate) fn is_pinned(&self) -> bool {
        self.kubeconfig.get().is_some()
    }

    /// Returns the arguments and the kubeconfig for a child process. `-v` and printed commands show the user's own
    /// kubeconfig, not the copy.
    fn pinned(&self, call: &CommandSpec) -> (Vec<String>, Option<PathBuf>) {
        let asks_a_cluster = matches!(call.program, Program::Helm | Program::Kubectl);
        let Some(copy) = self.kubeconfig.get().filter(|_| asks_a_cluster) else { return (call.args.clone(), None) };
        let mut args = call.args.clone();
        if let Some(flag) = args.iter().position(|arg| arg == "--kubeconfig") {
            args[flag + 1] = copy.path().display().to_string();
        }
        (args, Some(copy.path().to_owned()))
    }

    /// Adds environment variables that no child process may inherit.
    pub fn remove_from_env(&self, variables: Vec<String>) {
        self.withheld().extend(variables);
    }

    fn withheld(&self) -> MutexGuard<'_, Vec<String>> {
        self.withheld.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks that a program is installed, so that mqctl fails before its first call and not in the middle of a run.
    ///
    /// # Errors
    /// No folder in `PATH` contains the program.
    #[expect(clippy::disallowed_methods, reason = "door: looks whether helm and kubectl are there")]
    pub fn require_installed(&self, program: &Program) -> Result<()> {
        let name = program.name();
        if self.path.iter().any(|folder| folder.join(name).is_file()) {
            return Ok(());
        }
        let hint = match program {
            Program::Helm => "install helm 3.8 or later: https://helm.sh/docs/intro/install",
            _ => "install kubectl: https://kubernetes.io/docs/tasks/tools",
        };
        Err(Failure::new(ExitCode::Unreachable, format!("`{name}` is not on PATH")).hint(hint).into())
    }

    /// Runs a program until it ends or reaches its time limit.
    ///
    /// # Errors
    /// The program cannot be started, or the secret for a placeholder is missing.
    pub fn run(&self, call: &CommandSpec, secrets: &SecretStore) -> Result<CommandOutput> {
        self.answer(call, &mut || self.run_child(call, secrets))
    }

    #[expect(clippy::disallowed_methods, reason = "the door: the one place that starts processes, and times them")]
    fn run_child(&self, call: &CommandSpec, secrets: &SecretStore) -> Result<CommandOutput> {
        let begun = Instant::now();
        let expression = self.expression(call, secrets)?;
        let child = expression.stdout_capture().start().map_err(|e| not_started(&call.program, &e.to_string()))?;
        // A command that prints a secret may ask for a passphrase, which the spinner would overwrite.
        if matches!(call.program, Program::Helm | Program::Kubectl) {
            let runs_after =
                |time: Duration| time < call.limit && matches!(child.wait_deadline(begun + time), Ok(None));
            spinner::show_while(call.program.name(), &runs_after);
        }
        let reply = if child.wait_deadline(begun + call.limit)?.is_some() {
            let output = child.into_output()?;
            if output.status.signal() == Some(SIGINT) {
                self.interrupted.store(true, Ordering::SeqCst);
            }
            CommandOutput {
                code: output.status.code(),
                stdout: into_text(output.stdout),
                // An error message of the API server may repeat a secret that was sent to it.
                stderr: secrets.redact(&character_codes::as_text(&into_text(output.stderr))),
                timed_out: false,
            }
        } else {
            // mqctl does not wait for the end of the output: a process that the child process started may keep the pipe
            // open.
            child.kill().ok();
            CommandOutput { code: None, stdout: Zeroizing::default(), stderr: String::new(), timed_out: true }
        };
        let reply = require_started(&call.program, reply)?;
        if self.verbosity > 0 {
            let code = reply.code.map_or_else(|| "ended".to_owned(), |code| code.to_string());
            output::print_trace(&format!("+ {call}   [{code}, {:.2} s]", begun.elapsed().as_secs_f64()));
        }
        if self.verbosity > 1 && !call.stdin.0.is_empty() {
            output::print_trace(&format!("  < {}", call.stdin.for_trace()));
        }
        Ok(reply)
    }

    /// Builds the command with the settings that all child processes share: standard input from mqctl only, messages in
    /// English, and no environment variable with a secret of the profile.
    fn expression(&self, call: &CommandSpec, secrets: &SecretStore) -> Result<Expression> {
        anyhow::ensure!(!self.is_replaying(), "a bundle cannot answer `{call}`");
        let input = call.stdin.fill(secrets)?;
        let (args, kubeconfig) = self.pinned(call);
        let program = call.program.name();
        let mut expression = match &call.folder {
            None => tied::command(program, &args),
            Some(folder) => {
                // Systems differ in where they look for a relative program after a change of the folder.
                let path = if program.contains('/') { folder.join(program) } else { program.into() };
                tied::command(&path.to_string_lossy(), &args).dir(folder).env("PWD", folder)
            }
        };
        // A child process without input gets an empty one. It never reads from the user's terminal or the input of a
        // pipeline.
        expression = if input.is_empty() { expression.stdin_null() } else { expression.stdin_bytes(input.to_vec()) };
        if let Some(copy) = kubeconfig {
            expression = expression.env("KUBECONFIG", copy);
        }
        Ok(self.without_secret_variables(expression).env("LC_ALL", "C").stderr_capture().unchecked())
    }

    /// Runs several calls in parallel. The results are in the order of the calls.
    pub fn run_all(&self, calls: &[CommandSpec], secrets: &SecretStore) -> Vec<Result<CommandOutput>> {
        std::thread::scope(|scope| {
            let started: Vec<_> = calls.iter().map(|call| scope.spawn(|| self.run(call, secrets))).collect();
            let join =
                |thread: ScopedJoinHandle<'_, _>| thread.join().unwrap_or_else(|_| Err(anyhow!("a thread panicked")));
            started.into_iter().map(join).collect()
        })
    }
}

/// Converts an output without copying it, because an export of definitions can have many megabytes.
fn into_text(mut bytes: Vec<u8>) -> Zeroizing<String> {
    bytes.shrink_to_fit();
    Zeroizing::new(String::from_utf8(bytes).unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into()))
}

/// Returns the output, or an error if the program was not started.
fn require_started(program: &Program, reply: CommandOutput) -> Result<CommandOutput> {
    match tied::start_error(&reply) {
        Some(reason) => Err(not_started(program, reason).into()),
        None => Ok(reply),
    }
}

fn not_started(program: &Program, reason: &str) -> Failure {
    let name = program.name();
    let is_missing = reason.contains("os error 2)");
    let text = if is_missing { format!("`{name}` is not on PATH") } else { format!("cannot start `{name}`: {reason}") };
    Failure::new(ExitCode::Unreachable, text)
}
