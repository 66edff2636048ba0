//! Repairs a cluster after a refused upgrade to RabbitMQ 4.3. The upgrade already moved the
//! metadata to Khepri, so all brokers boot the previous version on Khepri.

use serde_json::{Value, json};

use super::{Recovery, RecoveryInput};
use crate::diagnosis::outage::evidence::metadata_repair::MetadataRepair;
use crate::engine::{Step, Verb};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::recovery;
use crate::operations::brokers::statefulset;
use crate::operations::raw_objects::{set_replicas, typed_pod_spec};
use crate::rabbitmq::versions::Series;
use crate::rabbitmq::{membership, pod_of};
use crate::system::process::StdinPart;
use crate::text::Text;

/// The timeout for writing the feature flags.
const WRITE_SECONDS: u32 = 50;
/// The first series without Mnesia. It refuses to boot with what such an upgrade leaves behind.
const KHEPRI_ONLY: Series = Series(4, 3);

impl Recovery<'_> {
    /// Returns the remaining steps. The files on the volumes show how far an earlier run got.
    pub(super) fn repair_metadata(&self, repair: &MetadataRepair) -> Vec<Step> {
        let mut steps = vec![self.save_progress()];

        if !self.evidence.nodes.iter().all(|node| repair.is_repaired(node)) {
            let (running, stopped): (Vec<&String>, Vec<&String>) =
                repair.nodes().partition(|broker| self.runs_damaged(broker));
            if !running.is_empty() {
                steps.push(self.write_flags_in_pods(&running, repair));
            }
            steps.push(self.stop_all());
            if !stopped.is_empty() {
                steps.push(self.write_flags_on_volumes(&stopped, repair));
            }
        }

        steps.push(self.start_on_khepri());
        if self.state.pods_held_back {
            steps.push(self.open_gate());
        }
        steps.push(self.all_ready());
        steps.push(self.restore_routing());
        steps
    }

    fn runs_damaged(&self, broker: &str) -> bool {
        self.evidence.damaged().any(|damaged| damaged.pod == pod_of(broker))
    }

    /// Writes the feature flags in the pods of brokers that are still running. They keep using the
    /// flags in memory, and read the file on their next start.
    fn write_flags_in_pods(&self, brokers: &[&String], repair: &MetadataRepair) -> Step {
        let object = format!("khepri_db on {}", list_pods(brokers));
        let mut step = Step::changes(
            Verb::ENABLE,
            object,
            "rewrites feature_flags, keeping the old file as *.mqctl",
        );

        for broker in brokers {
            let script = vec![StdinPart::Text(self.flags_script(broker, repair))];
            let write =
                kubectl::exec_script(self.target, &pod_of(broker), &self.target.container, script);
            step = step.run(Op::in_pod(write));
        }
        step
    }

    /// A broker without its tables won't stop on its own, so the grace period is only a few
    /// seconds.
    fn stop_all(&self) -> Step {
        let mut without_replicas = self.desired.clone();
        set_replicas(&mut without_replicas, 0);

        let detail = format!(
            "sets the image to {} in StatefulSet {}",
            self.image(),
            self.names.stateful_set
        );
        let step = Step::changes(Verb::STOP, "all brokers", detail);
        let step = self.apply_as_parallel(step, &without_replicas);
        statefulset::clear_pods(self.state, step)
    }

    /// Writes the feature flags to the volumes of brokers that aren't running.
    fn write_flags_on_volumes(&self, brokers: &[&String], repair: &MetadataRepair) -> Step {
        let scripts: Vec<(String, String)> = brokers
            .iter()
            .map(|broker| (pod_of(broker), self.flags_script(broker, repair)))
            .collect();

        let object = format!("the feature flags on {}", list_pods(brokers));
        let step = Step::changes(Verb::WRITE, object, "using temporary helper pods");
        self.run_in_helper_pods(step, &scripts, WRITE_SECONDS)
    }

    fn flags_script(&self, broker: &str, repair: &MetadataRepair) -> String {
        recovery::write_feature_flags_script(&self.names.data_dir, broker, &repair.file())
    }

    fn start_on_khepri(&self) -> Step {
        let step = Step::changes(
            Verb::START,
            "all brokers",
            format!("StatefulSet {}", self.names.stateful_set),
        );
        self.apply_as_parallel(step, &self.desired)
    }

    /// Without this step the brokers look healthy, but direct exchanges don't route any messages.
    fn restore_routing(&self) -> Step {
        let register = membership::register_projections();
        Step::changes(
            Verb::RESTORE,
            "the routing tables",
            "RabbitMQ 4.3 replaced them with its own",
        )
        .run(register.op(self.target, self.earliest_pod()))
    }

    /// Applies the StatefulSet, recreating it if the immutable `podManagementPolicy` has to change.
    /// It's also recreated if an earlier force boot set `ordinals`: Helm doesn't own that field, so
    /// an apply would keep it. And below a partition, only a new StatefulSet uses the new image.
    fn apply_as_parallel(&self, step: Step, manifest: &Value) -> Step {
        if let Some(set) = &self.state.stateful_set
            && set.parallel
            && set.spec.ordinals.is_none()
            && set.spec.update_strategy.partition() == 0
        {
            return statefulset::apply(self.state, step, manifest);
        }

        statefulset::recreate(self.state, step, &[], manifest)
    }

    pub(super) fn image(&self) -> String {
        broker_image(&self.desired, &self.names.container).unwrap_or_default()
    }

    /// Warns if the profile still specifies the refused image, because the next upgrade would try
    /// it again.
    pub(super) fn image_tag_warning(&self) -> Option<Text> {
        let image = self.image();
        let tag = &self.profile.image.tag;
        if self.details.repair.is_none() || image.ends_with(&format!(":{tag}")) {
            return None;
        }

        let warning = format!(
            "the brokers are going back to {image}, but `image.tag` in the profile is still \
             {tag}, so the next upgrade would repeat the one that failed"
        );
        Some(warning.into())
    }
}

