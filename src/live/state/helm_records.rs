//! Finds Helm release records that use an API the cluster no longer serves. Helm reads the latest
//! and the deployed record before every change, so it can't upgrade or uninstall such a release.

use std::collections::BTreeSet;

use anyhow::Result;

use super::chart_source::ChartSource;
use crate::chart::ChartRef;
use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::record::ReleaseRecord;
use crate::helm::removed_apis::{self, RemovedApi, ServedApis};
use crate::helm::{self, HelmRelease, record_secrets};
use crate::kube::api::ApiError;
use crate::kube::target::{Origin, Target};
use crate::kube::tools::Tools;
use crate::live::data_location;
use crate::live::failed_read::{FailedRead, Read};
use crate::profile::Release;
use crate::text::{Command, Text};

const MAPKUBEAPIS: &str = "https://github.com/helm/helm-mapkubeapis";

/// A release record that Helm cannot use.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct UnusableRecord {
    pub(crate) revision: u32,
    /// The objects whose APIs the cluster doesn't serve. Never empty.
    pub(crate) removed: Vec<RemovedApi>,
}

impl UnusableRecord {
    /// How to make the record usable again.
    pub(crate) fn fix(&self, target: &Target) -> Text {
        match self.repair(target) {
            Ok((command, remark)) => command.comment(remark),
            Err(instruction) => instruction.into(),
        }
    }

    /// The command that repairs the record and a remark about it, or else what to do by hand.
    pub(crate) fn repair(&self, target: &Target) -> Result<(Command, String), String> {
        // The plugin only knows Kubernetes' own APIs.
        if let Some(custom) = self.removed.iter().find(|removed| removed.is_custom_resource()) {
            return Err(format!("reinstall the CustomResourceDefinitions for {}", custom.api));
        }

        let install = Command::new(["helm", "plugin", "install", MAPKUBEAPIS]);
        Ok((target.helm(&["mapkubeapis", &target.release]), format!("needs a plugin: {install}")))
    }
}

/// What Helm's records say about a release.
#[derive(Clone, Debug, Default)]
pub(crate) struct HelmRecords {
    /// The release as `helm list` would print it.
    pub(crate) release: Option<HelmRelease>,
    pub(crate) unusable: Vec<UnusableRecord>,
    /// The StatefulSet's name, if the profile has a different one.
    pub(crate) renamed_from: Option<String>,
    /// Only for a release without a profile.
    pub(crate) chart: Option<ChartSource>,
}

/// Checks that Helm can upgrade and uninstall a release that exists.
///
/// # Errors
/// A record contains a removed API, or the records or the served APIs can't be read.
pub(crate) fn require_usable(tools: &Tools, release: &Release) -> Result<()> {
    let target = &release.target;
    let Some(records) = fetch(tools, release) else { return Ok(()) };
    let records = records.map_err(|reason| reason.failure("kubectl get secrets"))?;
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

/// Whether Helm stores its records in Secrets, as it does by default.
pub(crate) fn are_in_secrets(context: &Context) -> bool {
    context
        .variable("HELM_DRIVER")
        .is_none_or(|driver| matches!(driver.as_str(), "secret" | "secrets"))
}

/// An external chart's records contain everything that `helm list` prints, and also show whether Helm
/// can use them. For the built-in chart, the latest revision is enough.
pub(crate) fn fetch_for_report(
    context: &Context,
    release: &Release,
) -> Result<HelmRecords, FailedRead> {
    if are_in_secrets(context)
        && let Some(records) = fetch(&context.tools, release)
    {
        return records.map_err(|reason| FailedRead::from_reason(Read::HelmRecords, &reason));
    }

    match fetch_latest(context, &release.target) {
        Ok(release) => Ok(HelmRecords { release, ..HelmRecords::default() }),
        Err(error) => Err(FailedRead::from_error(Read::HelmList, error)),
    }
}

/// What `helm list` would say. Starting Helm costs more than all of a report's other
/// reads, so it's only asked if no record turns up.
pub(crate) fn fetch_latest(context: &Context, target: &Target) -> Result<Option<HelmRelease>> {
    if target.origin != Origin::Objects
        && are_in_secrets(context)
        && let Ok(secrets) = context.tools.read_large(&record_secrets::current(target))
        && let Some(latest) =
            secrets.iter().filter_map(ReleaseRecord::read).max_by_key(ReleaseRecord::revision)
    {
        return Ok(Some(latest.listed()));
    }
    helm::read_list(&context.tools.run(&helm::list(target))?)
}

/// Reads the records, and checks any possibly removed APIs with the API server. Returns `None` for
/// the built-in chart, which has never used a removed API.
pub(crate) fn fetch(tools: &Tools, release: &Release) -> Option<Result<HelmRecords, ApiError>> {
    let has_records = release.target.origin != Origin::Objects;
    (has_records && release.profile.chart != ChartRef::Builtin).then(|| read(tools, release))
}

fn read(tools: &Tools, release: &Release) -> Result<HelmRecords, ApiError> {
    let target = &release.target;
    let secrets = tools.read(&record_secrets::list(target));
    if let Some((_, reason)) = secrets.unknown().next() {
        return Err(reason.clone());
    }

    let mut records: Vec<ReleaseRecord> =
        secrets.visible().iter().filter_map(ReleaseRecord::read).collect();
    records.sort_by_key(ReleaseRecord::revision);

    let Some(last) = records.last() else { return Ok(HelmRecords::default()) };
    let renamed_from = data_location::renamed_from(release, last.manifest());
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
    let chart = if has_profile { None } else { ChartSource::read(tools, &records, target) };
    Ok(HelmRecords { release, unusable, renamed_from, chart })
}

/// Asks the API server which kinds it serves for each API in these records, skipping APIs that
/// every cluster has.
fn fetch_served_apis(
    tools: &Tools,
    target: &Target,
    records: &[&ReleaseRecord],
) -> Result<ServedApis, ApiError> {
    let apis: BTreeSet<String> = records
        .iter()
        .flat_map(|record| removed_apis::possibly_removed(record.manifest()))
        .collect();

    let mut served = ServedApis::default();
    for api in apis {
        let kinds = tools.served_kinds(target, &api)?;
        served.0.insert(api, kinds);
    }
    Ok(served)
}
