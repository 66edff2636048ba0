//! Verifies a backup by booting it in a scratch namespace.

use std::sync::Arc;

use anyhow::Result;
use serde_json::{Value, json};

use super::archive::Unpack;
use super::counts;
use super::delays::Holds;
use super::manifest::Manifest;
use super::mount::Mount;
use super::repository::Backup;
use crate::context::Context;
use crate::engine::{Condition, LocalChange, Plan, Step, Verb};
use crate::kube::objects::Namespace;
use crate::kube::{kubectl, objects};
use crate::live::state::ClusterState;
use crate::profile::Release;
use crate::system::secret::SecretKind;
use tasks::{BootCopies, mark_verified};

pub(crate) mod image;
pub(crate) mod scratch;
pub(crate) mod tasks;

/// Plans to delete the namespace left behind by an interrupted run, if any.
pub(crate) fn abandon(context: &Context, live: &Release) -> Result<Option<Plan>> {
    let release = Release { target: scratch::target(&live.target), ..live.clone() };
    let found = context.tools.api(&live.target).get::<Namespace>(&release.target.namespace);
    if found.permitted()?.is_none() {
        return Ok(None);
    }

    let summary = "Delete the copy left behind by `backup verify`".to_owned();
    Ok(Some(Plan { summary, ..plan(&release, vec![delete_namespace(&release)]) }))
}

/// A plan for the scratch namespace, which needs no lock.
pub(crate) fn plan(release: &Release, steps: Vec<Step>) -> Plan {
    let plan = Plan::new("backup verify", release, &ClusterState::default(), steps);
    Plan { lease: None, fails_on_stuck_pods: true, ..plan }
}

/// The copies pull the image with the release's credentials.
pub(crate) fn fetch_pull_secrets(
    context: &Context,
    live: &Release,
    backup: &Backup,
) -> Result<Vec<Value>> {
    let names: Vec<String> =
        backup.manifest.pull_secrets.iter().map(|name| format!("secret/{name}")).collect();
    if names.is_empty() {
        return Ok(Vec::new());
    }

    let mut secrets = context.tools.read(&kubectl::get(&live.target, &names)).permitted()?;
    secrets.retain(|secret| secret["type"] == "kubernetes.io/dockerconfigjson");
    for secret in &mut secrets {
        secret["metadata"] =
            json!({"name": objects::name(secret), "labels": live.target.own_labels()});
    }
    Ok(secrets)
}

pub(crate) fn steps(
    release: &Release,
    backup: &Arc<Backup>,
    pull_secrets: Vec<Value>,
    is_familiar: bool,
) -> Vec<Step> {
    let target = &release.target;
    let pods = backup.manifest.pods();

    let mut steps = vec![create_namespace(release, &backup.manifest, pull_secrets, is_familiar)];
    for (index, pod) in pods.iter().enumerate() {
        let mount = Mount { pod: pod.clone(), container: target.container.clone() };
        let unpack = Unpack { backup: Arc::clone(backup), index, mount };
        steps.push(unpack.step().wait(Condition::Running(pod.clone())).action(unpack));
    }

    steps.push(
        Step::changes(
            Verb::START,
            "the copies",
            "with a new Erlang cookie, and no DNS, plugins or ports",
        )
        .action(BootCopies(Arc::clone(backup)))
        .done("Started the copies, and every queue has a leader"),
    );
    steps.extend(Holds::new(&backup.manifest).release_step(target));
    steps.push(counts::compare(backup).action(mark_verified(Arc::clone(backup))));
    steps.push(delete_namespace(release));
    steps
}

fn create_namespace(
    release: &Release,
    manifest: &Manifest,
    pull_secrets: Vec<Value>,
    is_familiar: bool,
) -> Step {
    let target = &release.target;
    let Manifest { image, mount, .. } = manifest;

    let mut effects =
        vec![format!("The pods will run {image}, with the backup's files in {mount}")];
    if !pull_secrets.is_empty() {
        let names: Vec<&str> = pull_secrets.iter().map(objects::name).collect();
        effects.push(format!("Image pull Secrets will be copied: {}", names.join(", ")));
    }

    let detail = "one pod and volume per broker; the live cluster isn't touched";
    let mut step = Step::changes(Verb::CREATE, format!("namespace {}", target.namespace), detail)
        .effects(effects)
        .run(scratch::delete(target))
        .run(scratch::create_namespace(target))
        .repeat(scratch::create_pods(release, manifest, pull_secrets))
        .action(LocalChange::Generate(SecretKind::ErlangCookie));

    if !is_familiar {
        step.needs_release_name = Some("this runs code chosen by the backup");
        step.warnings.push(
            "the release doesn't use this image and path, so continue only if you trust the \
             backup"
                .into(),
        );
    }
    step
}

pub(crate) fn delete_namespace(release: &Release) -> Step {
    let namespace = &release.target.namespace;
    Step::changes(Verb::DELETE, format!("namespace {namespace}"), "")
        .run(scratch::delete(&release.target))
}
