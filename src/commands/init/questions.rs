//! The questions of `mqctl init`, only for fields without a flag. Enter accepts the default.

use anyhow::Result;

use super::take_over::helm_release::ReleaseSnapshot;
use crate::context::Context;
use crate::live::install_options::InstallOptions;
use crate::profile::draft::{InitAnswers, InitField};
use crate::profile::even_replicas_warning;
use crate::system::units::ReleaseName;
use crate::ui::{output, prompt};

/// The answer that explains a question.
const HELP: &str = "?";
/// The answer that goes back to the previous question.
const BACK: &str = "<";

/// The list of namespaces is only a hint, so it may be incomplete.
const MAX_NAMESPACES: usize = 12;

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
        help: "The kind of disk that stores the messages. A later change copies each volume.",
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

pub(super) fn ask_name() -> Result<String> {
    prompt::input("Name of the profile and of the Helm release", "rabbitmq", |text| {
        text.parse::<ReleaseName>().err().map(|expected| expected.to_string())
    })
}

pub(super) fn ask_context(answers: InitAnswers, context: &Context) -> Result<InitAnswers> {
    let contexts = context.contexts();
    let is_given = answers.get(InitField::Context).is_some();
    if !context.may_ask() || contexts.is_empty() || is_given {
        return Ok(answers);
    }

    let mut choices = contexts.clone();
    choices.push("any: each command changes the cluster that is current at that time".to_owned());
    let chosen = prompt::select("Kube context for this profile", &choices)?;
    Ok(match contexts.get(chosen) {
        Some(context) => answers.with(InitField::Context, context),
        None => answers,
    })
}

/// Asks for the namespace of the release that is imported.
pub(super) fn ask_namespace(answers: InitAnswers, may_ask: bool) -> Result<InitAnswers> {
    if !may_ask || answers.get(InitField::Namespace).is_some() {
        return Ok(answers);
    }

    let default = InitField::Namespace.default().unwrap_or_default();
    let namespace = prompt::input("Namespace of the release", default, |text| {
        refusal(&answers, InitField::Namespace, text)
    })?;
    Ok(answers.with(InitField::Namespace, namespace))
}

/// Asks for the chart of the release, in the form that `--chart` takes.
pub(super) fn ask_chart(snapshot: &ReleaseSnapshot) -> Result<String> {
    let chart = &snapshot.revision.chart;
    let prompt = format!("Chart of the release ({chart}): directory, .tgz or REPO/CHART");

    prompt::input(&prompt, "", |text| {
        text.is_empty().then(|| format!("for example: {}", snapshot.chart_hint()))
    })
}

/// Asks each of the [`QUESTIONS`] that no flag has answered.
pub(super) fn ask_settings(
    mut answers: InitAnswers,
    options: &mut InstallOptions,
    may_ask: bool,
) -> Result<InitAnswers> {
    if !may_ask {
        return Ok(answers);
    }
    let open: Vec<&Question> =
        QUESTIONS.iter().filter(|question| answers.get(question.field).is_none()).collect();

    // The warnings are printed before the questions, so the plan does not repeat them.
    for warning in options.missing.drain(..) {
        output::print_warning(warning);
    }
    if !options.namespaces.is_empty() && answers.get(InitField::Namespace).is_none() {
        print_namespaces(&options.namespaces);
    }
    if !open.is_empty() {
        output::print_status(format!(
            "Enter accepts the default, {HELP} explains a question, {BACK} goes back"
        ));
    }

    let mut replies: Vec<String> = Vec::new();
    while let Some(question) = open.get(replies.len()) {
        let reply = ask(&answers, question, options)?;
        match reply.as_str() {
            HELP => output::print_status(question.help),
            BACK => {
                replies.pop();
            }
            _ => {
                warn_about(question.field, &reply, options);
                replies.push(reply);
            }
        }
    }

    // A default is not stored, so its line in the profile stays commented out.
    for (question, reply) in open.iter().zip(replies) {
        if reply != question.field.default().unwrap_or_default() {
            answers = answers.with(question.field, reply);
        }
    }
    Ok(answers)
}

fn print_namespaces(names: &[String]) {
    let (shown, more) = names.split_at(names.len().min(MAX_NAMESPACES));

    let mut line = format!("existing namespaces: {}", shown.join(", "));
    if !more.is_empty() {
        line += &format!(", and {} more", more.len());
    }
    output::print_status(line);
}

/// Returns a valid answer, `HELP` or `BACK`.
fn ask(answers: &InitAnswers, question: &Question, options: &InstallOptions) -> Result<String> {
    let field = question.field;
    if field == InitField::Class && options.classes.is_some() {
        return select_class(question.prompt, options);
    }

    prompt::input(question.prompt, field.default().unwrap_or_default(), |text| match text {
        HELP | BACK => None,
        _ => refusal(answers, field, text),
    })
}

/// Asks for one of the cluster's StorageClasses. The answer is empty for the default class, which
/// is the first choice.
fn select_class(prompt: &str, options: &InstallOptions) -> Result<String> {
    // Each choice is a label and the answer that it stands for.
    let classes = options.classes.iter().flatten();
    let mut choices: Vec<(String, &str)> =
        classes.map(|class| (class.name.clone(), class.name.as_str())).collect();
    if let Some(default) = options.default_class() {
        choices.insert(0, (format!("the cluster's default ({default})"), ""));
    } else if choices.is_empty() {
        choices.push(("none: the cluster has no StorageClass".to_owned(), ""));
    }
    choices.push(("(explain)".to_owned(), HELP));
    choices.push(("(go back)".to_owned(), BACK));

    let (labels, answers): (Vec<String>, Vec<&str>) = choices.into_iter().unzip();
    Ok(answers[prompt::select(prompt, &labels)?].to_owned())
}

/// Why the answer is invalid. An empty answer is valid for a field without a default, such as the
/// StorageClass: then the cluster's default applies.
fn refusal(answers: &InitAnswers, field: InitField, text: &str) -> Option<String> {
    if text.is_empty() && field.default().is_none() {
        return None;
    }
    answers.refusal(field, text)
}

/// Warns about an answer at once, while the user can still go back.
fn warn_about(field: InitField, text: &str, options: &InstallOptions) {
    match field {
        InitField::Replicas => {
            if let Some(warning) = text.parse().ok().and_then(even_replicas_warning) {
                output::print_warning(warning);
            }
        }
        InitField::Class if options.classes.is_none() && !text.is_empty() => {
            output::print_warning(format!("mqctl cannot check that StorageClass `{text}` exists"));
        }
        _ => {}
    }
}
