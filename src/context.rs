//! The context of a command: the environment and the global options, which are read once. Loads the profile and
//! determines the target.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Result;

use crate::chart::lookup::{ChartLookup, LookupPolicy};
use crate::chart::settings::ProfileKeys;
use crate::chart::{self, refusal};
use crate::cli::{Color, Globals, Output};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::profile::known_cluster::KnownCluster;
use crate::profile::{self, LoadError, Namesake, Profile, Release, SearchPath, secret_variables};
use crate::terminal::prompt::{self, Interactivity};
use crate::terminal::screen::Stream;
use crate::terminal::{command_name, output, spinner};
use crate::tools::atomic_file::TemporaryFile;
use crate::tools::kubectl::kubeconfig::{self, Kubeconfig};
use crate::tools::process::{CommandRunner, Program, StdinPart};
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;
use crate::tools::units::DnsLabel;
use crate::tools::{helm, input_file, machine, yaml};

/// Everything that a command needs besides its own arguments.
pub(crate) struct Context {
    pub(crate) globals: Globals,
    pub(crate) tools: CommandRunner,
    pub(crate) interactivity: Interactivity,
    home: Option<PathBuf>,
    kubeconfig: OnceLock<Kubeconfig>,
    pub(crate) known: OnceLock<KnownCluster>,
    /// The keys of the profile that was loaded.
    loaded: OnceLock<ProfileKeys>,
}

#[expect(clippy::disallowed_methods, reason = "door: the environment is read here")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns whether the stream leads to a screen that can move its cursor.
pub(crate) fn can_redraw(stream: Stream) -> bool {
    stream.is_screen() && variable("TERM").is_some_and(|name| name != "dumb")
}

impl Context {
    pub(crate) fn new(globals: &Globals) -> Result<Self> {
        match globals.color {
            Color::Auto => {}
            Color::Always => anstream::ColorChoice::Always.write_global(),
            Color::Never => anstream::ColorChoice::Never.write_global(),
        }
        let folders = variable("PATH").unwrap_or_default();
        let path = folders.split(':').map(PathBuf::from).collect();
        let is_terminal = std::io::stdin().is_terminal() && std::io::stderr().is_terminal();
        let interactive = is_terminal && !globals.no_input && variable("CI").is_none();
        output::set_quiet(globals.quiet);
        spinner::set_enabled(!globals.quiet && variable("CI").is_none() && can_redraw(Stream::Stderr));
        let tools = CommandRunner::new(path, globals.verbose);
        watch_for_interrupts(Arc::clone(&tools.interrupted))?;
        Ok(Self {
            tools,
            interactivity: if interactive { Interactivity::Interactive } else { Interactivity::NonInteractive },
            globals: globals.clone().without_empty(),
            home: variable("HOME").map(PathBuf::from),
            kubeconfig: OnceLock::new(),
            known: OnceLock::new(),
            loaded: OnceLock::new(),
        })
    }

    /// Returns an environment variable. A profile can name one as the source of a secret.
    #[expect(clippy::unused_self, reason = "the environment is reached through the context only")]
    pub(crate) fn variable(&self, name: &str) -> Option<String> {
        variable(name)
    }

    /// Finds and reads the profile, and determines the target.
    pub(crate) fn load(&self, name: Option<&str>) -> Result<Release> {
        self.load_with_policy(name, LookupPolicy::IfNeeded)
    }

    /// Loads the profile like `load`, but `policy` determines when mqctl asks Helm about the chart.
    pub(crate) fn load_with_policy(&self, name: Option<&str>, policy: LookupPolicy) -> Result<Release> {
        self.set_target_flags(self.globals.namespace.as_deref());
        let path = self.profile_path(name)?;
        self.report_hidden(name, &path);
        let interactivity = if self.globals.yes { Interactivity::NonInteractive } else { self.interactivity };
        let lookup = ChartLookup { tools: &self.tools, interactivity, policy };
        self.tools.remove_from_env(secret_variables::in_file(&path));
        let mut profile = profile::load_with(&path, &|wanted| lookup.metadata(wanted)).map_err(bad_profile)?;
        self.tools.remove_from_env(secret_variables::in_credentials(&profile.credentials));
        let mut target = self.target(&profile)?;
        if profile.chart_family() == chart::CUSTOM {
            self.read_names(&mut profile, &target)?;
            target = self.target(&profile)?;
        }
        self.loaded.set(profile.keys()).ok();
        self.require_known_cluster(&profile)?;
        Ok(Release::new(profile, target))
    }

