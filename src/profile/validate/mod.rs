//! Checks the fields of a profile, and adds defaults for missing ones. Reports all mistakes, not only the first one.

pub(crate) mod chart;
pub(crate) mod credentials;
pub(crate) mod custom_chart;
pub(crate) mod expose;
pub(crate) mod image_layout;
mod known_names;
pub(crate) mod kubernetes;
pub(crate) mod placeholders;
pub(crate) mod raw;
pub(crate) mod secrets;
pub(crate) mod settings;
mod shortcuts;
mod tls;
pub(crate) mod users;
pub(crate) mod values;

use std::path::Path;

use super::errors::Diagnostics;
use super::shortcuts::dropped_plugins;
use super::{Credentials, FORMAT, Image, Profile, Storage, Warning, default_queue_type, listeners, name_of};
use crate::tools::units::{self, ParseError, Quantity, ReleaseName};
use crate::tools::yaml::sanitize;
use chart::{ChartLookupFn, ResolvedChart, chart};
use credentials::check_username;
use raw::RawProfile;
use settings::ProfileSettings;

/// Returns the profile if no required field is missing or wrong. The profile is valid only if no mistake was reported.
pub(super) fn check(
    file: &RawProfile,
    path: &Path,
    lookup: ChartLookupFn<'_>,
    errors: &mut Diagnostics,
) -> Option<Profile> {
    format(file.format, errors);
    check_name(path, errors);
    let release = file.release.clone().or_else(|| default_release(path, errors));
    if file.namespace.is_none() {
        missing("namespace", "rabbitmq", errors);
    }
    let context = file.context.and_then(|text| context(text, errors));
    let image = image(file, errors);
    let replicas = replicas(file.replicas, errors);
    let storage = storage(file, errors);
    let username = file.username.unwrap_or(Credentials::USERNAME);
    if let Err(text) = check_username(username) {
        errors.at_value(&["credentials", "username"], text);
    }
    let ResolvedChart { chart, embedded, exported } = chart(file, path, lookup, errors)?;
    image_layout::check_image(&image, &chart, errors);
    shortcuts::check_version(file, &chart, errors);
    let mut values = values::without_reserved_keys(file, &chart, errors);
    let release_name = release.as_ref().map_or("", ReleaseName::as_str);
    let shortcuts = shortcuts::apply(file, release_name, &chart, &mut values, errors);
    shortcuts::check_queue_type(file, &chart, &values, errors);
    let settings = ProfileSettings {
        username,
        release: release_name,
        replicas: replicas.unwrap_or(0),
        chart: &chart,
        shortcuts: &shortcuts,
    };
    let contents = exported.as_ref().map_or_else(|| chart.contents(), |copy| &copy.contents);
    values::check(&values, &contents.schema, &settings, errors);
    known_names::check_configuration(file.configuration.unwrap_or_default(), errors);
    let profile = Profile {
        name: name_of(path),
        path: path.to_owned(),
        release: release?,
        namespace: file.namespace.clone()?,
        context,
        protected: file.protected.unwrap_or(false),
        image,
        has_version: file.version_tag.is_some(),
        replicas: replicas?,
        storage: storage?,
        credentials: Credentials {
            username: username.to_owned(),
            password: file.password.clone(),
            erlang_cookie: file.erlang_cookie.clone(),
        },
        warnings: Vec::new(),
        certificate: file.tls.certificate.clone(),
        users: file.users.clone(),
        expose: file.expose.clone(),
        definitions: file.definitions.clone(),
        chart,
        embedded,
        exported,
        values,
        shortcuts,
        timeouts: file.timeouts.clone(),
    };
    Some(Profile { warnings: [warnings(&profile), known_names::warnings(file, &profile.image)].concat(), ..profile })
}

/// Rejects a name that a shell or mqctl itself would not take as one plain argument, because every hint repeats it.
fn check_name(path: &Path, errors: &mut Diagnostics) {
    let name = name_of(path);
    if name.starts_with('-') || !name.chars().all(|c| c.is_alphanumeric() || "._-+@".contains(c)) {
        let text = format!(
            "`{}` is no valid name of a profile: rename the file, with letters, digits, `.`, `_` and `-`",
            sanitize(&name)
        );
        errors.at_value(&[], text);
    }
}

fn format(format: Option<i64>, errors: &mut Diagnostics) {
    match format {
        Some(FORMAT) => {}
        Some(other) => errors.at_value(&["format"], format!("this mqctl supports format {FORMAT}, not {other}")),
        None => missing("format", "1", errors),
    }
}

/// Reports a required key that is missing at the top level. Does nothing if the key exists, but has another mistake.
fn missing(key: &str, example: &str, errors: &mut Diagnostics) {
    if !errors.has(&[key]) {
        errors.at_value(&[key], format!("missing; for example `{key}: {example}`"));
    }
}

/// Returns the parsed value of a text, or reports what was expected.
fn accepted<T>(result: Result<T, ParseError>, text: &str, path: &[&str], errors: &mut Diagnostics) -> Option<T> {
    result.map_err(|error| errors.at_value(path, format!("{error}, found `{}`", sanitize(text)))).ok()
}

