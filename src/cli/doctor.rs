//! `mqctl doctor`

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use crate::error::code::ErrorCode;

/// Diagnose a release and show the most likely cause first
///
/// Checks Helm, Kubernetes, the logs and every broker, and changes nothing. Problems that follow from another one are
/// listed below their cause. Each finding has its evidence, a fix, and what the fix can lose.
///
/// Exit code 0 means healthy, 4 unhealthy, and 69 unknown because not everything could be read. A release is unhealthy
/// if it has errors or if a broker does not run yet.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl doctor prodmq                                     diagnose once\n  mqctl doctor prodmq --wait --timeout 5m                 repeat until the release is healthy\n  mqctl doctor prodmq --only COOKIE --only SPLIT          check two codes only\n  mqctl doctor prodmq --fail-on warning                   fail on warnings too\n  mqctl doctor prodmq -o json | jq '.findings[].code'     print the codes only"
)]
pub struct Doctor {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Repeat until the release is healthy or --timeout expires
    #[arg(long)]
    pub wait: bool,
    /// Diagnose the evidence in this archive of `mqctl bundle`
    ///
    /// Needs no cluster and no profile. mqctl runs no command and writes no file.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["name", "wait"])]
    pub from_bundle: Option<PathBuf>,
    /// Check only this code (repeatable; default: all codes)
    #[arg(long, value_name = "CODE", ignore_case = true, hide_possible_values = true)]
    pub only: Vec<ErrorCode>,
    /// Ignore this code (repeatable; default: none)
    #[arg(long, value_name = "CODE", ignore_case = true, hide_possible_values = true)]
    pub suppress: Vec<ErrorCode>,
    /// Exit with 4 if a finding has at least this severity
    #[arg(long, value_enum, value_name = "SEVERITY", default_value_t = FailOn::Error)]
    pub fail_on: FailOn,
    /// Exit with 2 if there are warnings but no errors
    #[arg(long)]
    pub detailed_exitcode: bool,
}

/// The lowest severity that makes a release unhealthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FailOn {
    Error,
    #[value(alias = "warn")]
    Warning,
}
