//! Writes and deletes a binding's Secret. Both tasks recheck its owner, because the release's Lease
//! doesn't keep other programs out of the application's namespace.

use std::sync::Arc;

use anyhow::Result;
use serde_json::{Value, json};

use super::content::Content;
use crate::chart::ResourceNames;
use crate::engine::Task;
use crate::engine::execution::Execution;
use crate::error::{ErrorKind, Failure};
use crate::kube::annotations::BINDING_OF;
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::credentials::binding_secret::{BindingSecret, Data, owner, target_of};
use crate::live::credentials::tls_secret::TlsSecret;
use crate::live::observe::fetch_object;
use crate::rabbitmq::users::Binding;
use crate::system::process::StdinPart;

#[derive(Debug)]
pub(super) struct WriteBinding {
    pub(super) binding: Binding,
    pub(super) content: Arc<Content>,
}

impl WriteBinding {
    /// Fails if the Secret exists.
    fn create(&self, release: &Target, mut data: Data) -> Op {
        data.retain(|_, value| value.is_some());
        let secret = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "type": "servicebinding.io/rabbitmq",
            "metadata": {
                "name": self.binding.name,
                "labels": release.own_labels(),
                "annotations": {BINDING_OF: owner(release)},
            },
            "data": data,
        });
        kubectl::create(&target_of(release, &self.binding), Kind::Secret, vec![hide(&secret)])
    }

    /// Keeps other keys and annotations. Fails if the Secret has changed since `version`.
    fn patch(&self, release: &Target, data: &Data, version: &str) -> Op {
        let patch = json!({"metadata": {"resourceVersion": version}, "data": data});
        let target = target_of(release, &self.binding);
        checked_by_task(kubectl::patch_secret(&target, &self.binding.name, hide(&patch)), &target)
    }
}

/// The engine's ownership check is meant for the release's namespace. These tasks run a stricter
/// one right before the change.
fn checked_by_task(op: Op, target: &Target) -> Op {
    op.affecting(target, &[])
}

fn hide(input: &Value) -> StdinPart {
    StdinPart::hidden("connection details with password", input.to_string())
}

impl Task for WriteBinding {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.create(target, Data::new()), self.patch(target, &Data::new(), "")]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let tools = &run.context.tools;
        let target = &run.plan.target;

        let certificate = match &self.content.tls_secret {
            Some(name) => fetch_object(tools, target, format!("secret/{name}"))?,
            None => None,
        };
        let data = self.content.data(certificate.as_ref().map(TlsSecret::from_secret).as_ref());

        let op = match BindingSecret::fetch(tools, target, &self.binding)?.own() {
            Some(secret) => self.patch(target, &data, &secret.metadata.resource_version),
            None => self.create(target, data.clone()),
        };
        let written = run.require(op.command());

        // A patch that is repeated after a lost reply conflicts with its own result, so the Secret
        // has the last word.
        let changed = BindingSecret::fetch(tools, target, &self.binding)?.changed_keys(&data);
        if let Some(key) = changed.first() {
            written?;
            let message = format!("another program changed `{key}` in Secret `{}`", self.binding);
            return Err(Failure::new(ErrorKind::Mismatch, message).into());
        }
        Ok(())
    }
}

#[derive(Debug)]
pub(super) struct DeleteBinding(pub(super) Binding);

impl DeleteBinding {
    fn op(&self, release: &Target) -> Op {
        let target = target_of(release, &self.0);
        checked_by_task(kubectl::delete(&target, &[Kind::Secret.named(&self.0.name)]), &target)
    }
}

impl Task for DeleteBinding {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![self.op(target)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        if BindingSecret::fetch(&run.context.tools, target, &self.0)?.own().is_some() {
            run.require(self.op(target).command())?;
        } else {
            run.done_message =
                Some(format!("Secret {} is gone or belongs to someone else", self.0));
        }
        Ok(())
    }
}
