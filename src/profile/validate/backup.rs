//! Reads the section `backup`.

use std::path::Path;

use super::section::{Expected, Section};
use crate::profile::backup::{BackupSettings, Location, SCHEDULE};
use crate::profile::errors::Diagnostics;
use crate::system::pattern::may_match;
use crate::system::units::is_dns_name;

pub(super) fn read(top: &Section<'_>, path: &Path, errors: &mut Diagnostics) -> BackupSettings {
    let section = top.section::<BackupSettings>("backup", errors);

    // The error does not quote the value, which may contain a password.
    let repository = match section.text("repository", Expected::Text, errors).map(str::parse) {
        Some(Ok(Location::Folder(folder))) => Some(Location::Folder(path.with_file_name(folder))),
        Some(Ok(restic)) => Some(restic),
        Some(Err(expected)) => {
            errors.at_value(&section.path("repository"), expected.to_string());
            None
        }
        None => None,
    };

    let keep = section.integer("keep", errors);
    if keep.is_some_and(|keep| !(1..=10_000).contains(&keep)) {
        errors.at_value(&section.path("keep"), "expected 1 to 10000; delete the key to keep all");
    }

    let mut text = |key, is_valid: &dyn Fn(&str) -> bool, form: &str| {
        let value = section.text(key, Expected::Form(form), errors)?;
        if !is_valid(value) {
            errors.at_value(&section.path(key), format!("expected {form}"));
        }
        Some(value.to_owned())
    };
    let is_cron = |cron: &str| may_match(SCHEDULE)(cron);
    let settings = BackupSettings {
        schedule: text("schedule", &is_cron, "five fields of cron, such as \"0 2 * * *\""),
        secret: text("secret", &is_dns_name, "the name of a Secret"),
        image: text("image", &|image| !image.trim().is_empty(), "a container image"),
        keep: keep.and_then(|keep| u32::try_from(keep).ok()),
        cold: section.flag("cold", errors).unwrap_or(false),
        repository,
    };

    if settings.schedule.is_some()
        && let Some(missing) = missing_for_schedule(&settings)
    {
        errors.at_value(&section.path("schedule"), format!("needs {missing}"));
    }
    settings
}

fn missing_for_schedule(settings: &BackupSettings) -> Option<&'static str> {
    let is_on_server =
        settings.repository.as_ref().is_some_and(|location| !location.is_on_this_computer());
    if !is_on_server {
        Some("a restic repository on a server, such as `repository: s3:HOST/BUCKET`")
    } else if settings.secret.is_none() {
        Some("`secret`, the name of a Secret with RESTIC_PASSWORD")
    } else if settings.image.is_none() {
        Some("`image`, mqctl's container image in your registry")
    } else {
        None
    }
}
