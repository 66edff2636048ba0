//! What a command runs with: the environment, global flags and signal handling. `load.rs` loads the
//! profile, and `target.rs` selects the cluster.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once, OnceLock};
use std::time::Duration;

use anyhow::Result;

use crate::chart::settings::ProfileKeys;
use crate::context::operation::OperationKind;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::connection::Settings;
use crate::kube::target::{Origin, Target};
use crate::kube::tools::Tools;
use crate::profile::known_cluster::KnownCluster;
use crate::system::process::{CommandRunner, HELM_OVERRIDES, Program};
use crate::system::{input_file, machine};
use crate::ui::document::Document;
use crate::ui::page::Page;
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
    pub(crate) tools: Arc<Tools>,
    pub(crate) interactivity: Interactivity,
    /// What the command does to a release. `None` if it can run alongside any unfinished operation.
    pub(crate) operation: Option<OperationKind>,
    home: Option<PathBuf>,
    /// The cluster that the loaded profile's `context` pointed to on earlier runs.
    pub(crate) known: OnceLock<KnownCluster>,
    /// The loaded profile's target.
    pub(crate) loaded: OnceLock<Target>,
    /// Why the kube context may be wrong. That would also explain any refusal.
    pub(crate) wrong_context_evidence: OnceLock<String>,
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
        let runner =
            CommandRunner::new(path.split(':').map(PathBuf::from).collect(), globals.verbose);
        watch_for_interrupts(Arc::clone(&runner.interrupted))?;

        let globals = globals.clone().without_empty();
        let settings = Settings {
            kubeconfig_flag: globals.kubeconfig.clone(),
            kubeconfig_files: target::kubeconfig_files(&globals),
            timeout: globals.timeout,
            is_interactive: std::io::stdin().is_terminal() && !globals.no_input && !is_pipeline,
        };

        Ok(Self {
            globals,
            tools: Arc::new(Tools::new(runner, settings)),
            interactivity,
            operation,
            home: variable("HOME").map(PathBuf::from),
            known: OnceLock::new(),
            loaded: OnceLock::new(),
            wrong_context_evidence: OnceLock::new(),
            profile_keys: OnceLock::new(),
        })
    }

    /// Reads an environment variable, such as one that the profile uses as a secret source.
    #[expect(clippy::unused_self, reason = "all environment access goes through the context")]
    pub(crate) fn variable(&self, name: &str) -> Option<String> {
        variable(name)
    }

    /// Whether a variable is set to nothing, which is how GitHub Actions passes a missing secret.
    #[expect(
        clippy::unused_self,
        clippy::disallowed_methods,
        reason = "I/O boundary: reads the environment"
    )]
    pub(crate) fn is_empty_variable(&self, name: &str) -> bool {
        std::env::var_os(name).is_some_and(|value| value.is_empty())
    }

    /// Who is running mqctl, for the Lease and the history. If the API server doesn't say, this is
    /// the local user and host, such as `alice@laptop`.
    pub(crate) fn user(&self, target: &Target) -> String {
        if let Some(identity) = self.tools.identity(target) {
            return identity.to_owned();
        }

        let user = variable("USER")
            .or_else(|| variable("LOGNAME"))
            .unwrap_or_else(|| "unknown".to_owned());
        format!("{user}@{}", machine::host_name().unwrap_or_else(|| "unknown".to_owned()))
    }

    /// Returns the directory where the built-in chart is unpacked for Helm.
    pub(crate) fn cache(&self) -> Result<PathBuf> {
        Ok(self.private_dir("XDG_CACHE_HOME", ".cache")?.join("mqctl/charts"))
    }

    /// Returns the directory for backups and approvals.
    pub(crate) fn state_dir(&self) -> Result<PathBuf> {
        self.private_dir("XDG_STATE_HOME", ".local/state")
    }

    /// Returns a per-user directory. In a shared one such as /tmp, other users could tamper with
    /// the chart.
    ///
    /// # Errors
    /// Neither the variable nor HOME is an absolute path. The XDG spec says to ignore relative
    /// ones.
    fn private_dir(&self, name: &str, under_home: &str) -> Result<PathBuf> {
        if let Some(dir) = variable(name).map(PathBuf::from)
            && dir.is_absolute()
        {
            return Ok(dir);
        }
        if let Some(home) = &self.home
            && home.is_absolute()
        {
            return Ok(home.join(under_home));
        }

        let message = format!(
            "neither HOME nor {name} is set, so mqctl has no private directory for its files"
        );
        Err(Failure::new(ErrorKind::Usage, message).hint("export HOME=/path/to/your/home").into())
    }

    /// The cluster's time, which is comparable with the times in its objects and logs.
    pub(crate) fn now(&self) -> jiff::Timestamp {
        self.tools.now()
    }

    /// Returns `--timeout` if it was passed, and `default` otherwise.
    pub(crate) fn timeout_or(&self, default: Duration) -> Duration {
        self.globals.timeout.unwrap_or(default)
    }

    pub(crate) fn json(&self) -> bool {
        self.globals.output != output::Format::Text
    }

    /// Prints the command's result in the format that the user asked for.
    pub(crate) fn print_result<D: Document, P: Into<Page>>(
        &self,
        document: impl FnOnce() -> D,
        page: impl FnOnce() -> P,
    ) {
        if self.json() {
            output::print_json(document());
        } else {
            output::print_result(page());
        }
    }

    /// Checks that kubectl, Helm and a kubeconfig are available.
    pub(crate) fn require_tools(&self) -> Result<()> {
        self.tools.require_installed(&Program::Kubectl)?;
        self.tools.require_installed(&Program::Helm)?;
        warn_about_helm_overrides();
        self.require_kubectl()
    }

    /// Like `require_tools`, but only requires Helm if the target may be a Helm release.
    pub(crate) fn require_tools_for(&self, target: &Target) -> Result<()> {
        if target.origin == Origin::Objects { self.require_kubectl() } else { self.require_tools() }
    }

    /// Checks that kubectl and a kubeconfig are available.
    pub(crate) fn require_kubectl(&self) -> Result<()> {
        self.tools.require_installed(&Program::Kubectl)?;
        let kubeconfig = self.tools.require_kubeconfig()?;

        // In a pod, kubectl falls back to the service account.
        if variable("KUBERNETES_SERVICE_HOST").is_none() || self.globals.kubeconfig.is_some() {
            kubeconfig.require_found(&self.tools.settings.kubeconfig_files)?;
        }
        Ok(())
    }

    pub(crate) fn interrupted(&self) -> bool {
        self.tools.local.is_interrupted()
    }

    /// Returns an error after Ctrl-C or SIGTERM. Called between steps, and between polls while
    /// waiting.
    pub(crate) fn stop_if_interrupted(&self) -> Result<()> {
        self.tools.stop_if_interrupted()
    }

    /// Returns whether a plan may contain an unusual change, such as recreating the StatefulSet.
    /// The user must have passed its flag (`has_flag`), or be able to decline the plan at a prompt.
    pub(crate) fn allows(&self, has_flag: bool) -> bool {
        has_flag || self.can_prompt()
    }

    /// Returns whether mqctl may prompt, which takes an interactive session without `--yes`.
    pub(crate) fn can_prompt(&self) -> bool {
        self.interactivity == Interactivity::Interactive && !self.globals.yes
    }
}

