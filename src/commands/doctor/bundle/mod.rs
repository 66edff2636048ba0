//! `mqctl doctor NAME --bundle`: saves the evidence to an archive, with secrets masked.
//!
//! A bundle contains `doctor`'s report, the calls behind it and their responses.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::Result;
use flate2::read::GzDecoder;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::DoctorArgs;
use super::page::{CodeFilter, Diagnosis};
use crate::context::Context;
use crate::diagnosis::doctor::collect::{DoctorInput, examine};
use crate::diagnosis::doctor::snapshot::last_change::{LastChange, ManualEdits};
use crate::diagnosis::health::unknown::unknown;
use crate::diagnosis::health::verdict::HealthVerdict;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::failed_read::{self, FailedRead};
use crate::live::{credentials, discovery};
use crate::profile::Layers;
use crate::rabbitmq::log::mask::MASK;
use crate::system::atomic_file::{self, Readers};
use crate::system::{git_ignore, input_file};
use crate::text::text;
use crate::ui::output;
use archive::Files;
use evidence::BundleEvidence;
use redact::BundleRedactor;

mod archive;
mod attachments;
mod evidence;
mod helm_record;
mod redact;

/// A bundle that hasn't been written to disk yet.
struct NewBundle {
    files: Files,
    verdict: HealthVerdict,
    failed_reads: Vec<FailedRead>,
    warnings: Vec<&'static str>,
}

/// The result of `doctor --bundle`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Bundle", rename_all = "camelCase")]
pub(crate) struct BundleDocument<'a> {
    target: &'a Target,
    file: &'a str,
    /// False in a dry run.
    written: bool,
    /// The files inside the bundle.
    files: Vec<&'a str>,
    verdict: HealthVerdict,
    failed_reads: &'a [FailedRead],
    warnings: &'a [&'static str],
}

pub(super) fn run(args: &DoctorArgs, context: &Context) -> Result<ExitCode> {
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
        git_ignore::keep_out(&context.tools.local, &file)?;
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
    let Ok(start) = input_file::read_start(file, 4096) else { return false };

    // A tar archive begins with the name of its first entry.
    let mut name = [0; 100];
    GzDecoder::new(start.as_slice()).read_exact(&mut name).is_ok()
        && String::from_utf8_lossy(&name).contains(&format!("/{}\0", evidence::INDEX))
}

/// Diagnoses the release, and masks the report and its evidence.
///
/// # Errors
/// Fails if `examine` does.
fn create(context: &Context, input: &DoctorInput<'_>) -> Result<NewBundle> {
    let (snapshot, calls) = context.tools.local.record(|| examine(context, input));
    let mut snapshot = snapshot?;
    let attachments = attachments::fetch(context, &snapshot)?;
    let profile = match input.release.profile.discovered {
        Some(_) => Value::Null,
        None => Layers::of(&input.release.profile.path)?.merged().into(),
    };
    let evidence = BundleEvidence { time: snapshot.now, profile, calls, attachments };

    // The first pass only discovers secrets, so the second can mask them everywhere, even in files
    // that precede the one they were found in.
    let mut redactor = BundleRedactor::new(evidence.public_names(), input.secrets);
    evidence.to_files(&mut redactor);
    redactor.end_search();
    let mut files = evidence.to_files(&mut redactor);

    snapshot.redact(|text| redactor.text(text));
    // A bundle hides more than `doctor` does, such as the values of unfamiliar variables.
    let edited = snapshot.manual_edits.iter_mut().flat_map(ManualEdits::values_mut);
    for value in snapshot.last_change.iter_mut().flat_map(LastChange::values_mut).chain(edited) {
        if !files.mention(value) {
            MASK.clone_into(value);
        }
    }

    let everything = CodeFilter { is_verbose: true, ..CodeFilter::default() };
    let diagnosis = Diagnosis::new(&input.release.target, &snapshot, &everything);
    files.insert("findings.txt", redactor.report(&diagnosis.page().to_string()));

    let warnings = Vec::from_iter(attachments::warning(&evidence.attachments));
    let mut failed_reads = snapshot.failed_reads.clone();
    for attachment in &evidence.attachments {
        failed_reads.extend(attachment.failed_read(&mut redactor));
    }
    Ok(NewBundle { files, verdict: diagnosis.verdict(), failed_reads, warnings })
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
}
