//! Refuses a restore that cannot work. `rendered` is the output of `helm template` for the profile.

use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use semver::Version;

use crate::chart::ChartRef;
use crate::context::Context;
use crate::engine::{Plan, Step, Verb};
use crate::error::{ErrorKind, Failure};
use crate::live::rendered::RenderedRelease;
use crate::live::state::ClusterState;
use crate::live::state::backup::BackupId;
use crate::live::state::lineage::{self, RECENT_FOR};
use crate::operations::backup::archive::verify_checksums;
use crate::operations::backup::repository::Backup;
use crate::profile::Release;
use crate::rabbitmq::backup::BrokerCopy;
use crate::rabbitmq::versions::Series;
use crate::system::timestamp::Timestamp;
use crate::system::yaml;
use crate::text::plurals::{count, named};
use crate::text::printable::one_line;
use crate::text::{Text, mqctl};
use crate::ui::output::format_bytes;
use crate::ui::prompt;

fn refusal(message: &str) -> Failure {
    Failure::before_changes(ErrorKind::Mismatch, one_line(message))
}

fn needs_setting(message: &str, setting: String) -> Result<(), Failure> {
    Err(refusal(message).hint(Text::setting(setting).comment("in the profile")))
}

pub(crate) fn require_compatible(
    release: &Release,
    backup: &Backup,
    rendered: &RenderedRelease,
) -> Result<(), Failure> {
    let profile = &release.profile;
    let manifest = &backup.manifest;

    require_same_pods(release, backup)?;
    require_same_names(release, backup, rendered)?;
    require_version(release, &manifest.newest().version)?;

    let needed = manifest.copies.iter().map(BrokerCopy::needed_bytes).max().unwrap_or_default();
    if profile.storage.size.bytes() < needed {
        let size = &profile.storage.size;
        let message =
            format!("`storage.size`: {size} is too small; a broker needs {}", format_bytes(needed));
        return needs_setting(
            &message,
            format!("storage: {{size: {}Gi}}", needed.div_ceil(1 << 30)),
        );
    }

    if profile.credentials.username != manifest.username {
        let message = format!("the backup has a different administrator, `{}`", manifest.username);
        let username = yaml::scalar(&manifest.username);
        return needs_setting(&message, format!("credentials: {{username: {username}}}"));
    }

    // The chart was rendered without knowing the backup's store, which the install goes by.
    let becomes_parallel = profile.keeps_existing_policy() && profile.is_parallel_safe(true);
    let needs_peers = manifest.newest().khepri && manifest.size() > 1;
    if rendered.starts_in_order() && !becomes_parallel && needs_peers {
        let message = "the pods would start one at a time, but Khepri needs a majority to boot";
        return needs_setting(message, profile.parallel_setting());
    }
    Ok(())
}

/// A restore runs commands in the pods that the backup names, so even a resumed one checks them.
pub(crate) fn require_same_pods(release: &Release, backup: &Backup) -> Result<(), Failure> {
    let (pods, manifest) = (&release.names.pods, &backup.manifest);

    let brokers = manifest.size();
    if pods.len() != brokers {
        let message = format!(
            "the backup has {}, but the profile has {}",
            count(brokers, "broker"),
            pods.len()
        );
        return needs_setting(&message, format!("replicas: {brokers}"));
    }

    let copied = pods.iter().filter(|pod| !manifest.given_up.contains(pod));
    if copied.eq(&manifest.pods()) { Ok(()) } else { Err(other_chart(backup)) }
}

fn other_chart(backup: &Backup) -> Failure {
    let node = &backup.manifest.newest().node;
    let message =
        format!("the data belongs to `{node}`, but this chart uses different names or paths");
    refusal(&message).hint("use the same `chart` and `values` as the original release")
}

/// Staging, or a rehearsal in another cluster, may write to the same repository.
pub(crate) fn require_own(
    release: &Release,
    state: &ClusterState,
    backup: &Backup,
    flags: &[&str],
) -> Result<(), Failure> {
    let entry = &backup.entry;
    if !state.has_existing_data() || entry.is_from(&release.target, state) {
        return Ok(());
    }

    let message = format!(
        "the newest backup comes from another installation, in namespace `{}`",
        entry.namespace
    );
    let restore = mqctl!["backup", "restore", release.profile.name, entry.id].args(flags);
    Err(refusal(&message).hint(restore.comment("to restore it anyway")))
}

/// After data loss, the newest backup is missing exactly what the user probably wants back.
pub(crate) fn require_no_recent_loss(
    context: &Context,
    release: &Release,
    newest: &Backup,
    flags: &[&str],
) -> Result<()> {
    let Backup { repository, entry, manifest } = newest;
    let mut losses = manifest.lineage.losses.clone();
    if !losses.is_empty() {
        // The backup from before a loss may be in another repository, or may have been deleted
        // manually.
        let entries = repository.entries(release.name())?;
        losses.retain(|loss| entries.iter().any(|it| it.id == loss.backup.id && it.is_complete()));
    }

    let now = Timestamp(context.now().as_second());
    let Some(loss) = lineage::best_to_restore(&losses, RECENT_FOR, now) else { return Ok(()) };

    let restore = |id: &BackupId, moment: &str, messages: u64| {
        let command = mqctl!["backup", "restore", release.profile.name, id].args(flags);
        command.comment(format!("{moment} the loss, {}", count(messages, "message")))
    };
    let message =
        format!("the newest backup was made after {}, so specify which one to restore", loss.cause);
    Err(refusal(&message)
        .hint(restore(&loss.backup.id, "before", loss.backup.messages))
        .hint(restore(&entry.id, "after", manifest.messages()))
        .into())
}

