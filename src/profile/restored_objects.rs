//! The objects that a restore creates before it installs a profile.
//!
//! The installation is planned before any of them exists, so its checks take them for present.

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

    /// Finds an object by its name for kubectl, such as `secret/ldap`.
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
