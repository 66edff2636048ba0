//! Reads the evidence that helps people, although the doctor does not need it. The Secrets among it also show which
//! texts must be masked in the logs.

use anyhow::Result;

use super::redact::Redactor;
use crate::context::Context;
use crate::doctor::snapshot::Snapshot;
use crate::tools::process::{CommandOutput, CommandSpec};
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;
use crate::tools::verdict::FailedRead;
use crate::tools::{helm, kubectl, rabbitmq};

/// The number of lines that are read of each log.
const LOG_LINES: u32 = 2000;
const DEFINITIONS: &str = "definitions.json";
const USED_SECRETS: &str = "used-secrets.json";

pub(super) struct Attachment {
    pub(super) file: &'static str,
    pub(super) call: CommandSpec,
    pub(super) reply: CommandOutput,
}

impl Attachment {
    pub(super) fn failed_read(&self, redactor: &mut Redactor) -> Option<FailedRead> {
        (!self.reply.success())
            .then(|| FailedRead::from_reply(self.file, &redactor.reply(&self.call.to_string(), &self.reply)))
    }
}

/// Reads all attachments in parallel. A read that fails is evidence, too.
pub(super) fn fetch(context: &Context, snapshot: &Snapshot) -> Result<Vec<Attachment>> {
    let (files, calls): (Vec<_>, Vec<_>) = calls(snapshot).into_iter().unzip();
    let replies = context.tools.run_all(&calls, &SecretStore::default());
    context.stop_if_interrupted()?;
    let attachment = |((file, call), reply): (_, Result<CommandOutput>)| {
        let mut reply = reply?;
        if file == DEFINITIONS {
            reply.stdout = rabbitmq::broker::answer(&reply).unwrap_or_default().to_owned().into();
        }
        Ok(Attachment { file, call, reply })
    };
    files.into_iter().zip(calls).zip(replies).map(attachment).collect()
}

fn calls(snapshot: &Snapshot) -> Vec<(&'static str, CommandSpec)> {
    let Snapshot { target, cluster, .. } = snapshot;
    // Without this selector, kubectl may list the objects of all applications in the namespace.
    let own = Target { broker_selector: target.selector(), ..target.clone() };
    let mut calls = vec![
        ("helm-version.txt", helm::version()),
        ("kubernetes-version.json", kubectl::versions(target)),
        ("helm-records.json", kubectl::helm_records::list(target)),
        ("objects.json", kubectl::list(&own, "configmaps,secrets,poddisruptionbudgets,networkpolicies")),
        (USED_SECRETS, kubectl::get(target, &used_secrets(snapshot))),
        ("events.json", kubectl::list_all(target, "events")),
        ("logs.txt", kubectl::logs(target, Some(LOG_LINES))),
    ];
    if cluster.pods.iter().any(|pod| pod.restarts > 0) {
        calls.push(("previous-logs.txt", kubectl::previous_logs(target, Some(LOG_LINES))));
    }
    calls.extend(cluster.ready().next().map(|pod| (DEFINITIONS, rabbitmq::definitions::export(target, pod))));
    calls
}

/// Returns the Secrets that the pods and the profile's users refer to, such as `secret/ldap`.
fn used_secrets(Snapshot { cluster, profile, names, .. }: &Snapshot) -> Vec<String> {
    let specs = cluster.pod_spec().into_iter().chain(cluster.pods.iter().map(|pod| &pod.object.spec));
    let users = profile.users.iter().map(|user| user.secret.as_str());
    let all = specs.flat_map(|spec| spec.secret_names()).chain(users).chain([names.secret.as_str()]);
    let mut secrets: Vec<String> = all.map(|name| format!("secret/{name}")).collect();
    secrets.sort();
    secrets.dedup();
    secrets
}

pub(super) fn warning(attachments: &[Attachment]) -> Option<&'static str> {
    let is_unread = |Attachment { file, reply, .. }: &Attachment| {
        *file == USED_SECRETS && !(reply.success() && kubectl::is_whole(reply))
    };
    let warning =
        "mqctl could not read all Secrets of the pods, so it may not have recognized their values in the logs";
    attachments.iter().any(is_unread).then_some(warning)
}
