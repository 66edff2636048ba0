//! Converts evidence to the files in a bundle.

use serde::Serialize;
use serde_json::Value;

use super::archive::Files;
use super::attachments::Attachment;
use super::redact::BundleRedactor;
use crate::kube::{kubectl, objects};
use crate::system::process::CommandOutput;
use crate::system::process::recording::RecordedCall;
use crate::system::timestamp::Timestamp;
use crate::system::yaml;

/// Sorts first, so it's the archive's first entry.
pub(super) const INDEX: &str = "bundle.json";

/// Everything that was collected, before masking.
pub(super) struct BundleEvidence {
    pub(super) time: Timestamp,
    /// Null for a release that has no profile.
    pub(super) profile: Value,
    /// The calls that `doctor` made.
    pub(super) calls: Vec<RecordedCall>,
    pub(super) attachments: Vec<Attachment>,
}

/// The contents of `bundle.json`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Index {
    mqctl_version: &'static str,
    time: String,
    doctor: Vec<SavedCall>,
    attachments: Vec<SavedCall>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SavedCall {
    command: String,
    /// The file that holds the call's stdout.
    file: String,
    exit_code: Option<i32>,
    stderr: String,
    timed_out: bool,
}

impl BundleEvidence {
    /// Returns all command lines and object names. These stay readable even if one of them also
    /// appears in a Secret.
    pub(super) fn public_names(&self) -> String {
        let calls = self.calls.iter().map(|call| (call.command.clone(), &call.reply));
        let attached = self
            .attachments
            .iter()
            .map(|attachment| (attachment.command.clone(), &attachment.reply));

        let mut names = Vec::new();
        for (command, reply) in calls.chain(attached) {
            names.push(command);
            names.extend(
                kubectl::items(reply).iter().map(|object| objects::name(object).to_owned()),
            );
        }
        names.join(" ")
    }

    pub(super) fn to_files(&self, redactor: &mut BundleRedactor) -> Files {
        let mut files = Files::default();

        let mut doctor = Vec::new();
        for (index, call) in self.calls.iter().enumerate() {
            let RecordedCall { command, reply } = call;
            let masked = redactor.reply(command, reply);
            doctor.push(SavedCall::add(&mut files, &file_name(index, command), command, masked));
        }

        let mut attachments = Vec::new();
        for Attachment { file, command, reply } in &self.attachments {
            let masked = redactor.reply(command, reply);
            attachments.push(SavedCall::add(&mut files, file, command, masked));
        }

        let mut profile = self.profile.clone();
        redactor.profile(&mut profile);
        if let Some(fields) = profile.as_object() {
            files.insert("profile.yaml", yaml::block(fields, 0));
        }

        let index = Index {
            mqctl_version: env!("CARGO_PKG_VERSION"),
            time: self.time.to_string(),
            doctor,
            attachments,
        };
        files.insert(INDEX, serde_json::to_string_pretty(&index).unwrap_or_default() + "\n");
        files
    }
}

/// Returns a name such as `doctor/02-kubectl-exec-prodmq-0.txt`.
fn file_name(index: usize, command: &str) -> String {
    let words = shell_words::split(command).unwrap_or_default();

    // Use the program name and its first two positional arguments.
    let mut parts: Vec<&str> = words.iter().take(1).map(String::as_str).collect();
    for (before, word) in words.iter().zip(words.iter().skip(1)) {
        let is_value = before.starts_with("--") && before != "--stdin";
        let is_name = word.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        if is_name && !is_value && !word.starts_with('-') {
            parts.push(word);
        }
    }
    parts.truncate(3);

    let previous = if command.ends_with("--previous") { "-previous" } else { "" };
    let extension = if command.contains("--output json") { "json" } else { "txt" };
    format!("doctor/{:02}-{}{previous}.{extension}", index + 1, parts.join("-"))
}

impl SavedCall {
    fn add(files: &mut Files, file: &str, command: &str, masked: CommandOutput) -> Self {
        files.insert(file, masked.stdout.to_string());
        Self {
            command: command.to_owned(),
            file: file.to_owned(),
            exit_code: masked.code,
            stderr: masked.stderr,
            timed_out: masked.timed_out,
        }
    }
}
