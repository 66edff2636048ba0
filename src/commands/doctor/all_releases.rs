//! `mqctl doctor -A`

use anyhow::Result;
use schemars::JsonSchema;
use serde::Serialize;

use super::page::{CodeFilter, Diagnosis, Findings};
use super::{DoctorArgs, exit_code};
use crate::context::Context;
use crate::diagnosis::doctor::collect::{DoctorInput, examine};
use crate::diagnosis::doctor::snapshot::Snapshot;
use crate::error::exit_code::ExitCode;
use crate::live::credentials;
use crate::live::discovery::{self, Workload};
use crate::live::failed_read::{self, FailedRead, Read};
use crate::text::plurals::count;
use crate::ui::document::{Envelope, Json};
use crate::ui::output;

/// The command exits with the first of these codes that applies to any release.
const WORST_FIRST: [ExitCode; 3] =
    [ExitCode::ErrorsFound, ExitCode::Unreachable, ExitCode::ChangesFound];

/// The result of `doctor -A`.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FindingsList<'a> {
    #[schemars(with = "Vec<Envelope<Findings<'_>>>")]
    releases: Vec<Json>,
    failed_reads: &'a [FailedRead],
}

/// Diagnoses every release, and keeps going if one of them can't be read.
pub(super) fn run(args: &DoctorArgs, context: &Context, filter: &CodeFilter) -> Result<ExitCode> {
    let workloads = discovery::list(context)?;
    let mut failed = Vec::new();
    if workloads.is_restricted {
        let reason = "missing permission to list statefulsets in all namespaces";
        failed.push(FailedRead::new(Read::Other("other namespaces".to_owned()), reason));
    }

    let mut codes = Vec::new();
    let mut reports = Vec::new();
    let mut with_failing_clients = 0;
    for workload in &workloads.all {
        context.set_target_flags(Some(&workload.namespace));
        let examined = examine_workload(context, workload);
        context.stop_if_interrupted()?;
        let snapshot = match examined {
            Ok(snapshot) => snapshot,
            Err(error) => {
                failed.push(FailedRead::from_error(Read::Other(workload.title()), error));
                continue;
            }
        };

        let diagnosis = Diagnosis::new(&snapshot.target, &snapshot, filter);
        codes.push(exit_code(args, &diagnosis));
        with_failing_clients += usize::from(!diagnosis.failing_clients().is_empty());
        if context.json() {
            reports.push(diagnosis.document().into());
        } else {
            super::print(context, &diagnosis);
            output::print_result("");
        }
    }

    if context.json() {
        output::print_json(FindingsList { releases: reports, failed_reads: &failed });
    } else {
        let unhealthy = codes.iter().filter(|code| **code == ExitCode::ErrorsFound).count();
        let releases = count(workloads.all.len(), "release");
        let mut page = failed_read::page(&failed);
        let mut summary = format!("{releases} in {}, {unhealthy} unhealthy", workloads.scope());
        if with_failing_clients > 0 {
            summary += &format!(", {with_failing_clients} with failing clients");
        }
        page.line(summary);
        output::print_result(page);
    }

    codes.extend(failed.iter().map(|_| ExitCode::Unreachable));
    Ok(WORST_FIRST.into_iter().find(|code| codes.contains(code)).unwrap_or(ExitCode::Success))
}

fn examine_workload(context: &Context, workload: &Workload) -> Result<Snapshot> {
    let release = discovery::describe(context, workload)?;
    context.require_tools_for(&release.target)?;
    let secrets = credentials::to_compare(context, &release)?.secrets;
    examine(context, &DoctorInput { release: &release, secrets: &secrets })
}
