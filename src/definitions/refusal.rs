//! Turns RabbitMQ's reason for rejecting an import into a sentence. The reason is either a string
//! or an Erlang term, where strings may appear as lists of numbers.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::DefinitionsFile;
use crate::error::{ErrorKind, Failure};
use crate::rabbitmq::broker;
use crate::rabbitmq::definitions::RefusedEntry;
use crate::system::character_codes;
use crate::system::pattern::pattern;
use crate::system::process::CommandOutput;
use crate::system::secret::detector::contains_secret;
use crate::text::printable::one_line;

/// Matches the strings, atoms and bare words in a term.
static PARTS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r#""(?<text>(?:[^"\\]|\\.)*)"|'(?<atom>(?:[^'\\]|\\.)*)'|(?<word>\w+)"#)
});

/// Matches `{resource,<<"/">>,queue,<<"orders">>}`, as Erlang or Elixir prints it.
static RESOURCE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r#"\{:?resource,\s*(?:<<)?"([^"]*)"(?:>>)?,\s*:?(\w+),\s*(?:<<)?"([^"]*)"(?:>>)?\}"#)
});

/// Words in a term that carry no information.
const NOISE_WORDS: [&str; 7] =
    ["error", "reason", "bad_request", "amqp_error", "none", "undefined", "internal_error"];

/// Explanations for reasons that don't say which object they refer to.
const MEANINGS: [(&str, &str); 5] = [
    ("null_not_allowed", "a queue, exchange or binding has a `null` argument"),
    ("tags_not_present", "a user has no `tags`"),
    ("not_json", "the file is not valid JSON"),
    ("failed_to_parse_json", "the file is not a JSON object"),
    ("invalid_definitions_file", "queues, exchanges or bindings have no `vhost`"),
];

/// Phrases that point to a problem with the cluster rather than the file.
const TEMPORARY: [&str; 10] = [
    "timed out",
    "cluster_not_formed",
    "cluster not formed",
    "store is unavailable",
    "unable to perform an operation",
    "not running",
    "nodedown",
    "noproc",
    "no exists",
    // The queue must be in the file, because mqctl skips bindings to any other queue.
    "resources missing: not found: queue",
];

/// The maximum length of a reason, in characters. Anything longer is usually a stack trace.
const MAX_REASON_CHARS: usize = 500;

impl DefinitionsFile {
    /// Returns the error for a failed import.
    pub(crate) fn refusal(&self, reply: &CommandOutput) -> Failure {
        match broker::refusal(reply) {
            Some(reason) => self.explain_refusal(reason, None),
            None => broker::failure("kubectl exec", reply),
        }
    }

    pub(crate) fn refusal_of_entry(&self, entry: &RefusedEntry) -> Failure {
        let description =
            self.read().ok().and_then(|file| file.describe(&entry.kind, entry.position));
        self.explain_refusal(&entry.reason, description)
    }

    fn explain_refusal(&self, reason: &str, entry: Option<String>) -> Failure {
        let file = self.file.display();
        let why = readable(reason);

        if why == "timeout" || TEMPORARY.iter().any(|words| why.contains(words)) {
            let message = format!("RabbitMQ could not import `{file}`: {why}");
            return Failure::new(ErrorKind::TimedOut, message)
                .hint("run the same command again once all brokers are running");
        }

        // Don't quote a malformed URI, because its password can't be reliably masked.
        let why = if why.contains("not a valid URI") {
            "invalid URI; percent-encode special characters, such as # as %23"
        } else if contains_secret(&why) {
            "the reason contains a secret; see the broker's log"
        } else {
            &why
        };

        let place = if self.purpose.is_migration() { "on the old brokers" } else { "in the file" };
        let entry = entry.map_or_else(String::new, |entry| format!("{entry} in "));
        let message = format!("RabbitMQ rejected {entry}`{file}`: {why}");
        Failure::new(ErrorKind::Failed, one_line(&message))
            .hint(format!("fix this {place}, then run the same command again"))
    }
}