#[expect(clippy::disallowed_methods, reason = "I/O boundary: reads the environment")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn warn_about_helm_overrides() {
    static WARNED: Once = Once::new();

    WARNED.call_once(|| {
        for name in HELM_OVERRIDES.into_iter().filter(|name| variable(name).is_some()) {
            output::print_warning(format!(
                "ignoring {name}, so that Helm and kubectl use the same cluster and identity"
            ));
        }
    });
}

/// Returns whether the stream is a terminal that supports cursor movement.
pub(crate) fn can_redraw(stream: Stream) -> bool {
    stream.is_screen() && variable("TERM").is_some_and(|name| name != "dumb")
}

#[expect(clippy::disallowed_methods, reason = "I/O boundary: exits to escape a blocked syscall")]
fn watch_for_interrupts(interrupted: Arc<AtomicBool>) -> Result<()> {
    ctrlc::set_handler(move || {
        // Child processes get the signal too.
        interrupted.store(true, Ordering::SeqCst);

        // Exiting is the only way to interrupt a read from a hung network mount.
        if input_file::is_reading() {
            std::process::exit(ExitCode::Interrupted.code().into());
        }

        // Prompts don't return on a signal either, so this exits if one is open.
        prompt::restore_terminal();
    })?;
    Ok(())
}
