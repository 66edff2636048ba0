//! The queries for Helm's release records.

use crate::kube::kubectl;
use crate::kube::read::Query;
use crate::kube::target::Target;

/// Reads all of a release's records, including their contents.
pub fn list(target: &Target) -> Query {
    kubectl::list_all(target, "secrets").with_labels(&selector(target))
}

/// Leaves out the history, which makes up most of the data.
pub(crate) fn current(target: &Target) -> Query {
    list(target).with_labels(&format!("{},status!=superseded", selector(target)))
}

fn selector(target: &Target) -> String {
    format!("owner=helm,name={}", target.release)
}
