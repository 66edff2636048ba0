//! The `mqctl init` wizard. It skips any question that a flag has already answered.

use anyhow::Result;

use super::chart::NewChart;
use super::take_over::helm_release::ReleaseSnapshot;
use crate::context::Context;
use crate::live::install_options::InstallOptions;
use crate::profile::default_queue_type::QUORUM_EFFECTS;
use crate::profile::draft::{InitAnswers, InitField};
use crate::profile::even_replicas_warning;
use crate::system::dns_names::ReleaseName;
use crate::ui::{output, prompt};

/// Typed to get an explanation of the current question.
const HELP: &str = "?";
/// Typed to go back to the previous question.
const BACK: &str = "<";

/// The namespace list is only a hint, so it's fine to truncate it.
const MAX_NAMESPACES: usize = 12;

struct Question {
    field: InitField,
    prompt: &'static str,
    help: &'static str,
    /// Pairs of label and answer. Empty for a free-text question.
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
        prompt: "Memory per broker",
        help: "A broker blocks publishers once it uses about half of this. RabbitMQ recommends at \
               least 4Gi for production. Some third-party charts need an extra setting to pass \
               the limit on to RabbitMQ, which `mqctl plan --offline -v` will show you.",
        choices: &[],
    },
    Question {
        field: InitField::Class,
        prompt: "StorageClass for the volumes",
        help: "The kind of disk that stores the messages. Changing it later means copying \
             every volume.",
        choices: &[],
    },
    Question {
        field: InitField::Size,
        prompt: "Volume size per broker",
        help: "Each broker stores its messages on its own volume. Growing it later is easy.",
        choices: &[],
    },
    Question {
        field: InitField::QueueType,
        prompt: "Replicate queues by default",
        help: "This applies to durable queues that clients declare without a type. Quorum \
             queues keep working while a broker is down. However, they don't support \
             x-max-priority or global prefetch, and since RabbitMQ 4.0, they drop or \
             dead-letter a message after 20 redeliveries by default.",
        choices: &[
            ("no (a queue goes down with its broker)", ""),
            ("yes (quorum queues; some clients need changes)", "quorum"),
        ],
    },
    Question {
        field: InitField::GeneratedTls,
        prompt: "TLS for clients",
        help: "The plaintext ports stay open too. To use your own certificate, set \
             `tls.secret` in the profile later.",
        choices: &[("no", ""), ("yes, with a certificate that mqctl generates", "true")],
    },
    Question {
        field: InitField::Protected,
        prompt: "Protect the data from scripts",
        help: "Before any command deletes data, someone will have to type the release name in \
             a terminal. No flag can bypass this.",
        choices: &[("no", ""), ("yes: only a person at a terminal can delete data", "true")],
    },
];

pub(super) fn ask_name() -> Result<String> {
    prompt::input("Name for the profile and Helm release", "rabbitmq", |text| {
        text.parse::<ReleaseName>().err().map(|expected| expected.to_string())
    })
}

pub(super) fn ask_context(answers: InitAnswers, context: &Context) -> Result<InitAnswers> {
    let contexts = context.contexts();
    let is_given = answers.get(InitField::Context).is_some();
    if !context.can_prompt() || contexts.is_empty() || is_given {
        return Ok(answers);
    }

    // Pinning is opt-in, because a teammate or a pipeline may have another name for the cluster.
    let mut choices = vec!["whichever is current (also works in CI)".to_owned()];
    choices.extend(contexts.iter().map(|name| format!("only {name}")));
    Ok(match prompt::select("Kube context for this profile", &choices)? {
        0 => answers,
        chosen => answers.with(InitField::Context, &contexts[chosen - 1]),
    })
}

/// Asks for the namespace of the release being imported.
pub(super) fn ask_namespace(answers: InitAnswers, context: &Context) -> Result<InitAnswers> {
    if !context.can_prompt() || context.globals.namespace.is_some() {
        return Ok(answers);
    }

    let default = default_of(InitField::Namespace, &answers);
    let namespace =
        prompt::input("Release namespace", default, |text| refusal(InitField::Namespace, text))?;
    Ok(answers.with(InitField::Namespace, namespace))
}

/// Asks where the release's chart is, in the form that `--chart` accepts.
pub(super) fn ask_chart(snapshot: &ReleaseSnapshot) -> Result<String> {
    let chart = &snapshot.installation.chart;
    let prompt = format!("Location of chart {chart} (directory, .tgz or REPO/CHART)");

    prompt::input(&prompt, "", |text| {
        text.is_empty().then(|| format!("for example: {}", snapshot.chart_hint()))
    })
}

