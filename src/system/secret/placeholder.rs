//! Recognizes references such as `ref+vault://…` that another tool is supposed to resolve before
//! Helm reads the file. mqctl doesn't resolve them, so the reference itself would end up as the
//! name or secret.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::references::REFERENCE;
use crate::system::pattern::pattern;

const VARIABLE: &str = "{env: NAME}";
const VAULT: &str = "{command: [vault, kv, get, -field=KEY, PATH]}";
const OTHER_STORE: &str = "{command: [PROGRAM, get, REFERENCE]}";

/// Reference formats, each with the equivalent profile source. The first match wins.
static REFERENCES: LazyLock<[(Regex, Option<&str>); 17]> = LazyLock::new(|| {
    [
        (pattern(r"^(secret)?ref\+"), Some("{command: [vals, get, REFERENCE]}")),
        (pattern(r"^op://"), Some("{command: [op, read, REFERENCE]}")),
        (pattern(r"^ENC\["), Some("{command: [sops, decrypt, --extract, '[\"KEY\"]', FILE]}")),
        (pattern(r"^\$ANSIBLE_VAULT;"), Some("{command: [ansible-vault, view, FILE]}")),
        (
            pattern(r"^arn:aws:secretsmanager:"),
            Some("{command: [aws, secretsmanager, get-secret-value, …]}"),
        ),
        (pattern(r"^(>>)?vault:|<(path|vault):[^>]*[a-zA-Z][^>]*>"), Some(VAULT)),
        (in_brackets(r"\$\{", r"\}"), Some(VARIABLE)),
        (in_brackets(r"\$\(", r"\)"), Some(VARIABLE)),
        (in_brackets(r"\{\{", r"\}\}"), Some(VARIABLE)),
        (in_brackets("<%", "%>"), Some(VARIABLE)),
        (in_brackets(r"#\{", r"\}#"), Some(VARIABLE)),
        (in_brackets(r"\(\(", r"\)\)"), Some(VARIABLE)),
        (
            pattern(
                r"(?x) ^(
                    \$[A-Z][A-Z0-9_]{2,}
                  | %[A-Z][A-Z0-9_]{2,}%
                  | @[A-Z][A-Z0-9_]{2,}@
                  | __[A-Z][A-Z0-9_]{2,}__
                )$",
            ),
            Some(VARIABLE),
        ),
        // A bare name such as `MQ_PASSWORD`, which a script replaces.
        (
            pattern(
                r"^[A-Z][A-Z0-9_]*_(USER(NAME)?|PASS(WORD)?|SECRET|COOKIE|TOKEN)(_[A-Z0-9_]*)?$",
            ),
            Some(VARIABLE),
        ),
        (pattern(r"^(USER(NAME)?|PASS(WORD)?|SECRET|COOKIE|TOKEN)_[A-Z0-9_]*$"), Some(VARIABLE)),
        // A server URL isn't a reference.
        (pattern(r"^(amqps?|https?|ldaps?|mqtts?|stomp|tcp)://"), None),
        // `{cipher}…`, `STORE://…` and `STORE:path/to/it#key`.
        (
            pattern(
                r"(?x) ^\{cipher\}
                  | ^[a-z][a-z0-9+.-]*: ( //. | [\w.-]*/[\w./-]*\#[\w./-]+$ )",
            ),
            Some(OTHER_STORE),
        ),
    ]
});

/// A Go template action, such as `{{- if .Values.tls }}`.
pub(super) static TEMPLATE_ACTION: LazyLock<Regex> = LazyLock::new(|| pattern(r"\{\{[^{}\n]*\}\}"));

/// Passwords can contain brackets too, so only match when they enclose a name, path or expression.
fn in_brackets(open: &str, close: &str) -> Regex {
    const INSIDE: &str = r#"[\w ._/:#|?+=,@$"'()\[\]!-]*"#;
    pattern(&format!("{open}{INSIDE}[a-zA-Z]{INSIDE}{close}"))
}

/// If `text` is another tool's unresolved reference, returns the equivalent profile source for
/// errors to suggest, as in `password: {command: [vals, get, REFERENCE]}`. The result never
/// includes `text`.
pub(crate) fn source_instead(text: &str) -> Option<&'static str> {
    REFERENCES.iter().find(|(form, _)| form.is_match(text.trim()))?.1
}

