//! Recognizes references that another program should replace before Helm reads a file, such as `ref+vault://…`. mqctl
//! does not replace them, so the reference itself would become the name or the secret. Pure.

use std::sync::LazyLock;

use regex_lite::{Captures, Regex};

use super::references::REFERENCE;
use crate::tools::pattern::pattern;

const VARIABLE: &str = "{env: NAME}";
const VAULT: &str = "{command: [vault, kv, get, -field=KEY, PATH]}";
const OTHER_STORE: &str = "{command: [PROGRAM, get, REFERENCE]}";

/// The forms of references, and for each the source in a profile that reads the same secret. The first match counts.
static REFERENCES: LazyLock<[(Regex, Option<&str>); 13]> = LazyLock::new(|| {
    [
        (pattern(r"^(secret)?ref\+"), Some("{command: [vals, get, REFERENCE]}")),
        (pattern(r"^op://"), Some("{command: [op, read, REFERENCE]}")),
        (pattern(r"^ENC\["), Some("{command: [sops, decrypt, --extract, '[\"KEY\"]', FILE]}")),
        (pattern(r"^\$ANSIBLE_VAULT;"), Some("{command: [ansible-vault, view, FILE]}")),
        (pattern(r"^arn:aws:secretsmanager:"), Some("{command: [aws, secretsmanager, get-secret-value, …]}")),
        (pattern(r"^(>>)?vault:|<(path|vault):[^>]*[a-zA-Z][^>]*>"), Some(VAULT)),
        // Passwords may contain brackets, too: only a name, a path or an expression between the brackets counts.
        (
            pattern(
                r#"\$\{[\w ._/:#|?+=,@$"'()\[\]!-]*[a-zA-Z][\w ._/:#|?+=,@$"'()\[\]!-]*\}|\$\([\w ._/:#|?+=,@$"'()\[\]!-]*[a-zA-Z][\w ._/:#|?+=,@$"'()\[\]!-]*\)|\{\{[\w ._/:#|?+=,@$"'()\[\]!-]*[a-zA-Z][\w ._/:#|?+=,@$"'()\[\]!-]*\}\}"#,
            ),
            Some(VARIABLE),
        ),
        (
            pattern(
                r#"<%[\w ._/:#|?+=,@$"'()\[\]!-]*[a-zA-Z][\w ._/:#|?+=,@$"'()\[\]!-]*%>|#\{[\w ._/:#|?+=,@$"'()\[\]!-]*[a-zA-Z][\w ._/:#|?+=,@$"'()\[\]!-]*\}#|\(\([\w ._/:#|?+=,@$"'()\[\]!-]*[a-zA-Z][\w ._/:#|?+=,@$"'()\[\]!-]*\)\)"#,
            ),
            Some(VARIABLE),
        ),
        (
            pattern(r"^(\$[A-Z][A-Z0-9_]{2,}|%[A-Z][A-Z0-9_]{2,}%|@[A-Z][A-Z0-9_]{2,}@|__[A-Z][A-Z0-9_]{2,}__)$"),
            Some(VARIABLE),
        ),
        // A bare name such as `MQ_PASSWORD`, which a script replaces.
        (pattern(r"^[A-Z][A-Z0-9_]*_(USER(NAME)?|PASS(WORD)?|SECRET|COOKIE|TOKEN)(_[A-Z0-9_]*)?$"), Some(VARIABLE)),
        (pattern(r"^(USER(NAME)?|PASS(WORD)?|SECRET|COOKIE|TOKEN)_[A-Z0-9_]*$"), Some(VARIABLE)),
        // The address of a server is no reference.
        (pattern(r"^(amqps?|https?|ldaps?|mqtts?|stomp|tcp)://"), None),
        // `{cipher}…`, `STORE://…` and `STORE:path/to/it#key`.
        (
            pattern(r"^\{cipher\}|^[a-z][a-z0-9+.-]*:(//.|[a-zA-Z0-9._-]*/[a-zA-Z0-9./_-]*#[a-zA-Z0-9./_-]+$)"),
            Some(OTHER_STORE),
        ),
    ]
});

/// Returns the source in a profile that reads the same secret, if the text is a reference that another program should
/// have replaced. Errors print it as in `password: {command: [vals, get, REFERENCE]}`. It never contains the text
/// itself.
pub(crate) fn source_instead(text: &str) -> Option<&'static str> {
    REFERENCES.iter().find(|(form, _)| form.is_match(text.trim()))?.1
}

/// Returns the rest of a text that begins with a variable, a template or a reference. A variable with a default value,
/// as in `${NAME:-…}`, does not count, because the default value may be a secret.
pub(crate) fn after_variable(text: &str) -> Option<&str> {
    static VARIABLES: LazyLock<[Regex; 3]> = LazyLock::new(|| {
        [
            pattern(r#"^(\$\{[a-zA-Z0-9_]*\}|\$\([a-zA-Z0-9_]*\)|\$\(cat [a-zA-Z0-9_/."$-]*\)|\$[A-Z0-9_]{2,})"#),
            pattern(r"^(\{\{[a-zA-Z0-9_ .$-]*\}\}|<path:[a-zA-Z0-9_/.# |-]*>)"),
            pattern(r#"^((secret)?ref\+|op://|ENC\[)[^\s"']*"#),
        ]
    });
    VARIABLES.iter().find_map(|variable| Some(&text[variable.find(text)?.end()..]))
}

/// An action of a Go template, such as `{{- if .Values.tls }}`.
pub(super) static TEMPLATE_ACTION: LazyLock<Regex> = LazyLock::new(|| pattern(r"\{\{[^{}\n]*\}\}"));

/// Replaces mqctl's references and Helm's template expressions with a plain variable: they only say where a secret is.
/// An expression stays if one of its string literals could become its result, as with `default "…"`.
pub(super) fn without_expressions(text: &str) -> String {
    const VARIABLE: &str = "{{x}}";
    const TAKE_NAMES: [&str; 7] = ["include", "template", "required", "index", "if", "else", "with"];

    let replace = |found: &Captures<'_>| {
        let action = &found[0];
        let words: Vec<&str> = action.split(|c: char| c.is_whitespace() || "{}()-".contains(c)).collect();
        let reads_values = words.iter().any(|word| word.starts_with(['.', '$']));
        let function = words.iter().find(|word| !word.is_empty());
        let takes_names = function.is_some_and(|word| TAKE_NAMES.contains(word)) && !words.contains(&"default");
        let is_plain = reads_values && (takes_names || !action.contains(['"', '`']));
        if is_plain { VARIABLE } else { action }.to_owned()
    };
    if !text.contains("{{") && !text.contains("(mqctl-") {
        return text.to_owned();
    }
    TEMPLATE_ACTION.replace_all(&REFERENCE.replace_all(text, VARIABLE), replace).into_owned()
}

/// Returns whether a line contains a reference that neither Helm nor a broker replaces.
pub(crate) fn has_reference(line: &str) -> bool {
    static FOREIGN: LazyLock<Regex> = LazyLock::new(|| pattern(r"ref\+.*://|op://|ENC\[AES|<path:|vault:secret/"));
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
        let texts = "user Shop_1 p4$$w0rd a{b}c $x a:b#c 100% <secret> (a)(b) $2a$10$abc K9_X SVC_ORDERS https://host/path \
            amqp:// ABCDEF ${} x$(( u:p/w k$(a*b)9 x${q%w}1 a((b&c))";
        for text in texts.split(' ').chain(["", "correct horse battery staple"]) {
            assert_eq!(source_instead(text), None, "{text}");
        }
    }
}
