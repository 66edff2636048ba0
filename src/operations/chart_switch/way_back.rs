//! Returns to the old chart, automatically or with `mqctl abandon`. Both charts use the same files,
//! so the old brokers also get what clients sent to the new ones.

use std::fmt;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, bail, ensure};

use super::helm_history;
use super::{kept_objects, preconditions, probe};
use crate::chart::ResourceNames;
use crate::context::Context;
use crate::context::operation::OperationKind;
use crate::diagnosis::forecast::lint::{forces_boot, images};
use crate::engine::execution::Execution;
use crate::engine::{Condition, Fallback, Plan, Step, Task, Verb, backlog};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::HelmRelease;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::Live;
use crate::live::observe::StateQuery;
use crate::live::recovery::publish_not_ready_addresses;
use crate::live::refusals::refusal;
use crate::live::rendered::RenderedRelease;
use crate::live::state::{BrokerPod, PodState};
use crate::operations::brokers::shutdown::{Shutdown, shut_down};
use crate::operations::brokers::{login, ordered_start, removal, start};
use crate::operations::deploy::omission::Omission;
use crate::operations::profile_file::switch_draft;
use crate::profile::Release;
use crate::rabbitmq::BootPhase;
use crate::text::{Text, mqctl, text};

/// The release as the old chart last deployed it.
#[derive(Clone)]
pub(crate) struct OldRevision {
    release: Release,
    number: u64,
    pub(crate) objects: Arc<RenderedRelease>,
}

/// Leaves out the objects, because they contain secrets.
impl fmt::Debug for OldRevision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "OldRevision({})", self.number)
    }
}

impl OldRevision {
    pub(crate) fn fetch(tools: &Tools, release: &Release, number: u64) -> Result<Self> {
        let objects = helm_history::fetch(tools, &release.target, number)?;
        Ok(Self { release: release.clone(), number, objects: Arc::new(objects) })
    }

    /// A node may delete its copy of such an image as soon as no pod uses it.
    pub(crate) fn withdrawn_image(&self) -> Option<Omission> {
        let pod = &self.objects.stateful_set(&self.release)?.spec.template.spec;
        let mut all = pod.all_containers().filter_map(|container| container.image.as_deref());
        let image = all.find(|image| images::is_withdrawn(image))?;

        let text = format!("there may be no way back, because Bitnami has withdrawn {image}");
        Some(Omission::risky(text))
    }

    /// # Errors
    /// The old images aren't known to start on these pods' nodes. The message gives only the reason.
    pub(super) fn try_images(&self, run: &Execution<'_>, pods: &[BrokerPod]) -> Result<()> {
        let set = self.objects.stateful_set_manifest(&self.release);
        match probe::obstacle(run, pods, set, None) {
            Ok(None) => Ok(()),
            Ok(Some(obstacle)) => bail!(obstacle),
            Err(error) => Err(error.context("the old image couldn't be tested")),
        }
    }

    /// On Mnesia, the old chart may start from the first broker's metadata, however stale it is.
    fn require_current_metadata(&self, live: &Live) -> Result<()> {
        let first = live.target().first_pod();
        let is_current = live.ready().any(|pod| pod == first);
        if is_current || live.uses_khepri() == Some(true) || has_old_stateful_set(live) {
            return Ok(());
        }

        // Otherwise a stale broker waits for its peers, so a mere possibility does no harm.
        let boots_blindly = !self.objects.starts_in_order()
            || self.objects.broker().is_some_and(|broker| forces_boot(broker, &first, false));

        let may_be_behind = live.pods.iter().any(|pod| {
            let is_at_gate = pod.state == PodState::Booting(BootPhase::AtGate);
            if pod.name == first {
                return is_at_gate;
            }
            pod.state == PodState::Ready || (boots_blindly && pod.has_started() && !is_at_gate)
        });
        ensure!(!may_be_behind, "`{first}` isn't ready, and its metadata may be out of date");
        Ok(())
    }

