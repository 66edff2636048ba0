//! Validates profile fields and fills in defaults. Reports every error, not just the first.

use std::path::Path;

use super::errors::Diagnostics;
use super::helm::templates;
use super::shortcuts::dropped_plugins;
use super::tls::CertificateOptions;
use super::{
    FORMAT, Profile, ProfileText, RestoredObjects, Storage, Warning, default_queue_type, listeners,
    name_of,
};
use crate::chart::EmbeddedChart;
use crate::profile::exemptions::ExpendableQueues;
use crate::system::dns_names::{self, ReleaseName};
use crate::system::units::Quantity;
use crate::system::yaml::sanitize;
use chart::{ChartLookupFn, ResolvedChart};
use raw::{RawProfile, RawStorage};
use settings::ProfileSettings;

pub(super) use raw::read_users;

mod backup;
pub(crate) mod chart;
pub(crate) mod credentials;
mod expose;
mod guesses;
pub(super) mod image;
mod image_layout;
pub(super) mod known_names;
mod kubernetes;
pub(crate) mod placeholders;
pub(crate) mod raw;
mod reserved;
mod secrets;
mod section;
mod settings;
mod shortcuts;
mod tls;
mod users;
pub(crate) mod values;

const DEFAULT_REPLICAS: i64 = 3;
pub(super) const MAX_REPLICAS: i64 = 9;

/// An external chart's release may already have more brokers than mqctl recommends.
const MAX_EXTERNAL_REPLICAS: i64 = 64;

/// The minimum volume size in bytes. On anything smaller, the default `disk_free_limit` of 50 MB
/// would block publishers permanently.
const MIN_VOLUME: u64 = 64 << 20;

/// Returns a profile as long as the required fields are usable. It's only valid if no errors were
/// reported.
pub(super) fn check(
    file: &RawProfile,
    path: &Path,
    lookup: ChartLookupFn<'_>,
    errors: &mut Diagnostics,
) -> Option<Profile> {
    check_format(file.format, errors);
    check_name(path, errors);
    let release = file.release.clone().or_else(|| default_release(path, errors));
    if file.namespace.is_none() {
        report_missing("namespace", "rabbitmq", errors);
    }
    let context = file.context.and_then(|text| check_context(text, errors));
    let image = image::check(&file.image, file.version_tag.as_deref(), errors);
    let has_external_chart =
        file.chart.reference.is_some_and(|chart| EmbeddedChart::from_reference(chart).is_none());
    let replicas = file.replicas.unwrap_or(DEFAULT_REPLICAS);
    let replicas = check_replicas(replicas, has_external_chart, errors);
    let storage = check_storage(&file.storage, has_external_chart, errors);
    let credentials = file.credentials.check(errors);

    // Resolve the chart after these fields, so that Helm isn't run for an invalid profile.
    let ResolvedChart { chart, embedded, exported } =
        chart::resolve(&file.chart, file.has_image(), path, lookup, errors)?;
    image_layout::check_image(&image, &chart, errors);
    shortcuts::check_version(file, &chart, errors);

    let release_name = release.as_ref().map_or("", ReleaseName::as_str);
    let mut values = reserved::check(file, &image, &chart, errors);
    let shortcuts = shortcuts::apply(file, release_name, &chart, &mut values, errors);
    shortcuts::check_queue_type(file, &chart, &values, errors);

    let settings = ProfileSettings {
        username: &credentials.username,
        release: release_name,
        replicas: replicas.unwrap_or(0),
        chart: &chart,
        shortcuts: &shortcuts,
    };
    let contents = exported.as_ref().map_or_else(|| chart.contents(), |copy| &copy.contents);
    let doubts = values::check(&values, &contents.schema, &settings, errors);
    known_names::check_configuration(file.configuration.unwrap_or_default(), &image.tag, errors);
    templates::supply_credentials(&mut values, &chart);

    let mut profile = Profile {
        name: name_of(path),
        path: path.to_owned(),
        text: ProfileText::default(),
        release: release?,
        namespace: file.namespace.clone()?,
        context,
        protected: file.protected.unwrap_or(false),
        expendable_queues: ExpendableQueues(
            file.expendable_queues.iter().flatten().map(|&pattern| pattern.to_owned()).collect(),
        ),
        chart,
        embedded,
        exported,
        image,
        has_version: file.version_tag.is_some(),
        replicas: replicas?,
        storage: storage?,
        credentials,
        certificate: CertificateOptions {
            is_generated: file.tls.is_generated,
            names: file.tls.names.clone(),
        },
        users: file.users.clone(),
        expose: file.expose.clone(),
        definitions: file.definitions.clone(),
        values,
        shortcuts,
        timeouts: file.timeouts.clone(),
        doctor: file.doctor.clone(),
        backup: file.backup.clone(),
        warnings: Vec::new(),
        misread: Vec::new(),
        discovered: None,
        rehearsal_of: None,
        other_namespace: None,
        restored: RestoredObjects::default(),
    };
    profile.warnings = warnings(file, &profile);
    profile.warnings.extend(doubts);
    Some(profile)
}

