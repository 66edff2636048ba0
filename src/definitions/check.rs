//! Validates a definitions file and reports every problem with its position.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::mem;
use std::path::Path;
use std::sync::Arc;

use serde_json::Value;

use super::content::{invalid, parse, read_document};
use super::fault::{Fault, Weight};
use super::faults;
use super::harm::{CutOff, Harm};
use super::{
    Definitions, DefinitionsDiff, DefinitionsDocument, DefinitionsFile, Import, KINDS, LeftOut,
    OtherPasswords, access, keys, position,
};
use crate::error::{ErrorKind, Failure};
use crate::profile::{InvalidProfile, Profile};
use crate::system::yaml::Diagnostic;
use crate::text::Text;
use crate::text::plurals::count;
use crate::text::printable::one_line;

/// Warnings beyond this many are only counted.
const MAX_LISTED: usize = 20;

/// The result of validating a definitions file.
pub struct CheckedDefinitions {
    pub(crate) definitions: DefinitionsFile,
    pub(crate) content: Definitions,
    /// Sorted by position.
    faults: Vec<Located>,
    /// The full `plugins` list to suggest if the definitions need a plugin that the profile doesn't
    /// enable.
    plugins: Option<Vec<String>>,
}

struct Located {
    diagnostic: Diagnostic,
    weight: Weight,
    /// See [`Fault::unless`].
    unless: Option<(&'static str, String)>,
}

impl DefinitionsFile {
    /// Reads the file and validates it against the profile's cluster.
    ///
    /// # Errors
    /// The file cannot be read, is not a JSON object with definitions, or conflicts with `users`.
    /// Exit code 65.
    pub(crate) fn examine(self, profile: &Profile) -> Result<CheckedDefinitions, Failure> {
        let document = read_document(&self.file)?;
        self.examine_document(document, profile)
    }

    /// What RabbitMQ ignores in the profile's file. Other commands report an unusable one.
    pub(crate) fn misread_in(profile: &Profile) -> Vec<Diagnostic> {
        let checked = Self::from_profile(profile).and_then(|file| file.examine(profile).ok());
        checked.iter().flat_map(|it| it.of_weight(&[Weight::Misread])).cloned().collect()
    }

    /// Like `examine`, but for content that hasn't been written to the file yet.
    pub(crate) fn examine_text(
        self,
        text: &str,
        profile: &Profile,
    ) -> Result<CheckedDefinitions, Failure> {
        let document = parse(text.to_owned().into()).map_err(|why| invalid(&self.file, &why))?;
        self.examine_document(document, profile)
    }

    fn examine_document(
        self,
        document: DefinitionsDocument,
        profile: &Profile,
    ) -> Result<CheckedDefinitions, Failure> {
        // Any other file may be a backup, which contains all users.
        if profile.definitions.as_ref() == Some(&self.file) {
            self.require_other_users(profile, &document)?;
        }

        // The other checks rely on the fields that identify an entry.
        let malformed = find_malformed_entries(&document);
        let (faults, plugins) = if malformed.is_empty() {
            faults::find(&document, &self.excluded_user, profile)
        } else {
            (malformed, None)
        };

        Ok(CheckedDefinitions {
            faults: locate(faults, &document),
            content: self.selected(document),
            definitions: self,
            plugins,
        })
    }

    /// Rejects entries for the profile's `users`, because the file and the profile would keep
    /// overwriting each other.
    fn require_other_users(
        &self,
        profile: &Profile,
        document: &DefinitionsDocument,
    ) -> Result<(), Failure> {
        let mut faults = Vec::new();
        for (kind, field) in [("users", "name"), ("permissions", "user")] {
            for (index, entry) in document.entries(kind).enumerate() {
                if let Some(user) = profile.users.iter().find(|user| entry[field] == user.name) {
                    let message = format!(
                        "`{}` is also in the profile's `users`; define it in only one place",
                        user.name
                    );
                    faults.push(Fault::error(format!("{kind}/{index}/{field}"), message));
                }
            }
        }

        if faults.is_empty() {
            return Ok(());
        }
        Err(failure_with(
            &self.file,
            locate(faults, document).into_iter().map(|it| it.diagnostic).collect(),
        ))
    }
}

impl CheckedDefinitions {
    fn of_weight(&self, weights: &'static [Weight]) -> impl Iterator<Item = &Diagnostic> {
        self.faults.iter().filter(|it| weights.contains(&it.weight)).map(|it| &it.diagnostic)
    }

    /// What blocks the import.
    pub(crate) fn errors(&self) -> impl Iterator<Item = &Diagnostic> {
        self.of_weight(&[Weight::Error, Weight::Misread])
    }

