//! The `image` section.

use schemars::JsonSchema;

use super::section::{Expected, Section};
use crate::profile::Image;
use crate::profile::errors::Diagnostics;
use crate::system::dns_names::is_name_char;
use crate::system::yaml::sanitize;

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
pub(super) struct RawImage<'a> {
    /// Image name without the tag. The built-in chart requires the official image's layout.
    #[schemars(pattern("^([A-Za-z0-9][A-Za-z0-9._:-]*/)*[a-z0-9][a-z0-9._-]*$"))]
    #[schemars(extend("default" = Image::REPOSITORY))]
    #[schemars(extend("examples" = ["registry.example/mq/rabbitmq"]))]
    pub(super) repository: Option<&'a str>,

    /// Image tag, for RabbitMQ 3.8.19 or later. May end in a digest (`@sha256:…`).
    #[schemars(pattern("^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}(@sha256:[0-9a-f]{64})?$"))]
    #[schemars(extend("default" = Image::TAG, "examples" = ["4.0.5-management"]))]
    pub(super) tag: Option<&'a str>,
}

impl<'a> RawImage<'a> {
    pub(super) fn read(top: &Section<'a>, errors: &mut Diagnostics) -> Self {
        let section = top.section::<Self>("image", errors);
        Self {
            repository: section.text("repository", Expected::Text, errors),
            tag: section.text("tag", Expected::Text, errors),
        }
    }
}

/// The image specified by `image` and `version`, with defaults for missing keys.
pub(super) fn check(
    image: &RawImage<'_>,
    version_tag: Option<&str>,
    errors: &mut Diagnostics,
) -> Image {
    let repository = image.repository.unwrap_or(Image::REPOSITORY);
    if let Err(advice) = check_repository(repository) {
        let text = format!("{advice}, found `{}`", sanitize(repository));
        errors.at_value(&["image", "repository"], text);
    }

    let tag = image.tag.or(version_tag).unwrap_or(Image::TAG);
    if !is_valid_tag(tag) {
        let text = format!("expected a tag such as {}, found `{}`", Image::TAG, sanitize(tag));
        errors.at_value(&["image", "tag"], text);
    }

    Image { repository: repository.to_owned(), tag: tag.to_owned() }
}

/// Validates an image name: an optional host and port, then lowercase path components. Follows the
/// grammar of the OCI distribution project's `reference` package.
fn check_repository(repository: &str) -> Result<(), &'static str> {
    let (host, path) = repository.rsplit_once('/').unwrap_or(("", repository));
    if path.contains([':', '@']) {
        return Err("expected a name without a tag or digest (those go in `image.tag`)");
    }

    let is_valid = host.chars().all(|c| is_name_char(c) || matches!(c, '/' | ':'))
        && path.chars().all(|c| is_name_char(c) && !c.is_ascii_uppercase())
        && repository.split('/').all(|part| part.starts_with(|c: char| c.is_ascii_alphanumeric()));
    if !is_valid {
        return Err("expected an image such as rabbitmq or registry.example/mq/rabbitmq");
    }
    Ok(())
}

pub(crate) fn is_valid_tag(text: &str) -> bool {
    let tag = match text.split_once("@sha256:") {
        Some((tag, digest)) if is_digest(digest) => tag,
        Some(_) => return false,
        None => text,
    };
    tag.len() <= 128
        && tag.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
        && tag.chars().all(is_name_char)
}

fn is_digest(text: &str) -> bool {
    text.len() == 64 && text.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f'))
}