/// Asks each of the [`QUESTIONS`] that no flag has answered.
pub(super) fn ask_settings(
    mut answers: InitAnswers,
    chart: &NewChart,
    options: &mut InstallOptions,
    context: &Context,
) -> Result<InitAnswers> {
    // Draining the warnings keeps the plan from repeating them.
    for warning in options.missing.drain(..) {
        output::print_warning(warning);
    }
    if !options.namespaces.is_empty() && context.globals.namespace.is_none() {
        print_namespaces(&options.namespaces);
    }
    output::print_status(format!(
        "Press Enter to accept the default, or type {HELP} for help or {BACK} to go back."
    ));

    // Undo stack: the index of each answered question, and the answers up to that point.
    let mut history: Vec<(usize, InitAnswers)> = Vec::new();
    let mut index = 0;
    while let Some(question) = QUESTIONS.get(index) {
        let field = question.field;
        if !should_ask(field, &answers, chart, context) {
            index += 1;
            continue;
        }

        let default = default_of(field, &answers);
        match ask(question, default, options)?.as_str() {
            HELP => output::print_status(question.help),
            BACK => (index, answers) = history.pop().unwrap_or((index, answers)),
            reply => {
                warn_about(field, reply, options);
                history.push((index, answers.clone()));
                index += 1;

                // Defaults stay commented out in the profile. The exception is memory on an
                // external chart, which has its own default.
                let is_default =
                    reply == default && !(field == InitField::Memory && chart.is_external());
                if !is_default {
                    answers = answers.with(field, reply);
                }
            }
        }
    }
    Ok(answers)
}

fn default_of(field: InitField, answers: &InitAnswers) -> &str {
    answers.get(field).or(field.default()).unwrap_or_default()
}

fn should_ask(
    field: InitField,
    answers: &InitAnswers,
    chart: &NewChart,
    context: &Context,
) -> bool {
    match field {
        InitField::Namespace => context.globals.namespace.is_none(),
        InitField::QueueType => {
            !chart.is_external() && answers.get(InitField::Replicas) != Some("1")
        }
        InitField::GeneratedTls => !chart.is_external(),
        _ => answers.get(field).is_none(),
    }
}

fn print_namespaces(names: &[String]) {
    let (shown, more) = names.split_at(names.len().min(MAX_NAMESPACES));

    let mut line = format!("Existing namespaces: {}", shown.join(", "));
    if !more.is_empty() {
        line += &format!(", and {} more", more.len());
    }
    output::print_status(line);
}

/// Returns a valid answer, `HELP` or `BACK`.
fn ask(question: &Question, default: &str, options: &InstallOptions) -> Result<String> {
    let field = question.field;
    if field == InitField::Class && options.classes.is_some() {
        return select(question.prompt, class_choices(options));
    }
    if !question.choices.is_empty() {
        let choices = question.choices.iter().map(|&(label, answer)| (label.to_owned(), answer));
        return select(question.prompt, choices.collect());
    }

    prompt::input(question.prompt, default, |text| match text {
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

/// Each choice is a pair of label and answer.
fn select(prompt: &str, mut choices: Vec<(String, &str)>) -> Result<String> {
    choices.push(("(explain)".to_owned(), HELP));
    choices.push(("(go back)".to_owned(), BACK));

    let (labels, answers): (Vec<String>, Vec<&str>) = choices.into_iter().unzip();
    Ok(answers[prompt::select(prompt, &labels)?].to_owned())
}

/// Why the answer is invalid, if it is. A field without a default, such as the StorageClass, may be
/// left empty to use the cluster's default.
fn refusal(field: InitField, text: &str) -> Option<String> {
    if text.is_empty() && field.default().is_none() {
        return None;
    }
    InitAnswers::refusal(field, text)
}

/// Warns about an answer right away, while the user can still go back.
fn warn_about(field: InitField, text: &str, options: &InstallOptions) {
    match field {
        InitField::Replicas => {
            if let Some(warning) = text.parse().ok().and_then(even_replicas_warning) {
                output::print_warning(warning);
            }
        }
        InitField::QueueType if text == "quorum" => output::print_warning(QUORUM_EFFECTS),
        InitField::Class if options.classes.is_none() && !text.is_empty() => {
            output::print_warning(format!("cannot verify that StorageClass `{text}` exists"));
        }
        _ => {}
    }
}
