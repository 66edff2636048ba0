//! Uses a Lease so that only one mqctl process changes a release at a time. mqctl acquires the Lease before the first
//! change, renews it while the plan runs, and releases it at the end, also after a failure. To detect an expired Lease,
//! mqctl uses only its own clock, because the clocks of other computers may differ. If a plan requires that another
//! release does not change, mqctl acquires the Lease of that release first and holds it for the same time.

use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Mutex, mpsc};
use std::time::{Duration, Instant};

use anyhow::Result;
use zeroize::Zeroizing;

use crate::cluster::ClusterState;
use crate::cluster::observe::StateQuery;
use crate::context::Context;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::execute::execution::CONTINUE;
use crate::plan::{LeaseRequest, Plan};
use crate::profile::Release;
use crate::terminal::output;
use crate::tools::kubectl::lease_object::{LEASE_DURATION, Lease};
use crate::tools::kubectl::objects;
use crate::tools::kubectl::{self, lease};
use crate::tools::machine;
use crate::tools::pause::interruptible_sleep;
use crate::tools::process::{CommandOutput, CommandRunner, StdinPart};
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;

/// The interval between renewals: a third of `LEASE_DURATION`, so that one failed renewal does not lose the Lease.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(15);
/// The interval at which mqctl reads a Lease that another process holds.
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// The Lease of the release that a plan changes. Dropping this value does not release the Lease: call `release`.
pub(crate) struct ReleaseLease<'a> {
    context: &'a Context,
    plan: &'a Plan,
    target: &'a Target,
    name: &'a str,
    /// The Lease to acquire; `None` if the plan needs none.
    request: Option<&'a LeaseRequest>,
    state: Mutex<LeaseState>,
    /// The Lease of a second release that must not change meanwhile.
    additional: Option<Box<Self>>,
}

/// Whether this process holds the Lease.
enum LeaseState {
    NotAcquired,
    Held {
        lease: Box<Lease>,
        /// When this process last acquired or renewed the Lease. This is the time of day, because the monotonic clock
        /// stands still while the computer sleeps, and the clocks of other processes do not.
        written: jiff::Timestamp,
    },
    Lost,
}

impl<'a> ReleaseLease<'a> {
    pub(crate) fn new(context: &'a Context, plan: &'a Plan) -> Self {
        let request = plan.lease.as_ref().filter(|_| plan.changes());
        let new = |target, name, request, additional| Self {
            context,
            plan,
            target,
            name,
            request,
            state: Mutex::new(LeaseState::NotAcquired),
            additional,
        };
        let additional = request.and_then(|request| request.additional.as_ref());
        let additional =
            additional.map(|other| Box::new(new(&other.target, other.lease.as_str(), Some(&other.claim), None)));
        new(&plan.target, &plan.names.lease, request, additional)
    }

    /// Acquires the Lease. If the first step of the plan creates the Secret, that step also creates the Lease, in the
    /// same call.
    ///
    /// # Errors
    /// Another mqctl process holds a Lease that the plan needs (exit 75). This process then holds none.
    pub(crate) fn acquire(&self) -> Result<()> {
        let Some(additional) = &self.additional else { return self.acquire_own(self.plan.creates_secret_first()) };
        additional.acquire_own(false)?;
        self.acquire_own(self.plan.creates_secret_first()).inspect_err(|_| additional.release())
    }

    fn acquire_own(&self, by_a_step: bool) -> Result<()> {
        let Some(request) = self.request else { return Ok(()) };
        match &request.from {
            Some(lease) => self.replace(request, lease),
            None if by_a_step => Ok(()),
            None => self.create(false, &[], &SecretStore::default()).map(drop),
        }
    }