fn readable(reason: &str) -> String {
    let reason = reason
        .replace("&lt;", "<")
        .replace("&gt;", ">")
        .replace("&quot;", "\"")
        .replace("&amp;", "&");
    let text = sentence(reason.trim());
    match text.char_indices().nth(MAX_REASON_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Collapses a reason to one line. An Erlang term is reduced to its words.
fn sentence(text: &str) -> String {
    let text = character_codes::as_text(text);
    let is_term = text.starts_with(['{', '[', '"', ':']) || text.starts_with("<<");
    if !is_term && text.contains(char::is_whitespace) {
        return text
            .replace("<<\"", "\"")
            .replace("\">>", "\"")
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
    }

    let named = RESOURCE.replace_all(&text, r#""$2 `$3` in virtual host `$1`""#);
    let parts = PARTS.captures_iter(&named).map(|part| describe_part(&part));
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ")
}

fn describe_part(part: &Captures<'_>) -> String {
    let quoted =
        part.name("text").or_else(|| part.name("atom")).map(|text| unescaped(text.as_str()));
    let text = quoted.as_deref().unwrap_or(&part[0]);
    match MEANINGS.iter().find(|(word, _)| *word == text) {
        Some((_, meaning)) => (*meaning).to_owned(),
        None if NOISE_WORDS.contains(&text) => String::new(),
        None if quoted.is_none() => text.replace('_', " "),
        // A quoted string is either a nested term or a name.
        None if text.contains(['{', '[', ' ', '\n']) => sentence(text),
        None => format!("`{text}`"),
    }
}

/// An escaped line break or tab becomes a space.
fn unescaped(text: &str) -> String {
    let mut plain = String::new();
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        if character != '\\' {
            plain.push(character);
            continue;
        }
        match characters.next() {
            Some('n' | 'r' | 't') => plain.push(' '),
            Some(escaped) => plain.push(escaped),
            None => {}
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::definitions::queue_types::QueueTypes;
    use crate::kube::kubectl::tests::reply;

    fn refused(reason: &str) -> Failure {
        let file = PathBuf::from("shop.json");
        let definitions = DefinitionsFile {
            file,
            excluded_user: String::new(),
            managed_users: Vec::new(),
            purpose: crate::definitions::ImportPurpose::File,
            only: None,
            queue_types: QueueTypes::AsExported,
            other_passwords: crate::definitions::OtherPasswords::Keep,
        };
        definitions.refusal(&reply(
            70,
            "",
            &format!("Error: {reason}\ncommand terminated with exit code 70\n"),
        ))
    }

    /// These are real reasons from RabbitMQ 3.8 to 4.3.
    #[test]
    fn converts_each_kind_of_reason_to_a_sentence() {
        let cases = [
            ("null_not_allowed", "a queue, exchange or binding has a `null` argument"),
            (
                r#"{"error":"bad_request","reason":"null_not_allowed"}"#,
                "a queue, exchange or binding has a `null` argument",
            ),
            ("tags_not_present", "a user has no `tags`"),
            (r#"{no_such_user,<<"ghost">>}"#, "no such user: `ghost`"),
            (r#"{:no_such_user, "my_user"}"#, "no such user: `my_user`"),
            (
                r#"{resources_missing,[{not_found,{resource,<<"v1">>,exchange,<<"x-missing">>}}]}"#,
                "resources missing: not found: exchange `x-missing` in virtual host `v1`",
            ),
            (
                r#"{"error":"bad_request","reason":"{resources_missing,[{not_found,{resource,<<\"v1\">>,exchange,<<\"x-missing\">>}}]}"}"#,
                "resources missing: not found: exchange `x-missing` in virtual host `v1`",
            ),
            (
                r#"precondition_failed: invalid arg 'x-queue-type' for queue 'bad2' in vhost 'v1': "unsupported queue type 'nonsense'""#,
                r#"precondition_failed: invalid arg 'x-queue-type' for queue 'bad2' in vhost 'v1': "unsupported queue type 'nonsense'""#,
            ),
            (
                "{:amqp_error, :precondition_failed, [105,110,118,97,108,105,100,32,97,114,103,32,39,120,39], :none}",
                "precondition failed: invalid arg 'x'",
            ),
            (
                r#"["amqp_error","precondition_failed",[105,110,118,97,108,105,100,32,97,114,103,32,39,120,39],"none"]"#,
                "`precondition_failed`: invalid arg 'x'",
            ),
            (
                "<<\"Validation failed\\n\\n[{&lt;&lt;\\\"no-such-key\\\"&gt;&gt;,1}] are not recognised policy settings\\n (v1/bad2)\">>",
                r#"Validation failed [{"no-such-key",1}] are not recognised policy settings (v1/bad2)"#,
            ),
            (
                "Validation failed\n\npattern should be regular expression but is invalid: {\"missing )\",1}\n (vhost: \"v1\" key: \"bad\")",
                "Validation failed pattern should be regular expression but is invalid: {\"missing )\",1} (vhost: \"v1\" key: \"bad\")",
            ),
        ];
        for (reason, sentence) in cases {
            let failure = refused(reason);
            assert_eq!(
                failure.message,
                format!("RabbitMQ rejected `shop.json`: {sentence}"),
                "{reason}"
            );
            let hint = failure.hints[0].to_string();
            assert!(hint.starts_with("fix this in the file"), "{failure:?}");
        }
    }

    #[test]
    fn does_not_blame_the_file_for_a_cluster_problem() {
        let formed = r"{:amqp_error, :internal_error, 'Cannot declare a queue \'queue \'e0\' in vhost \'/\'\' on node \'rabbit@rmq-0\': cluster_not_formed', :none}";
        for reason in ["timeout", formed] {
            let failure = refused(reason);
            assert_eq!(failure.kind, ErrorKind::TimedOut, "{failure:?}");
            assert!(
                failure.message.starts_with("RabbitMQ could not import `shop.json`: "),
                "{failure:?}"
            );
        }
    }

    #[test]
    fn hides_secrets_in_the_reason() {
        for secret in [
            "amqp://shop:canary@far",
            "#{password_hash=><<\"canary\">>}",
            "{\"password\": \"canary\"}",
        ] {
            let failure = refused(&format!("Validation failed: {secret} is not valid"));
            assert!(!failure.message.contains("canary"), "{failure:?}");
        }
    }
}