/// Returns the name of the profile, which is also the default name of the release.
fn default_release(path: &Path, errors: &mut Diagnostics) -> Option<ReleaseName> {
    let name = name_of(path);
    let release = name.parse().ok();
    if release.is_none() && !errors.has(&["release"]) {
        let text = format!("missing, and the file name `{}` is no valid release name", sanitize(&name));
        errors.at_value(&["release"], text);
    }
    release
}

fn context(text: &str, errors: &mut Diagnostics) -> Option<String> {
    if text.trim().is_empty() || text.contains(char::is_control) {
        errors.at_value(&["context"], "expected the name of a kube context; delete the key to allow any");
        return None;
    }
    Some(text.to_owned())
}

fn image(file: &RawProfile, errors: &mut Diagnostics) -> Image {
    let repository = file.repository.unwrap_or(Image::REPOSITORY);
    let tag = file.tag.or(file.version_tag.as_deref()).unwrap_or(Image::TAG);
    if let Err(advice) = check_repository(repository) {
        errors.at_value(&["image", "repository"], format!("{advice}, found `{}`", sanitize(repository)));
    }
    if !is_valid_tag(tag) {
        let text = format!("expected a tag such as {}, found `{}`", Image::TAG, sanitize(tag));
        errors.at_value(&["image", "tag"], text);
    }
    Image { repository: repository.to_owned(), tag: tag.to_owned() }
}

/// Checks the name of an image: lower-case path components, with an optional host and port before them. This follows
/// the grammar of the OCI distribution project's `reference` package.
fn check_repository(repository: &str) -> Result<(), &'static str> {
    let (host, path) = repository.rsplit_once('/').unwrap_or(("", repository));
    if path.contains([':', '@']) {
        return Err("expected no tag or digest; write it into `image.tag`");
    }
    let host_fits = host.chars().all(|c| units::is_name_char(c) || matches!(c, '/' | ':'));
    let ends = |part: &str| part.starts_with(|c: char| c.is_ascii_alphanumeric());
    let path_fits = path.chars().all(|c| units::is_name_char(c) && !c.is_ascii_uppercase());
    if host_fits && path_fits && repository.split('/').all(ends) {
        return Ok(());
    }
    Err("expected an image such as rabbitmq or registry.example/mq/rabbitmq")
}

fn is_valid_tag(tag: &str) -> bool {
    let (tag, digest) = tag.split_once("@sha256:").map_or((tag, None), |(tag, hex)| (tag, Some(hex)));
    let word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let hex = |c: char| c.is_ascii_digit() || matches!(c, 'a'..='f');
    let digest_fits = digest.is_none_or(|digest| digest.len() == 64 && digest.chars().all(hex));
    tag.len() <= 128 && tag.starts_with(word) && tag.chars().all(units::is_name_char) && digest_fits
}

fn replicas(count: Option<i64>, errors: &mut Diagnostics) -> Option<u32> {
    let count = count.unwrap_or(3);
    let fits = u32::try_from(count).ok().filter(|count| (1..=9).contains(count));
    if fits.is_none() {
        errors.at_value(&["replicas"], format!("expected 1 to 9 brokers, found `{count}`"));
    }
    fits
}

/// The smallest allowed volume, in bytes. With a smaller one, a broker blocks its publishers permanently, because its
/// `disk_free_limit` is 50 MB by default.
const SMALLEST_VOLUME: u64 = 64 << 20;

fn storage(file: &RawProfile, errors: &mut Diagnostics) -> Option<Storage> {
    let path = ["storage", "size"];
    let text = file.size.unwrap_or(Storage::SIZE);
    let size: Quantity = accepted(text.parse(), text, &path, errors)?;
    if size.bytes() < SMALLEST_VOLUME {
        errors.at_value(&path, format!("expected at least 64Mi, found `{size}`: brokers need more free disk space"));
    }
    if file.class.is_some_and(|class| !units::is_dns_name(class)) {
        errors.at_value(&["storage", "class"], "expected a StorageClass; delete the key to use the default class");
    }
    Some(Storage { class: file.class.map(str::to_owned), size })
}

pub(crate) fn even_replicas_warning(replicas: u32) -> Option<String> {
    let fewer = replicas.checked_sub(1).filter(|_| replicas.is_multiple_of(2))?;
    Some(format!("{replicas} brokers tolerate no more failures than {fewer}; use an odd number"))
}

fn warnings(profile: &Profile) -> Vec<Warning> {
    let mut warnings = Vec::new();
    if let Some(text) = even_replicas_warning(profile.replicas) {
        warnings.push(Warning { path: "replicas".to_owned(), text });
    }
    warnings.extend(profile.expose.iter().flat_map(expose::warnings));
    warnings.extend(expose::stream_warning(profile));
    warnings.extend(values::not_enabled(profile));
    warnings.extend(profile.chart.plain_secrets().into_iter().map(|name| Warning {
        path: format!("chart.custom.keys.{}", name.key()),
        text: format!("the chart takes the {name} as a value, and helm keeps values in its record of each revision"),
    }));
    warnings.extend(image_layout::warning(profile));
    warnings.extend(values::warnings(profile));
    warnings.extend(dropped_plugins(profile));
    warnings.extend(default_queue_type::mqtt_warning(profile));
    warnings.extend(listeners::warnings(profile));
    warnings
}