/// Returns the StatefulSet with the image from before a refused upgrade. Brokers that are running
/// without their metadata still use that image.
pub(super) fn with_previous_image(input: &RecoveryInput<'_>, set: Value) -> Result<Value, Failure> {
    let target = &input.release.target;

    if let Some(damaged) = input.evidence.damaged().next()
        && let Some(pod) = input.state.pods.iter().find(|pod| pod.name == damaged.pod)
        && let Some(image) = &pod.image
    {
        return Ok(with_image(set, &target.container, image));
    }
    if input.details.repair.is_some() {
        return with_booted_version(set, input.state.secret_annotations.booted.as_deref(), target);
    }
    Ok(set)
}

/// Returns the StatefulSet with the version that booted on the volumes, unless its version already
/// supports Mnesia. This is the fallback when there's no damaged broker left running to read the
/// version from.
///
/// # Errors
/// No version that supports Mnesia is recorded.
fn with_booted_version(
    set: Value,
    booted: Option<&str>,
    target: &Target,
) -> Result<Value, Failure> {
    let image = broker_image(&set, &target.container).unwrap_or_default();
    let (repository, tag) = image.rsplit_once(':').unwrap_or((&image, ""));

    if has_mnesia(tag) {
        return Ok(set);
    }
    if let Some(booted) = booted
        && has_mnesia(booted)
    {
        return Ok(with_image(set, &target.container, &format!("{repository}:{booted}")));
    }

    let name = objects::name(&set);
    let set_image = target.kubectl(&[
        "set",
        "image",
        &format!("statefulset/{name}"),
        &format!("{}=IMAGE", target.container),
    ]);
    let message = format!("cannot tell which version was running before {image}");
    Err(Failure::before_changes(ErrorKind::Mismatch, message)
        .hint(set_image.comment("use the image from before the upgrade, then run mqctl again")))
}

fn has_mnesia(tag: &str) -> bool {
    Series::parse(tag).is_some_and(|series| series < KHEPRI_ONLY)
}

/// Replaces the broker's image in the StatefulSet, in every container that uses it.
fn with_image(mut set: Value, container: &str, image: &str) -> Value {
    let refused = broker_image(&set, container);

    for list in ["initContainers", "containers"] {
        let containers =
            set.pointer_mut(&format!("/spec/template/spec/{list}")).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            if container["image"].as_str() == refused.as_deref() {
                container["image"] = json!(image);
            }
        }
    }
    set
}

fn broker_image(set: &Value, name: &str) -> Option<String> {
    typed_pod_spec(set).container(name)?.image.clone()
}

fn list_pods(brokers: &[&String]) -> String {
    brokers.iter().map(|broker| pod_of(broker)).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restores_the_previous_image() {
        let spec = json!({
            "initContainers": [
                {"name": "start-gate", "image": "rabbitmq:4.3.6"},
                {"name": "chown", "image": "busybox"},
            ],
            "containers": [{"name": "rabbitmq", "image": "rabbitmq:4.3.6"}],
        });

        let set =
            with_image(json!({"spec": {"template": {"spec": spec}}}), "rabbitmq", "rabbitmq:4.0.5");

        assert_eq!(broker_image(&set, "rabbitmq").unwrap(), "rabbitmq:4.0.5");
        let init_containers = &set["spec"]["template"]["spec"]["initContainers"];
        assert_eq!(init_containers[0]["image"], "rabbitmq:4.0.5");
        assert_eq!(init_containers[1]["image"], "busybox");
    }
}
