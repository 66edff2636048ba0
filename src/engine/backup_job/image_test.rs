//! Asks the mqctl in an image which journal format it reads.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::pod_template::PodTemplate;
use crate::engine::{Task, wait};
use crate::error::code::ErrorCode;
use crate::kube::kubectl;
use crate::kube::objects::job::Job;
use crate::kube::objects::{Kind, ObjectName};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::journal::FORMAT;
use crate::live::refusals::refusal;
use crate::live::state::{BrokerPod, PodState};
use crate::system::process::StdinPart;
use crate::system::units::format_duration;
use crate::text::printable::one_line;

const CONTAINER: &str = "version";

#[derive(Debug)]
pub(super) struct ImageTest {
    /// The job's current pod, which the cluster is known to admit.
    pub(super) pod_template: Value,
    pub(super) image: String,
}

#[derive(Deserialize)]
struct VersionOutput {
    versions: Versions,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Versions {
    journal_format: u64,
}

impl Task for ImageTest {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.create(target, Duration::ZERO), delete(target)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        run.require(delete(target).command())?;
        let format = self.fetch_format(run);
        run.run(delete(target).command()).ok();
        run.context.stop_if_interrupted()?;

        let image = &self.image;
        let problem = match format {
            Ok(Some(format)) if format >= FORMAT => return Ok(()),
            Ok(_) => format!("the mqctl in `{image}` is too old to read journal format {FORMAT}"),
            Err(error) => format!("could not run `{image}`: {}", one_line(&format!("{error:#}"))),
        };
        let failure = refusal(ErrorCode::Backup, &format!("`backup.image`: {problem}"));
        Err(failure.hint(super::update_image()).into())
    }
}

impl ImageTest {
    /// `None` for a version that doesn't say.
    fn fetch_format(&self, run: &Execution<'_>) -> Result<Option<u64>> {
        let target = &run.plan.target;
        let limit = run.plan.timeout;
        run.require(self.create(target, limit).command())?;
        let job = run.context.tools.api(target).get::<Job>(&job_name(target).name).require()?;
        let selector = format!("controller-uid={}", job.context("its Job is gone")?.metadata.uid);

        let finished = wait::until_clear(run, limit, || {
            let pods = run.read(&kubectl::list_all(target, "pods").with_labels(&selector));
            let Some(object) = pods.require()?.pop() else {
                return Ok(Err("its Job has no pod".to_owned()));
            };
            let pod = BrokerPod::read(&object, CONTAINER)?;
            Ok(if has_finished(&pod)? {
                Ok(pod.name)
            } else {
                Err(wait::describe_start(run, &pod))
            })
        })?;
        let pod = finished
            .map_err(|state| anyhow!("it didn't finish in {}: {state}", format_duration(limit)))?;

        let in_job = Target { container: CONTAINER.to_owned(), ..target.clone() };
        let log = run.require(&kubectl::logs(&in_job, &pod, false))?;
        let printed: Option<VersionOutput> = serde_json::from_str(&log.stdout).ok();
        Ok(printed.map(|printed| printed.versions.journal_format))
    }

    /// The pod gets no credentials, and nothing but its admission settings from the old one. If
    /// mqctl is killed, Kubernetes removes it.
    fn create(&self, target: &Target, limit: Duration) -> Op {
        let old = PodTemplate::of(&self.pod_template).spec;
        let container = old.containers.first().cloned().unwrap_or_default();
        let spec = json!({
            "restartPolicy": "Never",
            "automountServiceAccountToken": false,
            "imagePullSecrets": old.image_pull_secrets,
            "securityContext": old.security_context.json,
            "containers": [{
                "name": CONTAINER,
                "image": self.image,
                "command": ["mqctl", "version", "--output=json"],
                "resources": container.resources.json,
                "securityContext": container.security_context.json,
            }],
        });

        let name = job_name(target);
        let job = json!({
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": {"name": name.name, "labels": target.own_labels()},
            "spec": {
                "backoffLimit": 0,
                "activeDeadlineSeconds": limit.as_secs() + 10,
                "ttlSecondsAfterFinished": 60,
                "template": {"metadata": self.pod_template["metadata"], "spec": spec},
            },
        });
        kubectl::apply(target, &[name], vec![StdinPart::Text(job.to_string())])
    }
}

/// Whether the pod's container has exited successfully.
fn has_finished(pod: &BrokerPod) -> Result<bool> {
    if let Some(PodState::ImagePullFailed(reason)) = pod.obstacle() {
        bail!("{reason}");
    }

    let status = pod.object.status.container(CONTAINER);
    let Some(end) = status.and_then(|it| it.state.terminated.as_ref()) else { return Ok(false) };
    ensure!(end.exit_code == 0, "`mqctl version` exited with {} {}", end.exit_code, end.message);
    Ok(true)
}

fn job_name(target: &Target) -> ObjectName {
    Kind::Job.named(&format!("{}-mqctl-image", target.release))
}

fn delete(target: &Target) -> Op {
    kubectl::delete(target, &[job_name(target)])
}
