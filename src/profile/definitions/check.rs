//! Checks a definitions file and lists all faults with their positions.

use std::sync::Arc;

use super::content::{invalid, parse, read_document};
use super::faults::{self, Fault};
use super::{
    Definitions, DefinitionsDiff, DefinitionsFile, Document, Import, KINDS, LeftOut, access, limits, position,
};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::profile::{InvalidProfile, Profile};
use crate::terminal::printable::one_line;
use crate::tools::yaml::{self, Diagnostic};

/// More warnings than this are counted, not listed.
const LISTED: usize = 20;

/// The result of the check of a definitions file.
pub struct CheckedDefinitions {
    pub(crate) definitions: DefinitionsFile,
    pub(crate) content: Definitions,
    /// Entries that RabbitMQ would refuse, and users that everyone can log in as.
    pub(crate) mistakes: Vec<Diagnostic>,
    warnings: Vec<Diagnostic>,
    /// The complete list of plugins for the profile, if the profile lacks one that the definitions need.
    plugins: Option<Vec<String>>,
}

impl DefinitionsFile {
    /// Reads the file and finds all faults that it would have on the profile's cluster.
    ///
    /// # Errors
    /// The file cannot be read, is not a JSON object with definitions, or conflicts with `users`. Exit code 65.
    pub(crate) fn examine(self, profile: &Profile) -> Result<CheckedDefinitions, Failure> {
        let document = read_document(&self.file)?;
        self.examine_document(document, profile)
    }

    /// Examines the text that the file will contain, like `examine`.
    pub(crate) fn examine_text(self, text: &str, profile: &Profile) -> Result<CheckedDefinitions, Failure> {
        let document = parse(text.to_owned().into()).map_err(|why| invalid(&self.file, &why))?;
        self.examine_document(document, profile)
    }

    fn examine_document(self, document: Document, profile: &Profile) -> Result<CheckedDefinitions, Failure> {
        // Any other file may be a backup, which contains all users.
        if profile.definitions.as_ref() == Some(&self.file) {
            self.require_other_users(profile, &document)?;
        }
        let (mut faults, mut plugins) = (find_malformed_entries(&document), None);
        if faults.is_empty() {
            (faults, plugins) = faults::find(&document, &self.excluded_user, profile);
        }
        let (errors, warnings): (Vec<Fault>, Vec<Fault>) = faults.into_iter().partition(|fault| fault.is_error);
        let locate = |faults: Vec<Fault>| {
            yaml::sorted(faults.into_iter().map(|fault| fault.into_diagnostic(document.text())).collect())
        };
        let (mistakes, warnings) = (locate(errors), locate(warnings));
        Ok(CheckedDefinitions { content: self.selected(document), definitions: self, mistakes, warnings, plugins })
    }

    /// Refuses entries for the profile's `users`. Otherwise the file and the profile would overwrite each other.
    fn require_other_users(&self, profile: &Profile, document: &Document) -> Result<(), Failure> {
        let mut mistakes = Vec::new();
        for (kind, field) in [("users", "name"), ("permissions", "user")] {
            for (n, entry) in document.entries(kind).enumerate() {
                if let Some(user) = profile.users.iter().find(|user| entry[field] == user.name) {
                    let message = format!("`{}` is also in `users` of the profile: keep it in one place", user.name);
                    let fault = Fault::error(&format!("{kind}/{n}/{field}"), message);
                    mistakes.push(fault.into_diagnostic(document.text()));
                }
            }
        }
        if mistakes.is_empty() {
            return Ok(());
        }
        let error = InvalidProfile { path: self.file.clone(), mistakes: yaml::sorted(mistakes), warnings: Vec::new() };
        Err(Failure::new(ExitCode::InvalidProfile, error.to_string()))
    }
}

impl CheckedDefinitions {
    /// Returns an error with all mistakes that prevent the import, or `None` if the file can be imported.
    pub(crate) fn failure(&self) -> Option<Failure> {
        if self.mistakes.is_empty() {
            return None;
        }
        let path = self.definitions.file.clone();
        let error = InvalidProfile { path, mistakes: self.mistakes.clone(), warnings: Vec::new() };
        let failure = Failure::new(ExitCode::InvalidProfile, error.to_string());
        Some(match &self.plugins {
            Some(all) => failure.hint(format!("plugins: [{}]   # in the profile", all.join(", "))),
            None => failure,
        })
    }