    /// Adds `--kubeconfig` and `--context` of this run, and the namespace, to the commands that mqctl suggests.
    pub(crate) fn set_target_flags(&self, namespace: Option<&str>) {
        let file = self.globals.kubeconfig.as_ref().map(|file| file.display().to_string());
        let (file, context) = (file.as_deref(), self.globals.context.as_deref());
        command_name::set_target_flags([("kubeconfig", file), ("context", context), ("namespace", namespace)]);
    }

    /// Returns the release of a profile that was drafted, or loaded from another file.
    pub(crate) fn release(&self, profile: Profile) -> Result<Release> {
        let target = self.target(&profile)?;
        Ok(Release::new(profile, target))
    }

    /// Renders a custom chart to find out the names of its objects. If the chart is unavailable, the manifest of the
    /// installed release contains them.
    fn read_names(&self, profile: &mut Profile, target: &Target) -> Result<()> {
        self.tools.require_installed(&Program::Helm)?;
        let values = vec![StdinPart::Text(profile.chart_values().to_string())];
        let render = helm::template(target, &profile.chart_source(&self.cache()?), values);
        let mut reply = self.tools.run(&render, &SecretStore::default())?;
        self.stop_if_interrupted()?;
        if let Err(failure) = helm::read_template(&reply) {
            reply = self.tools.run(&helm::manifest(target), &SecretStore::default())?;
            if !reply.success() {
                return Err(Failure { unchanged: true, ..failure }.into());
            }
        }
        if profile.read_names(&yaml::parse_documents(&reply.stdout))? {
            return Ok(());
        }
        let text = format!(
            "{}: no StatefulSet of this chart runs image `{}`",
            profile.path.display(),
            profile.image.repository
        );
        Err(Failure::before_changes(ExitCode::InvalidProfile, text)
            .hint("name the chart's value for the image: `chart.custom.keys.image`")
            .into())
    }

    /// Replaces the hints of an error if the cluster rejected an object and the error says what the cluster accepts.
    /// The new hint says what to change.
    pub(crate) fn advise(&self, mut error: anyhow::Error) -> anyhow::Error {
        if let (Some(keys), Some(failure)) = (self.loaded.get(), error.downcast_mut::<Failure>()) {
            refusal::advise(failure, *keys);
        }
        error
    }

    /// Reports if this profile hides another profile of the same name. For example, a Git checkout may contain a
    /// profile with the same name as one in the user's own folder.
    fn report_hidden(&self, name: Option<&str>, path: &Path) {
        let Some(name) = name.filter(|_| self.globals.profile.is_none()) else { return };
        if let Some(Namesake::Shadows(other)) = profile::namesake(name, path, &self.search_path()) {
            output::print_status(&format!("reading {}, not {}", path.display(), other.display()));
        }
    }

    /// Returns the folders in which mqctl looks for profiles.
    pub(crate) fn search_path(&self) -> SearchPath {
        let config =
            variable("XDG_CONFIG_HOME").map(PathBuf::from).or_else(|| Some(self.home.as_ref()?.join(".config")));
        SearchPath {
            working: PathBuf::from("profiles"),
            named: variable("MQCTL_PROFILES").map(PathBuf::from),
            user: config.map(|c| c.join("mqctl/profiles")),
        }
    }

    pub(crate) fn profile_path(&self, name: Option<&str>) -> Result<PathBuf> {
        let explicit = self.globals.profile.as_deref();
        let name = match (name, explicit) {
            (Some(name), _) => name.to_owned(),
            (None, Some(path)) => path.file_stem().unwrap_or_default().to_string_lossy().into_owned(),
            (None, None) => return Ok(profile::only_profile(&self.search_path(), &self.globals.command)?),
        };
        profile::find(&name, explicit, &self.search_path()).map_err(|missing| {
            let failure = Failure::new(ExitCode::InvalidProfile, missing.to_string());
            missing.hint().into_iter().fold(failure, Failure::hint).into()
        })
    }