/// Returns what follows a leading variable, template or reference. A variable with a default, as in
/// `${NAME:-…}`, doesn't count, because the default may be a secret.
pub(crate) fn after_variable(text: &str) -> Option<&str> {
    static VARIABLES: LazyLock<[Regex; 3]> = LazyLock::new(|| {
        [
            pattern(r#"^(\$\{\w*\}|\$\(\w*\)|\$\(cat [\w/."$-]*\)|\$[A-Z0-9_]{2,})"#),
            pattern(r"^(\{\{[\w .$-]*\}\}|<path:[\w/.# |-]*>)"),
            pattern(r#"^((secret)?ref\+|op://|ENC\[)[^\s"']*"#),
        ]
    });
    VARIABLES.iter().find_map(|variable| Some(&text[variable.find(text)?.end()..]))
}

/// Replaces mqctl references and Helm template expressions with a plain variable, since they only
/// point to a secret. An expression is kept if it could evaluate to one of its string literals, as
/// with `default "…"`.
pub(super) fn without_expressions(text: &str) -> String {
    const PLAIN: &str = "{{x}}";

    if !text.contains("{{") && !text.contains("(mqctl-") {
        return text.to_owned();
    }

    let text = REFERENCE.replace_all(text, PLAIN);
    let text = TEMPLATE_ACTION.replace_all(&text, |action: &Captures<'_>| {
        if only_reads_values(&action[0]) { PLAIN.to_owned() } else { action[0].to_owned() }
    });
    text.into_owned()
}

fn only_reads_values(action: &str) -> bool {
    /// These functions take string literals as names or messages, and never return them.
    const TAKE_NAMES: [&str; 7] =
        ["include", "template", "required", "index", "if", "else", "with"];

    let words: Vec<&str> = action
        .split(|c: char| c.is_whitespace() || "{}()-".contains(c))
        .filter(|word| !word.is_empty())
        .collect();
    let reads_values = words.iter().any(|word| word.starts_with(['.', '$']));
    let takes_names =
        words.first().is_some_and(|word| TAKE_NAMES.contains(word)) && !words.contains(&"default");
    let has_literal = action.contains(['"', '`']);

    reads_values && (takes_names || !has_literal)
}

/// Whether a line contains a reference that neither Helm nor the broker will resolve.
pub(crate) fn has_reference(line: &str) -> bool {
    static FOREIGN: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"ref\+.*://|op://|ENC\[AES|<path:|vault:secret/"));
    FOREIGN.is_match(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_references_of_other_programs() {
        for (text, source) in [
            ("ref+vault://team/mq#/password", "{command: [vals, get, REFERENCE]}"),
            ("op://team/mq/password", "{command: [op, read, REFERENCE]}"),
            (
                "ENC[AES256_GCM,data:bm90,iv:bm90,tag:bm90,type:str]",
                "{command: [sops, decrypt, --extract, '[\"KEY\"]', FILE]}",
            ),
            ("<path:team/data/mq#password>", VAULT),
            ("prefix-<path:team/data/mq#password | base64decode>", VAULT),
            ("vault:secret/data/mq#password", VAULT),
            ("awssm://team/mq", OTHER_STORE),
            ("gcp:team/mq#password", OTHER_STORE),
            ("file:///run/secrets/password", OTHER_STORE),
        ] {
            assert_eq!(source_instead(text), Some(source), "{text}");
        }
        for text in [
            "${MQ_PASSWORD}",
            "${MQ_PASSWORD:-none}",
            "$(MQ_PASSWORD)",
            "x-${NAME}-y",
            "{{ .Values.password }}",
            "{{ lookup('env', 'PASSWORD') }}",
            "$MQ_PASSWORD",
            "%PASSWORD%",
            "@PASSWORD@",
            "__PASSWORD__",
            "MQ_PASSWORD",
            "PASSWORD_OF_MQ",
            "#{MqPassword}#",
            "((mq-password))",
            "<%= ENV['PASSWORD'] %>",
            " ${NAME}\n",
        ] {
            assert_eq!(source_instead(text), Some(VARIABLE), "{text}");
        }
    }

    #[test]
    fn accepts_names_and_passwords() {
        let texts = "user Shop_1 p4$$w0rd a{b}c $x a:b#c 100% <secret> (a)(b) $2a$10$abc K9_X \
            SVC_ORDERS https://host/path amqp:// ABCDEF ${} x$(( u:p/w k$(a*b)9 x${q%w}1 a((b&c))";
        for text in texts.split(' ').chain(["", "correct horse battery staple"]) {
            assert_eq!(source_instead(text), None, "{text}");
        }
    }
}
