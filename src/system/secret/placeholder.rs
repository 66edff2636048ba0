//! Recognizes variables such as `${NAME}`, and references such as `ref+vault://…`, that another tool
//! was supposed to resolve. mqctl doesn't resolve them, so they would end up as the name, setting or
//! secret. Every kind of input goes through this one detector.

use std::ops::Range;
use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::references::REFERENCE;
use crate::system::pattern::pattern;

const VARIABLE: &str = "{env: NAME}";
const VAULT: &str = "{command: [vault, kv, get, -field=KEY, PATH]}";
const OTHER_STORE: &str = "{command: [PROGRAM, get, REFERENCE]}";

/// A way to write a variable, which determines who could still expand it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syntax {
    /// `$NAME`. This one also occurs by chance in the middle of a password.
    Dollar,
    /// `${NAME}`
    Braces,
    /// `$(NAME)`, as in Make, Kubernetes and rabbitmq.conf.
    Parentheses,
    /// `{{ … }}`
    Template,
    /// Anything that only a pipeline or a person fills in, such as `${{ secrets.NAME }}`.
    Foreign,
}

/// It has no `Debug`, because the text may be part of a secret.
#[derive(Clone, Copy)]
pub(crate) struct Variable<'a> {
    pub(crate) text: &'a str,
    pub(crate) syntax: Syntax,
}

/// Patterns that find variables in a string. Where matches overlap, the earlier pattern wins. If a
/// pattern also matches surrounding characters, its first capture group is the variable.
static VARIABLES: LazyLock<[(Regex, Syntax); 9]> = LazyLock::new(|| {
    [
        (pattern(r"\$\{\{ *[a-z]+\.[^{}\n]+\}\}"), Syntax::Foreign),
        (in_brackets(r"\{\{", r"\}\}"), Syntax::Template),
        (in_brackets(r"\$\{", r"\}"), Syntax::Braces),
        (in_brackets(r"\$\(", r"\)"), Syntax::Parentheses),
        (in_brackets("<%", "%>"), Syntax::Foreign),
        (in_brackets(r"#\{", r"\}#"), Syntax::Foreign),
        (pattern(r"^<[a-zA-Z][a-zA-Z0-9 ._-]*>$|<(?:your|YOUR)[a-zA-Z _-]+>"), Syntax::Foreign),
        (
            pattern("^(?:%[A-Z][A-Z0-9_]{2,}%|@[A-Z][A-Z0-9_]{2,}@|__[A-Z][A-Z0-9_]{2,}__)$"),
            Syntax::Foreign,
        ),
        // The context rules out `pa$WORD`, `$$ESCAPED` and the fields of a password hash.
        (
            pattern(
                r"(?x) (?:^|[^a-zA-Z0-9$\\]) (\$[A-Z][A-Z0-9_]+) \b
                  | ^\$(?: [a-z]+(?:_[a-z0-9]+)+ | env:[a-zA-Z0-9_]+ )$",
            ),
            Syntax::Dollar,
        ),
    ]
});