    /// Whether [`Self::accept_existing`] could leave no error.
    pub(crate) fn may_be_acceptable(&self) -> bool {
        let mut errors =
            self.faults.iter().filter(|it| matches!(it.weight, Weight::Error | Weight::Misread));
        errors.all(|fault| fault.unless.is_some())
    }

    /// Stops objecting to what the brokers already have.
    pub(crate) fn accept_existing(&mut self, exported: &DefinitionsDocument) {
        for kind in &KINDS {
            let existing = LazyCell::new(|| exported.index(kind));
            self.faults.retain_mut(|fault| {
                let unless = fault.unless.as_ref().filter(|(key, _)| *key == kind.key);
                if unless.is_none_or(|(_, name)| existing.find(name).is_empty()) {
                    return true;
                }
                // Nothing is wrong with a reference to such an entry.
                mem::replace(&mut fault.weight, Weight::Warning) != Weight::Error
            });
        }
    }

    /// For a restore or a rebuild, which must bring back whatever RabbitMQ accepted before.
    pub(crate) fn accept_as_before(&mut self) {
        for fault in self.faults.iter_mut().filter(|it| it.weight != Weight::Error) {
            fault.weight = Weight::Warning;
        }
    }

    /// For a repair, which a list that has never been imported must not hold up.
    pub(crate) fn accept_ignored_lists(&mut self) {
        for fault in &mut self.faults {
            if fault.weight == Weight::Misread && fault.unless.is_none() {
                fault.weight = Weight::Warning;
            }
        }
    }

    /// Returns the errors that block the import, or `None` if there are none.
    pub(crate) fn failure(&self) -> Option<Failure> {
        self.errors().next()?;

        let failure = failure_with(&self.definitions.file, self.errors().cloned().collect());
        let Some(plugins) = &self.plugins else { return Some(failure) };
        let setting = Text::setting(format!("plugins: [{}]", plugins.join(", ")));
        Some(failure.hint(setting.comment("in the profile")))
    }

    /// Returns one line for each entry that RabbitMQ would accept but that wouldn't work.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.lines(&[Weight::Warning])
    }

    /// Returns one line for each user that the import only creates with the release name.
    pub(crate) fn weak_passwords(&self) -> Vec<String> {
        self.lines(&[Weight::Weak])
    }

    fn lines(&self, weights: &'static [Weight]) -> Vec<String> {
        let all: Vec<&Diagnostic> = self.of_weight(weights).collect();
        let file = self.definitions.file.display();
        let mut lines = Vec::new();
        for Diagnostic { position, path, message, .. } in all.iter().take(MAX_LISTED) {
            let line = position.map_or_else(String::new, |(line, _)| format!(":{line}"));
            lines.push(format!("`{file}{line}`: `{path}`: {}", one_line(message)));
        }
        if all.len() > MAX_LISTED {
            let more = count(all.len() - MAX_LISTED, "more warning");
            lines.push(format!("`{file}`: {more}"));
        }
        lines
    }

    /// For a plan that can't show which passwords differ, so that no consent covers replacing them.
    pub(crate) fn unseen(mut self) -> Self {
        if self.definitions.other_passwords == OtherPasswords::Replace {
            self.definitions.other_passwords = OtherPasswords::Keep;
        }
        self
    }

    /// Summarizes what the file defines and how many entries are skipped.
    pub(crate) fn summary(&self) -> String {
        match self.content.left_out.summary() {
            Some(left_out) => format!("{}; {left_out}", self.content.summary()),
            None => self.content.summary(),
        }
    }

    /// # Errors
    /// The file is invalid. The error lists every problem.
    pub(crate) fn import(self) -> Result<Import, Failure> {
        if let Some(failure) = self.failure() {
            return Err(failure);
        }

        let mut access = access::lines(&self.content.document, '+', |_, _| true);
        access.extend(self.admissions(|vhost| vhost["name"] != "/"));

        Ok(Import {
            warnings: self.warnings(),
            weak_passwords: self.weak_passwords(),
            summary: self.content.summary(),
            access,
            left_out: self.content.left_out,
            definitions: self.definitions,
            harm: None,
            diff: None,
        })
    }

    /// Returns an import of just the entries in `diff`, or `None` if the broker is up to date.
    ///
    /// # Errors
    /// There is something to import, but the file is invalid. The error lists every problem.
    pub(crate) fn import_only(mut self, diff: DefinitionsDiff) -> Result<Option<Import>, Failure> {
        if diff.is_empty() {
            // A misspelled list is in no diff.
            let is_misread = self.of_weight(&[Weight::Misread]).next().is_some();
            return self.failure().filter(|_| is_misread).map_or(Ok(None), Err);
        }

        // A filter that lists every name would do nothing, and would take half as much memory as
        // the file.
        if diff.len() < KINDS.iter().map(|kind| self.content.document.count(kind.key)).sum() {
            let names = diff.names();
            self.content.keep(&names);
            self.definitions.only = Some(Arc::new(names));
        }

        let mut access = diff.access().to_vec();
        access.extend(self.admissions(|vhost| diff.adds(&access::VHOSTS.describe(vhost))));

        Ok(Some(Import {
            access,
            harm: diff.harm(),
            diff: Some(diff),
            left_out: LeftOut::default(),
            ..self.import()?
        }))
    }

