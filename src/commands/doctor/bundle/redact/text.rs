//! Masks secrets in the logs, messages and files in a bundle.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::Value;

use super::{MASK, MIN_SEARCH_LENGTH, Redactor};
use crate::rabbitmq::log::mask::{first_secret, has_secret, is_base64, mask_lines};
use crate::system::character_codes;
use crate::system::pattern::pattern;
use crate::system::secret::detector::{is_harmless, is_secret_name};
use crate::text::printable::printable;

/// A run of numbers that could be character codes, possibly spanning several log lines.
static CODES: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "\\b((1[0-2]|[3-9])[0-9],\\s*\
         (\\[pod/[^\\]]+\\] ([0-9-]+ [0-9:.+-]+ \\[[a-z]+\\] <[0-9.]+>)?\\s*)?\
         ){5,}[0-9]+",
    )
});
/// How a report identifies an Erlang cookie. It would let an attacker confirm a guess.
static FINGERPRINT: LazyLock<Regex> = LazyLock::new(|| pattern(r"sha256:[0-9a-f]{12}\b"));
/// The password in a URL, or a key-value pair.
static PART: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "://[^:/\\s]*:(?<login>[^\\s\"]+)@\
         |(?<key>[\\w.-]+)[\"'>]*\\s*[=:,]\\s*(<<)?[\"']?(?<value>[^\\s\"',;&/][^\\s\"',;&]*)",
    )
});

impl Redactor {
    /// Masks `doctor`'s report line by line, since its indentation doesn't mark a continued value.
    pub(crate) fn report(&mut self, report: &str) -> String {
        let report =
            FINGERPRINT.replace_all(report, |found: &Captures<'_>| self.known.mask(&found[0]));
        report.lines().map(|line| self.text(line) + "\n").collect()
    }

    pub(crate) fn text(&mut self, text: &str) -> String {
        let text = printable(text);
        let has_list =
            text.as_bytes().windows(2).any(|pair| pair[0].is_ascii_digit() && pair[1] == b',');
        let mut text = character_codes::long_log_as_text(&text);

        if self.is_searching {
            for line in text.lines().filter(|line| has_secret(line)) {
                self.search_line(line);
            }
            return text;
        }

        if has_list {
            text = CODES.replace_all(&text, "$${MASKED}").into_owned();
        }
        mask_lines(&self.known.replace(&text))
    }

    /// Finds the secrets inside a secret, such as the password in a URL and the lines of a private
    /// key.
    pub(super) fn search_parts(&mut self, secret: &str) {
        self.string(secret);

        if secret.contains("PRIVATE KEY") {
            for line in
                secret.lines().filter(|line| line.len() >= 2 * MIN_SEARCH_LENGTH && is_base64(line))
            {
                self.known.add(line);
            }
        }
    }

    fn search_line(&mut self, line: &str) {
        for part in PART.captures_iter(line) {
            let value = match (part.name("value"), part.name("login")) {
                (Some(value), _) if is_secret_name(&part["key"]) => value.as_str(),
                (_, Some(password)) => password.as_str(),
                _ => continue,
            };

            // In a sentence, an ordinary word may follow `token:`.
            let is_word = value.chars().all(|c| c.is_ascii_lowercase() || c == '_');
            if value.len() >= MIN_SEARCH_LENGTH && !is_word && !is_harmless(value) {
                self.known.add(value);
            }
        }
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
