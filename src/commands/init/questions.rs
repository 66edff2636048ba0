//! The questions of `mqctl init`, only for fields without a flag. Enter accepts the default.

use anyhow::Result;

use super::release::ReleaseSnapshot;
use crate::cluster::install_options::InstallOptions;
use crate::context::Context;
use crate::profile::draft::{InitAnswers, InitField};
use crate::profile::even_replicas_warning;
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
    let any = "any: each command changes the cluster that is current at that time".to_owned();
    let index = prompt::select("Kube context for this profile", &[&contexts[..], &[any]].concat())?;
    Ok(match contexts.get(index) {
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
    let open: Vec<&Question> = QUESTIONS.iter().filter(|question| answers.get(question.field).is_none()).collect();
    if !open.is_empty() {
        output::print_status(&format!("Enter accepts the default, {HELP} explains a question, {BACK} goes back"));
    }
    let mut texts: Vec<String> = Vec::new();
    while let Some(question) = open.get(texts.len()) {
        let text = ask(&answers, question, options)?;
        match text.as_str() {
            HELP => output::print_status(question.help),
            BACK => drop(texts.pop()),
            _ => {
                warn_about(question.field, &text, options);
                texts.push(text);
            }
        }
    }
    for (question, text) in open.iter().zip(texts) {
        // A default is not stored, so its line in the profile stays commented out.
        if text != question.field.default().unwrap_or_default() {
            answers = answers.with(question.field, text);
        }
    }
    Ok(answers)
}

const HELP: &str = "?";
const BACK: &str = "<";

struct Question {
    field: InitField,
    prompt: &'static str,
    help: &'static str,
}

const QUESTIONS: [Question; 6] = [
    Question {
        field: InitField::Namespace,
        prompt: "Namespace",
        help: "The Kubernetes namespace of the brokers. mqctl creates it if it is missing.",
    },
    Question {
        field: InitField::Replicas,
        prompt: "Number of brokers (preferably odd)",
        help: "3 brokers survive one failure, 5 survive two. 1 is enough for development.",
    },
    Question {
        field: InitField::Class,
        prompt: "StorageClass of the volumes",
        help: "The kind of disk that stores the messages. It cannot be changed later.",
    },
    Question {
        field: InitField::Size,
        prompt: "Size of each volume",
        help: "Each broker stores its messages on its own volume. A volume cannot shrink.",
    },
    Question {
        field: InitField::Tag,
        prompt: "Image tag",
        help: "The tag selects the RabbitMQ version, 3.10 to 4.3, as in 4.0.5-management.",
    },
    Question {
        field: InitField::Username,
        prompt: "Name of the first RabbitMQ user",
        help: "This user is an administrator. mqctl generates the password.",
    },
];

/// Returns a valid answer, `HELP` or `BACK`.
fn ask(answers: &InitAnswers, question: &Question, options: &InstallOptions) -> Result<String> {
    let field = question.field;
    if field == InitField::Class && options.classes.is_some() {
        return class(question.prompt, options);
    }
    let check = |text: &str| if [HELP, BACK].contains(&text) { None } else { refusal(answers, field, text) };
    prompt::input(question.prompt, field.default().unwrap_or_default(), check)
}

/// Warns about an answer at once, while the user can still go back.
fn warn_about(field: InitField, text: &str, options: &InstallOptions) {
    let warning = match field {
        InitField::Replicas => text.parse().ok().and_then(even_replicas_warning),
        InitField::Class if options.classes.is_none() && !text.is_empty() => {
            Some(format!("mqctl cannot check that StorageClass `{text}` exists"))
        }
        _ => None,
    };
    if let Some(warning) = warning {
        output::print_status(&format!("warning: {warning}"));
    }
}

/// Returns why the answer is invalid. An empty answer is valid for a field without a default, such as the StorageClass:
/// then the cluster's default applies.
fn refusal(answers: &InitAnswers, field: InitField, text: &str) -> Option<String> {
    if text.is_empty() && field.default().is_none() { None } else { answers.refusal(field, text) }
}

/// Asks for one of the cluster's StorageClasses. The answer is empty for the default class, which is the first choice.
fn class(prompt: &str, options: &InstallOptions) -> Result<String> {
    let mut choices: Vec<(String, &str)> =
        options.classes.iter().flatten().map(|class| (class.name.clone(), class.name.as_str())).collect();
    if let Some(default) = options.default_class() {
        choices.insert(0, (format!("the cluster's default ({default})"), ""));
    } else if choices.is_empty() {
        choices.push(("none: the cluster has no StorageClass".to_owned(), ""));
    }
    choices.extend([("(explain)".to_owned(), HELP), ("(go back)".to_owned(), BACK)]);
    let (labels, answers): (Vec<String>, Vec<&str>) = choices.into_iter().unzip();
    Ok(answers[prompt::select(prompt, &labels)?].to_owned())
}

/// Lists at most twelve names, because the list is only a hint.
fn listed(names: &[String]) -> String {
    const SHOWN: usize = 12;
    let more = names.len().saturating_sub(SHOWN);
    let first = names.iter().take(SHOWN).map(String::as_str).collect::<Vec<_>>().join(", ");
    if more == 0 { first } else { format!("{first}, and {more} more") }
}
