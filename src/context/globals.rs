//! Global flags.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{FalseyValueParser, OsStringValueParser, TypedValueParser};
use clap::{Arg, Args, ValueEnum};

use crate::profile::OmittedName;
use crate::system::units;
use crate::ui::output::Format;

/// The flags that every command accepts.
#[expect(clippy::struct_excessive_bools, reason = "flags are bools")]
#[derive(Debug, Clone, Args)]
pub struct Globals {
    /// The command being run, such as `credentials show`.
    #[arg(skip)]
    pub command: String,
    #[arg(skip)]
    pub omitted_name: OmittedName,

    /// Read this profile file (default: search for NAME.yaml)
    ///
    /// `install`, `plan` and `upgrade` also accept -f.
    #[arg(
        long,
        global = true,
        value_name = "PATH",
        value_parser = path(),
        env = "MQCTL_PROFILE",
        hide_env_values = true,
        help_heading = "Target"
    )]
    pub profile: Option<PathBuf>,

    /// Use this kube context (default: the profile's or the current one)
    ///
    /// If the profile specifies a context, the two must match.
    #[arg(
        long,
        global = true,
        value_name = "NAME",
        env = "MQCTL_CONTEXT",
        hide_env_values = true,
        help_heading = "Target"
    )]
    pub context: Option<String>,

    /// Use this kubeconfig file (default: `KUBECONFIG` or ~/.kube/config)
    #[arg(
        long,
        global = true,
        value_name = "PATH",
        value_parser = path(),
        env = "MQCTL_KUBECONFIG",
        hide_env_values = true,
        help_heading = "Target"
    )]
    pub kubeconfig: Option<PathBuf>,

    /// Use this namespace (default: the profile's `namespace`)
    #[arg(
        short,
        long,
        global = true,
        value_name = "NAME",
        env = "MQCTL_NAMESPACE",
        hide_env_values = true,
        help_heading = "Target"
    )]
    pub namespace: Option<String>,

    /// Directory for definitions backups (default: ~/.local/state/mqctl)
    #[arg(
        long,
        global = true,
        value_name = "PATH",
        value_parser = path(),
        env = "MQCTL_BACKUP_DIR",
        hide_env_values = true,
        help_heading = "Target"
    )]
    pub backup_dir: Option<PathBuf>,

    /// Print the result as text, JSON or YAML
    #[arg(
        short,
        long,
        global = true,
        value_enum,
        default_value_t = Format::Text,
        env = "MQCTL_OUTPUT",
        hide_env_values = true,
        help_heading = "Output"
    )]
    pub output: Format,

    /// Show the plan without changing anything
    #[arg(
        long,
        global = true,
        env = "MQCTL_DRY_RUN",
        hide_env_values = true,
        value_parser = switch(),
        help_heading = "Confirmation"
    )]
    pub dry_run: bool,

    /// Show manifest changes in the plan
    #[arg(long, global = true, env = "MQCTL_DIFF", hide_env_values = true, value_parser = switch(), help_heading = "Output")]
    pub diff: bool,

    /// Skip the confirmation, except for steps that can lose data
    #[arg(
        short,
        long,
        global = true,
        env = "MQCTL_YES",
        hide_env_values = true,
        value_parser = switch(),
        help_heading = "Confirmation"
    )]
    pub yes: bool,

    /// Confirm steps that can lose data by giving the release name
    ///
    /// Implies --yes. For a protected release, you must type the name in a terminal instead.
    #[arg(
        long,
        global = true,
        value_name = "RELEASE",
        env = "MQCTL_CONFIRM",
        hide_env_values = true,
        help_heading = "Confirmation"
    )]
    pub confirm: Option<String>,

    /// State that Argo CD or Flux is paused, if mqctl can't check
    ///
    /// Needed to stop brokers, recreate the StatefulSet or upgrade. --confirm doesn't imply it.
    #[arg(
        long,
        global = true,
        env = "MQCTL_GITOPS_PAUSED",
        hide_env_values = true,
        value_parser = switch(),
        help_heading = "Confirmation"
    )]
    pub gitops_paused: bool,

    /// Never prompt: use defaults, or fail if an answer is required
    #[arg(
        long,
        global = true,
        env = "MQCTL_NO_INPUT",
        hide_env_values = true,
        value_parser = switch(),
        help_heading = "Confirmation"
    )]
    pub no_input: bool,

    /// Allow the profile to run commands that fetch secrets
    ///
    /// By default, mqctl only runs commands you've approved in a terminal. This flag also allows
    /// rclone and sftp repositories, and lets a restored profile read files and variables.
    #[arg(
        long,
        global = true,
        env = "MQCTL_ALLOW_COMMANDS",
        hide_env_values = true,
        value_parser = switch(),
        help_heading = "Confirmation"
    )]
    pub allow_commands: bool,

    /// Time limit for each wait, such as 90s or 10m (default: `timeouts.boot`)
    ///
    /// `timeouts.boot` is set in the profile. Some waits have another default, such as
    /// `timeouts.install` for Helm and 2m for an external address. A broker is never killed when
    /// time runs out.
    #[arg(
        long,
        global = true,
        value_name = "TIME",
        value_parser = duration,
        env = "MQCTL_TIMEOUT",
        hide_env_values = true,
        help_heading = "Timeout"
    )]
    pub timeout: Option<Duration>,

    /// Print only results and errors
    #[arg(
        short,
        long,
        global = true,
        env = "MQCTL_QUIET",
        hide_env_values = true,
        value_parser = switch(),
        help_heading = "Output"
    )]
    pub quiet: bool,

    /// Show all plan steps, and each helm and kubectl command with its duration
    ///
    /// -vv also prints each command's input, with secrets removed.
    #[arg(
        short,
        long,
        global = true,
        action = clap::ArgAction::Count,
        env = "MQCTL_VERBOSE",
        hide_env_values = true,
        help_heading = "Output"
    )]
    pub verbose: u8,

    /// When to use color; `auto` turns it off in pipes and respects `NO_COLOR`
    #[arg(
        long,
        global = true,
        value_enum,
        default_value_t = Color::Auto,
        env = "MQCTL_COLOR",
        hide_env_values = true,
        help_heading = "Output"
    )]
    pub color: Color,
}

