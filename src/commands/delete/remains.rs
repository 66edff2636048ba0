//! What stays after a purge, and the steps with which `--everything` deletes it.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::chart::ResourceNames;
use crate::context::Context;
use crate::context::globals::Globals;
use crate::engine::execution::Execution;
use crate::engine::{LocalChange, Plan, Step, Task};
use crate::kube::kubectl;
use crate::kube::objects::{self, Kind, ObjectName};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::observe::require_readable;
use crate::live::state::ClusterState;
use crate::operations::brokers::volumes;
use crate::operations::definitions::backup_folder::BackupFolder;
use crate::profile::{self, Layers, Release};
use crate::system::secret::SecretStore;
use crate::system::secrets_file;
use crate::system::units::{count, named};
use crate::text::{Text, mqctl, text};

pub(super) struct Remains<'a> {
    release: &'a Release,
    objects: Vec<ObjectName>,
    /// The profile comes last, so that an interrupted run can be repeated.
    files: Vec<PathBuf>,
    exports: BackupFolder,
    /// The repository of the backups with messages, which no deletion touches.
    backups: Option<String>,
}

impl<'a> Remains<'a> {
    pub(super) fn find(
        context: &Context,
        release: &'a Release,
        state: &ClusterState,
    ) -> Result<Self> {
        let Release { profile, target, names } = release;
        let wanted = [
            &names.secret_values,
            &names.user_passwords,
            &names.retired,
            &profile.authority_secret(),
        ];
        let get = kubectl::get(target, &wanted.map(|name| format!("secret/{name}")));
        let reply = context.tools.run(&get, &SecretStore::default())?;
        require_readable(&reply)?;

        let secrets = kubectl::items(&reply);
        let mut objects: Vec<_> =
            secrets.iter().map(|secret| Kind::Secret.named(objects::name(secret))).collect();
        for claim in volumes::fetch_old_claims(context, target)? {
            objects.push(Kind::PersistentVolumeClaim.named(&claim.metadata.name));
        }

        let mut files = secrets_file::all_of(&profile.path, &profile.name);
        files.extend(context.known.get().map(|known| known.file.clone()));
        files.push(profile.path.clone());

        let last_backup =
            state.journal.last_backup.as_ref().map(|last| last.repository.to_string());
        Ok(Self {
            release,
            objects,
            files,
            exports: BackupFolder::of(context, target)?,
            backups: last_backup
                .or_else(|| profile.backup.repository.as_ref().map(ToString::to_string)),
        })
    }

    /// Warns if the Secret has the only copy of the credentials.
    pub(super) fn warning(&self, state: &ClusterState) -> Option<Text> {
        let profile = &self.release.profile;
        let file = secrets_file::secrets_file_path(&profile.path, &profile.name);
        let is_only_copy =
            state.secret.is_some() && profile.has_secrets_file() && !self.files.contains(&file);
        is_only_copy.then(|| {
            text![
                "no secrets file keeps the password; to write one: ",
                mqctl!["credentials", "adopt", profile.name]
            ]
        })
    }

    /// For the plan, so that the user can still choose `--everything`.
    pub(super) fn summary(&self) -> String {
        let mut parts = vec!["the namespace".to_owned(), "the history".to_owned()];
        parts.extend(self.objects.iter().map(ToString::to_string));
        parts.push("the profile with its files".to_owned());
        format!("{}; --everything deletes them too", parts.join(", "))
    }

    /// The lines after a purge.
    pub(super) fn describe(&self) -> Vec<Text> {
        let Release { profile, target, .. } = self.release;

        let mut lines =
            vec!["purged. These stay:".into(), text!["  namespace ", &target.namespace]];
        lines.push(format!("  the history, in configmap/{}", self.release.names.journal).into());
        lines.extend(self.objects.iter().map(|object| format!("  {object}").into()));
        lines.extend(self.files.iter().map(|file| format!("  {}", file.display()).into()));
        lines.push(
            format!(
                "  saved definitions, with password hashes, in {}",
                self.exports.path.display()
            )
            .into(),
        );
        lines.push(text![
            "delete them too: ",
            mqctl!["delete", profile.name, "--purge", "--everything"]
        ]);
        lines.extend(self.backups_line());
        lines
    }

    fn backups_line(&self) -> Option<Text> {
        self.backups.as_ref().map(|repository| text!["backups with messages stay in ", repository])
    }

