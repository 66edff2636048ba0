//! `mqctl bundle NAME`: saves the evidence about a release in an archive without secrets.
//!
//! A bundle stores the doctor's calls with their answers, not its findings. `doctor --from-bundle`
//! replays these calls, so that the rules of the reader's version apply.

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

/// The number of characters to which the reason for an unreadable bundle is cut. It may quote the
/// bundle.
const LONGEST_REASON: usize = 500;

/// Save all evidence about a release in one archive, without secrets
///
/// The archive contains what `mqctl doctor` reads and finds, the profile, and the logs, events,
/// configuration and definitions. mqctl masks passwords, Erlang cookies, keys and tokens. Names and
/// addresses stay, so look through the files before you publish them. Only you can read the
/// archive. Nothing in the cluster changes.
///
/// The exit code is 0 if the archive was written, even if the release is unhealthy.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl bundle prodmq --file prodmq.tar.gz     save the evidence
  mqctl doctor --from-bundle prodmq.tar.gz     diagnose it on any computer")]
pub struct BundleArgs {
    /// Name of a profile, or of a release in the cluster
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Write this file (default: RELEASE-bundle-TIME.tar.gz)
    #[arg(short, long, value_name = "PATH")]
    pub file: Option<PathBuf>,
}

/// A bundle that is not written yet.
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
    let folder = format!("{}-bundle-{time}", release.name());
    let file = args.file.clone().unwrap_or_else(|| PathBuf::from(format!("{folder}.tar.gz")));
    require_replaceable(&file)?;
    atomic_file::require_writable(&file)?;
    context.require_tools_for(&release.target)?;

    let secrets = credentials::to_compare(context, &release)?.secrets;
    let bundle = create(context, &DoctorInput { release: &release, secrets: &secrets })
        .map_err(|error| unknown(context, &release.target, error))?;

    if !context.globals.dry_run {
        let archive = bundle.files.pack(&folder, context.now())?;
        atomic_file::write_bytes(&file, &archive, Readers::OwnerOnly)?;
    }
    report(context, &release.target, &bundle, &file.display().to_string());
    Ok(ExitCode::Success)
}

/// Allows a new file, an empty file and an earlier bundle. A mistyped path must not replace the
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
        .hint("name a new file, such as --file bundle.tar.gz"))
}

fn is_bundle(file: &Path) -> bool {
    read(file).is_ok_and(|files| files.get(evidence::INDEX).is_ok())
}

/// Reads and masks the evidence, and diagnoses the result as a later reader does. No child process
/// can be started afterwards.
///
/// # Errors
/// The errors of `examine`.
fn create(context: &Context, input: &DoctorInput<'_>) -> Result<NewBundle> {
    let (original, recording) = context.tools.record(|| examine(context, input));
    let original = original?;
    let attachments = attachments::fetch(context, &original)?;
    let release = SavedRelease::new(context, input.release)?;
    let evidence = BundleEvidence { release, secrets: input.secrets, recording, attachments };

    // The first pass finds the secrets. The second one can then also mask them in the files before
    // their own.
    let mut redactor = Redactor::new(evidence.public_names(), input.secrets);
    evidence.to_files(&mut redactor);
    redactor.end_search();
    let mut files = evidence.to_files(&mut redactor);

    let (release, masked) = replay(context, &files).context("cannot make a readable bundle")?;
    let diagnosis = Diagnosis::new(&release.target, &masked, &CodeFilter::default());
    files.insert("findings.txt", format!("{}\n", diagnosis.page()));

    let mut warnings = Vec::from_iter(attachments::warning(&evidence.attachments));
    if !has_same_findings(&original, &masked) {
        warnings.push(
            "masking has removed evidence, so the findings in the bundle differ from those of \
             `mqctl doctor`",
        );
    }

    let mut failed_reads = masked.failed_reads.clone();
    for attachment in &evidence.attachments {
        failed_reads.extend(attachment.failed_read(&mut redactor));
    }
    Ok(NewBundle { files, verdict: diagnosis.verdict(), failed_reads, warnings })
}

/// Titles and evidence are not compared, because they may quote a masked text.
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

    let saved = if is_written { "saved" } else { "would save" };
    let summary = format!("{saved} {file}: {} files; the verdict of the doctor is ", files.len());
    output::print_result(text![summary, bundle.verdict.text()]);
    if is_written {
        // The bundle names its cluster itself.
        output::print_next_command(mqctl!["doctor", "--from-bundle", file].offline());
    }
}

/// Examines the release in a bundle, which may come from anywhere. Starts no process, and opens no
/// file that the bundle names.
///
/// # Errors
/// The file cannot be read, is too large, is damaged or is not a bundle.
pub(super) fn examine_file(context: &Context, file: &Path) -> Result<(Release, Snapshot)> {
    input_file::keep_reading();

    read(file).and_then(|files| replay(context, &files)).map_err(|error| {
        let reason: String = one_line(&format!("{error:#}")).chars().take(LONGEST_REASON).collect();
        let message = format!("cannot read bundle `{}`: {reason}", file.display());
        let hint = format!("name a complete archive that `{}` has written", mqctl!["bundle"]);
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
