//! `mqctl profile check NAME`: checks the profile, its secrets file and its sources of secrets without a cluster.

use std::path::{Path, PathBuf};

use anyhow::Result;
use serde_json::{Value, json};

use crate::chart::lookup::{ChartLookup, LookupPolicy};
use crate::cli::Check;
use crate::context::Context;
use crate::credentials::{self, SourceCheck};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::profile::definitions::{CheckedDefinitions, DefinitionsFile};
use crate::profile::{self, LoadError, Profile, secret_variables};
use crate::terminal::output;
use crate::terminal::prompt::Interactivity;
use crate::tools::secret::{SecretKind, SecretStore};
use crate::tools::yaml::Diagnostic;
use crate::tools::{git, secrets_file};

pub(crate) fn run(args: &Check, context: &Context) -> Result<ExitCode> {
    let path = context.profile_path(args.name.as_deref())?;
    let checked = ProfileCheck::new(path, args, context);
    let failure = checked.failure();
    if context.json() {
        output::print_result(&output::to_json_text(&checked.to_json()));
    } else if failure.is_none() {
        output::print_result(&checked.to_text());
    }
    checked.warnings().iter().for_each(|warning| output::print_status(&format!("warning: {warning}")));
    failure.map_or(Ok(ExitCode::Success), |failure| Err(failure.into()))
}

/// The results for the profile and the files that belong to it.
struct ProfileCheck {
    path: PathBuf,
    profile: Result<Profile, LoadError>,
    file: PathBuf,
    secrets: Result<SecretStore>,
    sources: Vec<SourceCheck>,
    /// The path and the content of the definitions file, if the profile names one.
    definitions: Option<(PathBuf, Result<CheckedDefinitions, Failure>)>,
    /// Whether Git tracks the secrets file. `None` without Git or without a repository.
    tracked: Option<bool>,
}

impl ProfileCheck {
    fn new(path: PathBuf, args: &Check, context: &Context) -> Self {
        let tools = &context.tools;
        let lookup =
            ChartLookup { tools, interactivity: Interactivity::NonInteractive, policy: LookupPolicy::IfNeeded };
        tools.remove_from_env(secret_variables::in_file(&path));
        let profile = profile::load_with(&path, &|request| lookup.metadata(request));
        let (mut sources, mut definitions) = (Vec::new(), None);
        if let Ok(profile) = &profile {
            if !args.no_sources {
                sources = credentials::try_sources(context, profile);
            }
            definitions = DefinitionsFile::from_profile(profile).map(|file| (file.file.clone(), file.examine(profile)));
        }
        let file = secrets_file::secrets_file_path(&path, &profile::name_of(&path));
        let real = secrets_file::real_path(&file);
        let file = real.as_ref().cloned().unwrap_or(file);
        let secrets = real.and_then(|real| secrets_file::read_file(&real));
        let tracked = git::is_tracked(tools.run(&git::tracked(&file), &SecretStore::default()));
        Self { path, profile, file, secrets, sources, definitions, tracked }
    }

    /// Returns all mistakes in one error. The hints about secrets come first.
    fn failure(&self) -> Option<Failure> {
        let mut errors: Vec<(String, Option<String>)> = Vec::new();
        if let Err(error) = &self.secrets {
            let hint = error.downcast_ref::<Failure>().and_then(|failure| failure.hints.first().cloned());
            errors.push((format!("{error:#}"), hint));
        }
        if self.tracked == Some(true) {
            errors.push((git::tracked_text(&self.file), Some(git::untrack(&self.file))));
        }
        errors.extend(self.definitions_error());
        errors.extend(self.sources.iter().filter_map(|source| Some((source.error_message()?, None))));
        if let Err(error) = &self.profile {
            errors.push((error.to_string(), error.hint()));
        }
        if errors.is_empty() {
            return None;
        }
        // An unreachable chart repository is no mistake of the profile.
        let is_unreachable = errors.len() == 1 && matches!(self.profile, Err(LoadError::ChartLookup(_)));
        let exit_code = if is_unreachable { ExitCode::Unreachable } else { ExitCode::InvalidProfile };
        let (texts, hints): (Vec<String>, Vec<Option<String>>) = errors.into_iter().unzip();
        let failure = Failure::new(exit_code, texts.join("\n"));
        Some(hints.into_iter().flatten().take(2).fold(failure, Failure::hint))
    }

