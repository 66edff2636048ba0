//! Repairs a cluster after a refused upgrade to RabbitMQ 4.3. The upgrade has moved the metadata to Khepri, so all
//! brokers boot on Khepri, with the version from before. Pure.

use serde_json::{Value, json};

use super::Recovery;
use crate::cluster::StatefulSet;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::{Condition, Step};
use crate::recovery::metadata_repair::MetadataRepair;
use crate::tools::kubectl::{self, recovery};
use crate::tools::process::StdinPart;
use crate::tools::rabbitmq::pod_of;
use crate::tools::rabbitmq::versions::Series;
use crate::tools::target::Target;

/// The time limit for writing the feature flags, in seconds.
const TO_WRITE: u32 = 50;
/// The first series without Mnesia. It refuses to boot with what such an upgrade leaves behind.
const KHEPRI_ONLY: Series = Series(4, 3);

impl Recovery<'_> {
    /// Returns all steps that are left. The files on the volumes show how far an earlier run has come.
    pub(super) fn repair_metadata(&self, repair: &MetadataRepair) -> Vec<Step> {
        let mut steps = vec![self.note()];
        if !self.input.evidence.nodes.iter().all(|node| repair.is_repaired(node)) {
            let (inside, outside): (Vec<&String>, Vec<&String>) =
                repair.nodes().partition(|node| self.runs_damaged(node));
            steps.extend((!inside.is_empty()).then(|| self.write_flags_in_pods(&inside, repair)));
            steps.push(self.stop_all());
            steps.extend((!outside.is_empty()).then(|| self.write_flags_on_volumes(&outside, repair)));
        }
        steps.push(self.start_on_khepri());
        if self.input.state.pods_held_back {
            steps.push(self.open_gate());
        }
        steps.push(self.all_ready());
        steps
    }

    fn runs_damaged(&self, node: &str) -> bool {
        self.input.evidence.damaged().any(|damaged| damaged.pod == pod_of(node))
    }

    /// Returns the step that writes the feature flags through brokers that still run. They continue with what they have
    /// in memory, and read the file at their next start.
    fn write_flags_in_pods(&self, nodes: &[&String], repair: &MetadataRepair) -> Step {
        let title = format!("feature flag khepri_db on {}", pods(nodes));
        let step = Step::changes(&title, "writes the file feature_flags; the old one stays as *.mqctl");
        let target = self.target;
        let write = |step: Step, node: &&String| {
            let script = recovery::write_feature_flags_script(&self.names.data_dir, node, &repair.file());
            let call = kubectl::exec_script(target, &pod_of(node), &target.container, vec![StdinPart::Text(script)]);
            step.run(call)
        };
        nodes.iter().fold(step, write).done(title)
    }

    /// Returns the step that stops all brokers. A broker without its tables does not stop by itself, so it gets a grace
    /// period of a few seconds.
    fn stop_all(&self) -> Step {
        let mut none = self.desired.clone();
        none["spec"]["replicas"] = json!(0);
        let detail = format!("sets {} in StatefulSet {}", self.image(), self.names.stateful_set);
        let step = Step::changes("stop all brokers", detail);
        self.apply_as_parallel(step, &none)
            .run(recovery::delete_pods_with_short_grace(self.target, &self.names.pods))
            .wait(Condition::Deleted(self.names.pods.clone()))
            .done("all brokers stopped")
    }

    /// Returns the step that writes the feature flags to the volumes of brokers that do not run.
    fn write_flags_on_volumes(&self, nodes: &[&String], repair: &MetadataRepair) -> Step {
        let title = format!("the same feature flags on {}", pods(nodes));
        let step = Step::changes(&title, "through helper pods, deleted afterwards");
        let script = |node: &&String| {
            (pod_of(node), recovery::write_feature_flags_script(&self.names.data_dir, node, &repair.file()))
        };
        self.run_in_helper_pods(step, &nodes.iter().map(script).collect::<Vec<_>>(), TO_WRITE).done(title)
    }

    fn start_on_khepri(&self) -> Step {
        let step = Step::changes("start all brokers", format!("StatefulSet {}", self.names.stateful_set));
        self.apply_as_parallel(step, &self.desired).done("all brokers started")
    }

    /// Adds the actions that apply the StatefulSet. It is recreated if `podManagementPolicy` has to change, which is
    /// immutable. It is also recreated if an earlier force boot has left out ordinals: they are not Helm's field, so an
    /// apply would keep them.
    fn apply_as_parallel(&self, step: Step, manifest: &Value) -> Step {
        let target = self.target;
        let may_stay = |set: &StatefulSet| set.parallel && set.spec.ordinals.is_none();
        if self.input.state.stateful_set.as_ref().is_some_and(may_stay) {
            return step.run(self.apply(manifest));
        }
        step.run(recovery::delete_statefulset_keep_pods(target, &self.names.stateful_set))
            .run(self.apply(manifest))
            .try_run(self.mark())
    }

    pub(super) fn image(&self) -> String {
        broker_image(&self.desired, &self.names.container).unwrap_or_default()
    }

    /// Returns a warning if the profile still has the image of the refused upgrade, because the next upgrade would try
    /// it again.
    pub(super) fn image_tag_warning(&self) -> Option<String> {
        self.input.way.repair.as_ref()?;
        let (image, tag) = (self.image(), &self.input.release.profile.image.tag);
        let text = format!(
            "the profile has `image.tag` {tag}, but {image} runs again: the next upgrade would repeat the refused one"
        );
        (!image.ends_with(&format!(":{tag}"))).then_some(text)
    }
}

