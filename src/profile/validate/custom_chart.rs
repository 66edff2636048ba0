//! The section `chart.custom` of a profile, which names the values of a chart of no known family.

use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Map, json};

use super::raw::RawProfile;
use super::section::{Expected, Section};
use crate::chart::{CustomChart, ProfileField, RenderedNames, ValuePath};
use crate::profile::errors::Diagnostics;
use crate::profile::schema::keys_of;
use crate::system::secret::SecretKind;

const CUSTOM: [&str; 2] = ["chart", "custom"];

const EXPECTED_PATH: &str = "the path of a value such as auth.username";

/// A key of `chart.custom.keys`. Its value is the path of a value of the chart.
struct Key {
    name: &'static str,
    /// The content of the chart's value. `None` if only a recovery sets it.
    field: Option<ProfileField>,
    /// Completes "Path of the value for …" in the JSON Schema.
    purpose: &'static str,
    example: &'static str,
}

const KEYS: [Key; 14] = [
    Key {
        name: "replicas",
        field: Some(ProfileField::Replicas),
        purpose: "the number of brokers",
        example: "replicaCount",
    },
    Key {
        name: "image",
        field: Some(ProfileField::Image),
        purpose: "REPOSITORY:TAG of the image",
        example: "image",
    },
    Key {
        name: "imageRegistry",
        field: Some(ProfileField::Registry),
        purpose: "the registry of the image",
        example: "image.registry",
    },
    Key {
        name: "imageRepository",
        field: Some(ProfileField::Repository),
        purpose: "the image without its tag",
        example: "image.repository",
    },
    Key {
        name: "imageTag",
        field: Some(ProfileField::Tag),
        purpose: "the tag of the image",
        example: "image.tag",
    },
    Key {
        name: "storageClass",
        field: Some(ProfileField::Class),
        purpose: "the StorageClass",
        example: "storage.class",
    },
    Key {
        name: "storageSize",
        field: Some(ProfileField::Size),
        purpose: "the size of each volume",
        example: "storage.size",
    },
    Key {
        name: "username",
        field: Some(ProfileField::Username),
        purpose: "the first user. Default: the chart reads it from the existing Secret",
        example: "auth.username",
    },
    Key {
        name: "passwordSecret",
        field: Some(ProfileField::Secret),
        purpose: "the name of an existing Secret with the password",
        example: "auth.existingSecret",
    },
    Key {
        name: "cookieSecret",
        field: Some(ProfileField::Secret),
        purpose: "the name of an existing Secret with the Erlang cookie",
        example: "auth.existingSecret",
    },
    Key {
        name: "password",
        field: Some(ProfileField::SecretValue(SecretKind::Password)),
        purpose: "the password, if the chart accepts no existing Secret",
        example: "auth.password",
    },
    Key {
        name: "erlangCookie",
        field: Some(ProfileField::SecretValue(SecretKind::ErlangCookie)),
        purpose: "the Erlang cookie, if the chart accepts no existing Secret",
        example: "auth.erlangCookie",
    },
    Key {
        name: "forceBoot",
        field: None,
        purpose: "a force boot, if the chart supports it",
        example: "forceBoot",
    },
    Key {
        name: "podManagementPolicy",
        field: None,
        purpose: "the podManagementPolicy, if the chart has such a value",
        example: "podManagementPolicy",
    },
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

/// Two values for the same setting. With both, a secret would be in Helm's record although the
/// chart can read it from a Secret.
const ALTERNATIVES: [(&str, &str); 5] = [
    ("password", "passwordSecret"),
    ("erlangCookie", "cookieSecret"),
    ("image", "imageRegistry"),
    ("image", "imageRepository"),
    ("image", "imageTag"),
];

/// The keys that name an existing Secret.
const SECRET_KEYS: [(&str, SecretKind); 2] =
    [("passwordSecret", SecretKind::Password), ("cookieSecret", SecretKind::ErlangCookie)];

type CustomKeys<'a> = BTreeMap<&'static str, &'a str>;

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
pub(super) struct RawCustomChart<'a> {
    /// Which value of the chart has which setting of the profile.
    #[schemars(schema_with = "keys_schema")]
    keys: CustomKeys<'a>,
}

impl<'a> RawCustomChart<'a> {
    pub(super) fn read(chart: &Section<'a>, errors: &mut Diagnostics) -> Option<Self> {
        let mut known = keys_of::<Self>();
        known.extend(READ_FROM_CHART.map(str::to_owned));
        let section = chart.section_with_keys("custom", &known, errors);
        section.map?;

        for key in READ_FROM_CHART {
            if section.has(key) {
                let text = "delete this key: mqctl reads it from what the chart renders";
                errors.at_key(&section.path(key), text);
            }
        }

        let section = section.section_with_keys("keys", &KEYS.map(|key| key.name), errors);
        let mut keys = CustomKeys::new();
        for Key { name, .. } in KEYS {
            if let Some(path) = section.text(name, Expected::Form(EXPECTED_PATH), errors) {
                keys.insert(name, path);
            }
        }
        Some(Self { keys })
    }
}