/// Patterns that are only checked against a name or secret, each paired with the equivalent profile
/// source. The first match wins.
static REFERENCES: LazyLock<[(Regex, Option<&str>); 12]> = LazyLock::new(|| {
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
        (in_brackets(r"\(\(", r"\)\)"), Some(VARIABLE)),
        // In lowercase, only the usual names count, because `$unshine` is a password.
        (
            pattern(
                r"(?xi-u) ^(\$|%|@|__) ((rabbit|rabbitmq|r?mq|admin|erlang)_?)*
                  (user(name)?|pass(word)?|secret|cookie|token) (%|@|__)?$",
            ),
            Some(VARIABLE),
        ),
        // A bare name such as `MQ_PASSWORD` or `CHANGE_ME`, which a script replaces.
        (
            pattern(
                r"^[A-Z][A-Z0-9_]*_(USER(NAME)?|PASS(WORD)?|PWD?|SECRET|COOKIE|TOKEN|ME)(_[A-Z0-9_]*)?$",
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
pub(crate) static TEMPLATE_ACTION: LazyLock<Regex> = LazyLock::new(|| pattern(r"\{\{[^{}\n]*\}\}"));

/// Passwords can contain brackets too, so only match when they enclose a name, path or expression.
fn in_brackets(open: &str, close: &str) -> Regex {
    const INSIDE: &str = r#"[\w ._/:#|?+=,@$"'()\[\]!-]*"#;
    pattern(&format!("{open}{INSIDE}[a-zA-Z]{INSIDE}{close}"))
}

/// Finds the variables in one line. The caller decides whether something is going to expand them.
pub(crate) fn variables_in(line: &str) -> Vec<Variable<'_>> {
    // Most input has none, and compiling the patterns would slow down every command.
    if !line.contains(['$', '{', '<', '%', '@']) && !line.contains("__") {
        return Vec::new();
    }

    let mut variables = Vec::new();
    let mut taken: Vec<Range<usize>> = Vec::new();
    for (form, syntax) in VARIABLES.iter() {
        for found in form.captures_iter(line.trim()).filter_map(|it| it.get(1).or(it.get(0))) {
            // `$SYS` is the prefix of MQTT's system topics.
            if found.as_str() != "$SYS" && !taken.iter().any(|it| it.contains(&found.start())) {
                taken.push(found.range());
                variables.push(Variable { text: found.as_str(), syntax: *syntax });
            }
        }
    }
    variables
}

/// If a name or secret is really an unresolved variable or reference, returns the equivalent
/// profile source for errors to suggest, as in `password: {command: [vals, get, REFERENCE]}`. The
/// result never includes `text`.
pub(crate) fn source_instead(text: &str) -> Option<&'static str> {
    let text = text.trim();
    let reference = REFERENCES.iter().find(|(form, _)| form.is_match(text));

    let is_certain = |it: &Variable<'_>| it.syntax != Syntax::Dollar || it.text == text;
    let has_variable = variables_in(text).iter().any(is_certain);
    reference.and_then(|(_, source)| *source).or(has_variable.then_some(VARIABLE))
}

/// Like [`source_instead`], for text that isn't random, so that `mq-$STAGE` counts too.
pub(crate) fn source_instead_of_setting(text: &str) -> Option<&'static str> {
    source_instead(text).or_else(|| (!variables_in(text).is_empty()).then_some(VARIABLE))
}

/// Like [`source_instead`], for a password in a file that gets committed. Real ones don't belong
/// there, so any name that a script could replace counts, such as `ADMIN_KEY` or `%pw%`.
pub(crate) fn is_unexpanded_committed_password(text: &str) -> bool {
    static NAME: LazyLock<Regex> =
        LazyLock::new(|| pattern("^(<.+>|%.+%|@.+@|__.+__|[A-Z0-9]*_[A-Z0-9_]*)$"));
    source_instead(text).is_some() || NAME.is_match(text.trim())
}

/// Leaves out references to a store, because a username may well be a URI.
pub(crate) fn is_unexpanded_name(text: &str) -> bool {
    source_instead_of_setting(text) == Some(VARIABLE)
}

/// Returns what follows a leading variable, template or reference. A variable with a default, as in
/// `${NAME:-…}`, doesn't count, because the default may be a secret.
pub(crate) fn after_variable(text: &str) -> Option<&str> {
    static HARMLESS: LazyLock<[Regex; 3]> = LazyLock::new(|| {
        [
            pattern(r#"^(\$\{\w*\}|\$\(\w*\)|\$\(cat [\w/."$-]*\)|\$[A-Z0-9_]{2,})"#),
            pattern(r"^(\{\{[\w .$-]*\}\}|<path:[\w/.# |-]*>)"),
            pattern(r#"^((secret)?ref\+|op://|ENC\[)[^\s"']*"#),
        ]
    });
    HARMLESS.iter().find_map(|variable| Some(&text[variable.find(text)?.end()..]))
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
            "$mq_password",
            "$password",
            "${{ secrets.MQ }}",
            "<password>",
            "CHANGE_ME",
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
        let texts = "user Shop_1 p4$$w0rd a{b}c $x a:b#c 100% $unshine k!$QZ7#x (a)(b) $2a$10$abc K9_X \
            SVC_ORDERS https://host/path amqp:// ABCDEF ${} x$(( u:p/w k$(a*b)9 x${q%w}1 a((b&c))";
        for text in texts.split(' ').chain(["", "correct horse battery staple"]) {
            assert_eq!(source_instead(text), None, "{text}");
        }
    }
}
