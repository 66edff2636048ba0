//! Collects extra evidence that `doctor` doesn't need but a human reader might. The Secrets
//! collected here also tell us which strings to mask in the logs.

use std::collections::BTreeSet;

use anyhow::Result;

use super::redact::BundleRedactor;
use crate::context::Context;
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::helm::{self, record_secrets};
use crate::kube::kubectl;
use crate::kube::objects::Kind;
use crate::kube::read::Query;
use crate::live::failed_read::{FailedRead, Read};
use crate::live::logs::LogReader;
use crate::live::state::PodState;
use crate::rabbitmq;
use crate::rabbitmq::log::Logs;
use crate::system::process::{CommandOutput, CommandSpec};

/// How many lines to read from each log.
const LOG_LINES: u32 = 2000;
const DEFINITIONS: &str = "definitions.json";
const USED_SECRETS: &str = "used-secrets.json";

pub(super) struct Attachment {
    pub(super) file: &'static str,
    pub(super) command: String,
    pub(super) reply: CommandOutput,
}

impl Attachment {
    pub(super) fn failed_read(&self, redactor: &mut BundleRedactor) -> Option<FailedRead> {
        if self.reply.success() {
            return None;
        }

        let masked = redactor.reply(&self.command, &self.reply);
        Some(FailedRead::from_reply(Read::Other(self.file.to_owned()), &masked))
    }
}

/// Fetches all attachments. Failed reads are kept, since they're evidence too.
pub(super) fn fetch(context: &Context, snapshot: &Snapshot) -> Result<Vec<Attachment>> {
    let (files, calls): (Vec<_>, Vec<_>) = calls(snapshot).into_iter().unzip();
    let replies = context.tools.run_all(&calls);
    context.stop_if_interrupted()?;

    let mut attachments = Vec::new();
    for (file, query) in queries(snapshot) {
        let reply = context.tools.read(&query).output();
        attachments.push(Attachment { file, command: query.command().to_string(), reply });
    }
    for ((file, call), reply) in files.into_iter().zip(calls).zip(replies) {
        let mut reply = reply?;
        if file == DEFINITIONS {
            reply.stdout =
                rabbitmq::definitions::exported_json(&reply).unwrap_or_default().to_owned().into();
        }
        attachments.push(Attachment { file, command: call.to_string(), reply });
    }
    attachments.extend(logs(context, snapshot));
    Ok(attachments)
}

/// Puts all brokers' logs in one file, the way `kubectl logs --prefix` does. If one can't be read,
/// `doctor` has already said so.
fn logs(context: &Context, snapshot: &Snapshot) -> Vec<Attachment> {
    let Snapshot { target, cluster, profile, .. } = snapshot;
    let reachable = cluster.pods.iter().filter(|pod| pod.state != PodState::NodeLost);
    let pods: Vec<String> = reachable.map(|pod| pod.name.clone()).collect();
    let has_restarts = cluster.pods.iter().any(|pod| pod.restarts > 0);
    let reader = LogReader::new(&context.tools, target).with_lines(LOG_LINES);

    let mut combined = Logs::default();
    for (pod, log) in pods.iter().zip(reader.with_previous(has_restarts).read_each(&pods)) {
        let prefix = format!("[pod/{pod}/{}] ", target.container);
        for (all, own) in combined.iter_mut().zip(log.logs.iter()) {
            all.extend(own.lines().flat_map(|line| [&prefix, line, "\n"]));
        }
    }

    let attach = |file, flag: &str, text: String| Attachment {
        file,
        command: format!("mqctl logs {} --tail {LOG_LINES}{flag}", profile.name),
        reply: CommandOutput::printed(text),
    };
    let previous = attach("previous-logs.txt", " --previous", combined.previous);
    let current = attach("logs.txt", "", combined.current);
    [current].into_iter().chain(has_restarts.then_some(previous)).collect()
}

/// Pairs each query with the name of its output file.
fn queries(snapshot: &Snapshot) -> [(&'static str, Query); 5] {
    let target = &snapshot.target;
    let kinds = "configmaps,secrets,poddisruptionbudgets,networkpolicies";
    [
        ("helm-records.json", record_secrets::list(target)),
        // Without the selector, this could include objects from other applications in the
        // namespace.
        ("objects.json", kubectl::list_all(target, kinds).with_labels(&target.selector())),
        (
            "mqctl-objects.json",
            kubectl::list_all(target, "configmaps,secrets").with_labels(&target.own_selector()),
        ),
        (USED_SECRETS, kubectl::get(target, &used_secrets(snapshot))),
        ("events.json", kubectl::list_all(target, "events")),
    ]
}

/// Pairs each call with the name of its output file.
fn calls(snapshot: &Snapshot) -> Vec<(&'static str, CommandSpec)> {
    let Snapshot { target, cluster, .. } = snapshot;

    let mut calls = vec![
        ("helm-version.txt", helm::version()),
        ("kubernetes-version.json", kubectl::versions(target)),
    ];
    if let Some(pod) = cluster.ready().next() {
        calls.push((DEFINITIONS, rabbitmq::definitions::export().on(target, pod)));
    }
    calls
}

/// Returns the Secrets that the pods and the profile's users refer to, such as `secret/ldap`.
fn used_secrets(snapshot: &Snapshot) -> Vec<String> {
    let Snapshot { cluster, profile, names, .. } = snapshot;
    let specs =
        cluster.pod_spec().into_iter().chain(cluster.pods.iter().map(|pod| &pod.object.spec));

    let mut secrets = BTreeSet::from([names.secret.as_str()]);
    for spec in specs {
        secrets.extend(spec.secret_names());
    }
    secrets.extend(profile.users.iter().map(|user| user.secret().unwrap_or(&names.user_passwords)));

    secrets.iter().map(|name| Kind::Secret.named(name).to_string()).collect()
}

pub(super) fn warning(attachments: &[Attachment]) -> Option<&'static str> {
    let Attachment { reply, .. } =
        attachments.iter().find(|attachment| attachment.file == USED_SECRETS)?;
    if reply.success() {
        return None;
    }

    Some(
        "could not read all the Secrets that the pods use, so their values may appear \
         unmasked in the logs",
    )
}
