//! `mqctl backup verify NAME [BACKUP]`

use std::sync::Arc;

use anyhow::Result;
use clap::Args;
use serde_json::{Value, json};

use super::archive::{Mount, Unpack};
use super::attachments::Attachments;
use super::delays::Holds;
use super::manifest::Manifest;
use super::repository::Backup;
use super::{RepositoryArgs, counts};
use crate::context::Context;
use crate::engine::{Condition, LocalChange, Plan, Step};
use crate::error::exit_code::ExitCode;
use crate::kube::{kubectl, objects};
use crate::profile::Release;
use crate::release::state::ClusterState;
use crate::system::secret::{SecretKind, SecretStore};
use crate::text::{mqctl, text};
use crate::ui::output;
use tasks::{BootCopies, MarkVerified};

mod image;
mod scratch;
mod tasks;

/// Boot a backup in a scratch namespace, and count its messages
///
/// The copy has a new Erlang cookie, no DNS, no plugin and no port for clients. So it can neither
/// join the live cluster nor take messages from it. mqctl deletes the namespace afterwards.
///
/// If the backup names another image than the release has, mqctl asks for the release name.
/// Exit code 3 means that messages are missing.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  mqctl backup verify prodmq     test the newest backup")]
pub struct VerifyArgs {
    #[command(flatten)]
    pub place: RepositoryArgs,
    /// Backup to verify (default: the newest)
    #[arg(value_name = "BACKUP")]
    pub backup: Option<String>,
}

pub(super) fn run(args: &VerifyArgs, context: &Context) -> Result<ExitCode> {
    let live = args.place.load(context)?;
    context.require_kubectl()?;

    let release = Release { target: scratch::target(&live.target), ..live.clone() };
    let plan_of = |steps| Plan {
        lease: None,
        fails_on_stuck_pods: true,
        timeout: context.timeout_or(live.profile.timeouts.boot),
        ..Plan::new("backup verify", &release, &ClusterState::default(), steps)
    };
    let clean_up = plan_of(vec![delete_namespace(&release)]);

    let repository = args.place.open(context, &live)?;
    let backup = Arc::new(repository.select(&live.target, args.backup.as_deref())?);
    Attachments::read(&backup)?.files()?;
    let pull_secrets = fetch_pull_secrets(context, &live, &backup)?;
    let is_familiar = image::is_familiar(context, &live, &backup.manifest)?;
    let plan = Plan {
        summary: format!("verify {}: {}", backup.entry.id, backup.manifest.summary()),
        next_steps: vec![format!("backup {} boots, and has its messages.", backup.entry.id).into()],
        ..plan_of(steps(&release, &backup, pull_secrets, is_familiar))
    };

    let exit_code = context.run_plan(&plan, &mut SecretStore::default())?;
    let has_ended = matches!(exit_code, ExitCode::Success | ExitCode::PartialFailure);
    if !has_ended && !context.clean_up(|| Ok(clean_up.clone())) {
        let abandon = mqctl!["abandon", live.profile.name];
        output::print_warning(text!["the copy may still exist; delete it: ", abandon]);
    }
    Ok(exit_code)
}

/// Plans to delete the namespace that an interrupted run has left, if there is one.
pub(crate) fn abandon(context: &Context, live: &Release) -> Result<Option<Plan>> {
    let release = Release { target: scratch::target(&live.target), ..live.clone() };
    let get = kubectl::get(&live.target, &[format!("namespace/{}", release.target.namespace)]);
    if kubectl::items(&context.tools.run(&get, &SecretStore::default())?).is_empty() {
        return Ok(None);
    }

    let steps = vec![delete_namespace(&release)];
    Ok(Some(Plan {
        summary: "delete the copy that `backup verify` has left".to_owned(),
        lease: None,
        ..Plan::new("backup verify", &release, &ClusterState::default(), steps)
    }))
}

/// The copies pull the image as the release does.
fn fetch_pull_secrets(context: &Context, live: &Release, backup: &Backup) -> Result<Vec<Value>> {
    let names: Vec<String> =
        backup.manifest.pull_secrets.iter().map(|name| format!("secret/{name}")).collect();
    if names.is_empty() {
        return Ok(Vec::new());
    }

    let reply = context.tools.run(&kubectl::get(&live.target, &names), &SecretStore::default())?;
    let mut secrets = kubectl::items(&reply);
    secrets.retain(|secret| secret["type"] == "kubernetes.io/dockerconfigjson");
    for secret in &mut secrets {
        secret["metadata"] = json!({"name": secret["metadata"]["name"]});
    }
    Ok(secrets)
}

fn steps(
    release: &Release,
    backup: &Arc<Backup>,
    pull_secrets: Vec<Value>,
    is_familiar: bool,
) -> Vec<Step> {
    let target = &release.target;
    let pods = backup.manifest.pods();

    let mut steps = vec![create_namespace(release, &backup.manifest, pull_secrets, is_familiar)];
    for (ordinal, pod) in pods.iter().enumerate() {
        let mount = Mount { pod: pod.clone(), container: target.container.clone() };
        let unpack = Unpack { backup: Arc::clone(backup), ordinal, mount };
        steps.push(unpack.step().wait(Condition::Running(pod.clone())).action(unpack));
    }

    steps.push(
        Step::changes("boot the copies", "with a new cookie, and without DNS, plugins and ports")
            .action(BootCopies(Arc::clone(backup)))
            .done("copies booted; each queue has a leader"),
    );
    steps.extend(Holds::new(&backup.manifest).release_step(target));
    steps.push(counts::compare(backup).action(MarkVerified(Arc::clone(backup))));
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

    let mut effects = vec![format!("runs image {image}, with the backup's files in {mount}")];
    if !pull_secrets.is_empty() {
        let names: Vec<&str> = pull_secrets.iter().map(objects::name).collect();
        effects.push(format!("copies the image pull Secrets {}", names.join(", ")));
    }

    let detail = "with a pod and a volume for each broker; the live cluster is not touched";
    let mut step = Step::changes(format!("create namespace {}", target.namespace), detail)
        .effects(effects)
        .run(scratch::delete(target))
        .run(scratch::create_namespace(target))
        .repeat(scratch::create_pods(release, manifest, pull_secrets))
        .action(LocalChange::Generate(SecretKind::ErlangCookie))
        .done(format!("namespace {} created", target.namespace));

    if !is_familiar {
        step.needs_release_name = Some("this runs code that the backup has chosen");
        step.warnings.push(
            "the release doesn't use this image and path; go on only if you trust the backup"
                .into(),
        );
    }
    step
}

fn delete_namespace(release: &Release) -> Step {
    let namespace = &release.target.namespace;
    Step::changes(format!("delete namespace {namespace}"), "")
        .run(scratch::delete(&release.target))
        .done(format!("namespace {namespace} deleted"))
}