    /// Creates the Secret in one call with the objects that must exist before it: the namespace, if it is missing, and
    /// the Lease, if this process does not hold it yet. Returns `false` if no Secret was created; an existing Secret
    /// stays unchanged.
    ///
    /// # Errors
    /// Another mqctl process holds the Lease (exit 75), or kubectl reports another error.
    pub(crate) fn create(&self, with_namespace: bool, secret: &[StdinPart], secrets: &SecretStore) -> Result<bool> {
        let target = self.target;
        let object = self.lease().is_none().then(|| self.own_lease().manifest(target, self.name));
        let creates_lease = object.is_some();
        let namespace = with_namespace.then(|| kubectl::namespace(target));
        let reply = self.context.tools.run(&lease::create_with(target, namespace, object, secret), secrets)?;
        let created = kubectl::items(&reply);
        let of_kind = |kind: &str| created.iter().find(|object| objects::kind(object) == kind);
        if let Some(object) = of_kind("Lease") {
            self.hold(objects::read(object)?);
        } else if creates_lease && already_exists(&reply, "leases") {
            return Err(self.lost_race_error());
        }
        require_created(&reply)?;
        Ok(of_kind("Secret").is_some())
    }

    /// Takes over the Lease of a dead process or, for `mqctl unlock`, of a process that may still run.
    fn replace(&self, request: &LeaseRequest, previous: &Lease) -> Result<()> {
        let target = self.target;
        let resource_version = self.version_of(previous)?;
        let own_lease = Lease { resource_version, ..self.own_lease() };
        let call = lease::replace(target, &own_lease.manifest(target, self.name));
        let reply = self.context.tools.run(&call, &SecretStore::default())?;
        if let (true, Some(object)) = (reply.success(), kubectl::items(&reply).first()) {
            output::print_status(&format!("took over the lock of {previous}"));
            self.hold(objects::read(object)?);
            return Ok(());
        }
        if !is_conflict(&reply) {
            return Err(kubectl::from_output("kubectl replace", &reply).into());
        }
        let text = format!("another mqctl process has meanwhile locked `{}`", target.release);
        let failure = Failure::before_changes(ExitCode::TimedOut, text).hint("run the same command again");
        Err(failure.hint(format!("mqctl status {}", request.profile)).code(ErrorCode::Locked).into())
    }

    /// Returns the resource version that the replacement must name. A live holder may have renewed the Lease while the
    /// user confirmed `mqctl unlock`. The new version is used only if the holder is still the same.
    fn version_of(&self, previous: &Lease) -> Result<String> {
        let now = if previous.is_expired { None } else { read_lease(self.context, self.target, self.name)? };
        let same = now.filter(|now| (&now.holder, &now.acquired) == (&previous.holder, &previous.acquired));
        Ok(same.unwrap_or_else(|| previous.clone()).resource_version)
    }

    fn own_lease(&self) -> Lease {
        let process = machine::current_process();
        let holder = format!("{} pid {} {}", self.context.user(), process.pid, self.plan.verb);
        Lease::new(holder, process, self.now())
    }

    /// Returns the current time in the format of the API server, so that times of a Lease can be compared as texts.
    fn now(&self) -> String {
        self.context.now().strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string()
    }

    fn profile(&self) -> &'a str {
        self.request.map_or("", |request| &request.profile)
    }

    /// Returns the error that names the process which acquired the Lease first. If that process has released the Lease
    /// since, its name is not known.
    fn lost_race_error(&self) -> anyhow::Error {
        let (target, profile) = (self.target, self.profile());
        match read_lease(self.context, target, self.name) {
            Ok(Some(lease)) => lease.held_error(&target.release, profile).into(),
            Ok(None) => {
                let text = format!("another mqctl process has just changed `{}`", target.release);
                Failure::new(ExitCode::TimedOut, text).hint("run the same command again").code(ErrorCode::Locked).into()
            }
            Err(error) => error,
        }
    }
}