    /// Returns why the definitions cannot be imported, with a hint.
    fn definitions_error(&self) -> Option<(String, Option<String>)> {
        let text = |failure: &Failure| (failure.message.clone(), failure.hints.first().cloned());
        match &self.definitions.as_ref()?.1 {
            Ok(examined) => examined.failure().as_ref().map(text),
            Err(failure) => Some(text(failure)),
        }
    }

    fn examined(&self) -> Option<(&Path, &CheckedDefinitions)> {
        let (path, examined) = self.definitions.as_ref()?;
        Some((path, examined.as_ref().ok()?))
    }

    fn warnings(&self) -> Vec<String> {
        let warnings = match &self.profile {
            Ok(profile) => &profile.warnings[..],
            Err(LoadError::Invalid(error)) => &error.warnings,
            Err(_) => &[],
        };
        let warnings = warnings.iter().map(|warning| format!("`{}`: {}", warning.path, warning.text));
        warnings.chain(self.examined().into_iter().flat_map(|(_, examined)| examined.warnings())).collect()
    }

    /// Returns the secrets that the secrets file contains.
    fn stored_secrets(&self) -> Vec<SecretKind> {
        let Ok(secrets) = &self.secrets else { return Vec::new() };
        SecretKind::BOTH.into_iter().filter(|name| secrets.get(*name).is_some()).collect()
    }

    fn to_text(&self) -> String {
        let stored: Vec<String> = self.stored_secrets().iter().map(ToString::to_string).collect();
        let stored =
            if stored.is_empty() { "no secrets yet".to_owned() } else { format!("ok: {}", stored.join(" and ")) };
        let git = if self.tracked == Some(false) { ", not tracked by Git" } else { "" };
        let row = |path: &Path, text: String| vec![path.display().to_string(), text];
        let mut rows = vec![row(&self.path, "ok".to_owned()), row(&self.file, stored + git)];
        rows.extend(self.examined().map(|(path, examined)| row(path, format!("ok: {}", examined.summary()))));
        for source in &self.sources {
            let result = source.usable.as_ref().err().unwrap_or(&"ok");
            rows.push(vec![format!("credentials.{}", source.name.key()), format!("{}: {result}", source.source)]);
        }
        output::table(&rows).join("\n")
    }

    fn to_json(&self) -> Value {
        let mistakes: Vec<Value> = match &self.profile {
            Err(LoadError::Invalid(error)) => error.mistakes.iter().map(mistake).collect(),
            Err(LoadError::ChartLookup(error)) => vec![json!({"path": "chart.ref", "message": error.to_string()})],
            _ => Vec::new(),
        };
        let holds: Vec<&str> = self.stored_secrets().into_iter().map(SecretKind::key).collect();
        let secrets = self.secrets.as_ref().err().map(|error| format!("{error:#}"));
        let definitions = self.definitions.as_ref().map(|(path, read)| {
            let examined = read.as_ref().ok();
            let mistakes: Vec<Value> = examined.into_iter().flat_map(|e| &e.mistakes).map(mistake).collect();
            json!({
                "path": path, "holds": examined.map(CheckedDefinitions::summary), "mistakes": mistakes,
                "message": self.definitions_error().map(|(text, _)| text),
            })
        });
        json!({
            "apiVersion": "mqctl/v1", "kind": "ProfileCheck", "ok": self.failure().is_none(), "path": self.path,
            "mistakes": mistakes, "warnings": self.warnings(),
            "definitions": definitions,
            "sources": self.sources.iter().map(SourceCheck::to_json).collect::<Vec<_>>(),
            "secretsFile": {"path": self.file, "holds": holds, "message": secrets, "tracked": self.tracked},
        })
    }
}

impl SourceCheck {
    fn error_message(&self) -> Option<String> {
        self.usable.as_ref().ok()?.as_ref().err().map(ToString::to_string)
    }

    fn to_json(&self) -> Value {
        let usable = self.usable.as_ref().ok().map(Result::is_ok);
        json!({"field": self.name.key(), "source": self.source, "usable": usable, "message": self.error_message()})
    }
}

fn mistake(mistake: &Diagnostic) -> Value {
    let (line, column) = mistake.position.unzip();
    json!({"line": line, "column": column, "path": mistake.path, "message": mistake.message})
}
