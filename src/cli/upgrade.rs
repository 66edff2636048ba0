//! `mqctl upgrade NAME`

use clap::Args;

/// Apply a changed profile to a running release
///
/// Changes values, size or the RabbitMQ version. If pods restart, mqctl first saves the definitions (users, queues and
/// policies, but no messages). Kubernetes then restarts the brokers one by one, and mqctl checks the cluster with a
/// login.
///
/// Before any change, mqctl asks Helm, the API server and all brokers whether the upgrade can succeed. It refuses
/// downgrades, and changes of immutable fields without --recreate-statefulset. If RabbitMQ needs intermediate versions
/// or feature flags, one plan contains them all. If pods must restart, all brokers have to run without an
/// alarm. Exit code 78 means that the upgrade was refused.
///
/// The same command resumes an interrupted upgrade. Unlike `mqctl install`, it never creates a release. `mqctl install`
/// also applies changes, but saves no definitions and cannot change the minor version of RabbitMQ.
#[expect(clippy::struct_excessive_bools, reason = "flags are bools")]
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  mqctl upgrade prodmq               show the plan and ask\n  mqctl upgrade prodmq --dry-run     show the plan only\n  mqctl upgrade prodmq --to 4.3      take all version steps to RabbitMQ 4.3"
)]
pub struct Upgrade {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Upgrade to this version of RabbitMQ, and write it to the profile
    ///
    /// VERSION is a series (4.3), a version (4.3.6) or an image tag. The plan contains the intermediate versions and
    /// enables the feature flags that they need. This cannot be undone.
    #[arg(long, value_name = "VERSION")]
    pub to: Option<String>,
    /// Enable all stable feature flags; cannot be undone
    ///
    /// mqctl enables them before each version step and at the end. At a terminal, the plan enables those that a version
    /// step needs without this flag, unless you pass --yes.
    #[arg(long)]
    pub enable_feature_flags: bool,
    /// Image tag of an intermediate version; can be repeated
    #[arg(long, value_name = "TAG")]
    pub via: Vec<String>,
    /// Recreate the StatefulSet to change immutable fields; pods keep running
    ///
    /// This can change the pod management policy and enlarge the volumes, if their StorageClass allows it. At a
    /// terminal, the plan contains this step without the flag, unless you pass --yes.
    #[arg(long)]
    pub recreate_statefulset: bool,
    /// Adopt existing objects that Helm does not manage yet
    ///
    /// The chart replaces their content. At a terminal, the plan contains this step without the flag, unless you pass
    /// --yes.
    #[arg(long)]
    pub adopt_objects: bool,
    /// Repair the Helm release record if it uses a removed Kubernetes API
    ///
    /// mqctl keeps a copy of the record. At a terminal, the plan contains this step without the flag, unless you pass
    /// --yes.
    #[arg(long)]
    pub repair_record: bool,
    /// Delete definitions that the profile's `definitions` file lacks
    ///
    /// See `mqctl definitions sync --help` for what is never deleted.
    #[arg(long)]
    pub prune: bool,
}
