//! The Lease that this process holds while a plan runs.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Result;

use super::LeaseRequest;
use crate::context::Context;
use crate::engine::execution::Execution;
use crate::engine::{Plan, Task};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::api::ApiError;
use crate::kube::kubectl;
use crate::kube::lease::{self, Lease};
use crate::kube::objects::{self, Kind};
use crate::kube::target::Target;
use crate::kube::tools::HeldLease;
use crate::system::clock::interruptible_sleep;
use crate::system::process::StdinPart;
use crate::system::secret::SecretStore;
use crate::system::{machine, parallel};
use crate::text::{mqctl, text};
use crate::ui::output;

/// A third of `LEASE_DURATION`, so that one failed renewal doesn't lose the Lease.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(15);

/// The Lease of the release that a plan changes. Dropping this value does not release the Lease:
/// call `release`.
pub(crate) struct ReleaseLease<'a> {
    context: &'a Context,
    plan: &'a Plan,
    target: &'a Target,
    name: &'a str,
    /// The Lease to acquire; `None` if the plan needs none.
    request: Option<&'a LeaseRequest>,
    held: OnceLock<Arc<HeldLease>>,
    /// The Lease of a second release that must not change while the plan runs.
    additional: Option<Box<Self>>,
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
                held: OnceLock::new(),
                additional: None,
            });

        Self {
            context,
            plan,
            target: &plan.target,
            name: &plan.names.lease,
            request,
            held: OnceLock::new(),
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
            None => self.create_alone(),
        }
    }

    fn create_alone(&self) -> Result<()> {
        let own = self.new_lease();
        match self.context.tools.api(self.target).create(&own.manifest(self.target, self.name)) {
            Ok(created) => self.hold(objects::read(&created)?),
            Err(ApiError::AlreadyExists(_)) => self.hold(self.require_won(&own)?),
            Err(error) => Err(error.failure("kubectl create").into()),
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
        let own = self.held.get().is_none().then(|| self.new_lease());
        let manifest = own.as_ref().map(|own| own.manifest(self.target, self.name));
        let namespace = with_namespace.then(|| kubectl::namespace(self.target));
        let call = lease::create_with(self.target, namespace, manifest, secret);
        let reply = self.context.tools.run_with_secrets(&call, secrets)?;

        // The first other error causes the rest: nothing can be created in a namespace that doesn't
        // exist.
        let errors = kubectl::errors(&reply);
        let failed = errors.iter().find(|error| !matches!(error, ApiError::AlreadyExists(_)));

        let created = kubectl::items(&reply);
        if let Some(lease) = created.iter().find(|object| Kind::of(object) == Some(Kind::Lease)) {
            self.hold(objects::read(lease)?)?;
        } else if let (Some(own), None) = (own, failed) {
            self.hold(self.require_won(&own)?)?;
        }

        if let Some(error) = failed {
            return Err(error.failure("kubectl create").into());
        }
        Ok(created.iter().any(|object| Kind::of(object) == Some(Kind::Secret)))
    }

    /// Returns the existing Lease if this process created it, in an attempt whose reply was lost.
    fn require_won(&self, own: &Lease) -> Result<Lease, Failure> {
        let release = &self.target.release;
        match self.fetch()? {
            Some(lease) if lease.has_same_holder(own) => Ok(lease),
            Some(lease) => Err(lease.held_error(release, self.profile())),
            None => {
                let text = format!("another mqctl process just changed `{release}`");
                Err(Failure::new(ErrorKind::TimedOut, text)
                    .hint("run the same command again")
                    .code(ErrorCode::Locked))
            }
        }
    }

    fn fetch(&self) -> Result<Option<Lease>, Failure> {
        lease::fetch(&self.context.tools, self.target, self.name)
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
        let manifest = own.manifest(self.target, self.name);
        let error = match self.context.tools.api(self.target).replace(&manifest) {
            Ok(replaced) => {
                output::print_status(format!("Took over the lock held by {previous}"));
                return self.hold(objects::read(&replaced)?);
            }
            Err(error) => error,
        };
        if self.fetch()?.is_some_and(|now| now.resource_version == own.resource_version) {
            return Err(error.failure("kubectl replace").into());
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
            && let Some(current) = self.fetch()?
            && current.has_same_holder(previous)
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

        // If a renewal fails, the next change finds out whether that matters.
        let renew = || {
            for lease in self.all_held() {
                lease.renew(&self.context.tools).ok();
            }
        };
        parallel::every(RENEWAL_INTERVAL, renew, work)
    }

    /// Asks the API server whether this process still holds the Lease.
    ///
    /// # Errors
    /// See [`HeldLease::renew`].
    pub(crate) fn confirm(&self) -> Result<()> {
        self.all_held().try_for_each(|lease| lease.renew(&self.context.tools))
    }

    pub(crate) fn is_held(&self) -> bool {
        self.held.get().is_some_and(|lease| !lease.is_lost())
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.all_held().any(|lease| lease.is_lost())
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
        if self.held.get().is_some_and(|lease| !lease.release(&self.context.tools)) {
            output::print_warning(text![
                format!("could not delete the Lease `{}`; run: ", self.name),
                mqctl!["abandon", self.profile()]
            ]);
        }
    }

    /// This Lease and the additional one.
    fn both(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.additional.as_deref())
    }

    fn all_held(&self) -> impl Iterator<Item = &Arc<HeldLease>> {
        self.both().filter_map(|lease| lease.held.get())
    }

    fn hold(&self, lease: Lease) -> Result<()> {
        let held =
            HeldLease::new(&self.context.tools, self.target, self.name, self.profile(), lease)?;
        self.held.set(held).ok();
        Ok(())
    }

    fn new_lease(&self) -> Lease {
        let process = machine::current_process();
        let user = self.context.user(self.target);
        let host = machine::host_name().filter(|host| !user.ends_with(host.as_str()));
        let place = host.map_or_else(String::new, |host| format!(" on {host}"));

        let holder = format!("{user} (pid {}{place}, {})", process.pid, self.plan.command);
        Lease::new(holder, process, lease::timestamp(&self.context.tools))
    }

    fn profile(&self) -> &'a str {
        self.request.map_or("", |request| &request.profile)
    }
}

impl Drop for ReleaseLease<'_> {
    fn drop(&mut self) {
        if let Some(lease) = self.held.get() {
            lease.forget(&self.context.tools);
        }
    }
}

/// Gives the previous holder time to notice, at its next renewal, that it has lost the Lease.
#[derive(Debug)]
pub(crate) struct WaitForHolderToStop;

impl Task for WaitForHolderToStop {
    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let pause = RENEWAL_INTERVAL + Duration::from_secs(5);
        interruptible_sleep(pause, &|| run.context.interrupted());
        Ok(())
    }

    fn is_wait(&self) -> bool {
        true
    }
}
