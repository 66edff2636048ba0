//! What a backup does differently when the `CronJob` runs it: there's no profile, and nobody to ask.

use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use crate::context::Context;
use crate::engine::Plan;
use crate::live::state::backup::BackupJob;
use crate::profile::Release;
use crate::profile::exemptions::ExpendableQueues;
use crate::system::machine;

/// Holds `expendableQueues` as JSON. Unlike a flag, it doesn't break an image with an older mqctl.
const VARIABLE: &str = "MQCTL_EXPENDABLE_QUEUES";

/// How long a refused job keeps trying. Kubernetes then runs it once more.
pub(crate) const RETRY_PERIOD: Duration = Duration::from_secs(300);
pub(crate) const RETRY_PAUSE: Duration = Duration::from_secs(20);

pub(crate) enum ScheduledRun {
    WithPatterns(ExpendableQueues),
    /// The `CronJob` is from before `expendableQueues`. Refusing would end its backups, and nobody
    /// has had a chance to prevent that.
    Unconditional,
}

impl ScheduledRun {
    /// Returns `None` if somebody else is running the backup.
    ///
    /// # Errors
    /// The variable isn't a list of strings.
    pub(crate) fn detect(context: &Context, release: &Release) -> Result<Option<Self>> {
        let Release { profile, target, .. } = release;
        if profile.discovered.is_none() {
            return Ok(None);
        }
        if let Some(json) = context.variable(VARIABLE) {
            let patterns = serde_json::from_str(&json)
                .with_context(|| format!("`{VARIABLE}` is not a JSON list of strings"))?;
            return Ok(Some(Self::WithPatterns(ExpendableQueues(patterns))));
        }

        // Before Kubernetes 1.28, only the pod's name gives the job away.
        let name = BackupJob::name(&target.release);
        let is_job = match context.tools.identity(target) {
            Some(user) => user == format!("system:serviceaccount:{}:{name}", target.namespace),
            None => machine::host_name().is_some_and(|host| host.starts_with(&format!("{name}-"))),
        };
        Ok(is_job.then_some(Self::Unconditional))
    }

    pub(crate) fn apply_to(&self, plan: &mut Plan) {
        if let Some(request) = &mut plan.lease {
            request.unproven_job = None;
        }
        match self {
            Self::WithPatterns(expendable) => plan.stop_terms.expendable.clone_from(expendable),
            Self::Unconditional => plan.stop_terms.is_unconditional = true,
        }
    }
}

/// The job's environment variable. Kubernetes would expand `$(NAME)` in its value.
pub(super) fn variable(expendable: &ExpendableQueues) -> Value {
    json!({"name": VARIABLE, "value": json!(expendable.0).to_string().replace('$', r"\u0024")})
}
