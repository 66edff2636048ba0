//! The arguments of `mqctl export`.

use clap::{Args, ValueEnum};
use serde::Serialize;

/// Print a release for Flux, Argo CD, Helmfile, Helm or kubectl
///
/// The export has the same values as `mqctl install`. It names Secrets and contains no password, cookie or key. Notes
/// on standard error list what mqctl does outside the chart, and how to get it.
///
/// mqctl reads the cluster, so that the export keeps the immutable settings of an existing release. It changes nothing.
/// For a backup of users, queues and policies, see `mqctl definitions export`.
///
/// Exit code 65 means that the chart needs secrets as values, or generates new ones at each rendering.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl export manifests prodmq > prodmq.yaml     for kubectl apply\n  mqctl export values prodmq > values.yaml        for helm upgrade --install\n  mqctl export flux prodmq --helm-repository oci://registry.example/charts"
)]
pub struct ExportRelease {
    /// What to print
    #[arg(value_enum)]
    pub format: ExportFormat,
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Take the chart from this repository, oci://… or https://…
    ///
    /// The default is the repository in `chart.ref`. `mqctl chart export` writes the built-in chart, so that you can
    /// publish it.
    #[arg(long, value_name = "URL", conflicts_with_all = ["git_repository", "chart_path"])]
    pub helm_repository: Option<String>,
    /// Take the chart from this Git repository (flux, argo)
    #[arg(long, value_name = "URL", requires = "chart_path")]
    pub git_repository: Option<String>,
    /// Use this branch of the Git repository
    #[arg(
        long,
        value_name = "BRANCH",
        default_value = "main",
        requires = "git_repository",
        conflicts_with = "helm_repository"
    )]
    pub git_branch: String,
    /// Name the chart's folder, in Git or relative to the helmfile
    #[arg(long, value_name = "PATH")]
    pub chart_path: Option<String>,
    /// Do not read the cluster; assume a new installation
    #[arg(long)]
    pub offline: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ExportFormat {
    /// A Helm release for Flux, with its source
    Flux,
    /// An Application for Argo CD
    Argo,
    /// A helmfile.yaml
    Helmfile,
    /// A values file for Helm
    Values,
    /// The rendered objects, for kubectl
    Manifests,
}
