//! The objects that a restore creates before it installs a profile.
//!
//! The install is planned before any of them exist, so its checks treat them as present.

use std::fmt;
use std::sync::Arc;

use serde_json::Value;

use crate::kube::objects;

#[derive(Clone, Default, PartialEq, Eq)]
pub struct RestoredObjects(Arc<Vec<Value>>);

impl RestoredObjects {
    pub(crate) fn new(objects: Vec<Value>) -> Self {
        Self(Arc::new(objects))
    }

    pub(crate) fn all(&self) -> &[Value] {
        &self.0
    }

    /// Looks up an object by its kubectl-style name, such as `secret/ldap`.
    pub(crate) fn get(&self, name: &str) -> Option<&Value> {
        let (kind, name) = name.split_once('/')?;
        self.0
            .iter()
            .find(|it| objects::kind(it).eq_ignore_ascii_case(kind) && objects::name(it) == name)
    }
}

/// Hides the contents of Secrets.
impl fmt::Debug for RestoredObjects {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.0.iter().map(objects::name)).finish()
    }
}
