//! Refuses an export that would damage the release once another tool deploys it.

use anyhow::Result;

use crate::context::Context;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::live::Live;
use crate::live::refusals::refusal;
use crate::live::state::{BrokerPod, ClusterState};
use crate::profile::Release;
use crate::rabbitmq::versions::{self, BrokerVersion, Series, UpgradeError};
use crate::rabbitmq::{BrokerStatus, StatusQuery};
use crate::system::secret::SecretStore;
use crate::text::plurals::named;
use crate::text::{Text, mqctl, text};

/// # Errors
/// The export removes brokers, or its RabbitMQ version can't use the existing volumes.
pub(super) fn require_safe(context: &Context, release: &Release, state: &Live) -> Result<()> {
    if !state.has_existing_data() || context.globals.confirm.as_deref() == Some(release.name()) {
        return Ok(());
    }

    let refused = match fewer_brokers(release, state) {
        Some(failure) => Some(failure),
        None => unsupported_version(release, state, &fetch_statuses(context, release, state)?),
    };
    let Some(failure) = refused else { return Ok(()) };
    Err(failure.hint(format!("to export it anyway, pass --confirm {}", release.name())).into())
}

fn fewer_brokers(release: &Release, state: &Live) -> Option<Failure> {
    let profile = &release.profile;
    let leaving =
        state.names().pods.get(profile.replicas as usize..).filter(|it| !it.is_empty())?;
    let message = format!(
        "`replicas`: deploying this would remove {} without moving their queues, and strand their \
         messages",
        named(leaving)
    );

    let hint: Text = if state.release.is_present() {
        mqctl!["upgrade", profile.name].comment("scales down safely; export afterward")
    } else {
        Text::setting(format!("replicas: {}", state.size())).comment("in the profile")
    };
    Some(refusal(ErrorCode::FewerNodes, &message).hint(hint))
}

/// Only a new series needs the brokers' feature flags and metadata store.
fn fetch_statuses(
    context: &Context,
    release: &Release,
    state: &ClusterState,
) -> Result<Vec<BrokerStatus>> {
    let desired = Series::parse(&release.profile.image.tag);
    if tags_that_ran(state).all(|tag| Series::parse(tag) == desired) {
        return Ok(Vec::new());
    }

    let no_secrets = SecretStore::default();
    let status = StatusQuery::default().call(&release.profile.credentials.username, &no_secrets);
    let replies = status.ask_each(&context.tools, &release.target, state.ready(), &no_secrets)?;
    Ok(replies.into_iter().filter_map(|(_, answer)| answer.ok()).collect())
}

/// Another tool may have upgraded the pods since mqctl last recorded their version.
fn tags_that_ran(state: &ClusterState) -> impl Iterator<Item = &str> {
    let started = state.pods.iter().filter(|pod| pod.has_started());
    started.filter_map(BrokerPod::tag).chain(state.volume_image())
}

fn unsupported_version(
    release: &Release,
    state: &ClusterState,
    statuses: &[BrokerStatus],
) -> Option<Failure> {
    let profile = &release.profile;
    let desired = Series::parse(&profile.image.tag)?;
    let known_tags = tags_that_ran(state).filter_map(|tag| Some((Series::parse(tag)?, tag)));
    let (newest, tag) = known_tags.max()?;

    let mut brokers: Vec<BrokerVersion<'_>> =
        statuses.iter().filter_map(BrokerStatus::version_and_flags).collect();
    if !brokers.iter().any(|broker| broker.series == newest) {
        // If nothing says that the data is in Khepri, it may be in Mnesia.
        let khepri = newest.uses_khepri().or(state.uses_khepri());
        let khepri = khepri.unwrap_or(false) || brokers.iter().any(|broker| broker.khepri);
        brokers.push(BrokerVersion { series: newest, khepri, disabled: &[] });
    }
    let error = versions::check_upgrade(&brokers, desired).err()?;

    let enable_flags = mqctl!["ctl", profile.name, "--", "enable_feature_flag", "all"];
    let path = versions::upgrade_path(newest, desired);
    let next =
        path.first().filter(|_| path.len() > 1).and_then(|it| versions::default_version(*it));
    let hint = match (&error, next) {
        (UpgradeError::NotInOneStep(_) | UpgradeError::MnesiaToKhepri, Some(version)) => {
            let line = profile.line_for_tag(&format!("{version}-management"));
            Text::setting(line).comment("in the profile; deploy that first")
        }
        (UpgradeError::FlagsDisabled(_) | UpgradeError::MnesiaToKhepri, None) => {
            text![enable_flags.comment("then export again")]
        }
        _ => Text::setting(profile.line_for_tag(tag)).comment("in the profile"),
    };

    let reason = if error == UpgradeError::MnesiaToKhepri && statuses.is_empty() {
        "no broker confirmed that its metadata is in Khepri".to_owned()
    } else {
        error.to_string()
    };
    let message =
        format!("the volumes were written by RabbitMQ {tag}, and can't go to {desired}: {reason}");
    Some(refusal(ErrorCode::VersionStep, &message).hint(hint))
}
