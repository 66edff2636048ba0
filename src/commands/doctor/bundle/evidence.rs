//! Converts evidence to and from the files in a bundle.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::archive::Files;
use super::attachments::Attachment;
use super::helm_record;
use super::redact::Redactor;
use super::saved_release::SavedRelease;
use crate::kube::{kubectl, objects};
use crate::system::process::CommandOutput;
use crate::system::process::recording::{RecordedCall, Recording};
use crate::system::secret::{Secret, SecretKind, SecretStore};

pub(super) const INDEX: &str = "bundle.json";
const PROFILE: &str = "profile.yaml";
/// The layout version. Bump it only if an older mqctl would misread the bundle.
const FORMAT: u32 = 1;
/// The memory budget for the parsed responses, in MiB.
const MAX_MEMORY_MIB: usize = 256;

/// Everything that was collected, before masking.
pub(super) struct BundleEvidence<'a> {
    pub(super) release: SavedRelease,
    /// The secrets that `doctor` compares against the cluster.
    pub(super) secrets: &'a SecretStore,
    pub(super) recording: Recording,
    pub(super) attachments: Vec<Attachment>,
}

/// The contents of `bundle.json`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Index {
    format: u32,
    mqctl_version: String,
    release: SavedRelease,
    /// The masks that stand in for the profile's secrets.
    secrets: BTreeMap<String, String>,
    remembered: BTreeMap<String, Value>,
    doctor: Vec<SavedCall>,
    attachments: Vec<SavedCall>,
}

/// The part of [`Index`] that is the same in every format.
#[derive(Deserialize)]
struct Format {
    format: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SavedCall {
    command: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    input_digest: String,
    /// The file that holds the call's stdout.
    file: String,
    exit_code: Option<i32>,
    stderr: String,
    timed_out: bool,
}

impl BundleEvidence<'_> {
    /// Returns all command lines and object names. These stay readable even if one of them also
    /// appears in a Secret.
    pub(super) fn public_names(&self) -> String {
        let calls = self.recording.calls.iter().map(|call| (call.command.clone(), &call.reply));
        let attached = self
            .attachments
            .iter()
            .map(|attachment| (attachment.call.to_string(), &attachment.reply));

        let mut names = Vec::new();
        for (command, reply) in calls.chain(attached) {
            names.push(command);
            names.extend(
                kubectl::items(reply).iter().map(|object| objects::name(object).to_owned()),
            );
        }
        names.join(" ")
    }

    pub(super) fn to_files(&self, redactor: &mut Redactor) -> Files {
        let mut files = Files::default();

        let mut doctor = Vec::new();
        for (index, call) in self.recording.calls.iter().enumerate() {
            let RecordedCall { command, input, reply } = call;
            let masked = redactor.reply(command, reply);
            let saved = SavedCall::add(&mut files, &file_name(index, command), command, masked);
            doctor.push(SavedCall { input_digest: input.clone(), ..saved });
        }

        let mut attachments = Vec::new();
        for Attachment { file, call, reply } in &self.attachments {
            let command = call.to_string();
            let masked = redactor.reply(&command, reply);
            attachments.push(SavedCall::add(&mut files, file, &command, masked));
        }

        let release = self.release.masked(redactor);
        files.insert(PROFILE, release.profile.clone());

        let mut secrets = BTreeMap::new();
        for kind in SecretKind::BOTH {
            if let Some(secret) = self.secrets.get(kind) {
                secrets.insert(kind.key().to_owned(), redactor.secret(secret.reveal()));
            }
        }

        let index = Index {
            format: FORMAT,
            mqctl_version: env!("CARGO_PKG_VERSION").to_owned(),
            release,
            secrets,
            remembered: self.recording.values.clone(),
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
            input_digest: String::new(),
            file: file.to_owned(),
            exit_code: masked.code,
            stderr: masked.stderr,
            timed_out: masked.timed_out,
        }
    }

    fn restore(self, stdout: &str) -> RecordedCall {
        let stdout = helm_record::pack_all(stdout).into();
        let reply = CommandOutput {
            code: self.exit_code,
            stdout,
            stderr: self.stderr,
            timed_out: self.timed_out,
        };
        RecordedCall { command: self.command, input: self.input_digest, reply }
    }
}

/// Extracts what `doctor` needs from a bundle's files.
pub(super) fn from_files(files: &Files) -> Result<(SavedRelease, SecretStore, Recording)> {
    let mut memory = 0;
    let mut read_within_limit = |name: &str| {
        let text = files.get(name)?;
        memory += memory_needed(text);
        ensure!(
            memory <= MAX_MEMORY_MIB << 20,
            "parsing it would take more than {MAX_MEMORY_MIB} MiB of memory"
        );
        anyhow::Ok(text)
    };

    let text = read_within_limit(INDEX)?;
    let Format { format } = serde_json::from_str(text).context(INDEX)?;
    ensure!(format == FORMAT, "this version of mqctl supports format {FORMAT}, not {format}");
    let Index { mut release, secrets: masks, remembered, doctor, .. } =
        serde_json::from_str(text).context(INDEX)?;
    read_within_limit(PROFILE)?.clone_into(&mut release.profile);

    let mut secrets = SecretStore::default();
    for kind in SecretKind::BOTH {
        if let Some(mask) = masks.get(kind.key()).and_then(|mask| Secret::new(mask)) {
            secrets.insert(kind, mask);
        }
    }

    let mut calls = Vec::new();
    for call in doctor {
        let stdout = read_within_limit(&call.file)?;
        calls.push(call.restore(stdout));
    }
    Ok((release, secrets, Recording { calls, values: remembered }))
}

/// Estimates how many bytes `text` will occupy once parsed. A tiny JSON object can grow a
/// hundredfold.
fn memory_needed(text: &str) -> usize {
    let count = |byte| memchr::memchr_iter(byte, text.as_bytes()).count();
    4 * text.len()
        + 640 * count(b'{')
        + 64 * (count(b',') + count(b'[') + count(b'"') + count(b'\n'))
}
