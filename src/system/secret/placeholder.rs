//! Recognizes references that another program should replace before Helm reads a file, such as
//! `ref+vault://…`. mqctl does not replace them, so the reference itself would become the name or
//! the secret.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::references::REFERENCE;
use crate::system::pattern::pattern;

const VARIABLE: &str = "{env: NAME}";
const VAULT: &str = "{command: [vault, kv, get, -field=KEY, PATH]}";
const OTHER_STORE: &str = "{command: [PROGRAM, get, REFERENCE]}";

/// The forms of references, and for each the source in a profile that reads the same secret. The
/// first match counts.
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
        // The address of a server is no reference.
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

/// An action of a Go template, such as `{{- if .Values.tls }}`.
pub(super) static TEMPLATE_ACTION: LazyLock<Regex> = LazyLock::new(|| pattern(r"\{\{[^{}\n]*\}\}"));

/// Passwords may contain brackets, too: only a name, a path or an expression between them counts.
fn in_brackets(open: &str, close: &str) -> Regex {
    const INSIDE: &str = r#"[\w ._/:#|?+=,@$"'()\[\]!-]*"#;
    pattern(&format!("{open}{INSIDE}[a-zA-Z]{INSIDE}{close}"))
}

/// Returns the source in a profile that reads the same secret, if the text is a reference that
/// another program should have replaced. Errors print it as in
/// `password: {command: [vals, get, REFERENCE]}`. It never contains the text itself.
pub(crate) fn source_instead(text: &str) -> Option<&'static str> {
    REFERENCES.iter().find(|(form, _)| form.is_match(text.trim()))?.1
}

/// Returns the rest of a text that begins with a variable, a template or a reference. A variable
/// with a default value, as in `${NAME:-…}`, does not count, because the default value may be a
/// secret.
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

/// Replaces mqctl's references and Helm's template expressions with a plain variable: they only say
/// where a secret is. An expression stays if one of its string literals could become its result, as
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
    /// The string literals of these functions are names or messages, and never their result.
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

/// Returns whether a line contains a reference that neither Helm nor a broker replaces.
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
