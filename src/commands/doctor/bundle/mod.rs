//! `mqctl bundle NAME`: saves the evidence about a release to an archive, with secrets masked.
//!
//! A bundle records the calls that `doctor` made and their responses. `doctor --from-bundle`
//! replays them, so the findings come from the rules in the reader's version of mqctl.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use super::page::{CodeFilter, Diagnosis};
use crate::context::Context;
use crate::diagnosis::collect::{DoctorInput, examine};
use crate::diagnosis::rules::findings;
use crate::diagnosis::snapshot::Snapshot;
use crate::diagnosis::unknown::unknown;
use crate::diagnosis::verdict::Verdict;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::failed_read::{self, FailedRead};
use crate::live::{credentials, discovery};
use crate::profile::Release;
use crate::system::atomic_file::{self, Readers};
use crate::system::input_file::{self, Kind};
use crate::text::printable::one_line;
use crate::text::{mqctl, text};
use crate::ui::document::Document;
use crate::ui::output;
use archive::Files;
use evidence::BundleEvidence;
use redact::Redactor;
use saved_release::SavedRelease;

mod archive;
mod attachments;
mod evidence;
mod helm_record;
mod object_names;
mod redact;
mod saved_release;

/// The error for an unreadable bundle may quote its contents, so it's truncated to this many
/// characters.
const MAX_REASON_LEN: usize = 500;

/// Save a support bundle for a release, with secrets masked
///
/// The archive contains everything `mqctl doctor` reads and finds, plus the profile, logs, events,
/// configuration and definitions. Passwords, Erlang cookies, keys and tokens are masked. Names and
/// addresses aren't, so review the files before you share them.
///
/// The archive is readable only by you, and nothing in the cluster changes. Exits with 0 once the
/// archive is written, even if the release is unhealthy.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl bundle prodmq --file prodmq.tar.gz     save a bundle
  mqctl doctor --from-bundle prodmq.tar.gz     diagnose it on any machine")]
pub struct BundleArgs {
    /// Profile or release name
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Write to this file (default: RELEASE-bundle-TIME.tar.gz)
    #[arg(short, long, value_name = "PATH")]
    pub file: Option<PathBuf>,
}

/// A bundle that hasn't been written to disk yet.
struct NewBundle {
    files: Files,
    verdict: Verdict,
    failed_reads: Vec<FailedRead>,
    warnings: Vec<&'static str>,
}

/// The result of `bundle`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Bundle", rename_all = "camelCase")]
pub(crate) struct BundleDocument<'a> {
    target: &'a Target,
    file: &'a str,
    /// False in a dry run.
    written: bool,
    /// The files inside the bundle.
    files: Vec<&'a str>,
    verdict: Verdict,
    failed_reads: &'a [FailedRead],
    warnings: &'a [&'static str],
}

impl Document for BundleDocument<'_> {}

pub(crate) fn run(args: &BundleArgs, context: &Context) -> Result<ExitCode> {
    let release = discovery::load(context, args.name.as_deref())?;
    let time = context.now().strftime("%Y-%m-%dT%H-%M-%SZ");
    let dir = format!("{}-bundle-{time}", release.name());
    let file = args.file.clone().unwrap_or_else(|| PathBuf::from(format!("{dir}.tar.gz")));
    require_replaceable(&file)?;
    atomic_file::require_writable(&file)?;
    context.require_tools_for(&release.target)?;

    let secrets = credentials::to_compare(context, &release)?.secrets;
    let bundle = create(context, &DoctorInput { release: &release, secrets: &secrets })
        .map_err(|error| unknown(context, &release.target, error))?;

    if !context.globals.dry_run {
        let archive = bundle.files.pack(&dir, context.now())?;
        atomic_file::write_bytes(&file, &archive, Readers::OwnerOnly)?;
    }
    report(context, &release.target, &bundle, &file.display().to_string());
    Ok(ExitCode::Success)
}

/// Only an empty file or an earlier bundle may be overwritten, so a mistyped path can't clobber the
/// secrets file.
fn require_replaceable(file: &Path) -> Result<(), Failure> {
    let is_other =
        file.metadata().is_ok_and(|old| !old.is_file() || (old.len() > 0 && !is_bundle(file)));
    if !is_other && file != Path::new("-") {
        return Ok(());
    }

    let message =
        format!("`--file`: `{}` is neither a new file nor an earlier bundle", file.display());
    Err(Failure::before_changes(ErrorKind::Usage, message)
        .hint("choose a new file name, such as --file bundle.tar.gz"))
}

