//! The steps of an install or upgrade, grouped into named phases. Rebuilds and restores insert
//! their own steps between them.

use crate::engine::{Caveat, Impact, Plan, Step};

/// A planned installation or upgrade.
pub struct DeployPlan {
    /// The summary, warnings and notes. It has no steps.
    pub(crate) outline: Plan,
    pub(crate) phases: Phases,
}

impl DeployPlan {
    pub fn to_plan(&self) -> Plan {
        Plan { steps: self.phases.steps().cloned().collect(), ..self.outline.clone() }
    }
}

/// The phases run in this order. A phase with nothing left to do is empty.
#[derive(Default)]
pub(crate) struct Phases {
    /// Creates mqctl's Secret, and with it the namespace and the Lease.
    pub(crate) create_secret: Option<Step>,
    /// Tries the new pod on a trial broker. The engine runs it before anything else.
    pub(crate) trial: Vec<Step>,
    /// Finishes moving queues. The definitions can't be read until then.
    pub(crate) resume: Option<Step>,
    /// Saves the definitions to this machine.
    pub(crate) backup: Option<Step>,
    /// Everything that Helm depends on: credentials, the certificate, brokers that have to stop.
    pub(crate) prepare: Vec<Step>,
    pub(crate) helm: Option<Step>,
    /// Gets every broker running with the new revision.
    pub(crate) boot: Vec<Step>,
    /// Imports the profile's `definitions`.
    pub(crate) import: Option<Step>,
    pub(crate) log_in: Option<Step>,
    /// Everything that needs a healthy cluster: queue members, users, further version steps.
    pub(crate) configure: Vec<Step>,
    /// Compares the result with the profile.
    pub(crate) compare: Option<Step>,
}

impl Phases {
    pub(super) fn steps(&self) -> impl Iterator<Item = &Step> {
        self.create_secret
            .iter()
            .chain(&self.trial)
            .chain(&self.resume)
            .chain(&self.backup)
            .chain(&self.prepare)
            .chain(&self.helm)
            .chain(&self.boot)
            .chain(&self.import)
            .chain(&self.log_in)
            .chain(&self.configure)
            .chain(&self.compare)
    }

    /// Adds them to the first step that changes something.
    pub(super) fn add_caveats(&mut self, caveats: Vec<Caveat>) {
        let Self { create_secret, prepare, helm, boot, import, configure, .. } = self;
        let mut steps = create_secret
            .iter_mut()
            .chain(prepare)
            .chain(helm)
            .chain(boot)
            .chain(import)
            .chain(configure);
        if let Some(step) = steps.find(|step| step.impact > Impact::ReadOnly) {
            for caveat in caveats {
                step.add_caveat(caveat);
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.steps().next().is_none()
    }

    pub(super) fn impact(&self) -> Impact {
        self.steps().map(|step| step.impact).max().unwrap_or(Impact::ReadOnly)
    }
}
