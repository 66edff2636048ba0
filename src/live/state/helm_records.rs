//! Finds Helm release records that use an API the cluster no longer serves. Helm reads the latest
//! and the deployed record before every change, so it can't upgrade or uninstall such a release.

use std::collections::BTreeSet;

use anyhow::Result;

use super::chart_source::ChartSource;
use crate::chart::ChartRef;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::record::ReleaseRecord;
use crate::helm::removed_apis::{self, RemovedApi, ServedApis};
use crate::helm::{HelmRelease, record_secrets};
use crate::kube::kubectl;
use crate::kube::target::{Origin, Target};
use crate::profile::Release;
use crate::system::process::{CommandOutput, CommandRunner, CommandSpec};
use crate::text::{Command, Text};

const MAPKUBEAPIS: &str = "https://github.com/helm/helm-mapkubeapis";

/// A release record that Helm cannot use.
#[derive(Clone, Debug, PartialEq)]
pub struct UnusableRecord {
    pub revision: u32,
    /// The objects whose APIs the cluster doesn't serve. Never empty.
    pub removed: Vec<RemovedApi>,
}

impl UnusableRecord {
    /// How to make the record usable again.
    pub(crate) fn fix(&self, target: &Target) -> Text {
        // The plugin only knows Kubernetes' own APIs.
        if let Some(custom) = self.removed.iter().find(|removed| removed.is_custom_resource()) {
            return format!("reinstall the CustomResourceDefinitions for {}", custom.api).into();
        }

        let install = Command::new(["helm", "plugin", "install", MAPKUBEAPIS]);
        target.helm(&["mapkubeapis", &target.release]).comment(format!("needs a plugin: {install}"))
    }
}

/// What Helm's records say about a release.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct HelmRecords {
    /// The release as `helm list` would print it.
    pub(crate) release: Option<HelmRelease>,
    pub(crate) unusable: Vec<UnusableRecord>,
    /// Only for a release without a profile.
    pub(crate) chart: Option<ChartSource>,
}

/// Checks that Helm can upgrade and uninstall a release that exists.
///
/// # Errors
/// A record contains a removed API, or the records or the served APIs can't be read.
pub(crate) fn require_usable(tools: &CommandRunner, release: &Release) -> Result<()> {
    let target = &release.target;
    let Some(call) = call(release) else { return Ok(()) };
    let records = read(tools, target, &tools.run(&call)?)?;
    let Some(unusable) = records.unusable.first() else { return Ok(()) };

    let RemovedApi { object, api } = &unusable.removed[0];
    let message = format!(
        "Helm cannot change release `{}`: revision {} contains {object} with API version \
         {api}, which this cluster does not serve",
        target.release, unusable.revision,
    );
    let failure = Failure::before_changes(ErrorKind::Mismatch, message);
    Err(failure.code(ErrorCode::RecordApi).hint(unusable.fix(target)).into())
}

/// The call that lists the records. It's skipped for the built-in chart, which has never used a
/// removed API.
pub(crate) fn call(release: &Release) -> Option<CommandSpec> {
    let has_records = release.target.origin != Origin::Objects;
    (has_records && release.profile.chart != ChartRef::Builtin)
        .then(|| record_secrets::list(&release.target))
}

/// Parses the reply to `call`, and checks any possibly removed APIs with the API server.
///
/// # Errors
/// The user isn't allowed to read the records, or API discovery fails.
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

    let Some(last) = records.last() else { return Ok(HelmRecords::default()) };
    let release = Some(last.listed());

    // `helm mapkubeapis` can leave an older revision marked as deployed. Helm takes the newest.
    let deployed = records.iter().rfind(|record| record.status() == "deployed");
    let mut read_by_helm = vec![last];
    read_by_helm.extend(deployed.filter(|deployed| deployed.revision() != last.revision()));
    let served = fetch_served_apis(tools, target, &read_by_helm)?;

    let mut unusable = Vec::new();
    for record in read_by_helm {
        let removed = removed_apis::removed(record.manifest(), &served);
        if !removed.is_empty() {
            unusable.push(UnusableRecord { revision: record.revision(), removed });
        }
    }

    let has_profile = target.origin == Origin::Profile;
    let chart = if has_profile { None } else { ChartSource::read(&records, target) };
    Ok(HelmRecords { release, unusable, chart })
}

/// Asks the API server which kinds it serves for each API in these records, skipping APIs that
/// every cluster has.
fn fetch_served_apis(
    tools: &CommandRunner,
    target: &Target,
    records: &[&ReleaseRecord],
) -> Result<ServedApis> {
    let apis: BTreeSet<String> = records
        .iter()
        .flat_map(|record| removed_apis::possibly_removed(record.manifest()))
        .collect();
    let calls: Vec<CommandSpec> =
        apis.iter().map(|api| record_secrets::resources(target, api)).collect();
    let replies = tools.run_all(&calls);

    let mut served = ServedApis::default();
    for (api, reply) in apis.into_iter().zip(replies) {
        served.0.insert(api, record_secrets::read_resources(&reply?)?);
    }
    Ok(served)
}
