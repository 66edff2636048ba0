//! Detects secrets in keys and strings. `plan`, `export` and `init
//! --from-release` all use these rules. When in doubt, they treat the text as secret.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use regex::{NoExpand, Regex};

use super::placeholder;
use crate::system::erlang::without_comments;
use crate::system::pattern::pattern;

pub(crate) use keys::{is_secret_name, refers};

mod assignments;
mod keys;
#[cfg(test)]
mod tests;
mod urls;

/// A shell substitution that reads a file: `$(< FILE)` or `$(cat FILE)`.
static FILE_CONTENTS: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"\$\((<|cat ) *"?[/$][\w/.${}-]+"? *\)"#));

/// Returns whether the text contains a secret: a private key, a URL with a password, a token, or a
/// setting such as `default_pass = …`, `{default_pass, <<"…">>}`, `"password": "…"` or `--pass …`.
/// Also searches inside base64.
pub(crate) fn contains_secret(text: &str) -> bool {
    // JSON may escape slashes and the `&` in a URL.
    let text = placeholder::without_expressions(text).replace("\\/", "/").replace("\\u0026", "&");

    // Reading a file reveals no more than a variable does, but the rules would split it into words.
    let text = FILE_CONTENTS.replace_all(&text, NoExpand("${FILE}"));
    has_plain_secret(&text) || base64_words(&text).any(is_encoded_secret)
}

fn has_plain_secret(text: &str) -> bool {
    has_private_key(text)
        || has_secret_manifest(text)
        || has_secret_erlang_flag(text)
        || urls::have_secret(text)
        || assignments::have_secret(text)
        || (text.contains('%') && assignments::have_secret(&without_comments(text)))
        || has_secret_argument(text)
        || base64_words(text).any(is_token)
}

/// Many charts accept a manifest as a template string.
fn has_secret_manifest(text: &str) -> bool {
    static KIND: LazyLock<Regex> = LazyLock::new(|| pattern(r#"\bkind"?: *["']?Secret\b"#));
    text.contains("Secret")
        && (text.contains("data") || text.contains("stringData"))
        && KIND.is_match(text)
}

/// Erlang takes settings as `-APPLICATION KEY VALUE KEY VALUE`.
fn has_secret_erlang_flag(text: &str) -> bool {
    let is_key =
        |word: &str| word.contains('_') && word.chars().all(|c| c.is_ascii_lowercase() || c == '_');

    text.lines().any(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let is_flag = |word: &&str| word.len() > 1 && word.starts_with('-');
        let start = words.iter().position(is_flag).unwrap_or(words.len());
        words[start..].windows(2).any(|pair| {
            is_key(pair[0])
                && is_secret_name(pair[0])
                && !is_flag(&pair[1])
                && !is_harmless(pair[1])
                && !["change_password", "clear_password"].contains(&pair[0])
        })
    })
}

/// Any PEM block counts, unless its type is known to be public.
fn has_private_key(text: &str) -> bool {
    const PUBLIC: [&str; 4] = ["CERTIFICATE", "PUBLIC KEY", "X509 CRL", "DH PARAMETERS"];

    let mut blocks = text.split("-----BEGIN ").skip(1);
    text.contains("PRIVATE KEY")
        || blocks.any(|block| !PUBLIC.iter().any(|kind| block.starts_with(kind)))
}

/// Returns the words that may be base64 or a token.
fn base64_words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '+' | '/' | '_' | '-' | '.'))
}

/// Whether the word has a well-known service's token prefix.
fn is_token(word: &str) -> bool {
    const PREFIXES: [&str; 10] = [
        "ghp_",
        "github_pat_",
        "glpat-",
        "xoxb-",
        "xoxp-",
        "AKIA",
        "hvs.",
        "sk_live_",
        "AIza",
        "eyJhbGciOi",
    ];

    word.len() >= 16 && PREFIXES.iter().any(|prefix| word.starts_with(prefix))
}

/// Whether the word is base64 for `USER:PASSWORD` or for text that contains a secret.
fn is_encoded_secret(word: &str) -> bool {
    if word.len() < 12 {
        return false;
    }
    let Ok(bytes) = STANDARD_NO_PAD.decode(word) else { return false };
    let Ok(text) = String::from_utf8(bytes) else { return false };

    let is_login = text.chars().all(|c| c.is_ascii_graphic())
        && text.matches(':').count() == 1
        && !text.starts_with(':')
        && !text.ends_with(':');
    is_login || has_plain_secret(&text)
}

