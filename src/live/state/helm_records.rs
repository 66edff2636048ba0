//! Finds Helm's release records that contain an API which the cluster no longer serves. Before each
//! change Helm reads the latest and the deployed record. It can neither upgrade nor uninstall a
//! release with such a record.

use std::collections::BTreeSet;

use anyhow::Result;

use crate::chart::ChartRef;
use crate::helm::record::ReleaseRecord;
use crate::helm::removed_apis::{self, RemovedApi, ServedApis};
use crate::helm::{HelmRelease, record_secrets};
use crate::kube::kubectl;
use crate::kube::target::{Origin, Target};
use crate::profile::Release;
use crate::system::process::{CommandOutput, CommandRunner, CommandSpec};
use crate::system::secret::SecretStore;

/// A release record that Helm cannot use.
#[derive(Clone, Debug, PartialEq)]
pub struct UnusableRecord {
    pub record: ReleaseRecord,
    /// The objects whose APIs the cluster does not serve; at least one.
    pub removed: Vec<RemovedApi>,
    /// The status that the record must get after a failed uninstall, so that Helm can use it again.
    pub status: Option<&'static str>,
}

/// What Helm's records say about a release.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct HelmRecords {
    /// The release as `helm list` would print it.
    pub(crate) release: Option<HelmRelease>,
    pub(crate) unusable: Vec<UnusableRecord>,
    pub(crate) served: ServedApis,
}

/// Fetches the records of a release that exists.
///
/// # Errors
/// The user may not read the records, or the API server does not answer which APIs it serves.
pub(crate) fn fetch(tools: &CommandRunner, release: &Release) -> Result<HelmRecords> {
    match call(release) {
        Some(call) => read(tools, &release.target, &tools.run(&call, &SecretStore::default())?),
        None => Ok(HelmRecords::default()),
    }
}

/// The call that lists the records. The built-in chart needs none, because it has never used an API
/// that was removed.
pub(crate) fn call(release: &Release) -> Option<CommandSpec> {
    let has_records = release.target.origin != Origin::Objects;
    (has_records && release.profile.chart != ChartRef::Builtin)
        .then(|| record_secrets::list(&release.target))
}

/// Reads the records from the reply to `call`. The API server is asked about each API in them that
/// not every cluster serves.
///
/// # Errors
/// As `fetch`.
pub(crate) fn read(
    tools: &CommandRunner,
    target: &Target,
    reply: &CommandOutput,
) -> Result<HelmRecords> {
    if !reply.success() {
        return Err(kubectl::from_output("kubectl get secrets", reply).into());
    }

    let mut records: Vec<ReleaseRecord> =
        kubectl::items(reply).iter().filter_map(ReleaseRecord::read).collect();
    records.sort_by_key(ReleaseRecord::revision);

    let Some(last) = records.pop() else { return Ok(HelmRecords::default()) };
    let deployed = records.into_iter().rfind(|record| record.status() == "deployed");
    let repaired_status = if deployed.is_some() { "failed" } else { "deployed" };
    let release = Some(last.listed());

    let read_by_helm: Vec<ReleaseRecord> = [last].into_iter().chain(deployed).collect();
    let served = fetch_served_apis(tools, target, &read_by_helm)?;

    let mut unusable = Vec::new();
    for record in read_by_helm {
        let removed = removed_apis::removed(record.manifest(), &served);
        if !removed.is_empty() {
            let status = (record.status() == "uninstalling").then_some(repaired_status);
            unusable.push(UnusableRecord { record, removed, status });
        }
    }
    Ok(HelmRecords { release, unusable, served })
}

/// Asks the API server which kinds it serves of the APIs in these records. APIs that every cluster
/// serves are not asked for.
fn fetch_served_apis(
    tools: &CommandRunner,
    target: &Target,
    records: &[ReleaseRecord],
) -> Result<ServedApis> {
    let apis: BTreeSet<String> = records
        .iter()
        .flat_map(|record| removed_apis::possibly_removed(record.manifest()))
        .collect();
    let calls: Vec<CommandSpec> =
        apis.iter().map(|api| record_secrets::resources(target, api)).collect();
    let replies = tools.run_all(&calls, &SecretStore::default());

    let mut served = ServedApis::default();
    for (api, reply) in apis.into_iter().zip(replies) {
        served.0.insert(api, record_secrets::read_resources(&reply?)?);
    }
    Ok(served)
}
