//! Repairs Helm release records that name an API which the API server no longer serves. Pure.
//!
//! The plugin `helm mapkubeapis` cannot replace this. With Helm 3.22.0 it repaired a record with `policy/v1beta1`. But
//! it found nothing wrong with a custom resource whose definition was deleted, and `helm upgrade` still failed.

use std::sync::Arc;

use super::{Plan, Step};
use crate::cluster::ClusterState;
use crate::cluster::helm_records::{HelmRecords, UnusableRecord};
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::profile::Release;
use crate::tools::helm::removed_apis::{self, RemovedApi, ServedApis};
use crate::tools::kubectl;
use crate::tools::process::StdinPart;
use crate::tools::target::Target;

/// Returns the error for a record that blocks every upgrade and uninstall, with the command that repairs it. `None` if
/// Helm can use all records.
pub(crate) fn refusal(target: &Target, records: &HelmRecords, command: &str) -> Option<Failure> {
    let unusable = records.unusable.first()?;
    let RemovedApi { object, api, .. } = unusable.removed.first()?;
    let text = format!(
        "Helm cannot change release `{}`: its record (revision {}) contains {object} of {api}, which this cluster does not serve",
        target.release,
        unusable.record.revision(),
    );
    let failure = Failure::before_changes(ExitCode::Mismatch, text).code(ErrorCode::RecordApi);
    Some(failure.hint(format!("{command} --repair-record   # changes only the record and keeps a copy")))
}

/// Returns a step for each record that Helm cannot use.
pub(crate) fn steps(release: &Release, records: &HelmRecords) -> Vec<Step> {
    let lease = &release.names.lease;
    records.unusable.iter().map(|unusable| repair(&release.target, lease, unusable, &records.served)).collect()
}

/// The replacement fails if the record has changed since mqctl read it.
fn repair(target: &Target, lease: &str, unusable: &UnusableRecord, served: &ServedApis) -> Step {
    let record = &unusable.record;
    let copy = record.copy(target, lease);
    let manifest = removed_apis::migrate(record.manifest(), served);
    let repaired = record.repaired(&manifest, unusable.status.unwrap_or(record.status()));
    let mut notes: Vec<String> = unusable.removed.iter().map(note).collect();
    notes.extend(unusable.status.map(|status| format!("status: uninstalling -> {status}")));
    let title = format!("repair Helm's record of revision {}", record.revision());
    Step::changes(&title, format!("keeps a copy in Secret {}", copy.name))
        .notes(notes)
        .done(format!("{title}; copy in Secret {}", copy.name))
        .run(kubectl::apply(target, vec![StdinPart::Source(Arc::new(copy))]))
        .run(kubectl::helm_records::replace(target, repaired))
}

fn note(removed: &RemovedApi) -> String {
    let RemovedApi { object, api, to } = removed;
    match to {
        Some(to) => format!("{object}: {api} -> {to}"),
        None => format!("{object}: removed from the record, because {api} has no successor; the object itself stays"),
    }
}

/// Returns the plan that repairs the records. The change itself is planned after that, because Helm renders nothing
/// with such a record.
pub(crate) fn plan(release: &Release, state: &ClusterState, records: &HelmRecords) -> Plan {
    let summary = "repair Helm's release record; then mqctl plans the upgrade".to_owned();
    Plan { summary, ..Plan::new("upgrade", release, state, steps(release, records)) }
}