fn is_bundle(file: &Path) -> bool {
    read(file).is_ok_and(|files| files.get(evidence::INDEX).is_ok())
}

/// Collects and masks the evidence, then diagnoses it the way the recipient will. This switches to
/// replay mode, so no child process can be started afterward.
///
/// # Errors
/// Fails if `examine` does.
fn create(context: &Context, input: &DoctorInput<'_>) -> Result<NewBundle> {
    let (original, recording) = context.tools.record(|| examine(context, input));
    let original = original?;
    let attachments = attachments::fetch(context, &original)?;
    let release = SavedRelease::new(context, input.release)?;
    let evidence = BundleEvidence { release, secrets: input.secrets, recording, attachments };

    // The first pass only discovers secrets, so the second can mask them everywhere, even in files
    // that precede the one they were found in.
    let mut redactor = Redactor::new(evidence.public_names(), input.secrets);
    evidence.to_files(&mut redactor);
    redactor.end_search();
    let mut files = evidence.to_files(&mut redactor);

    let (release, masked) =
        replay(context, &files).context("could not create a readable bundle")?;
    let diagnosis = Diagnosis::new(&release.target, &masked, &CodeFilter::default());
    files.insert("findings.txt", format!("{}\n", diagnosis.page()));

    let mut warnings = Vec::from_iter(attachments::warning(&evidence.attachments));
    if !has_same_findings(&original, &masked) {
        warnings.push(
            "masking removed some evidence, so the bundle's findings differ from what `mqctl \
             doctor` reports",
        );
    }

    let mut failed_reads = masked.failed_reads.clone();
    for attachment in &evidence.attachments {
        failed_reads.extend(attachment.failed_read(&mut redactor));
    }
    Ok(NewBundle { files, verdict: diagnosis.verdict(), failed_reads, warnings })
}

/// Ignores titles and evidence, which may quote masked text.
fn has_same_findings(original: &Snapshot, masked: &Snapshot) -> bool {
    let outline = |snapshot: &Snapshot| {
        findings(snapshot)
            .into_iter()
            .map(|(_, finding)| (finding.code, finding.severity, finding.fix))
    };
    outline(original).eq(outline(masked))
        && original.failed_reads.len() == masked.failed_reads.len()
}

fn report(context: &Context, target: &Target, bundle: &NewBundle, file: &str) {
    if !bundle.failed_reads.is_empty() {
        output::print_status(failed_read::page(&bundle.failed_reads));
    }
    for warning in &bundle.warnings {
        output::print_warning(*warning);
    }

    let files = bundle.files.names();
    let is_written = !context.globals.dry_run;
    if context.json() {
        output::print_json(BundleDocument {
            target,
            file,
            written: is_written,
            files,
            verdict: bundle.verdict,
            failed_reads: &bundle.failed_reads,
            warnings: &bundle.warnings,
        });
        return;
    }

    let saved = if is_written { "Saved" } else { "Would save" };
    let summary = format!("{saved} {file} ({} files). Verdict: ", files.len());
    output::print_result(text![summary, bundle.verdict.text()]);
    if is_written {
        // The bundle already identifies its cluster, so the command needs no target flags.
        output::print_next_command(mqctl!["doctor", "--from-bundle", file].offline());
    }
}

/// Examines the release in a bundle. Bundles are untrusted, so this never starts a process or opens
/// a file that the bundle refers to.
///
/// # Errors
/// The file is unreadable, too large, damaged or not a bundle.
pub(super) fn examine_file(context: &Context, file: &Path) -> Result<(Release, Snapshot)> {
    input_file::keep_reading();

    read(file).and_then(|files| replay(context, &files)).map_err(|error| {
        let reason: String = one_line(&format!("{error:#}")).chars().take(MAX_REASON_LEN).collect();
        let message = format!("cannot read bundle `{}`: {reason}", file.display());
        let hint = format!("pass a complete archive created by `{}`", mqctl!["bundle"]);
        Failure::new(ErrorKind::InvalidProfile, message).hint(hint).into()
    })
}

fn read(file: &Path) -> Result<Files> {
    Files::unpack(&input_file::read(file, Kind::Bundle)?)
}

fn replay(context: &Context, files: &Files) -> Result<(Release, Snapshot)> {
    let (saved, secrets, recording) = evidence::from_files(files)?;
    for call in &recording.calls {
        object_names::check_reply(&call.reply)?;
    }

    context.tools.replay(recording);
    let release = saved.restore()?;
    let snapshot = examine(context, &DoctorInput { release: &release, secrets: &secrets })?;
    Ok((release, snapshot))
}
