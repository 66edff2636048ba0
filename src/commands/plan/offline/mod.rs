//! `mqctl plan --offline`: checks a profile, its secrets and its definitions without a cluster.

use std::path::{Path, PathBuf};

use anyhow::Result;
use schemars::JsonSchema;
use serde::Serialize;

use super::PlanArgs;
use crate::chart::lookup::LookupPolicy;
use crate::context::Context;
use crate::definitions::{CheckedDefinitions, DefinitionsFile};
use crate::diagnosis::forecast::dead_values::{self, DeadValue};
use crate::diagnosis::forecast::lint;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::live::credentials::{self, SourceCheck};
use crate::profile::{self, LoadError, Profile, Release, secret_variables, unexpanded};
use crate::system::secret::{SecretKind, SecretStore};
use crate::system::yaml::Diagnostic;
use crate::system::{git, process, secrets_file, sops};
use crate::text::Text;
use crate::ui::output;
use crate::ui::page::{Page, Table};
use production::Gap;
use rendering::RenderingCheck;

mod production;
mod rendering;

pub(super) fn run(args: &PlanArgs, context: &Context) -> Result<ExitCode> {
    let path = context.profile_path(args.upgrade.name.as_deref())?;
    let check = ProfileCheck::run(path, args, context)?;
    context.stop_if_interrupted()?;
    let failure = check.failure();

    if context.json() {
        output::print_json(check.document());
    } else if failure.is_none() {
        output::print_result(check.page());
    }
    for warning in check.warnings() {
        output::print_warning(warning);
    }
    for risk in &check.rendering.risks {
        output::print_warning(format!("{}: {}", risk.code.as_str(), risk.title));
        output::print_hint(Text::from(&risk.fix));
    }

    match failure {
        Some(failure) => Err(failure.into()),
        None => Ok(ExitCode::Success),
    }
}

/// The results for the profile and its related files.
struct ProfileCheck {
    path: PathBuf,
    profile: Result<Profile, LoadError>,
    secrets_path: PathBuf,
    secrets: Result<SecretStore>,
    sources: Vec<SourceCheck>,
    /// The definitions file's path and contents, if the profile specifies one.
    definitions: Option<(PathBuf, Result<CheckedDefinitions, Failure>)>,
    /// Whether Git tracks the secrets file. `None` without Git or outside a repository.
    in_git: Option<git::FileStatus>,
    rendering: RenderingCheck,
    dead_values: Vec<DeadValue>,
    /// `None` without `-v`.
    production_gaps: Option<Vec<Gap>>,
}

impl ProfileCheck {
    fn run(path: PathBuf, args: &PlanArgs, context: &Context) -> Result<Self> {
        let lookup = context.chart_lookup(LookupPolicy::IfNeeded);
        process::remove_from_env(secret_variables::in_file(&path));
        let profile = profile::load_with(&path, &|request| lookup.metadata(request));

        let mut sources = Vec::new();
        let mut definitions = None;
        if let Ok(profile) = &profile {
            if !args.no_sources {
                sources = credentials::try_sources(context, profile);
            }
            definitions = DefinitionsFile::from_profile(profile)
                .map(|file| (file.file.clone(), file.examine(profile)));
        }

        let secrets_path = secrets_file::secrets_file_path(&path, &profile::name_of(&path));
        let real_path = secrets_file::real_path(&secrets_path);
        let secrets_path = real_path.as_ref().cloned().unwrap_or(secrets_path);
        let secrets = real_path.and_then(|path| {
            secrets_file::require_extension(&path)?;
            secrets_file::read_file(&path)
        });
        // An encrypted file is safe to commit.
        let in_git = git::FileStatus::read(context.tools.run(&git::status(&secrets_path)))
            .filter(|_| !sops::is_encrypted(&secrets_path));

        let mut check = Self {
            path,
            profile,
            secrets_path,
            secrets,
            sources,
            definitions,
            in_git,
            rendering: RenderingCheck::default(),
            dead_values: Vec::new(),
            production_gaps: None,
        };
        check.dead_values = check.find_dead_values(context);
        check.render_chart(context)?;
        Ok(check)
    }

    fn render_chart(&mut self, context: &Context) -> Result<()> {
        let Ok(profile) = &self.profile else { return Ok(()) };
        let target = profile.target(None, profile.context.clone(), None);
        let release = Release::new(profile.clone(), target);

        let no_secrets = SecretStore::default();
        let secrets = self.secrets.as_ref().unwrap_or(&no_secrets);
        self.rendering = RenderingCheck::run(context, &release, secrets)?;

        if context.globals.verbose > 0 {
            self.production_gaps = Some(production::gaps(&release, &self.rendering.objects));
        }
        Ok(())
    }