    /// Determines the kube context, the namespace and the release. Flags come first, then the profile. If neither names
    /// a context, mqctl uses the current context of the kubeconfig.
    pub(crate) fn target(&self, profile: &Profile) -> Result<Target> {
        self.pin_kubeconfig();
        let context = match (&self.globals.context, &profile.context) {
            (Some(flag), Some(own)) if flag != own => {
                let text = format!("profile `{}` is for kube context `{own}`, not `{flag}`", profile.name);
                return Err(Failure::before_changes(ExitCode::Mismatch, text)
                    .hint("leave --context (or MQCTL_CONTEXT) out")
                    .code(ErrorCode::Context)
                    .into());
            }
            (Some(flag), _) => Some(flag.clone()),
            (None, Some(own)) => Some(own.clone()),
            (None, None) => self.kubeconfig().current_context(),
        };
        let namespace = self.globals.namespace.as_deref().map(namespace).transpose()?;
        Ok(profile.target(self.globals.kubeconfig.clone(), context, namespace))
    }

    /// Returns the kubeconfig. It is read only once, so that a change of the current context or of the file cannot move
    /// this run to another cluster.
    pub(crate) fn kubeconfig(&self) -> &Kubeconfig {
        self.kubeconfig.get_or_init(|| Kubeconfig::read(&self.kubeconfigs()))
    }

    /// Returns the names of all contexts in the kubeconfig. The current context is the first one.
    pub(crate) fn contexts(&self) -> Vec<String> {
        let current = self.kubeconfig().current_context();
        let mut contexts = self.kubeconfig().contexts();
        contexts.sort_by_key(|name| Some(name) != current.as_ref());
        contexts
    }

    /// Checks that the `context` of the profile leads to the same cluster as before. Several clusters may have a
    /// context of this name.
    fn require_known_cluster(&self, profile: &Profile) -> Result<()> {
        let Some(context) = &profile.context else { return Ok(()) };
        let (Some(cluster), Ok(state)) = (self.kubeconfig().cluster(context), self.state_folder()) else {
            return Ok(());
        };
        let known = self.known.get_or_init(|| KnownCluster::new(&state, profile, context, cluster));
        known.require_same(profile, context)
    }

    /// Makes Helm and kubectl read a private copy of the kubeconfig that this run has read.
    fn pin_kubeconfig(&self) {
        let Some(text) = self.kubeconfig().to_copy().filter(|_| !self.tools.is_pinned()) else { return };
        match TemporaryFile::new("mqctl-kubeconfig", &text) {
            Ok(copy) => self.tools.pin(copy),
            Err(error) => output::print_status(&format!(
                "warning: cannot copy the kubeconfig, so a change of it during this run may redirect mqctl to another cluster: {error:#}"
            )),
        }
    }

    fn kubeconfigs(&self) -> Vec<PathBuf> {
        match (&self.globals.kubeconfig, variable("KUBECONFIG")) {
            (Some(file), _) => vec![file.clone()],
            (None, Some(list)) => list.split(':').map(PathBuf::from).collect(),
            (None, None) => self.home.iter().map(|home| home.join(".kube/config")).collect(),
        }
    }

    /// Returns the user and the host of this run, such as `alice@laptop`. Other users see it in the Lease.
    #[expect(clippy::unused_self, reason = "the environment is reached through the context only")]
    pub(crate) fn user(&self) -> String {
        let user = variable("USER").or_else(|| variable("LOGNAME")).unwrap_or_else(|| "unknown".to_owned());
        format!("{user}@{}", machine::host_name().unwrap_or_else(|| "unknown".to_owned()))
    }

    /// Returns the folder to which mqctl writes the built-in chart for Helm.
    ///
    /// # Errors
    /// The errors of `folder_of`.
    pub(crate) fn cache(&self) -> Result<PathBuf> {
        Ok(self.folder_of("XDG_CACHE_HOME", ".cache")?.join("mqctl/charts"))
    }

    /// Returns the folder in which mqctl keeps backups and approvals.
    ///
    /// # Errors
    /// The errors of `folder_of`.
    pub(crate) fn state_folder(&self) -> Result<PathBuf> {
        self.folder_of("XDG_STATE_HOME", ".local/state")
    }