/// Removes the Lease of a dead process if the plan changes nothing. Otherwise the plan takes the Lease over.
pub(crate) fn remove_abandoned(context: &Context, plan: &Plan) {
    let previous = plan.lease.as_ref().and_then(|claim| claim.from.as_ref()).filter(|lease| lease.is_expired);
    let Some(previous) = previous.filter(|_| !plan.changes()) else { return };
    let reply = context.tools.run(&lease::remove(&plan.target, &plan.names.lease, previous), &SecretStore::default());
    if reply.is_ok_and(|reply| reply.success()) {
        output::print_status(&format!("removed the lock of {previous}: that process has ended"));
    }
}

/// Renews, checks and releases the Lease while a plan runs.
impl ReleaseLease<'_> {
    /// Runs `work`, and renews the Lease in another thread meanwhile.
    pub(crate) fn with_renewal<T>(&self, work: impl FnOnce() -> T) -> T {
        if self.request.is_none() {
            return work();
        }
        std::thread::scope(|scope| {
            // Dropping the sender ends the renewal thread, also if `work` panics.
            let (_working, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(RENEWAL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    self.both().for_each(Self::renew);
                }
            });
            work()
        })
    }

    fn both(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.additional.as_deref())
    }

    fn renew(&self) {
        let Some(own_lease) = self.lease() else { return };
        let call = lease::renew(self.target, self.name, &own_lease, &self.now());
        let Ok(reply) = self.context.tools.run(&call, &SecretStore::default()) else { return };
        match objects::read_all(&reply).unwrap_or_default().pop().filter(|_| reply.success()) {
            Some(renewed) => self.hold(renewed),
            None if is_conflict(&reply) => self.set(LeaseState::Lost),
            // The API server may be unreachable for a moment. This process still holds the Lease.
            None => {}
        }
    }

    /// Checks that this process still holds the Lease. Otherwise another mqctl process may already change the release.
    ///
    /// # Errors
    /// The Lease was removed by `mqctl unlock`, taken over, or not renewed for too long (exit 75).
    pub(crate) fn require_held(&self) -> Result<()> {
        self.both().try_for_each(Self::require_own_held)
    }

    fn require_own_held(&self) -> Result<()> {
        // After a sleep of the computer, only the API server knows whether another process has taken the Lease.
        if self.is_in_doubt() {
            self.renew();
        }
        if !self.is_in_doubt() {
            return Ok(());
        }

        let text = format!(
            "lost the lock on `{}`: another process removed or acquired it; remaining steps were skipped",
            self.target.release
        );
        let failure = Failure::new(ExitCode::TimedOut, text).hint(format!("mqctl status {}", self.profile()));
        Err(failure.hint(CONTINUE).code(ErrorCode::Locked).into())
    }

    fn is_in_doubt(&self) -> bool {
        self.state.lock().is_ok_and(|state| match &*state {
            LeaseState::NotAcquired => false,
            LeaseState::Held { written, .. } => {
                self.context.now().duration_since(*written).unsigned_abs() > LEASE_DURATION
            }
            LeaseState::Lost => true,
        })
    }

    /// Deletes the Lease if this process still holds it.
    pub(crate) fn release(&self) {
        self.both().for_each(Self::remove);
    }

    /// Gives up the Lease before any step has run. A Lease that was taken over stays: it tells the next plan that a
    /// pending Helm release belongs to a dead process.
    pub(crate) fn release_unused(&self) {
        let was_created = |lease: &&Self| lease.request.is_some_and(|request| request.from.is_none());
        self.both().filter(was_created).for_each(Self::remove);
    }

    fn remove(&self) {
        let Some(own_lease) = self.lease() else { return };
        let reply = self.context.tools.run(&lease::remove(self.target, self.name, &own_lease), &SecretStore::default());
        if !reply.is_ok_and(|reply| reply.success() || is_conflict(&reply)) {
            let (name, profile) = (self.name, self.profile());
            output::print_status(&format!("warning: cannot delete the Lease {name}; run mqctl unlock {profile}"));
        }
    }

    fn lease(&self) -> Option<Lease> {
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
}

