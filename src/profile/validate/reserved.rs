//! The keys under `values:` that mqctl sets itself or relies on. A value there either takes effect
//! or is rejected. It's never replaced with a different one.

use serde_json::{Map, Value};

use super::DEFAULT_REPLICAS;
use super::raw::RawProfile;
use super::values::remove;
use crate::chart::{self, ChartFamily, ChartRef, ExternalChart, ProfileField};
use crate::profile::errors::Diagnostics;
use crate::profile::helm::image_name::{GLOBAL_REGISTRY, ImageName};
use crate::profile::{Credentials, Image, Storage};
use crate::system::secret::references::reference;

const LINK_SECRET: &str = "mqctl sets this key itself; to use your Secret, set \
     `credentials.password` or `credentials.erlangCookie` to `{secret: {name: NAME, key: KEY}}`";

/// What happens to a value at a reserved key.
enum Treatment {
    /// It's passed to the chart.
    Honored,
    /// It's dropped, because the result is the same without it.
    Redundant,
    Rejected(String),
}

/// Returns the contents of `values:` without the redundant keys, and reports the conflicting ones.
pub(super) fn check(
    file: &RawProfile,
    image: &Image,
    chart: &ChartRef,
    errors: &mut Diagnostics,
) -> Map<String, Value> {
    let Some(written) = file.values else { return Map::new() };
    let image_name = ImageName::new(&image.repository, written);
    let fields = Fields { file, image, image_name, chart };

    let verdicts = match chart {
        ChartRef::Builtin => fields.builtin_verdicts(written),
        ChartRef::External(external) => fields.external_verdicts(external, written),
        ChartRef::Unknown => Vec::new(),
    };

    let mut values = written.clone();
    for (path, verdict) in verdicts {
        let in_profile = [&["values"], &path[..]].concat();
        match verdict {
            Treatment::Redundant => remove(&mut values, &path),
            Treatment::Rejected(why) if !errors.has(&in_profile) => errors.at_key(&in_profile, why),
            Treatment::Rejected(_) | Treatment::Honored => {}
        }
    }
    values
}

/// The profile fields that the values have to agree with.
struct Fields<'a> {
    file: &'a RawProfile<'a>,
    image: &'a Image,
    image_name: ImageName<'a>,
    chart: &'a ChartRef,
}

