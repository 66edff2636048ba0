//! The only way to install or upgrade a Helm release. A planner describes a [`Deploy`], and the
//! engine won't run it until it has passed the [`gate`].

use std::path::PathBuf;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::{Action, LocalChange, Plan, Step};
use crate::helm::{self, ChartSource, HelmRelease, privileges};
use crate::kube::op::{Effect, Op};
use crate::live::Live;
use crate::live::data_location::ExistingData;
use crate::profile::{Profile, Release};
use crate::rabbitmq::BrokerStatus;
use crate::system::process::StdinPart;
use references::CurrentPods;

pub(crate) mod gate;
mod history;
mod references;
mod rendering;

/// One `helm upgrade --install`, along with the state that it was planned for.
#[derive(Clone, Debug)]
pub(crate) struct Deploy {
    pub(super) op: Op,
    release: Release,
    chart: ChartSource,
    /// The values with placeholders instead of secrets.
    public_values: Vec<StdinPart>,
    source: ValuesSource,
    /// The values, if they come from the profile.
    values: Value,
    latest: Option<HelmRelease>,
    /// The last revision that mqctl made.
    own_revision: Option<u64>,
    data: ExistingData,
    pods: CurrentPods,
    /// The permissions that the user is known to be missing.
    denied: Vec<String>,
    /// The dropped objects that Helm won't delete, as `Kind/name`.
    kept: Vec<String>,
    has_passed_gate: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ValuesSource {
    Profile,
    /// Helm's record of the release, which anyone in the namespace can forge.
    Record,
    /// A profile that was drafted from that record.
    Draft,
}

impl Deploy {
    pub(crate) fn of_profile(
        release: &Release,
        live: &Live,
        chart: &ChartSource,
        values: &Value,
    ) -> Self {
        let deploy = Self::new(release, live, chart, Profile::values_for_stdin(values));
        Self { values: values.clone(), ..deploy }
    }

    /// For a recovery, which starts from the deployed values. They can contain secrets that mqctl
    /// doesn't know, so neither version is ever printed.
    pub(crate) fn of_record(
        live: &Live,
        chart: &ChartSource,
        values: &Value,
        public_values: &Value,
    ) -> Self {
        let hide = |values: &Value| vec![StdinPart::hidden("deployed values", values.to_string())];
        Self {
            public_values: hide(public_values),
            source: ValuesSource::Record,
            ..Self::new(live.release(), live, chart, hide(values))
        }
    }

    #[expect(clippy::disallowed_methods, reason = "this is the way to the gate")]
    fn new(release: &Release, live: &Live, chart: &ChartSource, values: Vec<StdinPart>) -> Self {
        let op =
            helm::upgrade_install(&release.target, chart, values, release.profile.timeouts.install);
        Self {
            public_values: helm::with_placeholders(op.command()).stdin.0,
            op,
            release: release.clone(),
            chart: chart.clone(),
            source: ValuesSource::Profile,
            values: Value::Null,
            latest: live.release.get().cloned(),
            own_revision: live.journal.own_revision,
            data: ExistingData::of(release, live),
            pods: CurrentPods::of(release, live),
            denied: live.denied.clone(),
            kept: Vec::new(),
            has_passed_gate: false,
        }
    }

    /// See [`ExistingData::with_statuses`].
    pub(crate) fn with_statuses<'a>(
        self,
        statuses: impl Iterator<Item = &'a BrokerStatus>,
    ) -> Self {
        Self { data: self.data.with_statuses(statuses), ..self }
    }

    /// For another chart, after earlier steps have deleted the StatefulSet.
    pub(crate) fn switching_charts(self, kept: Vec<String>) -> Self {
        Self { data: self.data.for_new_stateful_set(), source: ValuesSource::Draft, kept, ..self }
    }

    /// See [`Op::restarting`].
    pub(crate) fn restarting(self, pods: &[impl AsRef<str>]) -> Self {
        Self { op: self.op.restarting(pods), ..self }
    }

    /// Whether the new revision would have somebody else's values, and so mustn't count as mqctl's.
    pub(super) fn passes_on_hotfix(&self) -> bool {
        let latest = self.latest.as_ref().and_then(|it| it.revision.parse().ok());
        self.source == ValuesSource::Record && latest != self.own_revision
    }

    /// The built-in chart with the usual image and no `values` has no hooks or privileges, and only
    /// refers to mqctl's own objects.
    fn has_default_chart(&self) -> bool {
        let profile = &self.release.profile;
        profile.uses_embedded_chart()
            && profile.values.is_empty()
            && privileges::is_usual_image(&profile.image.repository)
    }
}

impl Step {
    pub(crate) fn deploys(&self) -> bool {
        self.actions.iter().any(|action| matches!(action, Action::Deploy(_)))
    }

    pub(crate) fn deploy(mut self, deploy: Deploy) -> Self {
        let profile = &deploy.release.profile;
        if profile.uses_embedded_chart() {
            // This goes first, so that a full disk fails the step before it changes anything.
            let dir = PathBuf::from(&deploy.chart.reference);
            self.actions.insert(0, LocalChange::ExtractChart(profile.embedded, dir).into());
        }
        self.action(Action::Deploy(Box::new(deploy)))
    }
}

/// Catches a deploy inside another kind of action, or in a plan that skipped `check_plan`.
pub(super) fn require_passed_gate(step: &Step, plan: &Plan) -> Result<()> {
    for action in &step.actions {
        let ops = action.ops(&plan.target, &plan.names);
        let deploys = ops.iter().any(|op| matches!(op.effect(), Effect::Deploys { .. }));
        let has_passed = matches!(action, Action::Deploy(deploy) if deploy.has_passed_gate);
        ensure!(has_passed || !deploys, "this deploy was never checked, which is a bug in mqctl");
    }
    Ok(())
}