    /// Whether no broker can have newer metadata than the first one. The pods only tell what has run on
    /// the new chart if mqctl has watched them since that broker `was_ready`.
    fn is_first_newest(&self, live: &Live, was_ready: bool) -> bool {
        let first = live.target().first_pod();
        if live.ready().any(|pod| pod == first) {
            return true;
        }
        let is_before_helm =
            live.release.get().is_some_and(|it| it.revision == self.number.to_string());
        if is_before_helm || has_old_stateful_set(live) {
            return live.journal.orderly_shutdown.is_some();
        }

        // The others can only get ahead of it by booting with it, and then outliving it.
        let has_run = |pod: &&BrokerPod| {
            pod.has_started() && pod.state != PodState::Booting(BootPhase::AtGate)
        };
        let (own, others): (Vec<_>, Vec<_>) =
            live.pods.iter().filter(has_run).partition(|pod| pod.name == first);
        was_ready && (own.is_empty() || others.is_empty())
    }

    /// See [`Self::is_first_newest`] for `was_first_ready`.
    fn steps(&self, live: &Live, was_first_ready: bool) -> Result<Vec<Step>, Failure> {
        let Release { target, names, .. } = live.release();
        preconditions::require_volumes(live)?;

        let mut steps = Vec::new();
        if has_old_stateful_set(live) {
            steps.extend(start::withdraw_announcement(live));
            steps.push(start::start(live)?);
        } else {
            steps.extend(shut_down(live, &Shutdown::Redeploy)?);
            steps.push(self.run_helm(live));
        }

        let (object, _) = start::describe_boot(&[], names, self.release.profile.timeouts.boot);
        let boot = Step::changes(Verb::WAIT_FOR, object, "with the old chart")
            .done(start::brokers_ready(live.size()));
        let mut boot = kept_objects::hand_back(boot, &self.objects, live);
        if self.objects.starts_in_order()
            && let Some(start_peers) = ordered_start::without_waiting_for_probes(
                live,
                self.is_first_newest(live, was_first_ready),
            )
        {
            let publish = publish_not_ready_addresses(target, names.headless_service());
            boot = boot.try_run(publish).action(start_peers);
        }
        steps.push(boot.wait(Condition::AllReady).record(target, |journal| {
            journal.operation = None;
            journal.size_before_shutdown = None;
            journal.orderly_shutdown = None;
        }));

        steps.push(login::log_in(live.release()));
        Ok(steps)
    }

    fn run_helm(&self, live: &Live) -> Step {
        let number = self.number;
        let object = format!("to revision {number}");
        let step = Step::changes(Verb::ROLL_BACK, object, "the old chart, on the same volumes")
            .then(|run| helm_history::clear_pending(run))
            .then(move |run| helm_history::update_secrets_of(run, number))
            .then(move |run| helm_history::list_objects_of(run, number));
        removal::reinstate(live, step, number)
    }
}

fn has_old_stateful_set(live: &Live) -> bool {
    live.stateful_set.as_ref().is_some_and(|set| set.values_digest.is_none())
        && live.release.get().is_some_and(HelmRelease::deployed)
}

fn has_new_stateful_set(live: &Live) -> bool {
    live.stateful_set.as_ref().is_some_and(|set| set.values_digest.is_some())
}

/// The new chart's brokers that going back would stop.
fn working_pods(live: &Live) -> Vec<BrokerPod> {
    if has_old_stateful_set(live) {
        return Vec::new();
    }
    live.pods.iter().filter(|pod| pod.is_running() && !pod.fails_to_start()).cloned().collect()
}

impl Fallback for OldRevision {
    fn covers(&self, run: &Execution<'_>, failure: &Failure) -> bool {
        let is_cut_off = matches!(failure.kind, ErrorKind::Interrupted | ErrorKind::Unreachable);
        let has_old_profile = !self.release.profile.uses_embedded_chart();
        !is_cut_off && has_old_profile && run.journal().chart_switch().is_some()
    }