    pub(super) fn delete(mut self, context: &Context, plan: &mut Plan) -> Result<()> {
        let Release { profile, target, .. } = self.release;
        let is_release_gone = !plan.changes();

        if !self.objects.is_empty() {
            let objects = count(self.objects.len(), "object");
            let step = Step::destroys(&objects, "that a purge keeps")
                .effects(self.objects.iter().map(|object| format!("- {object}")).collect())
                .run(kubectl::delete(target, &self.objects));
            plan.steps.push(step.done(format!("{objects} deleted")));
        }

        // With such a flag, the files belong to another release. That one needs its credentials.
        let Globals { namespace, context: kube_context, kubeconfig, .. } = &context.globals;
        if namespace.is_some() || kube_context.is_some() || kubeconfig.is_some() {
            self.files.clear();
            let warning = "with --namespace, --context or --kubeconfig, the profile and its \
                           secrets stay: another release may need them";
            plan.warnings.push(warning.into());
        } else if may_be_a_base(&profile.path) {
            self.files.pop();
            let warning = "the profile stays, because another one extends it or cannot be read";
            plan.warnings.push(warning.into());
        }
        if is_release_gone && profile.context.is_none() && !self.files.is_empty() {
            let warning = "the release is not in this cluster, and the profile names no context; \
                           if the release runs in another cluster, it still needs these files";
            plan.warnings.push(warning.into());
        }

        let files = [
            self.exports.all()?.into_iter().map(|export| export.file).collect(),
            self.files.clone(),
        ]
        .concat();
        let step = Step::destroys(count(files.len(), "file"), "on this computer")
            .effects(files.iter().map(|file| format!("- {}", file.display())).collect());
        plan.steps.push(step.action(LocalChange::DeleteFiles(files)).done("files deleted"));

        // The Lease ends with the namespace, and cannot be created without it.
        if is_namespace_missing(context, target)? {
            plan.lease = None;
        } else {
            let step = Step::destroys("the journal", "with the history").action(DeleteJournal);
            plan.steps.push(step.done("journal deleted"));

            let title = format!("namespace {}", target.namespace);
            let step = Step::destroys(&title, "if nothing else is in it");
            plan.steps
                .push(step.action(DeleteEmptyNamespace).done(format!("{title} is being deleted")));
        }

        plan.summary = "delete the release and all that belongs to it".into();
        plan.next_steps = vec!["purged.".into()];
        plan.next_steps.extend(self.backups_line());
        Ok(())
    }
}

fn may_be_a_base(path: &Path) -> bool {
    let others = profile::beside(path);
    others.iter().any(|other| Layers::of(other).map_or(true, |layers| layers.has_base(path)))
}

/// A namespace that the user may not read counts as present.
fn is_namespace_missing(context: &Context, target: &Target) -> Result<bool> {
    let get = kubectl::get(target, &[format!("namespace/{}", target.namespace)]);
    let reply = context.tools.run(&get, &SecretStore::default())?;
    Ok(reply.success() && kubectl::items(&reply).is_empty())
}

#[derive(Debug)]
struct DeleteJournal;

impl Task for DeleteJournal {
    fn ops(&self, target: &Target, names: &ResourceNames) -> Vec<Op> {
        vec![kubectl::delete(target, &[Kind::ConfigMap.named(&names.journal)])]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        run.journals.delete()
    }
}

#[derive(Debug)]
struct DeleteEmptyNamespace;

fn delete_namespace(target: &Target) -> Op {
    let args = ["delete", "namespace", &target.namespace, "--ignore-not-found", "--wait=false"];
    Op::unchecked(kubectl::call_without_namespace(target, &args))
}

impl Task for DeleteEmptyNamespace {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![delete_namespace(target)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        if let Err(error) =
            require_empty(run).and_then(|()| run.require(delete_namespace(target).command()))
        {
            run.done_message = Some(format!("namespace {} stays: {error}", target.namespace));
        }
        Ok(())
    }
}

/// What cannot be read counts as content.
fn require_empty(run: &Execution<'_>) -> Result<()> {
    let target = &run.plan.target;
    let resources = ["api-resources", "--namespaced", "--verbs=list,delete", "--output=name"];
    let resources = run.require(&kubectl::call(target, &resources))?;
    let resources: Vec<&str> = resources.stdout.lines().collect();

    let reply = run.require(&kubectl::list_all(target, &resources.join(",")))?;
    ensure!(kubectl::is_whole_list(&reply), "its objects cannot be listed");

    let is_automatic = |object: &Value| match (objects::kind(object), objects::name(object)) {
        ("Event", _) | ("ServiceAccount", "default") | ("ConfigMap", "kube-root-ca.crt") => true,
        ("Lease", name) => name == run.plan.names.lease,
        _ => false,
    };
    let others = kubectl::items(&reply).into_iter().filter(|object| !is_automatic(object));
    let others: Vec<String> =
        others.map(|it| format!("{}/{}", objects::kind(&it), objects::name(&it))).collect();
    ensure!(others.is_empty(), "it contains {}", named(&others));
    Ok(())
}
