//! Recognizes Bitnami's free RabbitMQ images, which get no new versions, and leads from them to the
//! official image.
//!
//! Source: bitnami/charts issue 35164.

use super::lint::images::is_withdrawn;
use crate::chart;
use crate::diagnosis::finding::Fix;
use crate::diagnosis::way_to_profile::Way;
use crate::live::state::ClusterState;
use crate::live::state::chart_source::ChartSource;
use crate::profile::helm::image_name::ImageName;
use crate::profile::{Image, Profile};
use crate::rabbitmq::versions::{self, OLDEST_TESTED, Series, Version};
use crate::text::mqctl;

const LAST_VERSION: Version = Version(Series(4, 1), 3);

/// The image of brokers that can't get far without switching to another one.
#[derive(Clone, Copy)]
pub(crate) struct FrozenImage {
    source: Source,
    running: Series,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// `bitnamilegacy/rabbitmq`, in any registry.
    Archive,
    /// `bitnami/rabbitmq` on Docker Hub.
    Withdrawn,
    /// `bitnami/rabbitmq` in another registry or behind a login, where a subscriber may have newer
    /// tags.
    Private,
}

impl FrozenImage {
    /// `image` may include a tag. `running` is the brokers' version, or a tag that starts with it.
    pub(crate) fn detect(image: &str, running: &str) -> Option<Self> {
        // Only subscribers get newer versions, or builds on Photon OS.
        if is_past_the_end(running) || image.contains("-photon-") {
            return None;
        }

        let mut path = image.rsplit('/');
        let name = path.next()?.split([':', '@']).next()?;
        let source = match (path.next()?, name) {
            ("bitnamilegacy", "rabbitmq") => Source::Archive,
            ("bitnami", "rabbitmq") if is_withdrawn(image) => Source::Withdrawn,
            ("bitnami", "rabbitmq") => Source::Private,
            _ => return None,
        };
        Some(Self { source, running: Series::parse(running)? })
    }

    pub(crate) fn of_profile(profile: &Profile, running: &str) -> Option<Self> {
        let Image { repository, tag } = &profile.image;
        let ImageName { registry, repository, .. } = ImageName::new(repository, &profile.values);
        let mut frozen = Self::detect(&format!("{registry}/{repository}:{tag}"), running)?;

        let has_login = [["image", "pullSecrets"], ["global", "imagePullSecrets"]]
            .iter()
            .filter_map(|path| chart::find_in(&profile.values, path))
            .any(|secrets| !chart::is_empty(secrets));
        if has_login && frozen.source == Source::Withdrawn {
            frozen.source = Source::Private;
        }
        Some(frozen)
    }

    pub(crate) fn may_have_newer_tags(self) -> bool {
        self.source == Source::Private
    }

    /// The steps to the built-in chart. `state` and `chart` only matter for a release without a
    /// profile.
    pub(crate) fn way_out(
        self,
        profile: &Profile,
        state: &ClusterState,
        chart: Option<&ChartSource>,
    ) -> Fix {
        let migrate = |name: &str| mqctl!["migrate", name, "--chart", "builtin"];

        // The built-in chart can't run the oldest versions.
        let path = versions::upgrade_path(self.running, OLDEST_TESTED);
        let steps: Vec<&str> = path.into_iter().filter_map(versions::default_version).collect();

        let way = profile.discovered.as_deref().map(|live| (live, Way::of(live, state, chart)));
        let (name, mut fix) = match way {
            None => (profile.name.as_str(), Fix::default()),
            Some((_, Way::SideBySide(_))) => {
                let tag = steps.last().map(|version| format!("--image-tag={version}-management"));
                return Fix::operation(migrate(&profile.name).args(tag))
                    .note("this moves the messages to a second release");
            }
            Some((live, way)) => (way.profile_name(live), way.steps(live, &profile.name, state)),
        };

        if let Some((last, intermediate)) = steps.split_last() {
            if self.source == Source::Withdrawn {
                fix = fix.then(Fix::edit_profile("image: {repository: bitnamilegacy/rabbitmq}"));
            }
            let via = intermediate.iter().flat_map(|version| ["--via", version]);
            fix = fix
                .then(Fix::operation(mqctl!["upgrade", name, "--to", last].args(via)))
                .note(format!("the built-in chart needs RabbitMQ {OLDEST_TESTED} or later"));
        }
        fix.then(Fix::operation(migrate(name)))
    }
}

pub(crate) fn end_of_line() -> String {
    format!("Bitnami's free images ended at RabbitMQ {LAST_VERSION}")
}

/// Whether this series, version or tag is newer than every free image.
pub(crate) fn is_past_the_end(version: &str) -> bool {
    // A bare series stands for its newest release.
    let last_series = Version(LAST_VERSION.0, u64::MAX);
    Version::parse(version).is_some_and(|version| version > LAST_VERSION && version != last_series)
}

#[cfg(test)]
mod tests {
    use super::Source::{Archive, Private, Withdrawn};
    use super::*;

    #[test]
    fn tells_free_images_from_paid_and_custom_ones() {
        for (image, running, expected) in [
            ("bitnamilegacy/rabbitmq:4.1", "4.1", Some(Archive)),
            ("hub.example:5000/cache/bitnamilegacy/rabbitmq@sha256:00", "4.1.3", Some(Archive)),
            ("docker.io/bitnami/rabbitmq:3.9.29-debian-11-r0", "3.9.29", Some(Withdrawn)),
            ("hub.example/bitnami/rabbitmq:4.0.5", "4.0.5", Some(Private)),
            ("hub.example/bitnami/rabbitmq:4.1.4", "4.1.4", None),
            ("hub.example/bitnami/rabbitmq:4.0.5-photon-5-r0", "4.0.5", None),
            ("bitnamisecure/rabbitmq:4.0.5", "4.0.5", None),
            ("hub.example/ours/rabbitmq:4.0.5-debian-12-r0", "4.0.5", None),
            ("rabbitmq:4.0.5", "4.0.5", None),
        ] {
            let source = FrozenImage::detect(image, running).map(|frozen| frozen.source);
            assert_eq!(source, expected, "{image}");
        }
    }
}
