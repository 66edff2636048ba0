//! Reads the `backup` section.

use std::ops::RangeInclusive;
use std::path::Path;

use super::section::{Expected, Section};
use crate::profile::backup::{BackupSettings, Location, SCHEDULE};
use crate::profile::errors::Diagnostics;
use crate::system::dns_names::is_dns_name;
use crate::system::pattern::may_match;

pub(super) fn read(top: &Section<'_>, path: &Path, errors: &mut Diagnostics) -> BackupSettings {
    let section = top.section::<BackupSettings>("backup", errors);

    // The error does not quote the value, which may contain a password.
    let repository = match section.text("repository", Expected::Text, errors).map(str::parse) {
        Some(Ok(Location::Directory(dir))) => Some(Location::Directory(path.with_file_name(dir))),
        Some(Ok(restic)) => Some(restic),
        Some(Err(expected)) => {
            errors.at_value(&section.path("repository"), expected.to_string());
            None
        }
        None => None,
    };

    let keep = section.integer("keep", errors);
    if keep.is_some_and(|keep| !(1..=10_000).contains(&keep)) {
        errors.at_value(
            &section.path("keep"),
            "expected 1 to 10000; remove the key to keep all backups",
        );
    }

    let mut text = |key, is_valid: &dyn Fn(&str) -> bool, form: &str| {
        let value = section.text(key, Expected::Form(form), errors)?;
        if !is_valid(value) {
            errors.at_value(&section.path(key), format!("expected {form}"));
        }
        Some(value.to_owned())
    };
    let cron = "five cron fields (minute 0-59, hour 0-23, day 1-31, month 1-12, weekday 0-6), such \
                as \"0 2 * * *\"";
    let settings = BackupSettings {
        schedule: text("schedule", &is_cron, cron),
        secret: text("secret", &is_dns_name, "a Secret name"),
        image: text("image", &|image| !image.trim().is_empty(), "a container image"),
        keep: keep.and_then(|keep| u32::try_from(keep).ok()),
        cold: section.flag("cold", errors).unwrap_or(false),
        repository,
    };

    if settings.schedule.is_some() {
        for (key, problem) in missing_for_schedule(&settings) {
            if !errors.has(&section.path(key)) {
                errors.at_value(&section.path(key), problem);
            }
        }
    }
    settings
}

/// The missing fields that the scheduled job requires, each with an example.
fn missing_for_schedule(settings: &BackupSettings) -> Vec<(&'static str, String)> {
    const REMOTE: &str = "a schedule needs a remote restic repository, such as `repository: \
         s3:s3.example.com/backups`";
    const SECRET: &str = "a schedule needs a Secret with RESTIC_PASSWORD and the storage access keys, such as \
         `secret: restic`";
    const IMAGE: &str = "a schedule needs mqctl's container image in your registry, such as \
                         `image: registry.example.com/mqctl:1`";

    let mut missing = Vec::new();
    match &settings.repository {
        None => missing.push(("repository", format!("missing; {REMOTE}"))),
        Some(location) if location.is_on_this_machine() => {
            missing
                .push(("repository", format!("the job cannot reach a local directory; {REMOTE}")));
        }
        Some(_) => {}
    }
    if settings.secret.is_none() {
        missing.push(("secret", format!("missing; {SECRET}")));
    }
    if settings.image.is_none() {
        missing.push(("image", format!("missing; {IMAGE}")));
    }
    missing
}

/// Checks ranges too, because Kubernetes wouldn't reject hour 24 until the last step of an upgrade.
fn is_cron(cron: &str) -> bool {
    const RANGES: [RangeInclusive<u32>; 5] = [0..=59, 0..=23, 1..=31, 1..=12, 0..=6];

    let is_in_range = |(field, range): (&str, RangeInclusive<u32>)| {
        let without_steps = field.split(',').filter_map(|part| part.split('/').next());
        let values = without_steps.flat_map(|part| part.split('-'));
        values.filter_map(|value| value.parse().ok()).all(|number| range.contains(&number))
    };
    may_match(SCHEDULE)(cron) && cron.split(' ').zip(RANGES).all(is_in_range)
}
