//! The arguments of `mqctl profile`.

use clap::{Args, Subcommand};

/// Check and list profiles, or print their JSON Schema
#[derive(Debug, Args)]
pub struct ProfileArgs {
    #[command(subcommand)]
    pub command: ProfileCommand,
}

#[derive(Debug, Subcommand)]
pub enum ProfileCommand {
    Check(Check),
    List(List),
    Schema(Schema),
}

/// Check a profile and its secrets without a cluster
///
/// Reports all mistakes of the profile and its definitions file at once, with line, column and field. Exit code 65
/// means that there are mistakes, and 69 that Helm could not read the chart.
///
/// mqctl also checks the secrets file. Only its owner may have access to it, and Git must not track it.
///
/// If the profile names sources for secrets, mqctl checks that they return usable values, and never prints them. It
/// runs only commands that you have approved, or all with --allow-commands. `mqctl credentials verify` checks secrets
/// that are in the cluster.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl profile check prodmq                                     check profiles/prodmq.yaml\n  mqctl profile check --profile profiles/prodmq.yaml -o json     check another file\n  mqctl profile check prodmq --no-sources                        skip its secret sources"
)]
pub struct Check {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Do not read the secret sources: variables, files and commands
    #[arg(long)]
    pub no_sources: bool,
}

/// List all profiles that mqctl finds
///
/// mqctl searches the directory `profiles`, then `$MQCTL_PROFILES`, then mqctl/profiles in your configuration
/// directory. If two profiles have the same name, mqctl uses the first one.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl profile list                                        show a table\n  mqctl profile list -o json | jq -r '.profiles[].name'     print the names only"
)]
pub struct List {}

/// Print the JSON Schema of profiles for editors
///
/// With the schema, an editor completes fields, describes them and marks mistakes. The YAML language server (VS Code,
/// Neovim, Helix) uses it if this is the first line of the profile:
///
/// `# yaml-language-server: $schema=mqctl.schema.json`
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  mqctl profile schema > profiles/mqctl.schema.json     save it beside the profiles")]
pub struct Schema {}