fn keys_schema(_: &mut SchemaGenerator) -> Schema {
    let mut properties = Map::new();
    for Key { name, purpose, example, .. } in KEYS {
        let property = json!({
            "description": format!("Path of the value for {purpose}."),
            "type": "string",
            "pattern": r"^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$",
            "examples": [example],
        });
        properties.insert(name.to_owned(), property);
    }

    json_schema!({
        "type": "object",
        "properties": properties,
        "additionalProperties": false,
        "required": ["replicas", "storageSize"],
        "allOf": [
            {"anyOf": [{"required": ["image"]}, {"required": ["imageRepository", "imageTag"]}]},
            {"anyOf": [{"required": ["username"]}, {"required": ["passwordSecret"]}]},
        ],
    })
}

/// Reports all mistakes of the section. The chart is usable only if there was no mistake.
pub(super) fn check(file: &RawProfile, errors: &mut Diagnostics) -> Option<CustomChart> {
    let Some(RawCustomChart { keys }) = &file.chart.custom else {
        if !errors.has(&CUSTOM) {
            errors.at_value(&CUSTOM, "missing: name the chart's values under `keys`");
        }
        return None;
    };
    let mut paths = parse_paths(keys, errors);
    refuse_alternatives(keys, errors);
    require_keys(file, keys, errors);

    let mut values: Vec<(ValuePath, ProfileField)> = Vec::new();
    for key in KEYS {
        let Some(mut field) = key.field else { continue };
        let Some(path) = paths.remove(key.name) else { continue };
        if field == ProfileField::Repository && !keys.contains_key("imageRegistry") {
            field = ProfileField::RepositoryWithRegistry;
        }

        // One Secret contains both secrets, so `passwordSecret` and `cookieSecret` may name the
        // same value.
        let value = (path, field);
        if !values.contains(&value) {
            values.push(value);
        }
    }

    let kept_by_broker = SECRET_KEYS
        .into_iter()
        .filter(|(key, secret)| !keys.contains_key(key) && !keys.contains_key(secret.key()))
        .map(|(_, secret)| secret)
        .collect();
    Some(CustomChart {
        values,
        policy: paths.remove("podManagementPolicy"),
        force_boot: paths.remove("forceBoot"),
        kept_by_broker,
        names: RenderedNames::default(),
    })
}

/// Messages never repeat a path, because a user may write the password itself at the key
/// `password`.
fn parse_paths(
    keys: &CustomKeys<'_>,
    errors: &mut Diagnostics,
) -> BTreeMap<&'static str, ValuePath> {
    let mut paths: BTreeMap<&'static str, ValuePath> = BTreeMap::new();
    for (name, text) in keys {
        let path: ValuePath = text.split('.').map(str::to_owned).collect();
        let overlapping = paths.iter().find(|(other, other_path)| {
            (path.starts_with(other_path) || other_path.starts_with(&path))
                && !(names_a_secret(name) && names_a_secret(other))
        });

        if !text.split('.').all(is_valid_step) {
            errors.at_value(&path_of_key(name), format!("expected {EXPECTED_PATH}"));
        } else if let Some((other, _)) = overlapping {
            let text = format!("`{other}` names the same value, or a part of it");
            errors.at_value(&path_of_key(name), text);
        }
        paths.insert(name, path);
    }
    paths
}

fn is_valid_step(step: &str) -> bool {
    !step.is_empty() && step.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_')
}

fn names_a_secret(name: &str) -> bool {
    SECRET_KEYS.iter().any(|(key, _)| *key == name)
}

fn refuse_alternatives(keys: &CustomKeys<'_>, errors: &mut Diagnostics) {
    for (name, other) in ALTERNATIVES {
        if keys.contains_key(name) && keys.contains_key(other) {
            let text = format!("`{other}` has the same setting; delete one of them");
            errors.at_value(&path_of_key(name), text);
            return;
        }
    }
}

/// Reports missing keys: those that every chart needs, and those that the other fields of this
/// profile need.
fn require_keys(file: &RawProfile, keys: &CustomKeys<'_>, errors: &mut Diagnostics) {
    // Each key, whether the profile can do without it, and what it is for.
    let requirements = [
        ("replicas", false, "the number of brokers"),
        ("storageSize", false, "the size of a volume"),
        (
            "image",
            keys.contains_key("imageRepository") && keys.contains_key("imageTag"),
            "REPOSITORY:TAG, or `imageRepository` and `imageTag`",
        ),
        ("storageClass", file.storage.class.is_none(), "`storage.class` of this profile"),
        (
            "passwordSecret",
            keys.contains_key("password") || file.credentials.password.is_some(),
            "the name of a Secret with the password, or `password` for the text itself; a chart \
             without such a value needs `credentials.password`",
        ),
        ("username", keys.contains_key("passwordSecret"), "the first user's name"),
    ];

    for (name, is_optional, purpose) in requirements {
        if !is_optional && !keys.contains_key(name) {
            let text = format!("missing: the path of the chart's value for {purpose}");
            errors.at_value(&path_of_key(name), text);
        }
    }
}

fn path_of_key(name: &str) -> [&str; 4] {
    ["chart", "custom", "keys", name]
}
