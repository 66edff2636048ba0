//! Finds images whose layout or user id does not fit the chart. Pure.

use serde_json::{Map, Value};

use crate::chart::chart_ref::ChartRef;
use crate::profile::errors::Diagnostics;
use crate::profile::{Image, Profile, Warning};

/// The place of RabbitMQ's files in an image, and the user that runs RabbitMQ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layout {
    /// The official image on Debian: user and group 999.
    Official,
    /// The official image on Alpine: user 100, group 101.
    Alpine,
    /// Files in /opt/bitnami, user 1001.
    Bitnami,
}

impl Layout {
    /// Returns the layout that belongs to the name of an image. Returns `None` for other names, such as that of a
    /// user's own image.
    fn detect(repository: &str, tag: &str) -> Option<Self> {
        let mut parts = repository.split('/');
        if parts.any(|part| part.starts_with("bitnami")) || tag.contains("-debian-") || tag.contains("-photon-") {
            return Some(Self::Bitnami);
        }
        if tag.split(['-', '@']).any(|part| part.starts_with("alpine")) {
            return Some(Self::Alpine);
        }
        let official = ["rabbitmq", "library/rabbitmq", "docker.io/rabbitmq", "docker.io/library/rabbitmq"];
        official.contains(&repository).then_some(Self::Official)
    }
}

/// Reports an image that the built-in chart cannot start.
pub(super) fn check_image(image: &Image, chart: &ChartRef, errors: &mut Diagnostics) {
    if *chart == ChartRef::Builtin
        && let Some(text) = other_layout(image, chart)
    {
        errors.at_value(&["image", "repository"], text);
    }
}

/// Returns why the chart does not find RabbitMQ's files in this image.
fn other_layout(image: &Image, chart: &ChartRef) -> Option<&'static str> {
    let (actual, expected) = (Layout::detect(&image.repository, &image.tag)?, expected(chart)?);
    if (actual == Layout::Bitnami) == (expected == Layout::Bitnami) {
        return None;
    }
    Some(if expected == Layout::Bitnami {
        "this chart starts programs in /opt/bitnami, which this image does not have; name an image of the chart's vendor"
    } else {
        "this image has RabbitMQ in /opt/bitnami and runs it as user 1001; this chart needs an image \
         like `rabbitmq`, which runs as user 999"
    })
}

/// Returns the layout that the chart expects. The chart's default image has this layout.
fn expected(chart: &ChartRef) -> Option<Layout> {
    let ChartRef::External(external) = chart else { return Some(Layout::Official) };
    let image = &external.contents.defaults["image"];
    Layout::detect(image["repository"].as_str()?, image["tag"].as_str().unwrap_or_default())
}

/// Returns a warning if the image has another layout or user than the chart expects.
pub(super) fn warning(profile: &Profile) -> Option<Warning> {
    let Profile { image, chart, values, .. } = profile;
    if let Some(text) = other_layout(image, chart) {
        return Some(Warning { path: "image.repository".to_owned(), text: text.to_owned() });
    }
    let alpine = Layout::detect(&image.repository, &image.tag) == Some(Layout::Alpine);
    if !alpine || expected(chart) != Some(Layout::Official) || runs_as(values, 100) {
        return None;
    }
    let fix = if *chart == ChartRef::Builtin {
        "values: {podSecurityContext: {runAsUser: 100, runAsGroup: 101, fsGroup: 101}}"
    } else {
        "the chart's `runAsUser` 100 and `fsGroup` 101"
    };
    let text = format!(
        "this image expects user 100 and group 101, but the chart runs it as user 999; set {fix} before the first \
         installation, or use an image without `alpine`"
    );
    Some(Warning { path: "image.tag".to_owned(), text })
}

/// Returns whether a security context somewhere in the values names this user.
fn runs_as(values: &Map<String, Value>, user: u64) -> bool {
    let names = |(key, value): (&String, &Value)| {
        (key == "runAsUser" && *value == user) || value.as_object().is_some_and(|inner| runs_as(inner, user))
    };
    values.iter().any(names)
}