    /// Only this check needs a remote chart's files, so failing to get them is just a warning.
    fn find_dead_values(&self, context: &Context) -> Vec<DeadValue> {
        let (Ok(profile), Ok(secrets)) = (&self.profile, &self.secrets) else { return Vec::new() };
        if dead_values::chart_to_check(profile).is_none() {
            return Vec::new();
        }

        let lookup = context.chart_lookup(LookupPolicy::IfReachable);
        match profile::load_with(&self.path, &|request| lookup.metadata(request)) {
            Ok(profile) => dead_values::find(&context.tools, &profile, secrets),
            Err(error) => vec![DeadValue::unchecked(&error.to_string())],
        }
    }

    /// All problems in one error.
    fn failure(&self) -> Option<Failure> {
        let problems = self.problems();
        let kind = match (problems.len(), &self.profile) {
            (0, _) => return None,
            // An unreachable chart repository doesn't make the profile invalid.
            (1, Err(LoadError::ChartLookup(_))) => ErrorKind::Unreachable,
            _ => ErrorKind::InvalidProfile,
        };

        let messages: Vec<&str> = problems.iter().map(|problem| problem.message.as_str()).collect();
        let mut failure = Failure::new(kind, messages.join("\n"));
        failure.hints = problems
            .into_iter()
            .filter_map(|problem| problem.hints.into_iter().next())
            .take(2)
            .collect();
        Some(failure)
    }

    /// Problems with the secrets file come first, because only the first two hints are shown.
    fn problems(&self) -> Vec<Failure> {
        let problem = |message: String, hint: Option<Text>| Failure {
            hints: Vec::from_iter(hint),
            ..Failure::new(ErrorKind::InvalidProfile, message)
        };
        let mut problems = Vec::new();

        if let Err(error) = &self.secrets {
            let hint = error.downcast_ref::<Failure>().and_then(|failure| failure.hints.first());
            problems.push(problem(format!("{error:#}"), hint.cloned()));
        }
        if let Some((message, hint)) = self.in_git.and_then(|it| it.problem(&self.secrets_path)) {
            problems.push(problem(message, Some(hint)));
        }
        problems.extend(self.definitions_problem());
        problems.extend(self.rendering.refusal.clone());
        problems.extend(self.rendering.too_large.clone());
        problems.extend(self.sources.iter().filter_map(source_error).map(|it| problem(it, None)));
        if let Err(error) = &self.profile {
            problems.push(problem(error.to_string(), error.hint()));
        }
        if let Ok(profile) = &self.profile {
            problems.extend(profile.require_clear_text(|_| false).err());
        }

        problems
    }

    /// Why the definitions cannot be imported.
    fn definitions_problem(&self) -> Option<Failure> {
        match &self.definitions.as_ref()?.1 {
            Ok(checked) => checked.failure(),
            Err(failure) => Some(failure.clone()),
        }
    }

    fn checked_definitions(&self) -> Option<(&Path, &CheckedDefinitions)> {
        let (path, checked) = self.definitions.as_ref()?;
        Some((path, checked.as_ref().ok()?))
    }

    fn warnings(&self) -> Vec<String> {
        let warnings = match &self.profile {
            Ok(profile) => &profile.warnings[..],
            Err(LoadError::Invalid(error)) => &error.warnings,
            Err(_) => &[],
        };

        let mut lines: Vec<String> = lint::remaining_warnings(warnings, &self.rendering.risks)
            .map(|warning| format!("`{}`: {}", warning.path, warning.text))
            .collect();
        if let Ok(profile) = &self.profile {
            lines.extend(dead_values::warnings(profile, &self.dead_values));
        }
        if let Some((_, definitions)) = self.checked_definitions() {
            lines.extend(definitions.weak_passwords());
            lines.extend(definitions.warnings());
        }
        if let (Ok(profile), Ok(secrets)) = (&self.profile, &self.secrets) {
            lines.extend(unexpanded::in_secret_values(profile, &secrets.values));
        }
        lines.extend(self.rendering.unreachable.iter().map(ToString::to_string));
        lines.extend(self.rendering.warning());
        lines
    }

    fn stored_secrets(&self) -> Vec<SecretKind> {
        let Ok(secrets) = &self.secrets else { return Vec::new() };
        SecretKind::BOTH.into_iter().filter(|name| secrets.get(*name).is_some()).collect()
    }

    fn page(&self) -> Page {
        let stored: Vec<String> = self.stored_secrets().iter().map(ToString::to_string).collect();
        let mut secrets = if stored.is_empty() {
            "no secrets yet".to_owned()
        } else {
            format!("ok: {}", stored.join(" and "))
        };
        if self.in_git == Some(git::FileStatus::Safe) {
            secrets.push_str(", not tracked by Git");
        }

        let mut rows = vec![
            [self.path.display().to_string(), "ok".to_owned()],
            [self.secrets_path.display().to_string(), secrets],
        ];
        if let Some((path, definitions)) = self.checked_definitions() {
            rows.push([path.display().to_string(), format!("ok: {}", definitions.summary())]);
        }
        for check in &self.sources {
            let result = check.usable.as_ref().err().unwrap_or(&"ok");
            rows.push([
                format!("credentials.{}", check.name.key()),
                format!("{}: {result}", check.source),
            ]);
        }

        let mut page = Page::from(Table::new(rows));
        if let Some(gaps) = &self.production_gaps {
            page.blank();
            page.append(production::page(gaps));
        }
        page
    }

