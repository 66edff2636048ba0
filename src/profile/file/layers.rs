//! A profile together with the files that it `extends`.

use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use super::load::read_document;
use crate::profile::misread::{self, Misreading};
use crate::profile::{Diagnostic, InvalidProfile, Position};
use crate::system::input_file;
use crate::system::yaml::{self, Document};

pub(crate) const EXTENDS: &str = "extends";
/// Inheriting these would let production modify the staging release or share its secrets.
const NEVER_INHERITED: [&str; 3] = ["release", "context", "credentials"];

/// The profile's own file first, followed by its chain of bases.
pub(crate) struct Layers(Vec<(PathBuf, Document)>);

impl Layers {
    /// For a profile that has already been loaded.
    pub(crate) fn of(path: &Path) -> anyhow::Result<Self> {
        Ok(Self::read(path, read_document(path)?)?)
    }

    /// # Errors
    /// Fails if a base is missing, isn't valid YAML, is in another directory, or forms a cycle.
    pub(crate) fn read(path: &Path, document: Document) -> Result<Self, InvalidProfile> {
        let mut layers = vec![(path.to_owned(), document)];

        while let Some((file, document)) = layers.last()
            && let Some(name) = document.value.get(EXTENDS)
        {
            let diagnostic = |message: String| {
                let place = document.nearest_place(&[EXTENDS]);
                InvalidProfile::new(file, vec![Diagnostic::at(place, &[EXTENDS], message)])
            };

            let Some(base) = name
                .as_str()
                .filter(|name| is_base_name(name))
                .map(|name| file.with_file_name(name))
            else {
                return Err(diagnostic(
                    "expected a profile in the same directory, such as `_base.yaml`".to_owned(),
                ));
            };
            if layers.iter().any(|(known, _)| *known == base) {
                return Err(diagnostic("the files extend each other in a cycle".to_owned()));
            }

            let text = input_file::read_if_present(&base)
                .map_err(|error| diagnostic(error.to_string()))?;
            let text = text.ok_or_else(|| {
                diagnostic(match input_file::misnamed(&base) {
                    Some(other) => format!("rename `{}` to end in `.yaml`", other.display()),
                    None => format!("`{}` does not exist", base.display()),
                })
            })?;
            let document =
                yaml::read(&text).map_err(|errors| InvalidProfile::new(&base, errors))?;
            layers.push((base, document));
        }

        // Check now, because merging loses how a value was originally written.
        for (file, document) in &layers {
            let ambiguous = document.ambiguous();
            if !ambiguous.is_empty() {
                return Err(InvalidProfile::new(file, ambiguous));
            }
        }
        Ok(Self(layers))
    }

    /// A profile that silently lost these would run against any cluster or generate new secrets.
    pub(crate) fn lost_fields(&self) -> Vec<Diagnostic> {
        let Some(((_, own), bases)) = self.0.split_first() else { return Vec::new() };

        let mut errors = Vec::new();
        for key in ["context", "credentials"] {
            let base = bases.iter().find(|(_, base)| !base.value[key].is_null());
            if let (Some((file, _)), None) = (base, own.value.get(key)) {
                let message = format!(
                    "`{key}` is not inherited from {}; set it in this file, or use `{key}: null`",
                    file.display()
                );
                errors.push(Diagnostic::at(own.nearest_place(&[EXTENDS]), &[EXTENDS], message));
            }
        }
        errors
    }

    /// The fields of an equivalent standalone profile.
    pub(crate) fn merged(&self) -> Map<String, Value> {
        let mut fields = Map::new();
        for own in self.0.iter().rev().filter_map(|(_, document)| document.value.as_object()) {
            fields.retain(|key, _| !NEVER_INHERITED.contains(&key.as_str()));
            merge(&mut fields, own);
        }
        fields.retain(|key, value| !(NEVER_INHERITED.contains(&key.as_str()) && value.is_null()));
        fields.remove(EXTENDS);
        fields
    }

    pub(crate) fn merged_text(&self) -> String {
        let marked = self.0.iter().flat_map(|(_, document)| &document.literal_keys);
        yaml::with_marks(yaml::block(&self.merged(), 0), marked)
    }

    /// Looks at each file, because merging loses how a value was written.
    pub(crate) fn misread(&self, tag: &str) -> Vec<Misreading> {
        let fields = Value::Object(self.merged());
        let mut all = Vec::new();
        for (index, (file, document)) in self.0.iter().enumerate() {
            for mut found in
                misread::find(document, tag).into_iter().filter(|it| it.is_in_value(&fields))
            {
                let Diagnostic { position, message, .. } = &mut found.diagnostic;
                if let Some((line, _)) = position.take_if(|_| index > 0) {
                    *message = format!("in {}:{line}: {message}", file.display());
                }
                all.push(found);
            }
        }
        all
    }

    /// Where this key is defined. The file is `None` if it's the profile's own.
    pub(crate) fn locate(&self, path: &[&str]) -> Option<(Option<&Path>, Position)> {
        let fields = Value::Object(self.merged());
        path.iter().try_fold(&fields, |section, key| {
            section.get(key).or_else(|| section.get(key.parse::<usize>().ok()?))
        })?;

        self.0.iter().enumerate().find_map(|(index, (file, document))| {
            Some(((index > 0).then_some(file.as_path()), document.key_place(path)?))
        })
    }

    /// Maps errors in the merged text back to the files that define the values.
    pub(crate) fn relocate(&self, errors: &mut [Diagnostic]) {
        let fields = self.merged();
        let paths = yaml::walk(&fields);

        for diagnostic in errors {
            let dotted = format!("{}.", diagnostic.path);
            let mut enclosing = paths
                .iter()
                .rev()
                .filter(|(path, _)| dotted.starts_with(&format!("{}.", yaml::dotted(path))));
            let place = enclosing.find_map(|(path, _)| {
                self.locate(&path.iter().map(String::as_str).collect::<Vec<_>>())
            });

            diagnostic.position =
                place.filter(|(file, _)| file.is_none()).map(|(_, position)| position);
            if let Some((Some(file), (line, _))) = place {
                diagnostic.message =
                    format!("in {}:{line}: {}", file.display(), diagnostic.message);
            }
        }
    }
}

/// A base must be in the same directory, so that relative paths mean the same in every file.
fn is_base_name(name: &str) -> bool {
    name.strip_suffix(".yaml")
        .is_some_and(|stem| !stem.contains('/') && !stem.ends_with(".secrets"))
}

/// Merges the way Helm does: mappings are merged, lists are replaced, and `null` removes a key.
fn merge(base: &mut Map<String, Value>, own: &Map<String, Value>) {
    for (key, value) in own {
        match (base.get_mut(key), value) {
            (Some(Value::Object(inherited)), Value::Object(section)) => merge(inherited, section),
            (Some(inherited), Value::Null) if !inherited.is_null() => drop(base.remove(key)),
            _ => drop(base.insert(key.clone(), value.clone())),
        }
    }
}
