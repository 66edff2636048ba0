//! The questions of `mqctl init`, only for fields without a flag. Enter accepts the default.

use anyhow::Result;

use super::chart::NewChart;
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
    /// Each label with the answer that it stands for. Empty if the user types the answer.
    choices: &'static [(&'static str, &'static str)],
}

const QUESTIONS: [Question; 8] = [
    Question {
        field: InitField::Namespace,
        prompt: "Namespace",
        help: "The Kubernetes namespace for the brokers. mqctl creates it if it doesn't exist.",
        choices: &[],
    },
    Question {
        field: InitField::Replicas,
        prompt: "Number of brokers (preferably odd)",
        help: "3 brokers survive one failure, and 5 survive two. 1 is enough for development.",
        choices: &[],
    },
    Question {
        field: InitField::Memory,
        prompt: "Memory for each broker",
        help: "A broker blocks publishers once it uses about half of this. RabbitMQ recommends at \
               least 4Gi for production.",
        choices: &[],
    },
    Question {
        field: InitField::Class,
        prompt: "StorageClass of the volumes",
        help: "The kind of disk that stores the messages. Changing it later copies every volume.",
        choices: &[],
    },
    Question {
        field: InitField::Size,
        prompt: "Size of each volume",
        help: "Each broker stores its messages on its own volume. Growing it later is easy.",
        choices: &[],
    },
    Question {
        field: InitField::QueueType,
        prompt: "Replicate queues by default",
        help: "This applies to durable queues that clients declare without a type. Quorum queues \
               keep working while a broker is down. However, they refuse x-max-priority and a \
               global prefetch, and drop a message after 20 redeliveries.",
        choices: &[
            ("no: every client works, but a queue is down while its broker is", ""),
            ("yes: quorum queues; no x-max-priority or global QoS, 20 redeliveries", "quorum"),
        ],
    },
    Question {
        field: InitField::GeneratedTls,
        prompt: "TLS for clients",
        help: "The ports without TLS stay open too. To use a certificate of your own, set \
               `tls.secret` in the profile afterwards.",
        choices: &[("no", ""), ("yes, with a certificate that mqctl generates", "true")],
    },
    Question {
        field: InitField::Protected,
        prompt: "Protect the data from scripts",
        help: "With protection, anything that deletes data needs a person who types the release \
               name at a terminal. No flag can replace that.",
        choices: &[("no", ""), ("yes: only a person at a terminal can delete data", "true")],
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
        refusal(InitField::Namespace, text)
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
    chart: &NewChart,
    options: &mut InstallOptions,
) -> Result<InitAnswers> {
    // The warnings are printed before the questions, so the plan does not repeat them.
    for warning in options.missing.drain(..) {
        output::print_warning(warning);
    }
    if !options.namespaces.is_empty() && answers.get(InitField::Namespace).is_none() {
        print_namespaces(&options.namespaces);
    }
    output::print_status(format!(
        "Enter accepts the default, {HELP} explains a question, {BACK} goes back"
    ));

    // For each question that was answered: its index, and the answers before it.
    let mut history: Vec<(usize, InitAnswers)> = Vec::new();
    let mut index = 0;
    while let Some(question) = QUESTIONS.get(index) {
        let field = question.field;
        if !matters(field, &answers, chart) {
            index += 1;
            continue;
        }

        match ask(question, options)?.as_str() {
            HELP => output::print_status(question.help),
            BACK => (index, answers) = history.pop().unwrap_or((index, answers)),
            reply => {
                warn_about(field, reply, options);
                history.push((index, answers.clone()));
                index += 1;

                // A default stays commented out in the profile. Other charts have their own
                // default for the memory.
                let is_default = reply == field.default().unwrap_or_default()
                    && !(field == InitField::Memory && chart.is_external());
                if !is_default {
                    answers = answers.with(field, reply);
                }
            }
        }
    }
    Ok(answers)
}

fn matters(field: InitField, answers: &InitAnswers, chart: &NewChart) -> bool {
    match field {
        InitField::QueueType => {
            !chart.is_external() && answers.get(InitField::Replicas) != Some("1")
        }
        InitField::GeneratedTls => !chart.is_external(),
        _ => answers.get(field).is_none(),
    }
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
fn ask(question: &Question, options: &InstallOptions) -> Result<String> {
    let field = question.field;
    if field == InitField::Class && options.classes.is_some() {
        return select(question.prompt, class_choices(options));
    }
    if !question.choices.is_empty() {
        let choices = question.choices.iter().map(|&(label, answer)| (label.to_owned(), answer));
        return select(question.prompt, choices.collect());
    }

    prompt::input(question.prompt, field.default().unwrap_or_default(), |text| match text {
        HELP | BACK => None,
        _ => refusal(field, text),
    })
}

/// The cluster's StorageClasses. The default class comes first, and its answer is empty.
fn class_choices(options: &InstallOptions) -> Vec<(String, &str)> {
    let classes = options.classes.iter().flatten();
    let mut choices: Vec<(String, &str)> =
        classes.map(|class| (class.name.clone(), class.name.as_str())).collect();
    if let Some(default) = options.default_class() {
        choices.insert(0, (format!("the cluster's default ({default})"), ""));
    } else if choices.is_empty() {
        choices.push(("none: the cluster has no StorageClass".to_owned(), ""));
    }
    choices
}

/// Each choice is a label and the answer that it stands for.
fn select(prompt: &str, mut choices: Vec<(String, &str)>) -> Result<String> {
    choices.push(("(explain)".to_owned(), HELP));
    choices.push(("(go back)".to_owned(), BACK));

    let (labels, answers): (Vec<String>, Vec<&str>) = choices.into_iter().unzip();
    Ok(answers[prompt::select(prompt, &labels)?].to_owned())
}

/// Why the answer is invalid. An empty answer is valid for a field without a default, such as the
/// StorageClass: then the cluster's default applies.
fn refusal(field: InitField, text: &str) -> Option<String> {
    if text.is_empty() && field.default().is_none() {
        return None;
    }
    InitAnswers::refusal(field, text)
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
