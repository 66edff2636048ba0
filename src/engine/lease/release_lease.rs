//! The Lease that this process holds while a plan runs.

use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Mutex, mpsc};
use std::time::Duration;

use anyhow::Result;
use zeroize::Zeroizing;

use super::{LeaseRequest, fetch_lease};
use crate::chart::ResourceNames;
use crate::context::Context;
use crate::engine::execution::{CONTINUE, Execution};
use crate::engine::{Plan, Task, wait};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::lease::{self, LEASE_DURATION, Lease};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::kube::{kubectl, objects};
use crate::system::clock::interruptible_sleep;
use crate::system::machine;
use crate::system::process::{CommandOutput, CommandSpec, StdinPart};
use crate::system::secret::SecretStore;
use crate::text::{mqctl, text};
use crate::ui::output;

/// A third of `LEASE_DURATION`, so that one failed renewal doesn't lose the Lease.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(15);

/// Lowercased API server messages that mean the Lease is gone or isn't the expected one.
const CONFLICTS: [&str; 6] = [
    "not found",
    "notfound",
    "conflict",
    "has been modified",
    "precondition",
    "request is invalid",
];

/// The Lease of the release that a plan changes. Dropping this value does not release the Lease:
/// call `release`.
pub(crate) struct ReleaseLease<'a> {
    context: &'a Context,
    plan: &'a Plan,
    target: &'a Target,
    name: &'a str,
    /// The Lease to acquire; `None` if the plan needs none.
    request: Option<&'a LeaseRequest>,
    state: Mutex<LeaseState>,
    /// The Lease of a second release that must not change while the plan runs.
    additional: Option<Box<Self>>,
}

/// Whether this process holds the Lease.
enum LeaseState {
    NotAcquired,
    Held {
        lease: Box<Lease>,
        /// When this process last acquired or renewed the Lease. This is wall-clock time, because
        /// the monotonic clock stops while the machine sleeps, and everyone else's keeps running.
        written: jiff::Timestamp,
    },
    Lost,
}

impl<'a> ReleaseLease<'a> {
    pub(crate) fn new(context: &'a Context, plan: &'a Plan) -> Self {
        let request = plan.lease_request();
        let additional =
            request.and_then(|request| request.additional.as_ref()).map(|other| Self {
                context,
                plan,
                target: &other.target,
                name: &other.lease,
                request: Some(&other.claim),
                state: Mutex::new(LeaseState::NotAcquired),
                additional: None,
            });

        Self {
            context,
            plan,
            target: &plan.target,
            name: &plan.names.lease,
            request,
            state: Mutex::new(LeaseState::NotAcquired),
            additional: additional.map(Box::new),
        }
    }

    /// Acquires the Lease. If the plan's first step creates the Secret, that step creates the Lease
    /// in the same call.
    ///
    /// # Errors
    /// Another mqctl process holds a Lease that the plan needs (exit 75). This process is left
    /// holding none.
    pub(crate) fn acquire(&self) -> Result<()> {
        let Some(additional) = &self.additional else {
            return self.acquire_own(self.plan.creates_secret_first());
        };
        additional.acquire_own(false)?;
        self.acquire_own(self.plan.creates_secret_first()).inspect_err(|_| additional.remove())
    }

    fn acquire_own(&self, is_created_by_step: bool) -> Result<()> {
        let Some(request) = self.request else { return Ok(()) };
        match &request.from {
            Some(lease) => self.take_over(lease),
            None if is_created_by_step => Ok(()),
            None => self.create(false, &[], &SecretStore::default()).map(drop),
        }
    }

    /// Creates the Secret and its prerequisites in a single call: the namespace if it's missing,
    /// and the Lease if this process doesn't hold it yet. Returns `false` if no Secret was created.
    /// An existing Secret is left unchanged.
    ///
    /// # Errors
    /// Another mqctl process holds the Lease (exit 75), or kubectl fails for some other reason.
    pub(crate) fn create(
        &self,
        with_namespace: bool,
        secret: &[StdinPart],
        secrets: &SecretStore,
    ) -> Result<bool> {
        let creates_lease = self.held().is_none();
        let manifest = creates_lease.then(|| self.new_lease().manifest(self.target, self.name));
        let namespace = with_namespace.then(|| kubectl::namespace(self.target));
        let call = lease::create_with(self.target, namespace, manifest, secret);
        let reply = self.context.tools.run_with_secrets(&call, secrets)?;

        let created = kubectl::items(&reply);
        if let Some(lease) = created.iter().find(|object| objects::kind(object) == "Lease") {
            self.hold(objects::read(lease)?);
        } else if creates_lease && already_exists(&reply, "leases") {
            return Err(self.lost_race_error());
        }

        require_created(&reply)?;
        Ok(created.iter().any(|object| objects::kind(object) == "Secret"))
    }