    /// Returns a folder that belongs to the user. In a shared folder such as /tmp, other users of this computer could
    /// change the chart.
    ///
    /// # Errors
    /// Neither the variable nor HOME has an absolute path; the XDG specification ignores relative ones.
    fn folder_of(&self, name: &str, below_home: &str) -> Result<PathBuf> {
        let named = variable(name).map(PathBuf::from).filter(|folder| folder.is_absolute());
        let home = self.home.iter().filter(|home| home.is_absolute()).map(|home| home.join(below_home)).next();
        named.or(home).ok_or_else(|| {
            let text = format!("neither HOME nor {name} is set, so mqctl has no private folder for its files");
            Failure::new(ExitCode::Usage, text).hint("export HOME=/path/to/your/home").into()
        })
    }

    #[expect(clippy::disallowed_methods, clippy::unused_self, reason = "door: the clock is read here")]
    pub(crate) fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::now()
    }

    /// Returns the time limit for waiting: the `--timeout` flag, or else the limit of the profile.
    pub(crate) fn timeout_or(&self, default: Duration) -> Duration {
        self.globals.timeout.unwrap_or(default)
    }

    pub(crate) fn json(&self) -> bool {
        self.globals.output == Output::Json
    }

    /// Checks that kubectl, Helm and a kubeconfig are available. The error names what is missing.
    pub(crate) fn require_tools(&self) -> Result<()> {
        self.tools.require_installed(&Program::Kubectl)?;
        self.tools.require_installed(&Program::Helm)?;
        let in_a_pod = variable("KUBERNETES_SERVICE_HOST").is_some();
        kubeconfig::require(&self.kubeconfigs(), in_a_pod && self.globals.kubeconfig.is_none())
    }

    pub(crate) fn interrupted(&self) -> bool {
        self.tools.interrupted.load(Ordering::SeqCst)
    }

    /// Returns an error after Ctrl-C or SIGTERM. mqctl calls this between two steps, and between two checks while it
    /// waits.
    pub(crate) fn stop_if_interrupted(&self) -> Result<()> {
        if self.interrupted() {
            return Err(Failure::new(ExitCode::Interrupted, "interrupted")
                .hint("run the same command again to continue")
                .into());
        }
        Ok(())
    }

    /// Returns whether a plan may contain an unusual change, such as recreating the StatefulSet. The user must have
    /// passed its flag (`has_flag`), or be able to decline the plan at a prompt.
    pub(crate) fn allows(&self, has_flag: bool) -> bool {
        has_flag || self.may_ask()
    }

    /// Returns whether mqctl may ask questions: it runs interactively, and the user has not passed `--yes`.
    pub(crate) fn may_ask(&self) -> bool {
        self.interactivity == Interactivity::Interactive && !self.globals.yes
    }
}

/// Parses the value of `--namespace`. The namespace in the profile is checked together with the profile.
fn namespace(text: &str) -> Result<DnsLabel> {
    text.parse().map_err(|expected| {
        let text = format!("`--namespace`: {expected}");
        Failure::before_changes(ExitCode::Usage, text).hint("leave --namespace (or MQCTL_NAMESPACE) out").into()
    })
}

fn bad_profile(error: LoadError) -> anyhow::Error {
    let failure = Failure::new(ExitCode::InvalidProfile, error.to_string());
    match error {
        LoadError::ChartLookup(error) => error,
        other => other.hint().into_iter().fold(failure, Failure::hint).into(),
    }
}

/// Ends the process if it is reading a file. A read from a network mount that does not answer can be interrupted in no
/// other way.
#[expect(clippy::disallowed_methods, reason = "door: no other way out of a system call")]
fn end_while_reading() {
    if input_file::is_reading() {
        std::process::exit(ExitCode::Interrupted.code().into());
    }
}

fn watch_for_interrupts(interrupted: Arc<AtomicBool>) -> Result<()> {
    ctrlc::set_handler(move || {
        // The child process receives the signal, too. A prompt does not return after the signal, so `restore_terminal`
        // ends the process.
        interrupted.store(true, Ordering::SeqCst);
        end_while_reading();
        prompt::restore_terminal();
    })?;
    Ok(())
}
