//! The arguments of `mqctl check`.

use clap::Args;

/// Check tools, permissions, storage and admission rules
///
/// Run this command before a first installation. It changes nothing: the API server checks the objects of the chart in
/// a dry run. Without a profile, mqctl checks the default settings. It does not check free capacity or image pulls.
///
/// Exit code 0 means passed, 1 failed, and 69 unknown because not everything could be checked.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl check -n shop     check the namespace `shop`\n  mqctl check prodmq      check the settings of a profile"
)]
pub struct CheckArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
}
