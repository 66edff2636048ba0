//! Runs a trial pod as a Job that owns its Secret. If mqctl is killed, Kubernetes ends the Job at
//! its deadline and then deletes all three.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::isolation;
use super::manifests::{LABEL, Revision, USERNAME};
use super::verdict::{BootVerdict, Watch};
use crate::engine::execution::Execution;
use crate::engine::helper_pods::{self, owner_reference};
use crate::engine::pod_template::PodTemplate;
use crate::kube::kubectl;
use crate::kube::objects::job::Job;
use crate::kube::objects::{self, Kind, Metadata, ObjectName};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::operations::credentials::certificate;
use crate::system::digest::sha256_prefix;
use crate::system::process::{CommandSpec, StdinPart};
use crate::system::secret::{Secret, SecretKind, SecretStore};

/// Covers an image pull and a boot without data.
const LIMIT: Duration = Duration::from_secs(300);

/// A missing permission only skips the trial, so the plan doesn't require any.
pub(super) fn ops(target: &Target) -> Vec<Op> {
    [kubectl::create_any(target, Vec::new()), delete(target)].map(Op::unchecked).into()
}

fn job_name(target: &Target) -> ObjectName {
    Kind::Job.named(&format!("{}-mqctl-trial", target.release))
}

fn delete(target: &Target) -> CommandSpec {
    kubectl::delete(target, &[job_name(target)]).command().clone()
}

/// Boots a trial broker and removes it again.
///
/// # Errors
/// The user pressed Ctrl-C. Any other error makes the verdict unknown.
pub(super) fn boot(run: &Execution<'_>, revision: &Revision) -> Result<BootVerdict> {
    boot_and_inspect(run, revision, |_| Ok(()))
}

/// Like [`boot`], but passes the pod of a working broker to `inspect` before removing it.
pub(super) fn boot_and_inspect(
    run: &Execution<'_>,
    revision: &Revision,
    inspect: impl FnOnce(&str) -> Result<()>,
) -> Result<BootVerdict> {
    let verdict = start_and_watch(run, revision).and_then(|verdict| {
        if let BootVerdict::Works { pod } = &verdict {
            inspect(pod)?;
        }
        Ok(verdict)
    });
    run.progress.clear_pods();

    let interruption = run.context.stop_if_interrupted();
    if interruption.is_err() {
        run.context.tools.begin_cleanup();
    }
    remove(run).ok();

    interruption?;
    run.context.stop_if_interrupted()?;
    Ok(verdict.unwrap_or_else(|error| BootVerdict::Unknown(format!("{error:#}"))))
}

/// Leaves someone else's Job of the same name alone.
fn remove(run: &Execution<'_>) -> Result<()> {
    let target = &run.plan.target;
    let job = run.context.tools.api(target).get::<Job>(&job_name(target).name).require()?;
    if job.is_some_and(|job| job.metadata.label(LABEL).is_some()) {
        run.require(&delete(target))?;
    }
    Ok(())
}

fn start_and_watch(run: &Execution<'_>, revision: &Revision) -> Result<BootVerdict> {
    isolation::require(revision, &run.plan.names, run.secrets)?;

    // An earlier trial's pod and Secret may outlive its Job for a moment.
    let id = sha256_prefix([Secret::generate()?.reveal().as_bytes()], 8);
    let name = job_name(&run.plan.target).name;
    let secret_name = format!("{name}-{id}");
    let limit = run.plan.timeout.min(LIMIT);

    let mut labels = run.plan.target.own_labels();
    labels[LABEL] = id.as_str().into();

    let job = json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "labels": labels},
        "spec": {
            "backoffLimit": 0,
            "activeDeadlineSeconds": limit.as_secs() + 10,
            // Long enough to read a failed broker's log.
            "ttlSecondsAfterFinished": 60,
            "template": admitted_template(run, revision, &id, &secret_name),
        },
    });
    let password = Secret::generate()?;
    let mut files = revision.trial_files();
    files.extend([
        ("username", USERNAME.to_owned()),
        ("password", password.reveal().to_owned()),
        ("erlang-cookie", Secret::generate()?.reveal().to_owned()),
    ]);
    let mut credentials = SecretStore::default();
    credentials.insert(SecretKind::Password, password);

    let mut secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": secret_name, "labels": labels},
        "stringData": files,
    });
    if let Some(names) = &revision.certificate_names {
        secret["data"] = certificate::throwaway(run, names)?;
    }
    let both = run.secrets.fill_json(&json!([job, secret]).to_string())?;
    isolation::require_no_cookie(revision, &both, run.secrets)?;

    // The Job comes first, so that the Secret never exists without an owner.
    remove(run)?;
    let created = objects::read::<Job>(&create(run, &job)?).unwrap_or_default().metadata;
    ensure!(!created.uid.is_empty(), "the Job has no UID");
    secret["metadata"]["ownerReferences"] = json!([owner_reference(Kind::Job, &created)]);
    create(run, &secret)?;

    Watch { run, revision, credentials: &credentials, id: &id, job_uid: &created.uid }
        .verdict(limit)
}

fn admitted_template(run: &Execution<'_>, revision: &Revision, id: &str, secret: &str) -> Value {
    let target = &run.plan.target;
    let job = Metadata { name: job_name(target).name, ..Metadata::default() };
    let pod = revision.trial_pod(target, id, secret, &owner_reference(Kind::Job, &job));

    let PodTemplate { metadata, spec } =
        PodTemplate::of(&helper_pods::adapt(run, &revision.set, pod));
    json!({"metadata": metadata, "spec": spec.json})
}

fn create(run: &Execution<'_>, object: &Value) -> Result<Value> {
    let manifest = run.secrets.fill_json(&object.to_string())?;
    let stdin = vec![StdinPart::hidden("trial broker", manifest.to_string())];

    let reply = run.require(&kubectl::create_any(&run.plan.target, stdin))?;
    Ok(kubectl::items(&reply).pop().unwrap_or_default())
}