    fn plan(&self, run: &Execution<'_>, failure: &Failure) -> Result<Vec<Step>> {
        let tools = &run.context.tools;
        let live = Live::observe(tools, &StateQuery::new(&self.release, &[]))
            .context("it can't see the brokers, which may all be stopped")?;

        // Going back would stop them, and could then be denied in the same way.
        let may_work = has_new_stateful_set(&live)
            && live.release.get().is_some_and(HelmRelease::deployed)
            && (live.pods.is_empty() || !live.pods.iter().all(BrokerPod::fails_to_start));
        if failure.kind == ErrorKind::PermissionDenied && may_work {
            bail!("the new brokers may be fine");
        }
        self.require_current_metadata(&live)?;

        let working = working_pods(&live);
        let recovering = PodState::Booting(BootPhase::RecoveringQueues);
        if let Some(pod) = working.iter().find(|pod| pod.state == recovering) {
            bail!("`{}` is still loading its queues", pod.name);
        }
        if !working.is_empty() {
            self.try_images(run, &working)?;
        }

        // The user only agreed to lose the transient messages from before the switch.
        let ready = working.iter().filter(|pod| pod.state == PodState::Ready);
        let ready: Vec<String> = ready.map(|pod| pod.name.clone()).collect();
        let expendable = &self.release.profile.expendable_queues;
        let backlog =
            backlog::transient_backlog(run.context, live.target(), &ready, false, expendable)?
                .map_err(|reason| anyhow!("the brokers couldn't count their messages: {reason}"))?;
        if let Some(messages) = backlog.describe("transient message") {
            bail!("another restart would lose {messages}");
        }

        let first = (live.target().first_pod(), PodState::Ready);
        Ok(self.steps(&live, run.plan.running_pods.contains(&first))?)
    }

    fn alternative(&self, profile: &str) -> Text {
        mqctl!["abandon", profile].comment("shows whether you can still go back, and asks")
    }

    fn way_forward(&self) -> Text {
        switch_draft::edit_hint(&self.release.profile)
    }
}

/// Plans `mqctl abandon`.
///
/// # Errors
/// The switch is all but finished, or going back could lose data.
pub(crate) fn abandon(context: &Context, live: &Live, revision: u64) -> Result<Plan> {
    let release = live.release();
    let name = &release.profile.name;
    if release.profile.uses_embedded_chart() {
        return Err(only_forward(name, "the profile already has the new chart").into());
    }

    let old = OldRevision::fetch(&context.tools, release, revision)?;
    old.require_current_metadata(live).map_err(|reason| {
        let recover = mqctl!["recover", name].comment("if that broker can't start");
        only_forward(name, &reason.to_string()).hint(recover)
    })?;
    let mut steps = old.steps(live, false)?;

    let pods = working_pods(live);
    if !pods.is_empty() {
        let check = Step::reads(Verb::CHECK, "the old image", "before any broker stops");
        steps.insert(0, check.action(RequireImages { old, pods }).listed());
    }

    let plan = Plan {
        summary: "Go back to the old chart".to_owned(),
        operation: Some(OperationKind::SwitchChart),
        live_risks: Vec::new(),
        next_steps: vec![
            text![release.name(), " is back on its old chart."],
            text!["Next: ", mqctl!["status", name]],
        ],
        ..Plan::new("abandon", release, live, steps).without_permission_check()
    };
    Ok(plan.abandoning())
}

fn only_forward(name: &str, reason: &str) -> Failure {
    refusal(ErrorCode::Unfinished, &format!("mqctl won't go back, because {reason}"))
        .hint(mqctl!["migrate", name].comment("finishes the switch"))
}

#[derive(Debug)]
struct RequireImages {
    old: OldRevision,
    pods: Vec<BrokerPod>,
}

impl Task for RequireImages {
    fn ops(&self, target: &Target, names: &ResourceNames) -> Vec<Op> {
        probe::ops(target, names)
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let result = self.old.try_images(run, &self.pods);
        run.context.stop_if_interrupted()?;
        result
            .map_err(|reason| only_forward(run.plan.profile_name(), &format!("{reason:#}")).into())
    }
}