/// RabbitMQ can't rename a broker. Under a different name, it ignores the data and starts empty.
fn require_same_names(
    release: &Release,
    backup: &Backup,
    rendered: &RenderedRelease,
) -> Result<(), Failure> {
    let Release { profile, target, names } = release;
    let node = &backup.manifest.newest().node;
    // `rabbit@POD.SERVICE.NAMESPACE.svc.DOMAIN`, which may end after any of the first three parts.
    let parts: Vec<&str> = node.splitn(5, '.').collect();
    let is_builtin = profile.chart == ChartRef::Builtin && !profile.uses_operator();

    // The rest of the volume is the broker's home directory, where Erlang looks for code to run.
    let is_in_data_dir = |copy: &BrokerCopy| Path::new(&copy.dir).starts_with(&names.data_dir);
    let has_same_chart = names.volume == backup.manifest.mount
        && backup.manifest.copies.iter().all(is_in_data_dir)
        && parts.get(1).is_none_or(|service| *service == names.headless_service())
        && (is_builtin || backup.manifest.claim_annotations.is_empty() || profile.uses_operator());
    if !has_same_chart {
        return Err(other_chart(backup));
    }

    let needed = if parts.len() > 2 { "full" } else { "portable" };
    if is_builtin
        && profile.values.get("nodeNames").is_some_and(|given| given != needed && given != "")
    {
        return needs_setting(
            &format!("the data belongs to `{node}`"),
            format!("values: {{nodeNames: {needed}}}"),
        );
    }
    if let Some(namespace) = parts.get(2).filter(|namespace| **namespace != target.namespace) {
        let message =
            format!("the data belongs to `{node}`, so it can only run in namespace `{namespace}`");
        return Err(refusal(&message)
            .hint(format!("pass -n {namespace}, in this or any other Kubernetes cluster")));
    }

    // Charts put the domain in a variable, a script or a configuration file.
    let mentions =
        |domain: &str| rendered.objects().iter().any(|it| it.to_string().contains(domain));
    if let Some(domain) = parts.get(4).filter(|domain| !mentions(domain)) {
        let message =
            format!("the data belongs to `{node}`, so it needs the cluster domain `{domain}`");
        return Err(
            refusal(&message).hint("use a cluster with that domain, and set it in `values`")
        );
    }
    Ok(())
}

/// Moving to a newer series has to go through `upgrade` and its checks.
fn require_version(release: &Release, saved: &str) -> Result<(), Failure> {
    let tag = &release.profile.image.tag;
    let (number, variant) = tag.split_at(tag.find(['-', '@']).unwrap_or(tag.len()));
    let versions = Version::parse(number).ok().zip(Version::parse(saved).ok());
    if Series::parse(tag) == Series::parse(saved) && versions.is_none_or(|(now, then)| now >= then)
    {
        return Ok(());
    }

    let message = format!(
        "the backup is from RabbitMQ {saved}, but the profile specifies {number}; a restore \
         needs the same version or a later patch release"
    );
    let variant = variant.split('@').next().unwrap_or_default();
    needs_setting(&message, release.profile.line_for_tag(&format!("{saved}{variant}")))
}

/// Returns a warning about the shovels and federation links that will start. They log in to other
/// brokers with stored passwords and consume messages there.
///
/// # Errors
/// The user declines or can't be prompted.
pub(crate) fn starting_links(
    context: &Context,
    release: &Release,
    backup: &Backup,
    rendered: &RenderedRelease,
    has_agreed: bool,
) -> Result<Option<Text>> {
    if release.profile.rehearsal_of.is_some() {
        return Ok(None);
    }

    // Other charts may enable plugins in a Secret or in the image.
    let shows_plugins = release.profile.uses_embedded_chart();
    let links = backup.manifest.newest().links.iter();
    let names: Vec<String> = links
        .filter(|link| !shows_plugins || rendered.may_start(link.plugin.plugin()))
        .map(|link| format!("{} `{}`", link.plugin, link.name))
        .collect();
    if names.is_empty() {
        return Ok(None);
    }

    let warning = format!(
        "these links will start with the brokers and may consume messages from other clusters: {}",
        named(&names)
    );
    let is_allowed = has_agreed
        || context.globals.dry_run
        || (context.can_prompt() && prompt::confirm(&format!("{warning}. Let them start?"))?);
    if is_allowed {
        return Ok(Some(warning.into()));
    }

    let failure = Failure::before_changes(ErrorKind::Usage, warning).hint("add --start-links");
    if !shows_plugins {
        return Err(failure.into());
    }
    Err(failure.hint("or remove their plugins from the profile to keep them off").into())
}

pub(crate) fn check_archives(release: &Release, backup: &Arc<Backup>) -> Plan {
    let size = format_bytes(backup.manifest.bytes());
    let done = format!("Verified the checksums for backup {} ({size})", backup.entry.id);
    let backup = Arc::clone(backup);
    let step = Step::reads(Verb::CHECK, "the backup", size)
        .then(move |run| verify_checksums(run, &backup))
        .done(done);
    Plan {
        lease: None,
        ..Plan::new("backup restore", release, &ClusterState::default(), vec![step])
    }
}