/// When to use colors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Color {
    Auto,
    Always,
    Never,
}

impl Globals {
    /// Treats empty values as unset, because CI pipelines often define empty variables.
    #[must_use]
    pub fn without_empty(mut self) -> Self {
        self.timeout.take_if(|timeout| timeout.is_zero());
        for path in [&mut self.profile, &mut self.kubeconfig, &mut self.backup_dir] {
            path.take_if(|path| path.as_os_str().is_empty());
        }
        for text in [&mut self.context, &mut self.namespace, &mut self.confirm] {
            text.take_if(|text| text.is_empty());
        }
        self
    }
}

/// Adds `-f` as the short form of `--profile`, for commands that work like `kubectl apply -f`.
pub(crate) fn profile_as_file(flag: Arg) -> Arg {
    if flag.get_id() == "profile" { flag.short('f') } else { flag }
}

/// Parses a timeout. An empty string becomes zero, which [`Globals::without_empty`] then removes.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    if text.is_empty() {
        return Ok(Duration::ZERO);
    }

    let time = units::duration(text).map_err(|expected| expected.to_string())?;
    if time.is_zero() || time > units::MAX_TIMEOUT {
        return Err("expected a duration between 1s and 24h".to_owned());
    }
    Ok(time)
}

/// Accepts `MQCTL_YES=1`, `=true` and `=yes`. An empty variable turns the flag off.
fn switch() -> FalseyValueParser {
    FalseyValueParser::new()
}

/// Unlike clap's path parser, this accepts an empty variable.
fn path() -> impl TypedValueParser<Value = PathBuf> {
    OsStringValueParser::new().map(PathBuf::from)
}
