//! `mqctl init`: arguments and help.

use clap::Args;

/// Create a profile, interactively or from flags
///
/// Writes the profile, a secrets file with a generated Erlang cookie and password, and a .gitignore rule for the
/// secrets file. Creates the namespace if it does not exist. At a terminal, mqctl asks for the settings that no flag
/// sets. With --yes or without a terminal, it uses the defaults. The default namespace is rabbitmq.
///
/// mqctl shows the difference before it replaces an existing profile. With --yes or without a terminal, it exits with
/// 64 unless you pass --force. Existing secrets are kept.
///
/// --from-release creates the profile from a release that was installed without mqctl. The chart, values, size and user
/// are those of the release. The running brokers confirm the credentials, which mqctl saves in the secrets file and in
/// a Secret. If a secrets file with other credentials exists, mqctl keeps a copy of it. Other secrets in the values
/// move to the secrets file and to a second Secret. mqctl lists how the objects of the profile differ from those of the
/// release. A difference without a reason needs --confirm RELEASE. No pod restarts.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl init prodmq                                                     ask for the settings\n  mqctl init prodmq --dry-run                                           show the plan only\n  mqctl init prodmq --namespace shop --size 20Gi --yes                  do not ask\n  mqctl init prodmq --from-release rabbit --chart ./charts/rabbitmq     import a release"
)]
pub struct Init {
    /// Profile name (writes profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Set the number of brokers, 1 to 9 and preferably odd (default: 3)
    #[arg(long, value_name = "COUNT", help_heading = "Profile")]
    pub replicas: Option<u32>,
    /// Use this StorageClass (default: the default of the cluster)
    #[arg(long, value_name = "CLASS", help_heading = "Profile")]
    pub storage_class: Option<String>,
    /// Set the size of each volume, such as 20Gi (default: 8Gi)
    #[arg(long, value_name = "SIZE", help_heading = "Profile")]
    pub size: Option<String>,
    /// Use this image, without its tag (default: rabbitmq)
    ///
    /// It must have the same layout as the official image.
    #[arg(long, value_name = "IMAGE", help_heading = "Profile")]
    pub image_repository: Option<String>,
    /// Use this image tag (default: 4.3.6-management)
    #[arg(long, value_name = "TAG", help_heading = "Profile")]
    pub image_tag: Option<String>,
    /// Set the name of the first RabbitMQ user (default: user)
    #[arg(long, value_name = "USER", help_heading = "Profile")]
    pub username: Option<String>,
    /// Restrict the profile to this kube context (default: any)
    #[arg(long, value_name = "CONTEXT", help_heading = "Profile")]
    pub kube_context: Option<String>,
    /// Create the profile from this release, installed without mqctl
    #[arg(
        long,
        value_name = "RELEASE",
        help_heading = "Release",
        conflicts_with_all = ["replicas", "storage_class", "size", "image_repository", "image_tag", "files_only"]
    )]
    pub from_release: Option<String>,
    /// Use this chart, such as operator (default: builtin)
    ///
    /// With --from-release, name the chart that installed the release, in the same version: a directory, .tgz or
    /// REPO/CHART. Without a terminal, --from-release needs it.
    #[arg(long, value_name = "CHART", help_heading = "Release")]
    pub chart: Option<String>,
    /// Write the files but do not create the namespace
    #[arg(long)]
    pub files_only: bool,
    /// Replace an existing profile that differs
    #[arg(long)]
    pub force: bool,
}