    /// Identifies the process that won the Lease, unless it has already released it.
    fn lost_race_error(&self) -> anyhow::Error {
        let release = &self.target.release;
        match fetch_lease(self.context, self.target, self.name) {
            Ok(Some(lease)) => lease.held_error(release, self.profile()).into(),
            Ok(None) => {
                let text = format!("another mqctl process just changed `{release}`");
                Failure::new(ErrorKind::TimedOut, text)
                    .hint("run the same command again")
                    .code(ErrorCode::Locked)
                    .into()
            }
            Err(error) => error,
        }
    }

    /// Takes over the Lease from a dead process or, for `mqctl abandon`, from one that may still be
    /// running.
    fn take_over(&self, previous: &Lease) -> Result<()> {
        if previous.is_foreign() {
            let message = format!("Lease `{}` belongs to another program: {previous}", self.name);
            let delete = self.target.kubectl(&["delete", "lease", self.name]);
            return Err(Failure::before_changes(ErrorKind::Mismatch, message)
                .hint(delete.comment("if nothing needs it"))
                .code(ErrorCode::Locked)
                .into());
        }

        let resource_version = self.version_of(previous)?;
        let own = Lease { resource_version, ..self.new_lease() };
        let reply =
            self.run(&lease::replace(self.target, &own.manifest(self.target, self.name)))?;

        if reply.success()
            && let Some(replaced) = kubectl::items(&reply).first()
        {
            output::print_status(format!("Took over the lock held by {previous}"));
            self.hold(objects::read(replaced)?);
            return Ok(());
        }
        if !is_conflict(&reply) {
            return Err(kubectl::from_output("kubectl replace", &reply).into());
        }

        let text = format!("another mqctl process just locked `{}`", self.target.release);
        Err(Failure::before_changes(ErrorKind::TimedOut, text)
            .hint("run the same command again")
            .hint(mqctl!["status", self.profile()])
            .code(ErrorCode::Locked)
            .into())
    }

    /// The resource version that the replacement must specify. A live holder may have renewed the
    /// Lease while the user was confirming `mqctl abandon`. The newer version is only used if the
    /// holder hasn't changed.
    fn version_of(&self, previous: &Lease) -> Result<String> {
        if !previous.is_expired
            && let Some(current) = fetch_lease(self.context, self.target, self.name)?
            && current.holder == previous.holder
            && current.acquired == previous.acquired
        {
            return Ok(current.resource_version);
        }
        Ok(previous.resource_version.clone())
    }

