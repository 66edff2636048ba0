//! The risk of a fix.

use std::fmt;

use schemars::JsonSchema;
use serde::{Serialize, Serializer};

const NONE: &str = "none";

/// What a fix could lose, and what to avoid.
#[derive(Clone, Debug, PartialEq, Eq, JsonSchema)]
#[schemars(with = "String", inline, description = "")]
pub struct Risk {
    pub(in crate::diagnosis) losses: Vec<String>,
    cautions: Vec<String>,
    /// What to tell a program if no loss is known. It says nothing specific, so pages leave it out.
    /// `None` if the fix is otherwise harmless.
    pub(in crate::diagnosis) general: Option<&'static str>,
}

impl Risk {
    /// Only what `doctor` derives from the actions.
    pub(crate) fn of_actions() -> Self {
        Self::losses([])
    }

    /// For a fix that's harmless in itself. `doctor` may still find losses in a given release.
    pub(crate) fn none() -> Self {
        Self { general: None, ..Self::of_actions() }
    }

    pub(crate) fn loss(loss: impl Into<String>) -> Self {
        Self::losses([loss.into()])
    }

    pub(crate) fn losses(losses: impl IntoIterator<Item = String>) -> Self {
        Self { losses: Vec::from_iter(losses), cautions: Vec::new(), general: Some("not assessed") }
    }

    pub(crate) fn caution(mut self, caution: impl Into<String>) -> Self {
        self.cautions.push(caution.into());
        self
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.losses.is_empty() && self.cautions.is_empty()
    }

    /// The line for a page, if there's anything specific to say.
    pub(super) fn specifics(&self) -> Option<String> {
        let otherwise = self.general.is_none().then_some(NONE);
        (!self.is_empty()).then(|| self.describe(otherwise))
    }

    fn describe(&self, otherwise: Option<&str>) -> String {
        let mut parts: Vec<&str> = self.losses.iter().map(String::as_str).collect();
        if parts.is_empty() {
            parts.extend(otherwise);
        }

        // A "but" contrasts with "none", and makes no sense after anything else.
        let is_harmless = self.losses.is_empty() && self.general.is_none();
        for caution in &self.cautions {
            let plain = caution.strip_prefix("but ").unwrap_or(caution);
            parts.push(if is_harmless { caution } else { plain });
        }
        parts.join("; ")
    }
}

impl fmt::Display for Risk {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.describe(Some(self.general.unwrap_or(NONE))))
    }
}

impl Serialize for Risk {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