/// Returns the StatefulSet with the version that has booted on the volumes, unless it has a version with Mnesia
/// already. This is for the case that no damaged broker runs any more, which would show the version.
///
/// # Errors
/// No version with Mnesia is noted.
pub(super) fn with_booted(set: Value, booted: Option<&str>, target: &Target) -> Result<Value, Failure> {
    let image = broker_image(&set, &target.container).unwrap_or_default();
    let (repository, tag) = image.rsplit_once(':').unwrap_or((&image, ""));
    let knows_mnesia = |tag: &&str| Series::parse(tag).is_some_and(|series| series < KHEPRI_ONLY);
    match booted.filter(knows_mnesia) {
        _ if knows_mnesia(&tag) => Ok(set),
        Some(booted) => Ok(with_image(set, &target.container, &format!("{repository}:{booted}"))),
        None => {
            let text = format!("mqctl does not know which version ran before {image}");
            let name = set.pointer("/metadata/name").and_then(Value::as_str).unwrap_or_default();
            let command = target.kubectl(&[
                "set",
                "image",
                &format!("statefulset/{name}"),
                &format!("{}=IMAGE", target.container),
            ]);
            Err(Failure::before_changes(ExitCode::Mismatch, text)
                .hint(format!("{command}   # the version before the upgrade; then run mqctl again")))
        }
    }
}

/// Returns the StatefulSet with another image for the broker. Other containers with the broker's image get the new one
/// too.
pub(super) fn with_image(mut set: Value, container: &str, image: &str) -> Value {
    let refused = broker_image(&set, container);
    for list in ["initContainers", "containers"] {
        let containers = set.pointer_mut(&format!("/spec/template/spec/{list}")).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            if container["image"].as_str() == refused.as_deref() {
                container["image"] = json!(image);
            }
        }
    }
    set
}

fn broker_image(set: &Value, name: &str) -> Option<String> {
    let containers = set.pointer("/spec/template/spec/containers")?.as_array()?;
    containers.iter().find(|container| container["name"] == name)?["image"].as_str().map(str::to_owned)
}

fn pods(nodes: &[&String]) -> String {
    nodes.iter().map(|node| pod_of(node)).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restores_the_previous_image() {
        let spec = json!({
            "initContainers": [{"name": "start-gate", "image": "rabbitmq:4.3.6"}, {"name": "chown", "image": "busybox"}],
            "containers": [{"name": "rabbitmq", "image": "rabbitmq:4.3.6"}],
        });
        let set = with_image(json!({"spec": {"template": {"spec": spec}}}), "rabbitmq", "rabbitmq:4.0.5");
        assert_eq!(broker_image(&set, "rabbitmq").unwrap(), "rabbitmq:4.0.5");
        let images = |n: usize| set.pointer(&format!("/spec/template/spec/initContainers/{n}/image")).unwrap();
        assert_eq!((images(0), images(1)), (&json!("rabbitmq:4.0.5"), &json!("busybox")));
    }
}
