//! Masks secrets in the logs, messages and files in a bundle.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::Value;

use super::{BundleRedactor, MASK};
use crate::rabbitmq::log::mask::{first_secret, mask_lines};
use crate::system::character_codes;
use crate::system::pattern::pattern;
use crate::text::printable::printable;

/// A run of numbers that could be character codes, possibly spanning several log lines.
static CODES: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "\\b((1[0-2]|[3-9])[0-9],\\s*\
         (\\[pod/[^\\]]+\\] )?([0-9-]+ [0-9:.+-]+ \\[[a-z]+\\] <[0-9.]+>)?\\s*\
         ){5,}[0-9]+",
    )
});
/// How a report identifies an Erlang cookie. It would let an attacker confirm a guess.
static FINGERPRINT: LazyLock<Regex> = LazyLock::new(|| pattern(r"sha256:[0-9a-f]{12}\b"));

impl BundleRedactor {
    /// Masks `doctor`'s report line by line, since its indentation doesn't mark a continued value.
    pub(crate) fn report(&mut self, report: &str) -> String {
        let report = FINGERPRINT
            .replace_all(report, |found: &Captures<'_>| self.redactor.known.mask(&found[0]));
        report.lines().map(|line| self.text(line) + "\n").collect()
    }

    pub(crate) fn text(&mut self, text: &str) -> String {
        let text = printable(text);
        let has_list =
            text.as_bytes().windows(2).any(|pair| pair[0].is_ascii_digit() && pair[1] == b',');
        let mut text = character_codes::long_log_as_text(&text);

        if self.is_searching {
            self.redactor.learn_by_name(&text);
            return text;
        }

        if has_list {
            text = CODES.replace_all(&text, "$${MASKED}").into_owned();
        }
        let text = self.redactor.known.replace(&text, None);
        mask_lines(&self.redactor.known.replace_hashes(&text))
    }
}

/// Masks a command's arguments from the first secret onward, as in `["--pass", "WORD"]`.
pub(super) fn mask_arguments(items: &mut [Value]) {
    let words: Option<Vec<String>> =
        items.iter().map(|item| Some(format!("{} ", item.as_str()?))).collect();
    let words: Vec<&str> = words.iter().flatten().map(String::as_str).collect();
    if let Some(first) = first_secret("", &words) {
        items[first..].fill(MASK.into());
    }
}

/// Extracts just the certificates from a PEM file, which may also contain a private key.
pub(super) fn certificates(pem: &str) -> String {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    const END: &str = "-----END CERTIFICATE-----";

    let bodies = pem.split(BEGIN).skip(1).filter_map(|rest| Some(rest.split_once(END)?.0));
    bodies
        .filter(|body| !body.contains("-----"))
        .flat_map(|body| [BEGIN, body, END, "\n"])
        .collect()
}
