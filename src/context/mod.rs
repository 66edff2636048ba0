//! The context of a command: the environment, the global flags and the user's signals. `load.rs`
//! reads the profile, and `target.rs` determines the cluster.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Result;

use crate::chart::settings::ProfileKeys;
use crate::context::operation::OperationKind;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubeconfig::{self, Kubeconfig};
use crate::kube::target::{Origin, Target};
use crate::profile::known_cluster::KnownCluster;
use crate::system::process::{CommandRunner, Program};
use crate::system::{clock, input_file, machine};
use crate::ui::prompt::{self, Interactivity};
use crate::ui::screen::Stream;
use crate::ui::{output, spinner};
use globals::{Color, Globals};

pub(crate) mod globals;
mod load;
pub mod operation;
mod target;

/// Everything that a command needs besides its own arguments.
pub(crate) struct Context {
    pub(crate) globals: Globals,
    pub(crate) tools: CommandRunner,
    pub(crate) interactivity: Interactivity,
    /// What the command does to a release. `None` if it can run beside any unfinished operation.
    pub(crate) operation: Option<OperationKind>,
    home: Option<PathBuf>,
    kubeconfig: OnceLock<Kubeconfig>,
    /// The cluster that the `context` of the loaded profile has led to before.
    pub(crate) known: OnceLock<KnownCluster>,
    /// The target of the profile that was loaded.
    pub(crate) loaded: OnceLock<Target>,
    /// The keys of the profile that was loaded.
    profile_keys: OnceLock<ProfileKeys>,
}

impl Context {
    pub(crate) fn new(globals: &Globals, operation: Option<OperationKind>) -> Result<Self> {
        match globals.color {
            Color::Auto => {}
            Color::Always => anstream::ColorChoice::Always.write_global(),
            Color::Never => anstream::ColorChoice::Never.write_global(),
        }
        let is_pipeline = variable("CI").is_some();
        output::set_format(globals.output);
        output::set_quiet(globals.quiet);
        spinner::set_enabled(!globals.quiet && !is_pipeline && can_redraw(Stream::Stderr));

        let is_terminal = std::io::stdin().is_terminal() && std::io::stderr().is_terminal();
        let interactivity = if is_terminal && !globals.no_input && !is_pipeline {
            Interactivity::Interactive
        } else {
            Interactivity::NonInteractive
        };

        let path = variable("PATH").unwrap_or_default();
        let tools =
            CommandRunner::new(path.split(':').map(PathBuf::from).collect(), globals.verbose);
        watch_for_interrupts(Arc::clone(&tools.interrupted))?;

        Ok(Self {
            globals: globals.clone().without_empty(),
            tools,
            interactivity,
            operation,
            home: variable("HOME").map(PathBuf::from),
            kubeconfig: OnceLock::new(),
            known: OnceLock::new(),
            loaded: OnceLock::new(),
            profile_keys: OnceLock::new(),
        })
    }

    /// Returns an environment variable. A profile can name one as the source of a secret.
    #[expect(clippy::unused_self, reason = "the environment is reached through the context only")]
    pub(crate) fn variable(&self, name: &str) -> Option<String> {
        variable(name)
    }

    /// Returns the user and the host of this run, such as `alice@laptop`. Other users see it in the
    /// Lease.
    #[expect(clippy::unused_self, reason = "the environment is reached through the context only")]
    pub(crate) fn user(&self) -> String {
        let user = variable("USER")
            .or_else(|| variable("LOGNAME"))
            .unwrap_or_else(|| "unknown".to_owned());
        format!("{user}@{}", machine::host_name().unwrap_or_else(|| "unknown".to_owned()))
    }

    /// Returns the folder to which mqctl writes the built-in chart for Helm.
    pub(crate) fn cache(&self) -> Result<PathBuf> {
        Ok(self.private_folder("XDG_CACHE_HOME", ".cache")?.join("mqctl/charts"))
    }

    /// Returns the folder in which mqctl keeps backups and approvals.
    pub(crate) fn state_folder(&self) -> Result<PathBuf> {
        self.private_folder("XDG_STATE_HOME", ".local/state")
    }

