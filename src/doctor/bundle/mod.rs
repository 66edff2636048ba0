//! A bundle is an archive with the evidence about a release. It contains the answers to the doctor's calls, without
//! their secrets. To diagnose a bundle, the doctor runs as usual and gets these answers, so a new read of the doctor
//! needs no code here.

use std::path::Path;

use anyhow::{Context as _, Result};

use crate::context::Context;
use crate::doctor::collect::{DoctorInput, examine};
use crate::doctor::page::{CodeFilter, Page};
use crate::doctor::rules::findings;
use crate::doctor::snapshot::Snapshot;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::profile::Release;
use crate::terminal::printable::{one_line, printable};
use crate::tools::input_file::{self, Kind};
use crate::tools::verdict::{FailedRead, Verdict};
use archive::Files;
use evidence::Evidence;
use redact::Redactor;
use saved_release::SavedRelease;

mod archive;
mod attachments;
mod evidence;
mod helm_record;
mod object_names;
mod redact;
mod saved_release;

/// A bundle that is not written yet.
pub(crate) struct NewBundle {
    pub(crate) files: Files,
    pub(crate) verdict: Verdict,
    pub(crate) failed_reads: Vec<FailedRead>,
    pub(crate) warnings: Vec<&'static str>,
}

/// Reads and masks the evidence, and diagnoses the result as a later reader does. No child process can be started
/// afterwards.
///
/// # Errors
/// The errors of `examine`.
pub(crate) fn create(context: &Context, input: &DoctorInput<'_>) -> Result<NewBundle> {
    let (original, recording) = context.tools.record(|| examine(context, input));
    let original = original?;
    let attachments = attachments::fetch(context, &original)?;
    let release = SavedRelease::new(context, input.release)?;
    let evidence = Evidence { release, secrets: input.secrets, recording, attachments };
    let mut redactor = Redactor::new(evidence.public_names(), input.secrets);
    // The first pass finds the secrets. The second one can then also mask them in the files before their own.
    evidence.to_files(&mut redactor);
    redactor.end_search();
    let mut files = evidence.to_files(&mut redactor);
    let (release, masked) = replay(context, &files).context("cannot make a readable bundle")?;
    let page = Page::new(&release.target, &masked, &CodeFilter::default());
    files.insert("findings.txt", format!("{}\n", printable(&page.to_text())));
    let mut warnings = Vec::from_iter(attachments::warning(&evidence.attachments));
    if !has_same_findings(&original, &masked) {
        warnings
            .push("masking has removed evidence, so the findings in the bundle differ from those of `mqctl doctor`");
    }
    let unread = evidence.attachments.iter().filter_map(|attachment| attachment.failed_read(&mut redactor));
    let failed_reads = masked.failed_reads.iter().cloned().chain(unread).collect();
    Ok(NewBundle { files, verdict: page.verdict(), failed_reads, warnings })
}

fn has_same_findings(original: &Snapshot, masked: &Snapshot) -> bool {
    let summary = |snapshot: &Snapshot| {
        let findings = findings(snapshot).into_iter().map(|(_, found)| (found.code, found.severity, found.fix));
        (findings.collect::<Vec<_>>(), snapshot.failed_reads.len())
    };
    summary(original) == summary(masked)
}

/// Examines the release in a bundle, which may come from anywhere. Starts no process, and opens no file that the bundle
/// names.
///
/// # Errors
/// The file cannot be read, is too large, is damaged or is not a bundle.
pub(crate) fn examine_file(context: &Context, file: &Path) -> Result<(Release, Snapshot)> {
    input_file::keep_reading();
    read(file).and_then(|files| replay(context, &files)).map_err(|error| {
        let reason: String = one_line(&format!("{error:#}")).chars().take(500).collect();
        let text = format!("cannot read bundle `{}`: {reason}", file.display());
        Failure::new(ExitCode::InvalidProfile, text)
            .hint("name a complete archive that `mqctl bundle` has written")
            .into()
    })
}

pub(crate) fn is_bundle(file: &Path) -> bool {
    read(file).is_ok_and(|files| files.get(evidence::INDEX).is_ok())
}

fn read(file: &Path) -> Result<Files> {
    Files::unpack(&input_file::read(file, Kind::Bundle)?)
}

fn replay(context: &Context, files: &Files) -> Result<(Release, Snapshot)> {
    let (saved, secrets, recording) = evidence::from_files(files)?;
    recording.calls.iter().try_for_each(|call| object_names::check_reply(&call.reply))?;
    context.tools.replay(recording);
    let release = saved.restore()?;
    let snapshot = examine(context, &DoctorInput { release: &release, secrets: &secrets })?;
    Ok((release, snapshot))
}
