//! Checks that a pod with the new images and placement can start and unpack an archive, while the
//! old brokers are still running.

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::helper_pod::{self, HelperPod, container};
use crate::engine::{Condition, Step, Task, Verb, helper_pods, wait};
use crate::kube::api::Denier;
use crate::kube::kubectl;
use crate::kube::objects;
use crate::kube::objects::container::Container;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::state::ClusterState;
use crate::operations::backup::volumes::helper_mount;
use crate::operations::raw_objects::{overwrite, pod_spec, typed_pod_spec};
use crate::profile::Release;
use crate::system::process::CommandSpec;
use crate::system::units::parse_thousandths;

/// The pod's time limit in seconds, which has to cover image pulls.
const LIFETIME: u32 = 3600;

/// `next` is the StatefulSet that the restore creates. Returns `None` if the old release has none,
/// because then no running broker is at stake.
pub(super) fn step(release: &Release, old: &ClusterState, next: &Value) -> Option<Step> {
    let current = &old.stateful_set.as_ref()?.manifest;
    let name = release.names.volume_readers[0].clone();

    let mut pod = HelperPod {
        name: &name,
        target: &release.target,
        claim: "",
        machine: None,
        volume: &release.names.volume,
        broker: &release.names.container,
        set: next,
        image: "",
        user: (!old.assigns_users).then_some(release.names.user),
        script: format!("sleep {LIFETIME}"),
        writes: false,
        seconds: LIFETIME,
    }
    .manifest();

    // A new claim might use up a volume that the restore needs. The chart's service account may not
    // exist yet if its name is changing.
    let spec = &mut pod["spec"];
    let account = typed_pod_spec(current).service_account_name;
    let volumes = json!([{"name": "data", "emptyDir": {}}]);
    overwrite(spec, &json!({"volumes": volumes, "serviceAccountName": account}));

    helper_pod::copy_placement(spec, pod_spec(next));
    helper_pod::add_other_images(spec, pod_spec(next));
    let [before, after] = [current, next].map(|set| container(set, &release.names.container));
    request_increase(&mut spec["containers"][0], before, after);

    let try_tools = helper_mount(release, 0).try_tools(&release.target);
    let step =
        Step::changes(Verb::START, "a trial pod", "to test the profile's image and placement")
            .action(TrialPod { name, manifest: pod, set: next.clone(), try_tools });
    Some(step)
}

/// The old brokers still hold their share of the nodes, so only the increase has to fit now.
fn request_increase(trial: &mut Value, before: &Value, after: &Value) {
    for resource in ["cpu", "memory"] {
        let request = |container: &Value| {
            let Container { resources, .. } = objects::parse(container).unwrap_or_default();
            let amount = resources.request(resource).or(resources.limit(resource));
            amount.and_then(parse_thousandths).unwrap_or(0)
        };

        let increase = request(after).saturating_sub(request(before));
        if increase > request(trial) {
            trial["resources"]["requests"][resource] = format!("{increase}m").into();
            trial["resources"]["limits"][resource] = format!("{}m", request(after)).into();
        }
    }
}

#[derive(Debug)]
struct TrialPod {
    name: String,
    manifest: Value,
    set: Value,
    try_tools: CommandSpec,
}

impl TrialPod {
    fn delete(&self, target: &Target) -> Op {
        helper_pod::delete(target, &[&self.name])
    }
}

impl Task for TrialPod {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        let create = helper_pods::apply(target, &self.manifest);
        vec![create, Op::in_pod(self.try_tools.clone()), self.delete(target)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        run.require(self.delete(target).command())?;

        let pod = helper_pods::adapt(run, &self.set, self.manifest.clone());

        // A quota error proves nothing, because the new brokers will get the old ones' share.
        let reply = run.run(helper_pods::apply(target, &pod).command())?;
        if kubectl::errors(&reply).iter().any(|error| error.is_denied_by(&Denier::FullQuota)) {
            run.done_message =
                Some("Skipped the trial pod, which would exceed the quota".to_owned());
            return Ok(());
        }
        if !reply.success() {
            return Err(kubectl::from_output("kubectl apply", &reply).into());
        }

        let outcome = wait::wait_for(run, &Condition::Running(self.name.clone()))
            .and_then(|()| run.require(&self.try_tools).map(drop));
        run.context.tools.run(self.delete(target).command()).ok();
        outcome.context("the release was left untouched")
    }
}
