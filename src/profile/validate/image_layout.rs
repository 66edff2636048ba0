//! Detects images whose layout or user ID doesn't match the chart.

use serde_json::{Map, Value};

use crate::chart::ChartRef;
use crate::profile::errors::Diagnostics;
use crate::profile::{Image, Profile, Warning};

const OFFICIAL_REPOSITORIES: [&str; 4] =
    ["rabbitmq", "library/rabbitmq", "docker.io/rabbitmq", "docker.io/library/rabbitmq"];

/// Where an image keeps RabbitMQ's files, and which user it runs as.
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
    /// `None` if the name doesn't reveal the layout, as with a custom image.
    fn detect(repository: &str, tag: &str) -> Option<Self> {
        if repository.split('/').any(|part| part.starts_with("bitnami"))
            || tag.contains("-debian-")
            || tag.contains("-photon-")
        {
            return Some(Self::Bitnami);
        }
        if tag.split(['-', '@']).any(|part| part.starts_with("alpine")) {
            return Some(Self::Alpine);
        }
        OFFICIAL_REPOSITORIES.contains(&repository).then_some(Self::Official)
    }

    /// An external chart expects the layout of its default image.
    fn expected_by(chart: &ChartRef) -> Option<Self> {
        let ChartRef::External(external) = chart else { return Some(Self::Official) };
        let image = &external.contents.defaults["image"];
        Self::detect(image["repository"].as_str()?, image["tag"].as_str().unwrap_or_default())
    }
}

/// Reports an image that the built-in chart cannot start.
pub(super) fn check_image(image: &Image, chart: &ChartRef, errors: &mut Diagnostics) {
    if *chart == ChartRef::Builtin
        && let Some(text) = layout_problem(image, chart)
    {
        let text = format!(
            "{text}; if the release is running, restore its `chart` and run `mqctl migrate NAME \
             --chart builtin`"
        );
        errors.at_value(&["image", "repository"], text);
    }
}

/// Why the chart won't find RabbitMQ's files in this image.
fn layout_problem(image: &Image, chart: &ChartRef) -> Option<&'static str> {
    let actual = Layout::detect(&image.repository, &image.tag)?;
    match (Layout::expected_by(chart)?, actual) {
        (Layout::Bitnami, Layout::Official | Layout::Alpine) => Some(
            "this chart runs programs from /opt/bitnami, which this image doesn't have; use \
             an image from the chart's vendor, or switch charts with `mqctl migrate`",
        ),
        (Layout::Official | Layout::Alpine, Layout::Bitnami) => Some(
            "this image installs RabbitMQ in /opt/bitnami and runs it as user 1001, but this \
             chart needs an image like `rabbitmq`, which runs as user 999",
        ),
        _ => None,
    }
}

/// Warns if the image's layout or user isn't what the chart expects.
pub(super) fn warning(profile: &Profile) -> Option<Warning> {
    let Profile { image, chart, values, .. } = profile;
    if let Some(text) = layout_problem(image, chart) {
        return Some(Warning::new("image.repository", text));
    }

    let has_wrong_user = Layout::detect(&image.repository, &image.tag) == Some(Layout::Alpine)
        && Layout::expected_by(chart) == Some(Layout::Official)
        && !runs_as(values, 100);
    if !has_wrong_user {
        return None;
    }

    let fix = if *chart == ChartRef::Builtin {
        "values: {podSecurityContext: {runAsUser: 100, runAsGroup: 101, fsGroup: 101}}"
    } else {
        "the chart's `runAsUser` to 100 and `fsGroup` to 101"
    };
    let text = format!(
        "this image expects user 100 and group 101, but the chart runs it as user 999; set \
         {fix} before the first install, or use a non-Alpine image"
    );
    Some(Warning::new("image.tag", text))
}

/// Whether any security context in the values specifies this user.
fn runs_as(values: &Map<String, Value>, user: u64) -> bool {
    values.iter().any(|(key, value)| match value {
        Value::Object(inner) => runs_as(inner, user),
        _ => key == "runAsUser" && *value == user,
    })
}