/// Whether the text is a command with a secret as a positional argument, as in `add_user USER
/// PASSWORD`.
fn has_secret_argument(text: &str) -> bool {
    let words: Vec<&str> = text
        .split(|c: char| c.is_whitespace() || "\"',[]".contains(c))
        .filter(|word| !word.is_empty())
        .collect();
    let names_a_user = words.iter().any(|word| matches!(*word, "-u" | "--user" | "--username"));
    let is_mysql = words.iter().any(|word| word.starts_with("mysql"));

    (0..words.len()).any(|start| match &words[start..] {
        ["add_user" | "change_password" | "authenticate_user", _, password, ..] => {
            !is_harmless(password)
        }
        ["-p", password, ..] => {
            names_a_user && !password.starts_with('/') && !is_harmless(password)
        }
        ["-u" | "--user", login, ..] => has_password(login),
        [flag, ..] if flag.starts_with("--user=") || flag.starts_with("-u") => has_password(flag),
        [flag, ..] if is_mysql && flag.starts_with("-p") => !is_harmless(&flag[2..]),
        _ => false,
    })
}

/// Returns whether the login is `USER:PASSWORD`.
fn has_password(login: &str) -> bool {
    login.split_once(':').is_some_and(|(_, password)| !is_harmless(password))
}

/// Whether a secret key's value is harmless: empty, encrypted, a variable, a template or a file
/// path.
pub(crate) fn is_harmless(value: &str) -> bool {
    let value = value.trim_start();
    let bare = without_opening(value);
    let first_word = bare.split(ends_word).next().unwrap_or_default();

    is_empty_literal(value)
        || is_placeholder(bare)
        || is_path(first_word)
        || is_variable(bare)
        || is_protected(value)
}

/// RabbitMQ's value encryption, in advanced.config and in rabbitmq.conf, and the two ways to keep
/// its passphrase out of the file. Source: RabbitMQ documentation, Configuration Value Encryption.
fn is_protected(value: &str) -> bool {
    static FORMS: LazyLock<Regex> = LazyLock::new(|| {
        pattern(
            r#"^(\{\s*encrypted\s*,|\{\s*file\s*,\s*"|prompt\s*\}|'?encrypted:[A-Za-z0-9+/]{40})"#,
        )
    });
    value.starts_with(['{', 'p', 'e', '\'']) && FORMS.is_match(value)
}

/// Skips leading quotes, an HTTP authorization scheme, and the `<<` that opens a binary.
fn without_opening(value: &str) -> &str {
    let value = value.trim_start_matches(['"', '\'', '\\']);
    let value =
        ["Basic ", "Bearer "].iter().find_map(|scheme| value.strip_prefix(scheme)).unwrap_or(value);
    value.strip_prefix("<<").unwrap_or(value).trim_start_matches('"')
}

fn ends_value(character: char) -> bool {
    "\n\r\"'\\,;}]>#".contains(character)
}

fn ends_word(character: char) -> bool {
    character.is_whitespace() || ends_value(character)
}

fn is_empty_literal(value: &str) -> bool {
    const EMPTY: [&str; 8] = ["\"\"", "''", "\\\"\\\"", "<<>>", "<<\"\">>", "[]", "{}", "#{}"];

    let mut rests = EMPTY.iter().filter_map(|empty| value.strip_prefix(empty));
    value.is_empty() || rests.any(|rest| rest.is_empty() || rest.starts_with(ends_word))
}

/// Whether the whole value is a placeholder for an unset or masked value.
fn is_placeholder(value: &str) -> bool {
    const PLACEHOLDERS: [&str; 12] = [
        "(password)",
        "(Erlang cookie)",
        "(masked)",
        "null",
        "nil",
        "none",
        "undefined",
        "true",
        "false",
        "~",
        "%s",
        "CHANGEME",
    ];

    PLACEHOLDERS.iter().filter_map(|word| value.strip_prefix(word)).any(|rest| {
        // A password may continue after a semicolon.
        let rest = rest.trim_start_matches([' ', '\t']);
        rest.is_empty() || rest.starts_with(|c| c != ';' && ends_value(c))
    })
}

fn is_variable(value: &str) -> bool {
    let Some(rest) = placeholder::after_variable(value) else { return false };
    let has_next_parameter = rest.starts_with('&') && rest.contains('=');
    rest.is_empty()
        || has_next_parameter
        || rest.starts_with(ends_word)
        || rest.starts_with([')', '/'])
}

fn is_path(word: &str) -> bool {
    const TOP_LEVEL_DIRS: [&str; 11] =
        ["run", "etc", "var", "opt", "tmp", "home", "usr", "mnt", "secrets", "certs", "bitnami"];

    let first = word.strip_prefix('/').and_then(|path| path.split_once('/'));
    first.is_some_and(|(first, _)| TOP_LEVEL_DIRS.contains(&first))
        || (word.contains('/') && [".pem", ".crt"].iter().any(|end| word.ends_with(end)))
}
