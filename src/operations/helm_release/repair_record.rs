//! Repairs Helm release records that name an API which the API server no longer serves.
//!
//! The plugin `helm mapkubeapis` cannot replace this. With Helm 3.22.0 it repaired a record with
//! `policy/v1beta1`. But it found nothing wrong with a custom resource whose definition was
//! deleted, and `helm upgrade` still failed.

use std::sync::Arc;

use crate::engine::{Plan, Step};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::record_secrets;
use crate::helm::removed_apis::{self, RemovedApi, ServedApis};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::live::state::ClusterState;
use crate::live::state::helm_records::{HelmRecords, UnusableRecord};
use crate::profile::Release;
use crate::system::process::StdinPart;
use crate::text::{Style, Text, mqctl};

/// The error for a record that blocks every upgrade and uninstall. Its hint adds `--repair-record`
/// to the command with this name. `None` if Helm can use all records.
pub(crate) fn refusal(
    release: &Release,
    records: &HelmRecords,
    command_name: &str,
) -> Option<Failure> {
    let unusable = records.unusable.first()?;
    let RemovedApi { object, api, .. } = unusable.removed.first()?;

    let message = format!(
        "Helm cannot change release `{}`: its record (revision {}) contains {object} of {api}, \
         which this cluster does not serve",
        release.target.release,
        unusable.record.revision(),
    );
    let repair = mqctl![command_name, release.profile.name, "--repair-record"];
    let failure = Failure::before_changes(ErrorKind::Mismatch, message)
        .code(ErrorCode::RecordApi)
        .hint(repair.comment("changes only the record and keeps a copy"));
    Some(failure)
}

/// Plans to repair the records. The change itself is planned after that, because Helm renders
/// nothing with such a record.
pub(crate) fn plan(release: &Release, state: &ClusterState, records: &HelmRecords) -> Plan {
    Plan {
        summary: "repair Helm's release record; then mqctl plans the upgrade".to_owned(),
        ..Plan::new("upgrade", release, state, steps(release, records))
    }
}

/// One step for each record that Helm cannot use.
pub(crate) fn steps(release: &Release, records: &HelmRecords) -> Vec<Step> {
    records.unusable.iter().map(|unusable| repair(release, unusable, &records.served)).collect()
}

/// The replacement fails if the record has changed since mqctl read it.
fn repair(release: &Release, unusable: &UnusableRecord, served: &ServedApis) -> Step {
    let target = &release.target;
    let record = &unusable.record;
    let copy = record.copy(target, &release.names.lease);
    let copy_name = Kind::Secret.named(&copy.name);
    let manifest = removed_apis::migrate(record.manifest(), served);
    let repaired = record.repaired(&manifest, unusable.status.unwrap_or(record.status()));

    let mut notes: Vec<Text> = unusable.removed.iter().map(describe).collect();
    if let Some(status) = unusable.status {
        notes.push(Style::Changed.text(format!("status: uninstalling -> {status}")));
    }

    let title = format!("repair Helm's record of revision {}", record.revision());
    Step::changes(&title, format!("keeps a copy in Secret {}", copy.name))
        .notes(notes)
        .done(format!("{title}; copy in Secret {}", copy.name))
        .run(kubectl::apply(target, &[copy_name], vec![StdinPart::Source(Arc::new(copy))]))
        .run(record_secrets::replace(target, repaired))
}

fn describe(removed: &RemovedApi) -> Text {
    let RemovedApi { object, api, to } = removed;
    match to {
        Some(successor) => Style::Changed.text(format!("{object}: {api} -> {successor}")),
        None => Text::from(format!(
            "{object}: removed from the record, because {api} has no successor; \
             the object itself stays"
        )),
    }
}
