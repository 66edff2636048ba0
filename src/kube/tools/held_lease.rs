//! Keeps track of whether this process still holds a Lease.

use std::sync::{Arc, Mutex};

use anyhow::Result;

use super::Tools;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::lease::{self, LEASE_DURATION, Lease, fetch, remove};
use crate::kube::objects;
use crate::kube::target::Target;
use crate::system::parallel::lock;
use crate::text::mqctl;

/// A Lease that this process has acquired. Until it's given up, [`Tools`] makes no change without
/// it.
pub(crate) struct HeldLease {
    target: Target,
    name: String,
    /// The profile name, for hints.
    profile: String,
    /// `None` once the Lease is lost.
    state: Mutex<Option<Confirmation>>,
    /// Makes renewals take turns, so that `state` always has the latest resource version.
    renewing: Mutex<()>,
}

/// The last proof that this process holds the Lease.
#[derive(Clone)]
struct Confirmation {
    lease: Lease,
    /// How many outages the connection had seen before it.
    outages: u64,
}

impl HeldLease {
    pub(crate) fn new(
        tools: &Tools,
        target: &Target,
        name: &str,
        profile: &str,
        lease: Lease,
    ) -> Result<Arc<Self>> {
        let outages = tools.connection(target.context.as_deref())?.outages();
        let held = Arc::new(Self {
            target: target.clone(),
            name: name.to_owned(),
            profile: profile.to_owned(),
            state: Mutex::new(Some(Confirmation { lease, outages })),
            renewing: Mutex::default(),
        });
        lock(&tools.leases).push(Arc::clone(&held));
        Ok(held)
    }

    /// Checks that this process still holds the Lease. It only has to ask the API server after an
    /// outage, or if the Lease is close to expiring.
    ///
    /// # Errors
    /// Same as [`Self::renew`].
    pub(super) fn require(&self, tools: &Tools) -> Result<()> {
        let Confirmation { lease, outages } = self.confirmation()?;

        // This is wall-clock time, because the monotonic clock stops while the machine sleeps.
        let is_recent = lease.renewed.parse().is_ok_and(|renewed: jiff::Timestamp| {
            tools.now().duration_since(renewed).unsigned_abs() < LEASE_DURATION * 2 / 3
        });
        if is_recent && outages == tools.connection(self.target.context.as_deref())?.outages() {
            return Ok(());
        }
        self.renew(tools)
    }

    /// # Errors
    /// The Lease was removed by `mqctl abandon` or taken over (exit 75), or the API server doesn't
    /// respond (exit 69).
    pub(crate) fn renew(&self, tools: &Tools) -> Result<()> {
        let _turn = lock(&self.renewing);
        let held = self.confirmation()?.lease;
        let outages = tools.connection(self.target.context.as_deref())?.outages();

        let error = match lease::renew(tools, &self.target, &self.name, &held) {
            Ok(renewed) => {
                *lock(&self.state) =
                    Some(Confirmation { lease: objects::read(&renewed)?, outages });
                return Ok(());
            }
            Err(error) => error,
        };

        if fetch(tools, &self.target, &self.name)?.is_some_and(|now| now.has_same_holder(&held)) {
            return Err(error.failure("renew the lock").into());
        }
        *lock(&self.state) = None;
        Err(self.lost_error().into())
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.confirmation().is_err()
    }

    /// Stops requiring the Lease, and leaves it in the cluster.
    pub(crate) fn forget(self: &Arc<Self>, tools: &Tools) {
        lock(&tools.leases).retain(|other| !Arc::ptr_eq(self, other));
    }

    /// Deletes the Lease if this process still holds it. Returns false if it may have been left
    /// behind.
    pub(crate) fn release(&self, tools: &Tools) -> bool {
        let Self { target, name, .. } = self;
        let Ok(Confirmation { lease, .. }) = self.confirmation() else { return true };
        if remove(tools, target, name, &lease) {
            return true;
        }

        // Either another process has taken over, or the reply to the last renewal was lost.
        match fetch(tools, target, name) {
            Ok(Some(now)) if now.has_same_holder(&lease) => remove(tools, target, name, &now),
            other => other.is_ok(),
        }
    }

    fn confirmation(&self) -> Result<Confirmation, Failure> {
        lock(&self.state).clone().ok_or_else(|| self.lost_error())
    }

    fn lost_error(&self) -> Failure {
        let text = format!(
            "lost the lock on `{}`: another process removed or acquired it; remaining steps were \
             skipped",
            self.target.release
        );
        Failure::new(ErrorKind::TimedOut, text)
            .hint(mqctl!["status", self.profile])
            .hint("run the same command again to continue")
            .code(ErrorCode::Locked)
    }
}