/// Reads the state of a release before it is changed. If another mqctl process holds the Lease, waits until that
/// process ends or its Lease expires, and reads the state again. If the other process renews the Lease, it is alive,
/// and this function fails instead of waiting for it. With `--dry-run`, it never waits.
///
/// # Errors
/// The other process is alive (exit 75), and nothing was changed. Errors of `observe` are returned, too.
pub(crate) fn fetch_when_free(
    context: &Context,
    query: &StateQuery<'_>,
    observe: impl Fn(&CommandRunner, &StateQuery<'_>) -> Result<ClusterState>,
) -> Result<ClusterState> {
    let mut expired_version = None;
    loop {
        let mut state = observe(&context.tools, query)?;
        let Some(lease) = &mut state.lease else { return Ok(state) };
        lease.is_expired |= expired_version.as_ref() == Some(&lease.resource_version);
        if lease.is_expired || context.globals.dry_run {
            return Ok(state);
        }
        expired_version = watch(context, query.release, lease)?;
    }
}

/// Waits until the Lease is deleted, its holder is dead, or it was not renewed for its whole duration. In the last
/// case, returns the resource version of the expired Lease.
#[expect(clippy::disallowed_methods, reason = "door: our own clock says how long it was not renewed")]
fn watch(context: &Context, release: &Release, seen: &Lease) -> Result<Option<String>> {
    let Release { profile, target, names } = release;
    let seconds = seen.duration.as_secs();
    output::print_status(&format!("`{}` is locked by {seen}; waiting up to {seconds} s", target.release));
    let end = Instant::now() + seen.duration;
    while Instant::now() < end {
        interruptible_sleep(READ_INTERVAL, &|| context.interrupted());
        context.stop_if_interrupted()?;
        let Some(now) = read_lease(context, target, &names.lease)? else { return Ok(None) };
        if machine::has_exited(&now.process) {
            return Ok(None);
        }
        if now.resource_version != seen.resource_version {
            let failure = now.held_error(&target.release, &profile.name);
            return Err(Failure { unchanged: true, ..failure }.into());
        }
    }
    Ok(Some(seen.resource_version.clone()))
}

fn read_lease(context: &Context, target: &Target, name: &str) -> Result<Option<Lease>> {
    let reply = context.tools.run(&kubectl::get(target, &[format!("lease/{name}")]), &SecretStore::default())?;
    if !reply.success() {
        return Err(kubectl::from_output("kubectl get", &reply).into());
    }
    Ok(objects::read_all(&reply)?.pop())
}

fn already_exists(reply: &CommandOutput, kind: &str) -> bool {
    reply.stderr.lines().any(|line| line.contains("already exists") && line.contains(kind))
}

/// Returns whether the API server refused a call because the Lease is gone or is not the expected one.
fn is_conflict(reply: &CommandOutput) -> bool {
    let error = reply.stderr.to_lowercase();
    let words = ["not found", "notfound", "conflict", "has been modified", "precondition", "request is invalid"];
    !reply.success() && words.iter().any(|word| error.contains(word))
}

/// Returns the error if kubectl could not create an object. Objects that exist already are no error.
fn require_created(reply: &CommandOutput) -> Result<()> {
    let harmless = |line: &str| line.contains("already exists") || line.starts_with("Warning:");
    let mut lines = reply.stderr.lines().skip_while(|line| line.trim().is_empty() || harmless(line));
    let first = lines.next();
    if reply.success() || (first.is_none() && already_exists(reply, "\"")) {
        return Ok(());
    }
    // The first error is the cause of the others: without a namespace, no object can be created in it. It may have
    // several lines.
    let rest = lines.take_while(|line| !line.starts_with("Error from server"));
    let stderr = first.into_iter().chain(rest).collect::<Vec<_>>().join("\n");
    let output = CommandOutput { code: reply.code, stdout: Zeroizing::default(), stderr, timed_out: reply.timed_out };
    Err(kubectl::from_output("kubectl create", &output).into())
}
