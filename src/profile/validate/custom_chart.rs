//! Checks `chart.custom`, which names the values of a chart of no known family.

use std::collections::BTreeMap;

use super::raw::{RawProfile, Section, Text};
use crate::chart::{CustomChart, ProfileField, RenderedNames, ValuePath};
use crate::profile::errors::Diagnostics;
use crate::tools::secret::SecretKind;

/// The keys of `chart.custom.keys`, each with the content of the value that it names. The last two have none, because
/// only a recovery sets these values.
pub(crate) const KEYS: [(&str, Option<ProfileField>); 14] = [
    ("replicas", Some(ProfileField::Replicas)),
    ("image", Some(ProfileField::Image)),
    ("imageRegistry", Some(ProfileField::Registry)),
    ("imageRepository", Some(ProfileField::Repository)),
    ("imageTag", Some(ProfileField::Tag)),
    ("storageClass", Some(ProfileField::Class)),
    ("storageSize", Some(ProfileField::Size)),
    ("username", Some(ProfileField::Username)),
    ("passwordSecret", Some(ProfileField::Secret)),
    ("cookieSecret", Some(ProfileField::Secret)),
    ("password", Some(ProfileField::SecretValue(SecretKind::Password))),
    ("erlangCookie", Some(ProfileField::SecretValue(SecretKind::ErlangCookie))),
    ("forceBoot", None),
    ("podManagementPolicy", None),
];

/// Keys of older profiles.
const READ_FROM_CHART: [&str; 12] = [
    "statefulSet",
    "clientService",
    "headlessService",
    "claimTemplate",
    "container",
    "volumePath",
    "dataPath",
    "releaseLabel",
    "podLabels",
    "parallel",
    "keptByBroker",
    "secretKeys",
];

const AT: [&str; 2] = ["chart", "custom"];

/// The content of `chart.custom.keys`.
pub(super) type CustomKeys<'a> = BTreeMap<&'static str, &'a str>;

impl<'a> Section<'a> {
    pub(super) fn custom(&self, errors: &mut Diagnostics) -> Option<CustomKeys<'a>> {
        let section = self.section("custom", &[&["keys"], &READ_FROM_CHART[..]].concat(), errors);
        for key in READ_FROM_CHART.iter().filter(|key| section.map.is_some_and(|map| map.contains_key(**key))) {
            errors.at_key(&[AT[0], AT[1], key], "delete this key: mqctl reads it from what the chart renders");
        }
        section.map?;
        let keys = section.section("keys", &KEYS.map(|(name, _)| name), errors);
        let path = Text::Form("the path of a value such as auth.username");
        Some(KEYS.iter().filter_map(|(name, _)| Some((*name, keys.text(name, path, errors)?))).collect())
    }
}

/// Returns the chart, and reports all mistakes of the section. The chart is usable only if there was no mistake.
pub(super) fn custom(file: &RawProfile, errors: &mut Diagnostics) -> Option<CustomChart> {
    let Some(keys) = &file.custom else {
        if !errors.has(&AT) {
            errors.at_value(&AT, "missing: name the chart's values under `keys`");
        }
        return None;
    };
    let mut paths = paths(keys, errors);
    require_keys(file, keys, errors);
    let (force_boot, policy) = (paths.remove("forceBoot"), paths.remove("podManagementPolicy"));
    let mut values: Vec<(ValuePath, ProfileField)> = Vec::new();
    for (name, field) in KEYS {
        let (Some(path), Some(field)) = (paths.remove(name), field) else { continue };
        let with_registry = field == ProfileField::Repository && !keys.contains_key("imageRegistry");
        let entry = (path, if with_registry { ProfileField::RepositoryWithRegistry } else { field });
        // One Secret contains both secrets, so that `passwordSecret` and `cookieSecret` may name the same value.
        if !values.contains(&entry) {
            values.push(entry);
        }
    }
    let secrets = [("passwordSecret", SecretKind::Password), ("cookieSecret", SecretKind::ErlangCookie)];
    let kept =
        secrets.into_iter().filter(|(secret, kind)| !keys.contains_key(secret) && !keys.contains_key(kind.key()));
    let kept_by_broker = kept.map(|(_, kind)| kind).collect();
    Some(CustomChart { values, policy, force_boot, kept_by_broker, names: RenderedNames::default() })
}

/// Returns the paths of the values. Messages never repeat them, because a user may write the password itself at the key
/// `password`.
fn paths(keys: &CustomKeys<'_>, errors: &mut Diagnostics) -> BTreeMap<&'static str, ValuePath> {
    let mut paths: BTreeMap<&'static str, ValuePath> = BTreeMap::new();
    let is_secret = |name: &str| matches!(name, "passwordSecret" | "cookieSecret");
    for (name, text) in keys {
        let path: ValuePath = text.split('.').map(str::to_owned).collect();
        let is_key =
            |key: &String| !key.is_empty() && key.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_');
        let overlaps = |(other, other_path): &(&&str, &ValuePath)| {
            path.iter().zip(*other_path).all(|(one, other)| one == other) && !(is_secret(name) && is_secret(other))
        };
        if !path.iter().all(is_key) {
            errors.at_value(&at_key(name), "expected the path of a value such as auth.username");
        } else if let Some((other, _)) = paths.iter().find(overlaps) {
            errors.at_value(&at_key(name), format!("`{other}` names the same value, or a part of it"));
        }
        paths.insert(name, path);
    }
    paths
}

/// Two values for the same setting. With both, a secret would be in Helm's record although the chart can read it from
/// a Secret.
const ALTERNATIVES: [(&str, &str); 5] = [
    ("password", "passwordSecret"),
    ("erlangCookie", "cookieSecret"),
    ("image", "imageRegistry"),
    ("image", "imageRepository"),
    ("image", "imageTag"),
];

/// Reports missing keys: those that every chart needs, and those that the other fields of this profile need. Also
/// reports keys that exclude each other.
fn require_keys(file: &RawProfile, keys: &CustomKeys<'_>, errors: &mut Diagnostics) {
    let has = |name: &str| keys.contains_key(name);
    if let Some((one, other)) = ALTERNATIVES.iter().find(|(one, other)| has(one) && has(other)) {
        errors.at_value(&at_key(one), format!("`{other}` has the same setting; delete one of them"));
    }
    let mut require = |is_present: bool, name: &str, what: &str| {
        if !is_present {
            errors.at_value(&at_key(name), format!("missing: the path of the chart's value for {what}"));
        }
    };
    require(has("replicas"), "replicas", "the number of brokers");
    require(has("storageSize"), "storageSize", "the size of a volume");
    let image = has("image") || (has("imageRepository") && has("imageTag"));
    require(image, "image", "REPOSITORY:TAG, or `imageRepository` and `imageTag`");
    require(has("storageClass") || file.class.is_none(), "storageClass", "`storage.class` of this profile");
    let password = has("passwordSecret") || has("password") || file.password.is_some();
    let what = "the name of a Secret with the password, or `password` for the text itself; a chart without such a value \
                needs `credentials.password`";
    require(password, "passwordSecret", what);
    require(has("username") || has("passwordSecret"), "username", "the first user's name");
}

fn at_key(name: &str) -> [&str; 4] {
    [AT[0], AT[1], "keys", name]
}