impl Fields<'_> {
    fn builtin_verdicts(&self, values: &Map<String, Value>) -> Vec<(Vec<&str>, Treatment)> {
        let mut verdicts = Vec::new();
        for (path, field) in self.chart.own_values() {
            let Some(value) = chart::find_in(values, &path) else { continue };

            // The default `credentials` section names no Secret, and has the keys that mqctl uses.
            let verdict = if field == "credentials" && self.chart.contents().has(&path, value) {
                Treatment::Redundant
            } else {
                self.compare(field, value)
            };
            verdicts.push((path, verdict));
        }
        verdicts
    }

    fn external_verdicts<'c>(
        &self,
        external: &'c ExternalChart,
        values: &Map<String, Value>,
    ) -> Vec<(Vec<&'c str>, Treatment)> {
        let mut verdicts = Vec::new();
        for (path, field) in external.profile_values() {
            if let Some(value) = chart::find_in(values, &path) {
                verdicts.push((path, self.of_mapped(external.family, field, value)));
            } else if let Some(parent) = overwritten_parent(values, &path) {
                verdicts.push((parent, Treatment::Rejected("the chart expects a mapping".into())));
            }
        }

        for (path, why) in external.reserved_values() {
            if let Some(value) = chart::find_in(values, &path) {
                let verdict = self.of_reserved(&path, value, &why);
                verdicts.push((path, verdict));
            }
        }

        // mqctl has to know where the data is without rendering the chart.
        let mount = ["persistence", "mountPath"];
        if let Some(path) = chart::find_in(values, &mount).and_then(Value::as_str)
            && path.contains(['{', '(', '$'])
        {
            verdicts.push((mount.to_vec(), Treatment::Rejected("expected a literal path".into())));
        }

        // groundhog2k's chart has no global registry.
        if self.image_name.is_redirected && external.family != ChartFamily::Groundhog2k {
            let why = "this would replace the registry in `image.repository`; make them match, or \
                       keep only one of them";
            verdicts.push((GLOBAL_REGISTRY.to_vec(), Treatment::Rejected(why.to_owned())));
        }
        verdicts
    }

    /// Judges a value that mqctl sets from a profile field.
    fn of_mapped(&self, family: ChartFamily, field: ProfileField, value: &Value) -> Treatment {
        let ImageName { registry, repository, .. } = &self.image_name;
        let short_repository = repository.strip_prefix("library/").unwrap_or(repository);

        // These charts turn a dash into claims without a class, which `storage.class` can't express.
        let takes_dash = matches!(family, ChartFamily::Stable | ChartFamily::Bitnami)
            && self.file.storage.class.is_none();

        match field {
            _ if chart::is_empty(value) => Treatment::Redundant,
            ProfileField::Class if takes_dash && value == "-" => Treatment::Honored,
            ProfileField::Registry if value == registry => Treatment::Redundant,
            ProfileField::Repository if value == repository || value == short_repository => {
                Treatment::Redundant
            }
            // The chart's other images may need this even if the broker's doesn't.
            ProfileField::AllowAnyImage if *value == true || self.image_name.is_from_bitnami() => {
                Treatment::Honored
            }
            ProfileField::AllowAnyImage => Treatment::Rejected(
                "the chart would refuse the image in `image.repository`; delete this key".into(),
            ),
            ProfileField::SecretKey(key) if value == key => Treatment::Redundant,
            ProfileField::Secret | ProfileField::SecretKey(_) => {
                Treatment::Rejected(LINK_SECRET.to_owned())
            }
            _ => self.compare(field.field(), value),
        }
    }

    /// Judges a value for which mqctl normally leaves the chart's default in place.
    fn of_reserved(&self, path: &[&str], value: &Value, why: &str) -> Treatment {
        let repeats_namespace = path == ["namespaceOverride"]
            && self.file.namespace.as_ref().is_some_and(|namespace| value == namespace.as_str());
        if repeats_namespace || self.chart.contents().is_default(path, value) {
            return Treatment::Redundant;
        }

        // Templates in other values may need the password, although the pods read it from mqctl's
        // Secret.
        let mut credentials = self.chart.credential_values().into_iter();
        if credentials.any(|(other, secret)| other == path && *value == reference(secret.key())) {
            return Treatment::Honored;
        }

        Treatment::Rejected(why.to_owned())
    }

    /// Compares a value with a profile field, or with mqctl's default for that field. The chart's
    /// default is irrelevant, since mqctl replaces it.
    fn compare(&self, field: &str, value: &Value) -> Treatment {
        let RawProfile { replicas, storage, credentials, .. } = self.file;
        let effective: Value = match field {
            "image.repository" => self.image.repository.as_str().into(),
            "image.tag" => self.image.tag.as_str().into(),
            "replicas" => replicas.unwrap_or(DEFAULT_REPLICAS).into(),
            "storage.class" => storage.class.into(),
            "storage.size" => storage.size.unwrap_or(Storage::SIZE).into(),
            "credentials.username" => credentials.username.unwrap_or(Credentials::USERNAME).into(),
            _ => Value::Null,
        };

        if chart::is_empty(value) || *value == effective {
            return Treatment::Redundant;
        }
        Treatment::Rejected(format!("mqctl sets this key itself; use `{field}`"))
    }
}

/// Finds a value such as `persistence: false`, which setting this path would turn into a mapping.
fn overwritten_parent<'p>(values: &Map<String, Value>, path: &[&'p str]) -> Option<Vec<&'p str>> {
    (1..path.len()).map(|depth| path[..depth].to_vec()).find(|parent| {
        chart::find_in(values, parent).is_some_and(|it| !it.is_object() && !chart::is_empty(it))
    })
}
