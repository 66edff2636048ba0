//! Helm, kubectl and the other programs of a run. Everything that talks to a cluster goes through
//! here, so it shares one login and one retry policy.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use anyhow::Result;

use super::connection::{Connection, Settings};
use super::kubeconfig::Kubeconfig;
use super::target::Target;
use crate::error::Failure;
use crate::system::clock;
use crate::system::parallel::{self, lock};
use crate::system::process::{CommandOutput, CommandRunner, CommandSpec, Program, Retry};
use crate::system::secret::SecretStore;

pub(crate) use held_lease::HeldLease;

mod calls;
mod held_lease;
mod lost_reply;

/// Caps the parallelism of a batch, whose size may depend on what's in a namespace.
const MAX_PROCESSES: usize = 16;

pub(crate) struct Tools {
    /// For programs that don't use a cluster.
    pub(crate) local: CommandRunner,
    pub(crate) settings: Settings,
    kubeconfig: OnceLock<Result<Kubeconfig, Failure>>,
    /// By kube context. Only `init` may use more than one.
    connections: Mutex<BTreeMap<Option<String>, Arc<Connection>>>,
    /// The Leases that this process must still hold in order to change anything.
    leases: Mutex<Vec<Arc<HeldLease>>>,
    pub(super) identity: OnceLock<Option<String>>,
    is_cleaning_up: AtomicBool,
    /// Helm's latest reply to each read since the last change.
    helm_reads: Mutex<Vec<(CommandSpec, CommandOutput)>>,
}

impl Tools {
    pub(crate) fn new(local: CommandRunner, settings: Settings) -> Self {
        Self {
            local,
            settings,
            kubeconfig: OnceLock::new(),
            connections: Mutex::default(),
            leases: Mutex::default(),
            identity: OnceLock::new(),
            is_cleaning_up: AtomicBool::new(false),
            helm_reads: Mutex::default(),
        }
    }

    /// Returns the kubeconfig. It's read only once, so switching contexts or editing the file can't
    /// redirect this run to another cluster.
    pub(crate) fn require_kubeconfig(&self) -> Result<&Kubeconfig, Failure> {
        let Settings { kubeconfig_flag, kubeconfig_files, .. } = &self.settings;
        let read = || Kubeconfig::read(&self.local, kubeconfig_flag.as_ref(), kubeconfig_files);
        self.kubeconfig.get_or_init(read).as_ref().map_err(Failure::clone)
    }

    /// Treats an unreadable kubeconfig as empty, since many commands work offline. Every attempt to
    /// connect reports the error.
    pub(crate) fn kubeconfig(&self) -> &Kubeconfig {
        self.require_kubeconfig().unwrap_or(Kubeconfig::EMPTY)
    }

    pub(super) fn connection(&self, context: Option<&str>) -> Result<Arc<Connection>> {
        let key = context.map(str::to_owned);
        let mut connections = lock(&self.connections);
        if let Some(connection) = connections.get(&key) {
            return Ok(Arc::clone(connection));
        }

        let kubeconfig = self.require_kubeconfig()?;
        let connection = Connection::new(&self.local, &self.settings, kubeconfig, context)?;
        Ok(Arc::clone(connections.entry(key).or_insert(Arc::new(connection))))
    }

    /// The API server's time once it has responded, and this machine's until then.
    pub(crate) fn now(&self) -> jiff::Timestamp {
        let offset = lock(&self.connections).values().find_map(|it| it.clock_offset.get().copied());
        let local = clock::now();
        offset.and_then(|offset| local.checked_add(offset).ok()).unwrap_or(local)
    }

    /// A runner for calls that stream their input or output. They share the login, but only
    /// [`Self::retrying`] repeats them.
    pub(crate) fn streaming(&self, target: &Target) -> Result<CommandRunner> {
        let connection = self.connection(target.context.as_deref())?;
        connection.log_in()?;
        Ok(connection.runner.clone())
    }

    /// Forgets Ctrl-C, and stops applying `--timeout` to deletions. A cleanup that gave up early
    /// would leave brokers stopped.
    pub(crate) fn begin_cleanup(&self) {
        self.local.interrupted.store(false, Ordering::SeqCst);
        self.is_cleaning_up.store(true, Ordering::SeqCst);
    }

    pub(crate) fn stop_if_interrupted(&self) -> Result<()> {
        self.local.stop_if_interrupted()
    }

