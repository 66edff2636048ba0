//! A step that takes a read to work out, which only some plans need. The planner decides whether and
//! where it runs, and the engine fills it in before it checks the plan.

use std::fmt::Debug;
use std::mem::take;

use anyhow::Result;

use super::{Plan, Step};
use crate::context::Context;
use crate::text::Text;

pub(crate) trait DeferredStep: Debug + Send + Sync {
    /// Returns the step, or a warning if the plan has to go on without it.
    ///
    /// # Errors
    /// The plan must not run.
    fn resolve(&self, context: &Context) -> Result<Result<Step, Text>>;
}

pub(super) fn resolve_all(context: &Context, plan: &mut Plan) -> Result<()> {
    for step in take(&mut plan.steps) {
        let deferred = step.deferred.clone();
        match deferred.map_or(Ok(Ok(step)), |deferred| deferred.resolve(context))? {
            Ok(step) => plan.steps.push(step),
            Err(warning) => plan.warnings.push(warning),
        }
    }
    Ok(())
}
