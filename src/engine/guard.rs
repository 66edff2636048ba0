//! Guards are checks that need to query the cluster. Planners are pure, so they attach guards to
//! their steps, and the engine runs them before showing the plan.

use std::fmt::Debug;
use std::sync::Arc;

use anyhow::Result;

use super::Plan;
use crate::context::Context;
use crate::text::Text;

/// A read-only check. It runs only once, even if several steps share it.
pub(crate) trait Guard: Debug + Send + Sync {
    /// Returns warnings for the plan.
    ///
    /// # Errors
    /// The plan must not run.
    fn check(&self, context: &Context) -> Result<Vec<Text>>;
}

/// Runs the guards of all steps, and adds their warnings to the plan.
pub(super) fn check_all(context: &Context, plan: &mut Plan) -> Result<()> {
    let mut checked: Vec<&Arc<dyn Guard>> = Vec::new();
    for guard in plan.steps.iter().flat_map(|step| &step.guards) {
        if !checked.iter().any(|other| Arc::ptr_eq(other, guard)) {
            plan.warnings.extend(guard.check(context)?);
            checked.push(guard);
        }
    }
    Ok(())
}