    fn document(&self) -> ProfileCheckDocument<'_> {
        let refused = |path, refusal: &Failure| ProfileError {
            position: None,
            path,
            message: refusal.message.clone(),
        };
        let errors = match &self.profile {
            Err(LoadError::Invalid(error)) => error.errors.iter().map(ProfileError::from).collect(),
            Err(LoadError::ChartLookup(error)) => {
                vec![ProfileError { position: None, path: "chart.ref", message: error.to_string() }]
            }
            Err(LoadError::Unreadable(_)) => Vec::new(),
            Ok(profile) => {
                let misread = profile.misread.iter().map(|it| ProfileError::from(&it.diagnostic));
                let too_large = self.rendering.too_large.iter().map(|it| refused("values", it));
                let closed = self.rendering.refusal.iter().map(|it| refused("expose.ports", it));
                misread.chain(too_large).chain(closed).collect()
            }
        };
        let risks = self
            .rendering
            .risks
            .iter()
            .map(|risk| format!("{}: {}; fix: {}", risk.code.as_str(), risk.title, risk.fix));
        let definitions = self.definitions.as_ref().map(|(path, checked)| DefinitionsFileCheck {
            path,
            contents: checked.as_ref().ok().map(CheckedDefinitions::summary),
            errors: checked
                .iter()
                .flat_map(CheckedDefinitions::errors)
                .map(ProfileError::from)
                .collect(),
            message: self.definitions_problem().map(|problem| problem.message),
        });
        let sources = self.sources.iter().map(|check| CheckedSource {
            field: check.name.key(),
            source: &check.source,
            usable: check.usable.as_ref().ok().map(Result::is_ok),
            message: source_error(check),
        });

        ProfileCheckDocument {
            ok: self.failure().is_none(),
            path: &self.path,
            errors,
            warnings: self.warnings().into_iter().chain(risks).collect(),
            definitions,
            sources: sources.collect(),
            production_gaps: self.production_gaps.as_deref(),
            secrets_file: SecretsFileCheck {
                path: &self.secrets_path,
                contents: self.stored_secrets().into_iter().map(SecretKind::key).collect(),
                message: self.secrets.as_ref().err().map(|error| format!("{error:#}")),
                tracked: self.in_git.map(|status| status == git::FileStatus::Tracked),
            },
        }
    }
}

fn source_error(check: &SourceCheck) -> Option<String> {
    match &check.usable {
        Ok(Err(failure)) => Some(failure.to_string()),
        _ => None,
    }
}

/// The result of `plan --offline`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "ProfileCheck", rename_all = "camelCase")]
pub(crate) struct ProfileCheckDocument<'a> {
    ok: bool,
    path: &'a Path,
    errors: Vec<ProfileError<'a>>,
    warnings: Vec<String>,
    definitions: Option<DefinitionsFileCheck<'a>>,
    sources: Vec<CheckedSource<'a>>,
    secrets_file: SecretsFileCheck<'a>,
    /// Recommendations that don't affect `ok`. `None` without `-v`.
    #[serde(skip_serializing_if = "Option::is_none")]
    production_gaps: Option<&'a [Gap]>,
}

#[derive(Serialize, JsonSchema)]
struct DefinitionsFileCheck<'a> {
    path: &'a Path,
    /// A summary of the contents.
    contents: Option<String>,
    errors: Vec<ProfileError<'a>>,
    message: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct CheckedSource<'a> {
    field: &'static str,
    source: &'a str,
    /// `None` if the source was not tried.
    usable: Option<bool>,
    message: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct SecretsFileCheck<'a> {
    path: &'a Path,
    /// The names of the stored secrets.
    contents: Vec<&'static str>,
    message: Option<String>,
    /// Whether Git tracks the file. `None` without Git or outside a repository.
    tracked: Option<bool>,
}

#[derive(Serialize, JsonSchema)]
struct ProfileError<'a> {
    /// Absent if the error has no location in the file.
    #[serde(flatten)]
    position: Option<LineAndColumn>,
    path: &'a str,
    message: String,
}

#[derive(Serialize, JsonSchema)]
struct LineAndColumn {
    line: Option<usize>,
    column: Option<usize>,
}

impl<'a> From<&'a Diagnostic> for ProfileError<'a> {
    fn from(mistake: &'a Diagnostic) -> Self {
        let (line, column) = mistake.position.unzip();
        let position = Some(LineAndColumn { line, column });
        Self { position, path: &mistake.path, message: mistake.message.clone() }
    }
}
