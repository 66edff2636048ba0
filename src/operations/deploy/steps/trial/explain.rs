//! Finds RabbitMQ's reason for a failed trial, and the profile lines behind it.

use super::manifests::Revision;
use crate::engine::Plan;
use crate::engine::execution::Execution;
use crate::live::redactor::Redactor;
use crate::profile::{Layers, Profile};
use crate::rabbitmq::log::events;
use crate::rabbitmq::log::mask::mask_lines;
use crate::system::secret::detector::is_secret_name;
use crate::system::{conf, input_file};

const MAX_LINES: usize = 4;

/// RabbitMQ wraps these around every configuration error.
const BOILERPLATE: [&str; 2] = ["failed_to_prepare_configuration", " configuration in phase "];

pub(super) fn reasons(log: &str) -> Vec<String> {
    let mut reasons = events::reasons(log);

    let is_specific = |reason: &String| !BOILERPLATE.iter().any(|text| reason.contains(text));
    if !reasons.iter().all(is_specific) && reasons.iter().any(is_specific) {
        // The details come newest first, but are written to be read in order.
        reasons.retain(is_specific);
        reasons.reverse();
    }
    reasons.truncate(MAX_LINES);
    reasons
}

/// The settings that the reasons mention, or else the fields that the plan changes.
pub(super) fn profile_lines(profile: &Profile, plan: &Plan, reasons: &[String]) -> Vec<String> {
    let Ok(layers) = Layers::of(&profile.path) else { return Vec::new() };
    let place = |field: &str, key: Option<&str>| {
        let (base, (mut number, _)) = layers.locate(&field.split('.').collect::<Vec<_>>())?;
        let file = base.unwrap_or(&profile.path);

        if let Some(key) = key {
            let text = input_file::read_if_present(file).ok()??;
            let mut below = text.lines().skip(number.saturating_sub(1));
            number += below.position(|line| line.contains(key) && !line.trim().starts_with('#'))?;
        }
        Some(format!("{}:{number}   {}", file.display(), key.unwrap_or(field)))
    };

    let reasons = reasons.join(" ");
    let is_separator = |c: char| !c.is_alphanumeric() && !"._-".contains(c);
    let is_mentioned = |text: &str| reasons.split(is_separator).any(|word| word == text);

    // A port or a module name identifies its line too, unlike `true` or `1`.
    let mut lines = Vec::new();
    for (key, value) in &profile.broker_settings().lines {
        let is_distinctive = value.len() > 3 && value.parse::<bool>().is_err();
        if is_mentioned(key) || (is_distinctive && is_mentioned(value)) {
            let fields = ["configuration", "values.configuration"];
            lines.extend(fields.iter().find_map(|field| place(field, Some(key))));
        }
    }

    if lines.is_empty() {
        lines.extend(plan.notes.profile_changes.iter().filter_map(|it| place(&it.field, None)));
        lines.dedup();
    }
    lines.truncate(MAX_LINES);
    lines
}

/// RabbitMQ quotes the values that it rejects, and a failed listener's options.
pub(super) fn redact(run: &Execution<'_>, revision: &Revision, text: &str) -> String {
    let pod = revision.pod().unwrap_or_default();
    let mut redactor =
        Redactor::fetch(&run.context.tools, &run.plan.target, [&pod], [&*run.secrets]);

    // The deploy has yet to put these in the cluster.
    for (_, value) in run.secrets.values.reveal_all() {
        redactor.known.add(value.trim());
    }
    for setting in conf::settings(revision.file("90-configuration.conf")) {
        if is_secret_name(setting.key) {
            redactor.known.add(setting.value.trim_matches(['"', '\'']));
        }
    }

    let masked = mask_lines(&redactor.redact(text));
    match redactor.caveat() {
        Some(caveat) => format!("{masked} ({caveat})"),
        None => masked,
    }
}