fn check_format(format: Option<i64>, errors: &mut Diagnostics) {
    match format {
        Some(FORMAT) => {}
        Some(newer) if newer > FORMAT => {
            let text =
                format!("format {newer} needs a newer mqctl; this one reads format {FORMAT}");
            errors.at_value(&["format"], text);
        }
        Some(other) => {
            let text = format!("this version of mqctl supports format {FORMAT}, not {other}");
            errors.at_value(&["format"], text);
        }
        None => report_missing("format", "1", errors),
    }
}

/// Reports a missing top-level key, unless the key is present and already has an error.
fn report_missing(key: &str, example: &str, errors: &mut Diagnostics) {
    if !errors.has(&[key]) {
        errors.missing_key(key, example);
    }
}

/// Rejects a name that a shell or mqctl wouldn't parse as a single plain argument, because it
/// appears in every hint.
fn check_name(path: &Path, errors: &mut Diagnostics) {
    let name = name_of(path);
    if name.starts_with('-') || !name.chars().all(|c| c.is_alphanumeric() || "._-+@".contains(c)) {
        let text = format!(
            "`{}` is not a valid profile name; rename the file using only letters, digits, \
             `.`, `_` and `-`",
            sanitize(&name)
        );
        errors.at_value(&[], text);
    }
}

/// The release name defaults to the profile name.
fn default_release(path: &Path, errors: &mut Diagnostics) -> Option<ReleaseName> {
    let name = name_of(path);
    let release = name.parse().ok();
    if release.is_none() && !errors.has(&["release"]) {
        let text =
            format!("missing, and the file name `{}` is not a valid release name", sanitize(&name));
        errors.at_value(&["release"], text);
    }
    release
}

fn check_context(context: &str, errors: &mut Diagnostics) -> Option<String> {
    if context.trim().is_empty() || context.contains(char::is_control) {
        let text = "expected a kube context name; remove the key to allow any context";
        errors.at_value(&["context"], text);
        return None;
    }
    Some(context.to_owned())
}

fn check_replicas(count: i64, has_external_chart: bool, errors: &mut Diagnostics) -> Option<u32> {
    let max = if has_external_chart { MAX_EXTERNAL_REPLICAS } else { MAX_REPLICAS };
    if !(1..=max).contains(&count) {
        let text = format!("expected 1 to {max} brokers, found `{count}`");
        errors.at_value(&["replicas"], text);
        return None;
    }
    u32::try_from(count).ok()
}

fn check_storage(
    storage: &RawStorage,
    has_external_chart: bool,
    errors: &mut Diagnostics,
) -> Option<Storage> {
    const SIZE: [&str; 2] = ["storage", "size"];

    let size: Quantity = errors.parsed(&SIZE, storage.size.unwrap_or(Storage::SIZE), str::parse)?;
    if size.bytes() < MIN_VOLUME && !has_external_chart {
        let text =
            format!("expected at least 64Mi, found `{size}`; brokers need more free disk space");
        errors.at_value(&SIZE, text);
    }

    if storage.class.is_some_and(|class| !dns_names::is_dns_name(class)) {
        let text = "expected a StorageClass name; remove the key to use the default class";
        errors.at_value(&["storage", "class"], text);
    }

    Some(Storage { class: storage.class.map(str::to_owned), size })
}

fn warnings(file: &RawProfile, profile: &Profile) -> Vec<Warning> {
    let mut warnings = Vec::new();
    if let Some(text) = even_replicas_warning(profile.replicas) {
        warnings.push(Warning::new("replicas", text));
    }
    if i64::from(profile.replicas) > MAX_REPLICAS {
        let text = format!("more than {MAX_REPLICAS} brokers slow down every metadata change");
        warnings.push(Warning::new("replicas", text));
    }
    warnings.extend(storage_warning(&file.storage, profile));
    warnings.extend(expose::warnings(profile));
    warnings.extend(values::missing_switch_warnings(profile));
    warnings.extend(image_layout::warning(profile));
    warnings.extend(values::warnings(profile));
    warnings.extend(super::unexpanded::warnings(profile));
    warnings.extend(dropped_plugins(profile));
    warnings.extend(default_queue_type::mqtt_warning(profile));
    warnings.extend(listeners::warnings(profile));
    warnings.extend(known_names::warnings(
        profile,
        file.configuration.unwrap_or_default(),
        &file.plugins,
    ));
    warnings.extend(known_names::moved_key_warnings(profile));
    warnings
}

fn storage_warning(written: &RawStorage, profile: &Profile) -> Option<Warning> {
    if profile.disables_persistence() {
        let is_set = written.class.is_some() || written.size.is_some();
        let text = "has no effect, because the chart creates no volumes with these values";
        return is_set.then(|| Warning::new("storage", text));
    }

    // Some provisioners ignore the size or round it up.
    let is_small = profile.chart.external().is_some() && profile.storage.size.bytes() < MIN_VOLUME;
    let text = "on a volume smaller than 64Mi, the disk alarm blocks all publishers";
    is_small.then(|| Warning::new("storage.size", text))
}

pub(crate) fn even_replicas_warning(replicas: u32) -> Option<String> {
    if replicas == 0 || !replicas.is_multiple_of(2) {
        return None;
    }
    let fewer = replicas - 1;
    Some(format!("{replicas} brokers tolerate no more failures than {fewer}; use an odd number"))
}