    /// Runs `work` while a background thread renews the Lease.
    pub(crate) fn with_renewal<T>(&self, work: impl FnOnce() -> T) -> T {
        if self.request.is_none() {
            return work();
        }

        std::thread::scope(|scope| {
            // Dropping the sender stops the renewal thread, even if `work` panics.
            let (_working, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(RENEWAL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    self.both().for_each(Self::renew);
                }
            });
            work()
        })
    }

    fn renew(&self) {
        let Some(held) = self.held() else { return };
        let call = lease::renew(self.target, self.name, &held, &self.now());
        let Ok(reply) = self.run(&call) else { return };

        // Any other failure may be a brief API server outage, in which case this process still
        // holds the Lease.
        if is_conflict(&reply) {
            self.set(LeaseState::Lost);
        } else if reply.success()
            && let Some(renewed) = objects::read_all(&reply).unwrap_or_default().pop()
        {
            self.hold(renewed);
        }
    }

    /// Checks that this process still holds the Lease. If it doesn't, another mqctl process may
    /// already be changing the release.
    ///
    /// # Errors
    /// The Lease was removed by `mqctl abandon` or taken over (exit 75), or the API server doesn't
    /// respond within the plan's timeout (exit 69).
    pub(crate) fn require_held(&self, run: &Execution<'_>) -> Result<()> {
        self.both().try_for_each(|lease| lease.require_own_held(run))
    }

    fn require_own_held(&self, run: &Execution<'_>) -> Result<()> {
        // After the machine sleeps or the API server goes down, only the API server knows whether
        // another process has taken the Lease.
        if self.is_in_doubt() {
            wait::poll(run, self.plan.timeout, || {
                self.renew();
                Ok((!self.is_in_doubt()).then_some(true))
            })?;
        }
        self.require_not_lost()
    }

    /// Asks the API server whether this process still holds the Lease.
    ///
    /// # Errors
    /// See [`Self::require_held`].
    pub(crate) fn confirm(&self) -> Result<()> {
        self.both().for_each(Self::renew);
        self.both().try_for_each(Self::require_not_lost)
    }

    pub(crate) fn is_held(&self) -> bool {
        self.held().is_some()
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.both().any(|lease| lease.require_not_lost().is_err())
    }

    fn require_not_lost(&self) -> Result<()> {
        if !self.state.lock().is_ok_and(|state| matches!(*state, LeaseState::Lost)) {
            return Ok(());
        }

        let text = format!(
            "lost the lock on `{}`: another process removed or acquired it; remaining steps were \
             skipped",
            self.target.release
        );
        Err(Failure::new(ErrorKind::TimedOut, text)
            .hint(mqctl!["status", self.profile()])
            .hint(CONTINUE)
            .code(ErrorCode::Locked)
            .into())
    }

    fn is_in_doubt(&self) -> bool {
        self.state.lock().is_ok_and(|state| match &*state {
            LeaseState::NotAcquired | LeaseState::Lost => false,
            LeaseState::Held { written, .. } => {
                self.context.now().duration_since(*written).unsigned_abs() > LEASE_DURATION
            }
        })
    }

    /// Deletes the Lease if this process still holds it.
    pub(crate) fn release(&self) {
        self.both().for_each(Self::remove);
    }

    /// Gives up the Lease before any step has run. A Lease that was taken over is kept, because it
    /// tells the next plan that a pending Helm release belongs to a dead process.
    pub(crate) fn release_unused(&self) {
        for lease in self.both() {
            if lease.request.is_some_and(|request| request.from.is_none()) {
                lease.remove();
            }
        }
    }

    fn remove(&self) {
        let Some(held) = self.held() else { return };
        let reply = self.run(&lease::remove(self.target, self.name, &held));

        if !reply.is_ok_and(|reply| reply.success() || is_conflict(&reply)) {
            output::print_warning(text![
                format!("could not delete the Lease `{}`; run ", self.name),
                mqctl!["abandon", self.profile()]
            ]);
        }
    }

    /// This Lease and the additional one.
    fn both(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.additional.as_deref())
    }

    fn held(&self) -> Option<Lease> {
        match &*self.state.lock().ok()? {
            LeaseState::Held { lease, .. } => Some(Lease::clone(lease)),
            LeaseState::NotAcquired | LeaseState::Lost => None,
        }
    }

    fn hold(&self, lease: Lease) {
        self.set(LeaseState::Held { lease: Box::new(lease), written: self.context.now() });
    }

    fn set(&self, new: LeaseState) {
        if let Ok(mut state) = self.state.lock() {
            *state = new;
        }
    }

    fn new_lease(&self) -> Lease {
        let process = machine::current_process();
        let holder =
            format!("{} (pid {}, {})", self.context.user(), process.pid, self.plan.command);
        Lease::new(holder, process, self.now())
    }

    /// The current time in the API server's format, so that Lease timestamps can be compared as
    /// strings.
    fn now(&self) -> String {
        self.context.now().strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string()
    }

    fn profile(&self) -> &'a str {
        self.request.map_or("", |request| &request.profile)
    }

    fn run(&self, call: &CommandSpec) -> Result<CommandOutput> {
        self.context.tools.run(call)
    }
}

/// Gives the previous holder time to notice, at its next renewal, that it has lost the Lease.
#[derive(Debug)]
pub(crate) struct WaitForHolderToStop;

impl Task for WaitForHolderToStop {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let pause = RENEWAL_INTERVAL + Duration::from_secs(5);
        interruptible_sleep(pause, &|| run.context.interrupted());
        Ok(())
    }

    fn is_wait(&self) -> bool {
        true
    }
}

fn already_exists(reply: &CommandOutput, kind: &str) -> bool {
    reply.stderr.lines().any(|line| line.contains("already exists") && line.contains(kind))
}

fn is_conflict(reply: &CommandOutput) -> bool {
    let error = reply.stderr.to_lowercase();
    !reply.success() && CONFLICTS.iter().any(|words| error.contains(words))
}

/// Fails if kubectl couldn't create an object, unless the object already exists.
fn require_created(reply: &CommandOutput) -> Result<()> {
    let mut lines = reply.stderr.lines().skip_while(|line| {
        line.trim().is_empty() || line.contains("already exists") || line.starts_with("Warning:")
    });
    let first = lines.next();
    if reply.success() || (first.is_none() && already_exists(reply, "\"")) {
        return Ok(());
    }

    // Keep only the first error, which may span several lines. It causes the rest: nothing can be
    // created in a namespace that doesn't exist.
    let rest = lines.take_while(|line| !line.starts_with("Error from server"));
    let stderr = first.into_iter().chain(rest).collect::<Vec<_>>().join("\n");
    let output = CommandOutput {
        code: reply.code,
        stdout: Zeroizing::default(),
        stderr,
        timed_out: reply.timed_out,
    };
    Err(kubectl::from_output("kubectl create", &output).into())
}