    /// Returns a folder that belongs to the user. In a shared folder such as /tmp, other users of
    /// this computer could change the chart.
    ///
    /// # Errors
    /// Neither the variable nor HOME has an absolute path; the XDG specification ignores relative
    /// ones.
    fn private_folder(&self, name: &str, below_home: &str) -> Result<PathBuf> {
        if let Some(folder) = variable(name).map(PathBuf::from)
            && folder.is_absolute()
        {
            return Ok(folder);
        }
        if let Some(home) = &self.home
            && home.is_absolute()
        {
            return Ok(home.join(below_home));
        }

        let message =
            format!("neither HOME nor {name} is set, so mqctl has no private folder for its files");
        Err(Failure::new(ErrorKind::Usage, message).hint("export HOME=/path/to/your/home").into())
    }

    #[expect(clippy::unused_self, reason = "planners get the time from their caller")]
    pub(crate) fn now(&self) -> jiff::Timestamp {
        clock::now()
    }

    /// Returns the time limit for waiting: the `--timeout` flag, or else the limit of the profile.
    pub(crate) fn timeout_or(&self, default: Duration) -> Duration {
        self.globals.timeout.unwrap_or(default)
    }

    pub(crate) fn json(&self) -> bool {
        self.globals.output != output::Format::Text
    }

    /// Checks that kubectl, Helm and a kubeconfig are available. The error names what is missing.
    pub(crate) fn require_tools(&self) -> Result<()> {
        self.tools.require_installed(&Program::Kubectl)?;
        self.tools.require_installed(&Program::Helm)?;
        self.require_kubectl()
    }

    /// Checks the same, but Helm only if the target may have a Helm release.
    pub(crate) fn require_tools_for(&self, target: &Target) -> Result<()> {
        if target.origin == Origin::Objects { self.require_kubectl() } else { self.require_tools() }
    }

    /// Checks that kubectl and a kubeconfig are available.
    pub(crate) fn require_kubectl(&self) -> Result<()> {
        self.tools.require_installed(&Program::Kubectl)?;

        let in_a_pod = variable("KUBERNETES_SERVICE_HOST").is_some();
        kubeconfig::require(&self.kubeconfig_files(), in_a_pod && self.globals.kubeconfig.is_none())
    }

    pub(crate) fn interrupted(&self) -> bool {
        self.tools.interrupted.load(Ordering::SeqCst)
    }

    /// Returns an error after Ctrl-C or SIGTERM. mqctl calls this between two steps, and between
    /// two checks while it waits.
    pub(crate) fn stop_if_interrupted(&self) -> Result<()> {
        self.tools.stop_if_interrupted()
    }

    /// Returns whether a plan may contain an unusual change, such as recreating the StatefulSet.
    /// The user must have passed its flag (`has_flag`), or be able to decline the plan at a prompt.
    pub(crate) fn allows(&self, has_flag: bool) -> bool {
        has_flag || self.may_ask()
    }

    /// Returns whether mqctl may ask questions: it runs interactively, and the user has not passed
    /// `--yes`.
    pub(crate) fn may_ask(&self) -> bool {
        self.interactivity == Interactivity::Interactive && !self.globals.yes
    }
}

#[expect(clippy::disallowed_methods, reason = "door: the environment is read here")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns whether the stream leads to a screen that can move its cursor.
pub(crate) fn can_redraw(stream: Stream) -> bool {
    stream.is_screen() && variable("TERM").is_some_and(|name| name != "dumb")
}

#[expect(clippy::disallowed_methods, reason = "door: no other way out of a system call")]
fn watch_for_interrupts(interrupted: Arc<AtomicBool>) -> Result<()> {
    ctrlc::set_handler(move || {
        // A child process receives the signal, too.
        interrupted.store(true, Ordering::SeqCst);

        // Only the end of the process interrupts a read from a network mount that does not answer.
        if input_file::is_reading() {
            std::process::exit(ExitCode::Interrupted.code().into());
        }

        // A prompt does not return after the signal either, so this ends the process.
        prompt::restore_terminal();
    })?;
    Ok(())
}