    fn admissions(&self, is_new: impl Fn(&Value) -> bool) -> Vec<String> {
        access::admissions(&self.content.document, self.definitions.administrator(), is_new)
    }

    /// Returns the first import onto volumes that already hold data, when no broker can report its
    /// queues.
    ///
    /// # Errors
    /// The file is invalid. The error lists every problem.
    pub(crate) fn import_into_unknown(self, cut_offs: Vec<CutOff>) -> Result<Import, Failure> {
        let limits = self.content.limit_warnings();
        let mut import = self.import()?;
        import.harm = Harm::of(!limits.is_empty(), &cut_offs);
        import.warnings.extend(limits);
        import.warnings.extend(cut_offs.into_iter().map(|cut_off| cut_off.warning));
        Ok(import)
    }
}

fn failure_with(file: &Path, errors: Vec<Diagnostic>) -> Failure {
    let error = InvalidProfile { path: file.to_owned(), errors, warnings: Vec::new() };
    Failure::new(ErrorKind::InvalidProfile, error.to_string())
}

/// Adds a line and column to each fault, and sorts by position.
fn locate(faults: Vec<Fault>, document: &DefinitionsDocument) -> Vec<Located> {
    let paths: Vec<&str> = faults.iter().map(|fault| fault.path.as_str()).collect();
    let positions = position::find_all(document, &paths);

    let mut located = Vec::new();
    for (Fault { path, text, weight, unless }, position) in faults.into_iter().zip(positions) {
        let diagnostic =
            Diagnostic { path: readable_path(&path), ..Diagnostic::without_path(position, text) };
        located.push(Located { diagnostic, weight, unless });
    }
    located.sort_by_key(|fault| fault.diagnostic.position);
    located
}

/// Turns `queues/3/arguments` into `queues[3].arguments`.
fn readable_path(path: &str) -> String {
    let mut readable = String::new();
    for step in path.split('/') {
        match step.parse::<usize>() {
            Ok(index) => readable.push_str(&format!("[{index}]")),
            Err(_) => readable.push_str(&format!(".{step}")),
        }
    }
    readable.trim_start_matches('.').to_owned()
}

/// Finds sections that aren't lists, and entries that are missing an identifying field.
fn find_malformed_entries(document: &DefinitionsDocument) -> Vec<Fault> {
    let missing_vhost = LazyCell::new(|| advise_on_missing_vhost(document));

    let mut faults = Vec::new();
    for kind in &KINDS {
        if document.fields.contains_key(kind.key) {
            faults.push(Fault::error(kind.key, "expected a list"));
        }
        for (index, entry) in document.entries(kind.key).enumerate() {
            if let Some(field) = kind.identity.iter().find(|field| !entry[**field].is_string()) {
                // The field may only be misspelled.
                let misread =
                    keys::in_entry(kind, document.entry_text(kind.key, index).unwrap_or_default());
                for fault in misread.into_iter().filter(|it| it.weight == Weight::Misread) {
                    faults.push(Fault::error(
                        format!("{}/{index}/{}", kind.key, fault.path),
                        fault.text,
                    ));
                }

                let text = match *field {
                    "vhost" => missing_vhost.as_str(),
                    "routing_key" if entry[*field].is_null() => {
                        r#"missing; use "" if there is none"#
                    }
                    _ => "expected a string",
                };
                faults.push(Fault::error(format!("{}/{index}/{field}", kind.key), text));
            }
        }
    }
    faults
}

/// An export of a single virtual host has no `vhost` fields at all. If only some are missing, the
/// file was written by hand and its author forgot them.
fn advise_on_missing_vhost(document: &DefinitionsDocument) -> String {
    let entries = KINDS.iter().flat_map(|kind| document.entries(kind.key));
    let vhosts: BTreeSet<String> =
        entries.filter_map(|entry| Some(entry["vhost"].as_str()?.to_owned())).collect();

    match Vec::from_iter(vhosts).as_slice() {
        [] => "expected a virtual host; export the whole broker, not one virtual host".to_owned(),
        [only] => {
            let name = one_line(&Value::from(only.as_str()).to_string());
            format!("expected a virtual host; add `\"vhost\": {name}`")
        }
        _ => "expected a virtual host; add a `\"vhost\"` field".to_owned(),
    }
}