    /// Returns one line for each entry that RabbitMQ imports, but that does not work afterwards.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let file = self.definitions.file.display();
        let mut lines = Vec::new();
        for warning in self.warnings.iter().take(LISTED) {
            let line = warning.position.map_or_else(String::new, |(line, _)| format!(":{line}"));
            lines.push(format!("`{file}{line}`: `{}`: {}", warning.path, one_line(&warning.message)));
        }
        if self.warnings.len() > LISTED {
            lines.push(format!("`{file}`: {} more warnings", self.warnings.len() - LISTED));
        }
        lines
    }

    /// Returns what the file defines, and how many entries are left out.
    pub(crate) fn summary(&self) -> String {
        let left_out = self.content.left_out.summary().map_or_else(String::new, |words| format!("; {words}"));
        format!("{}{left_out}", self.content.summary())
    }

    /// # Errors
    /// The file has mistakes. The error lists all of them.
    pub(crate) fn import(self) -> Result<Import, Failure> {
        if let Some(failure) = self.failure() {
            return Err(failure);
        }
        let (summary, left_out) = (self.content.summary(), self.content.left_out.clone());
        let (warnings, access) = (self.warnings(), access::lines(&self.content.document, '+', |_, _| true));
        Ok(Import { warnings, definitions: self.definitions, summary, left_out, access, harm: None, diff: None })
    }

    /// Returns an import of the entries in `diff`, or `None` if the broker has all entries.
    ///
    /// # Errors
    /// There is something to import, but the file has mistakes. The error lists all of them.
    pub(crate) fn import_only(mut self, diff: DefinitionsDiff) -> Result<Option<Import>, Failure> {
        if diff.is_empty() {
            return Ok(None);
        }
        // A list of all names would select nothing, and need half as much memory as the file.
        if diff.len() < KINDS.iter().map(|kind| self.content.document.count(kind.key)).sum() {
            let names = diff.names();
            self.content.keep(&names);
            self.definitions.only = Some(Arc::new(names));
        }
        let import = self.import()?;
        let (access, harm) = (diff.access().to_vec(), diff.harm());
        Ok(Some(Import { diff: Some(diff), access, harm, left_out: LeftOut::default(), ..import }))
    }

    /// Returns the first import into volumes that have data, while no broker can report its queues.
    ///
    /// # Errors
    /// The file has mistakes. The error lists all of them.
    pub(crate) fn import_into_unknown(self) -> Result<Import, Failure> {
        let limits = self.content.limit_warnings();
        let mut import = self.import()?;
        import.harm = (!limits.is_empty()).then_some(limits::HARM);
        import.warnings.extend(limits);
        Ok(import)
    }
}

impl Fault {
    fn into_diagnostic(self, text: &str) -> Diagnostic {
        let step = |step: &str| match step.parse::<usize>() {
            Ok(n) => format!("[{n}]"),
            Err(_) => format!(".{step}"),
        };
        let path = self.path.split('/').map(step).collect::<Vec<_>>().concat().trim_start_matches('.').to_owned();
        Diagnostic { position: position::find(text, &self.path), path, message: self.text }
    }
}

/// Finds kinds of definitions that are not lists, and entries without a field that identifies them. For example, an
/// export of one virtual host has no `vhost` fields.
fn find_malformed_entries(document: &Document) -> Vec<Fault> {
    let mut found = Vec::new();
    for kind in &KINDS {
        if document.fields.contains_key(kind.key) {
            found.push(Fault::error(kind.key, "expected a list".to_owned()));
        }
        for (n, entry) in document.entries(kind.key).enumerate() {
            if let Some(field) = kind.identity.iter().find(|field| !entry[**field].is_string()) {
                let text = "expected text; export the whole broker, not one virtual host".to_owned();
                found.push(Fault::error(&format!("{}/{n}/{field}", kind.key), text));
            }
        }
    }
    found
}