    pub(crate) fn require_installed(&self, program: &Program) -> Result<()> {
        self.local.require_installed(program)
    }

    /// Runs a program until it exits or times out, and repeats it as its `Retry` allows.
    ///
    /// # Errors
    /// The program can't be started, the login fails, or the call is a change and this process has
    /// lost its lock.
    pub(crate) fn run(&self, call: &CommandSpec) -> Result<CommandOutput> {
        self.run_with_secrets(call, &SecretStore::default())
    }

    /// Like [`Self::run`], for a call whose input has placeholders for secrets.
    pub(crate) fn run_with_secrets(
        &self,
        call: &CommandSpec,
        secrets: &SecretStore,
    ) -> Result<CommandOutput> {
        let reply = self.run_unless_abandoned(call, secrets, &AtomicBool::new(false))?;

        let is_change = call.remote.as_ref().is_some_and(|remote| remote.retry != Retry::Freely);
        let mut reads = lock(&self.helm_reads);
        reads.retain(|(earlier, _)| !is_change && earlier != call);
        if !is_change
            && call.program == Program::Helm
            && reply.success()
            && call.stdin.is_plain_text()
        {
            reads.push((call.clone(), reply.clone()));
        }
        Ok(reply)
    }

    /// Like [`Self::run`], but reuses Helm's last reply to the same read if this process has
    /// changed nothing since. This lets a plan's review look at what its preview has rendered.
    pub(crate) fn recall(&self, call: &CommandSpec) -> Result<CommandOutput> {
        let earlier = lock(&self.helm_reads).iter().find(|(earlier, _)| earlier == call).cloned();
        earlier.map_or_else(|| self.run(call), |(_, reply)| Ok(reply))
    }

    /// Runs calls in parallel. Results are returned in call order.
    pub(crate) fn run_all(&self, calls: &[CommandSpec]) -> Vec<Result<CommandOutput>> {
        self.run_all_with_secrets(calls, &SecretStore::default())
    }

    /// Like [`Self::run_all`], for calls whose input has placeholders for secrets.
    pub(crate) fn run_all_with_secrets(
        &self,
        calls: &[CommandSpec],
        secrets: &SecretStore,
    ) -> Vec<Result<CommandOutput>> {
        parallel::map(calls, MAX_PROCESSES, |call| self.run_with_secrets(call, secrets))
    }

    /// Like [`Self::run_all`], but if calls are still running after `max_wait`, passes the replies
    /// so far to `meanwhile`, once. Unfinished calls appear there as timed out. `meanwhile` returns
    /// the indices of calls to abandon, which then time out immediately.
    pub(crate) fn run_all_watching(
        &self,
        calls: &[CommandSpec],
        secrets: &SecretStore,
        max_wait: Duration,
        meanwhile: &mut dyn FnMut(&[CommandOutput]) -> Vec<usize>,
    ) -> Vec<Result<CommandOutput>> {
        // A slow login isn't a slow call. If it fails, each call reports that.
        if let Some(remote) = calls.iter().find_map(|call| call.remote.as_ref())
            && let Ok(connection) = self.connection(remote.context.as_deref())
        {
            connection.log_in().ok();
        }

        let slots: Vec<_> =
            calls.iter().map(|call| (call, OnceLock::new(), AtomicBool::new(false))).collect();

        // Nothing is ever sent. The channel just closes when the last call finishes.
        let (running, all_ended) = mpsc::channel::<()>();
        let run = || {
            parallel::map(&slots, MAX_PROCESSES, |(call, reply, is_abandoned)| {
                reply.get_or_init(|| self.run_unless_abandoned(call, secrets, is_abandoned));
            });
            drop(running);
        };
        parallel::both(run, || {
            if all_ended.recv_timeout(max_wait) != Err(RecvTimeoutError::Timeout) {
                return;
            }
            let so_far = slots.iter().map(|(_, reply, _)| match reply.get() {
                Some(Ok(output)) => CommandOutput::clone(output),
                Some(Err(_)) | None => CommandOutput::timed_out(),
            });
            for index in meanwhile(&so_far.collect::<Vec<_>>()) {
                let (_, _, is_abandoned) = &slots[index];
                is_abandoned.store(true, Ordering::SeqCst);
            }
        });

        slots.into_iter().filter_map(|(_, reply, _)| reply.into_inner()).collect()
    }
}
