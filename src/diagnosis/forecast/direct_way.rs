//! The migration that replaces a long series of upgrades. A shovel can move messages between any two
//! versions.

use crate::profile::Profile;
use crate::rabbitmq::habits::Habit;
use crate::rabbitmq::versions::{self, Series};
use crate::text::{Text, mqctl, text};

/// With fewer version steps, upgrading in place is less work than moving the clients.
const MIN_STEPS: usize = 3;

pub(crate) struct DirectWay<'a> {
    profile: &'a Profile,
    to: Series,
    tag: String,
    steps: usize,
}

impl<'a> DirectWay<'a> {
    /// `to` is a series, a version or a tag. Returns `None` if it's close to the `running` version,
    /// or if mqctl can't tell the new release's image tag.
    pub(crate) fn find(profile: &'a Profile, running: &str, to: &str) -> Option<Self> {
        let series = Series::parse(to)?;
        let steps = versions::upgrade_path(Series::parse(running)?, series).len();
        if steps < MIN_STEPS {
            return None;
        }
        Some(Self { profile, to: series, tag: tag(profile, series, to)?, steps })
    }

    /// `is_mirrored` says whether a policy mirrors classic queues.
    pub(crate) fn offer(&self, is_mirrored: bool) -> Text {
        let Self { profile, to, tag, steps } = self;
        let mut command = mqctl!["migrate", profile.name, "--chart", profile.embedded.reference()]
            .args(["--image-tag", tag]);
        if is_mirrored && *to >= Habit::Mirroring.breaking_change().since.0 {
            command = command.args(["--queues", "quorum"]);
        }

        text![
            format!(
                "to reach {to} without {steps} upgrades, move the messages to a second release: "
            ),
            command
        ]
    }
}

fn tag(profile: &Profile, series: Series, to: &str) -> Option<String> {
    let repository = &profile.image.repository;
    let (version, has_suffix) = to.split_once('-').map_or((to, false), |(start, _)| (start, true));

    // The new release keeps any image but Bitnami's, and `migrate` passes its tag on as it is.
    if has_suffix && !repository.contains("bitnami") {
        return Some(to.to_owned());
    }
    if profile.discovered.is_none() && repository.rsplit('/').next() != Some("rabbitmq") {
        return None;
    }

    let is_series = version == series.to_string();
    let version = if is_series { versions::default_version(series)? } else { version };
    Some(format!("{version}-management"))
}
