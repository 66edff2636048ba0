//! Reports the users who keep their password although the definitions file has another one.

use anyhow::Result;

use super::{backup, conflicts};
use crate::context::Context;
use crate::definitions::{DefinitionsDiff, DefinitionsFile, OtherPasswords};
use crate::engine::execution::Execution;
use crate::engine::report::TaskOutput;
use crate::engine::{Action, Step, StepId, Verb};
use crate::kube::target::Target;
use crate::text::Text;
use crate::text::plurals::named;
use crate::text::printable::one_line;

pub(crate) const STEP: StepId = StepId("keep passwords");

/// Only the release name on the command line replaces a password. A prompt for it would leave no
/// way to apply the rest.
pub(crate) fn choose(context: &Context, target: &Target) -> OtherPasswords {
    let has_name = context.globals.confirm.as_ref() == Some(&target.release);
    if has_name { OtherPasswords::Replace } else { OtherPasswords::Keep }
}

/// Such as ``the password of `shop` ``. `None` without any users.
pub(crate) fn describe(users: &[String]) -> Option<String> {
    let names: Vec<String> = users.iter().map(|user| format!("`{}`", one_line(user))).collect();
    let noun = if users.len() == 1 { "password" } else { "passwords" };
    (!users.is_empty()).then(|| format!("the {noun} of {}", named(&names)))
}

pub(crate) fn step(users: Vec<String>) -> Option<Step> {
    let detail = "differs from the definitions file; any run with --confirm replaces it";
    let step = Step::reads(Verb::KEEP, describe(&users)?, detail).id(STEP).listed();
    Some(step.then(move |run| {
        report(run, &users);
        Ok(())
    }))
}

/// Looks for them, and for conflicts, after an import that couldn't be compared in advance.
pub(crate) fn find_afterward(file: DefinitionsFile, pod: String) -> Action {
    Action::call(move |run| -> Result<()> {
        let exported = backup::fetch(run.context, &run.plan.target, &pod)?;
        let diff = DefinitionsDiff::for_restore(&file.read()?, &exported);
        report(run, &diff.kept_passwords);
        conflicts::report(run, diff.conflicts);
        Ok(())
    })
}

pub(crate) fn report(run: &mut Execution<'_>, users: &[String]) {
    if let Some(passwords) = describe(users) {
        run.report.set(KeptPasswords { passwords, release: run.plan.target.release.clone() });
    }
}

struct KeptPasswords {
    passwords: String,
    release: String,
}

impl TaskOutput for KeptPasswords {
    fn warnings(&self) -> Vec<String> {
        vec![format!("kept {}, because the definitions file may be out of date", self.passwords)]
    }

    fn hint(&self, _profile: &str) -> Option<Text> {
        let release = &self.release;
        Some(format!("update the file, or apply it as it is with --confirm {release}").into())
    }

    fn is_partial(&self) -> bool {
        true
    }
}
