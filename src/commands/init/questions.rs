//! The questions of `mqctl init`, only for fields without a flag. Enter accepts the default.

use anyhow::Result;

use super::release::ReleaseSnapshot;
use crate::cluster::install_options::InstallOptions;
use crate::context::Context;
use crate::profile::draft::{InitAnswers, InitField};
use crate::terminal::{output, prompt};
use crate::tools::units::ReleaseName;

pub(super) fn name() -> Result<String> {
    let refusal = |text: &str| text.parse::<ReleaseName>().err().map(|expected| expected.to_string());
    prompt::input("Name of the profile and of the Helm release", "rabbitmq", refusal)
}

/// Asks for the kube context first, because it decides which cluster mqctl reads.
pub(super) fn context(answers: InitAnswers, context: &Context) -> Result<InitAnswers> {
    let contexts = context.contexts();
    let is_given = context.globals.context.is_some() || answers.get(InitField::Context).is_some();
    if !context.may_ask() || contexts.is_empty() || is_given {
        return Ok(answers);
    }
    let any = "any, mqctl uses the current one".to_owned();
    let choice = select_or_none("Kube context for this profile", any, contexts)?;
    Ok(match choice {
        Some(context) => answers.with(InitField::Context, context),
        None => answers,
    })
}

/// Asks for the namespace of the release that is imported.
pub(super) fn namespace(answers: InitAnswers, may_ask: bool) -> Result<InitAnswers> {
    if !may_ask || answers.get(InitField::Namespace).is_some() {
        return Ok(answers);
    }
    let default = InitField::Namespace.default().unwrap_or_default();
    let text =
        prompt::input("Namespace of the release", default, |text| refusal(&answers, InitField::Namespace, text))?;
    Ok(answers.with(InitField::Namespace, text))
}

/// Asks for the chart of the release, in the form that `--chart` takes.
pub(super) fn chart(reading: &ReleaseSnapshot) -> Result<String> {
    let prompt = format!("Chart of the release ({}): directory, .tgz or REPO/CHART", reading.revision.chart);
    prompt::input(&prompt, "", |text| text.is_empty().then(|| format!("for example: {}", reading.chart_pull_command())))
}

pub(super) fn others(mut answers: InitAnswers, options: &mut InstallOptions, may_ask: bool) -> Result<InitAnswers> {
    if !may_ask {
        return Ok(answers);
    }
    // Printed before the questions, so the plan does not repeat them.
    for warning in options.missing.drain(..) {
        output::print_status(&format!("warning: {warning}"));
    }
    if !options.namespaces.is_empty() && answers.get(InitField::Namespace).is_none() {
        output::print_status(&format!("existing namespaces: {}", listed(&options.namespaces)));
    }
    for (field, prompt) in PROMPTS {
        if answers.get(field).is_none() {
            answers = ask(answers, field, prompt, options)?;
        }
    }
    Ok(answers)
}

const PROMPTS: [(InitField, &str); 6] = [
    (InitField::Namespace, "Namespace"),
    (InitField::Replicas, "Number of brokers (preferably odd)"),
    (InitField::Class, "StorageClass of the volumes"),
    (InitField::Size, "Size of each volume"),
    (InitField::Tag, "Image tag"),
    (InitField::Username, "Name of the first RabbitMQ user"),
];

/// Asks for one field. A default is not stored, so its line in the profile stays commented out.
fn ask(answers: InitAnswers, field: InitField, prompt: &str, options: &InstallOptions) -> Result<InitAnswers> {
    let default = field.default().unwrap_or_default();
    let text = match (field, &options.classes) {
        (InitField::Class, Some(classes)) if !classes.is_empty() => class(prompt, options)?,
        _ => Some(prompt::input(prompt, default, |text| refusal(&answers, field, text))?),
    };
    Ok(match text {
        Some(text) if text != default => answers.with(field, text),
        _ => answers,
    })
}

/// Returns why the answer is invalid. An empty answer is valid for a field without a default, such as the StorageClass:
/// then the cluster's default applies.
fn refusal(answers: &InitAnswers, field: InitField, text: &str) -> Option<String> {
    if text.is_empty() && field.default().is_none() { None } else { answers.refusal(field, text) }
}

/// Asks for a StorageClass. The first choice is the cluster's default, if there is one.
fn class(prompt: &str, options: &InstallOptions) -> Result<Option<String>> {
    let names: Vec<String> = options.classes.iter().flatten().map(|class| class.name.clone()).collect();
    match options.default_class() {
        Some(default) => select_or_none(prompt, format!("the cluster's default ({default})"), names),
        None => prompt::select(prompt, &names).map(|index| names.get(index).cloned()),
    }
}

/// Asks for one of the items. Returns `None` for the first item, which means no choice.
fn select_or_none(prompt: &str, none: String, names: Vec<String>) -> Result<Option<String>> {
    let items: Vec<String> = std::iter::once(none).chain(names).collect();
    let index = prompt::select(prompt, &items)?;
    Ok(items.into_iter().nth(index).filter(|_| index > 0))
}

/// Lists at most twelve names, because the list is only a hint.
fn listed(names: &[String]) -> String {
    const SHOWN: usize = 12;
    let more = names.len().saturating_sub(SHOWN);
    let first = names.iter().take(SHOWN).map(String::as_str).collect::<Vec<_>>().join(", ");
    if more == 0 { first } else { format!("{first}, and {more} more") }
}
