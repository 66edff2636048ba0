//! Decides whether a key names a secret and whether a text contains one. `plan`, `inspect`, `profile check` and
//! `init --from-release` all use these rules. In case of doubt, the text counts as secret. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use super::placeholder;
use crate::tools::erlang::without_comments;

/// Parts of a word that name a secret, as in `bindPassword`. The words in `ENDS` count only at the end of a word.
const PARTS: [&str; 13] = [
    "password",
    "passwd",
    "passwort",
    "passphrase",
    "passcode",
    "secret",
    "credential",
    "apikey",
    "accesskey",
    "privatekey",
    "dockerconfigjson",
    "authorization",
    "bearer",
];
const ENDS: [&str; 9] = ["pass", "pwd", "token", "tokens", "cookie", "cookies", "jwt", "bindpw", "netrc"];
const NO_ENDS: [&str; 3] = ["bypass", "compass", "encompass"];

/// Words that make a `key` secret if they precede it, as in `api_key`.
const KEYS: &str = "api access private secret signing encryption shared auth account master storage license client \
    session ssh";

/// Words that follow the name of a secret if the value is not the secret itself, as in `password_file`.
const ABOUT: &str = "algorithm algorithms audience backend claim claims class count dir directory enabled endpoint \
    expiration expires expiry file filename files folder format hashing id inject issuer job labels \
    length manager max mechanism method min mode module mount name names namespace path paths policy \
    prefix provider ref refs reload seconds store timeout ttl type validator version";

/// Values of the public charts that contain the name of a Secret.
const SECRET_NAMES: &str = "advancedConfigurationExistingSecret certificatesSecret configurationExistingSecret \
    extraConfigurationExistingSecret extraEnvSecrets extraEnvVarsSecret extraSecretAdvancedConfigs extraSecretConfigs \
    initScriptsSecret";

/// Returns whether the value of this key is a secret: `default_pass`, `bindPassword`, `LDAP_PASSWORD`, `--api-key`.
pub(crate) fn names_secret(key: &str) -> bool {
    let key = key.rsplit('/').next().unwrap_or(key);
    let words = words(key);
    // In camel case, `secretKey` is the name of a key in a Kubernetes Secret. `secret_key` is a secret.
    let is_about = |word: &String| is_listed(ABOUT, word) || (is_camel(key) && word.starts_with("key"));
    let is_secret = |at: usize| {
        let word = words[at].as_str();
        let before = at.checked_sub(1).map_or("", |before| words[before].as_str());
        let ends = ENDS.iter().any(|end| word.ends_with(end)) && !NO_ENDS.contains(&word);
        let is_key =
            matches!(word, "key" | "keys") && is_listed(KEYS, before) && !(before == "secret" && is_camel(key));
        ends || matches!(word, "pw" | "sig" | "psk" | "pin") || is_key || PARTS.iter().any(|part| word.contains(part))
    };
    !refers(key) && (0..words.len()).any(|at| is_secret(at) && !words[at + 1..].iter().any(is_about))
}

/// Returns whether the value of this key only says where a secret is. This also applies to keys inside a mapping of
/// secrets.
pub(crate) fn refers(key: &str) -> bool {
    const PLAIN: [&str; 9] =
        ["name", "key", "path", "namespace", "user", "username", "audience", "serviceaccounttoken", "optional"];
    let lower = key.to_lowercase();
    let words = words(key);
    lower.starts_with("existing")
        || key == "tlsSecret"
        || PLAIN.contains(&lower.as_str())
        || words.iter().any(|word| word == "pull" || word == "inject")
        || is_listed(SECRET_NAMES, key)
        || (is_camel(key) && words.last().is_some_and(|word| is_listed(ABOUT, word) || names_a_key(&words)))
}

/// Returns whether the key refers to a key in a Kubernetes Secret, as `passwordKey` does. An `apiKey` is a secret
/// itself.
fn names_a_key(words: &[String]) -> bool {
    let is_secret = |before: &str| before != "secret" && is_listed(KEYS, before);
    matches!(words, [.., before, last] if last == "key" && !is_secret(before))
}

fn is_listed(words: &str, word: &str) -> bool {
    words.split(' ').any(|listed| listed == word)
}

fn is_camel(key: &str) -> bool {
    !key.contains(['_', '-', '.']) && key.contains(|c: char| c.is_lowercase())
}

/// Splits a key into words in lower case. `bindPassword`, `bind_password` and `BIND-PASSWORD` have the same words.
fn words(key: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut letters = key.chars().peekable();
    let mut previous = ' ';
    while let Some(c) = letters.next() {
        // `apiKey` and `APIKey` have the same words.
        let is_hump = !previous.is_uppercase() || letters.peek().is_some_and(|next| next.is_lowercase());
        if !c.is_alphanumeric() || (c.is_uppercase() && is_hump) {
            words.push(String::new());
        }
        if c.is_alphanumeric() {
            words.last_mut().into_iter().for_each(|word| word.extend(c.to_lowercase()));
        }
        previous = c;
    }
    words.retain(|word| !word.is_empty());
    words
}

/// Returns whether the text contains a secret: a private key, a URL with a password, a token, or a setting such as
/// `default_pass = …`, `{default_pass, <<"…">>}`, `"password": "…"` or `--pass …`. Also searches inside base64.
pub(crate) fn contains_secret(text: &str) -> bool {
    // JSON may escape each slash, and the `&` of a URL.
    search(&placeholder::without_expressions(text).replace("\\/", "/").replace("\\u0026", "&"), true)
}

fn search(text: &str, encoded: bool) -> bool {
    let public = ["CERTIFICATE", "PUBLIC KEY", "X509 CRL", "DH PARAMETERS"];
    let pem = |block: &str| !public.iter().any(|kind| block.starts_with(kind));
    text.contains("PRIVATE KEY")
        || text.split("-----BEGIN ").skip(1).any(pem)
        || text.match_indices("://").any(|(at, _)| has_login(&text[..at], &text[at + 3..]))
        || ["@tcp(", "@unix("]
            .iter()
            .any(|network| text.match_indices(network).any(|(at, _)| ends_in_login(&text[..at])))
        || has_secret_parameter(text)
        || text.split(ends_url).any(has_token_in_path)
        || has_secret_assignment(text)
        || (text.contains('%') && has_secret_assignment(&without_comments(text)))
        || has_secret_argument(text)
        || text.split(|c: char| !is_base64(c)).any(|word| is_token(word) || (encoded && is_encoded(word)))
}

fn is_base64(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '+' | '/' | '_' | '-' | '.')
}

/// Returns whether the word begins like a token of a well-known service.
fn is_token(word: &str) -> bool {
    const BEGINS: [&str; 10] =
        ["ghp_", "github_pat_", "glpat-", "xoxb-", "xoxp-", "AKIA", "hvs.", "sk_live_", "AIza", "eyJhbGciOi"];
    word.len() >= 16 && BEGINS.iter().any(|begin| word.starts_with(begin))
}

/// Returns whether the word is the base64 form of `USER:PASSWORD` or of a text that contains a secret.
fn is_encoded(word: &str) -> bool {
    let decoded = (word.len() >= 12).then(|| STANDARD_NO_PAD.decode(word).ok()).flatten();
    let Some(text) = decoded.and_then(|bytes| String::from_utf8(bytes).ok()) else { return false };
    let is_login = text.chars().all(|c| c.is_ascii_graphic()) && text.matches(':').count() == 1;
    (is_login && !text.starts_with(':') && !text.ends_with(':')) || search(&text, false)
}

/// Returns whether a URL contains `USER:PASSWORD@HOST` or, for HTTP, a long `TOKEN@HOST`. `rest` is the text after
/// `://`. A password may contain a `/`, but a number before the first `/` is a port.
fn has_login(scheme: &str, rest: &str) -> bool {
    // A password may contain an apostrophe. Before a comma, it ends a quoted URL.
    let address = rest.split(|c| c != '\'' && ends_url(c)).next().unwrap_or_default();
    let address = address.split("',").next().unwrap_or_default();
    let Some((login, _)) = address.rsplit_once('@') else { return has_space_in_password(scheme, address, rest) };
    let Some((_, password)) = login.split_once(':') else {
        return scheme.ends_with("http") | scheme.ends_with("https") && login.len() >= 16 && !login.contains('/');
    };
    let port = password.split('/').next().unwrap_or_default();
    let is_port = password.contains('/') && port.chars().all(|c| c.is_ascii_digit());
    !is_port && !is_harmless(password)
}

/// Returns whether an AMQP URI continues after a space in its password. `address` is the part before that space.
fn has_space_in_password(scheme: &str, address: &str, rest: &str) -> bool {
    let is_port = |text: &str| text.split(['/', '?', ',']).next().is_some_and(|port| port.parse::<u16>().is_ok());
    let is_password = |text: &str| !is_port(text) && !is_harmless(text);
    (scheme.ends_with("amqp") || scheme.ends_with("amqps"))
        && !address.starts_with('[')
        && address.split_once(':').is_some_and(|(_, text)| is_password(text))
        && rest.split(['"', '\n']).next().is_some_and(|uri| uri.contains('@'))
}

fn ends_url(c: char) -> bool {
    c.is_whitespace() || "\"'`<>".contains(c)
}

/// Returns whether a URL has a token in its path, as in `https://hooks.example/services/…` or `https://host/token/…`.
/// A random segment alone does not count: links to documents and commits have one too, and a profile may contain them.
fn has_token_in_path(url: &str) -> bool {
    let Some((_, address)) = url.split_once("://") else { return false };
    let segments: Vec<&str> = address.split(['?', '#']).next().unwrap_or_default().split('/').collect();
    let mut is_webhook = false;
    for (previous, segment) in segments.iter().zip(&segments[1..]) {
        is_webhook |= previous.split('.').any(|word| is_listed("hook hooks webhook webhooks telegram", word));
        if (is_webhook || names_secret(previous)) && looks_random(segment) && !is_harmless(segment) {
            return true;
        }
    }
    false
}

/// Returns whether a segment of a path looks generated, unlike `restart-after-upgrade-v2`.
fn looks_random(segment: &str) -> bool {
    segment.len() >= 16 && segment.chars().filter(|c| c.is_ascii_digit() || c.is_ascii_uppercase()).count() >= 4
}

/// Returns whether the query of a URL contains a secret, as in `https://host/hook?code=…` or `…?sv=2024-11-04&sig=…`.
fn has_secret_parameter(text: &str) -> bool {
    let addresses = text.split(ends_url);
    let queries = addresses.filter_map(|address| Some(address.split_once(['?', '#'])?.1));
    let mut parameters =
        queries.flat_map(|query| query.split(['&', ';', '?', '#'])).filter_map(|one| one.split_once('='));
    parameters.any(|(name, value)| (names_secret(name) || is_credential(name, value)) && !is_harmless(value))
}

/// Returns whether a URL parameter is a secret although its name is too general to mean one elsewhere, such as the
/// `code` of a webhook or the `key` of an API.
fn is_credential(name: &str, value: &str) -> bool {
    // Harmless parameters have the same names, such as the key of a page or the code of an error, so short values and
    // tickets such as `RUNBOOK-7` do not count.
    let is_ticket = value.split_once('-').is_some_and(|(project, number)| {
        project.chars().all(|c| c.is_ascii_uppercase()) && number.len() <= 5 && number.parse::<u32>().is_ok()
    });
    match &words(name).iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["auth" | "key"] => value.len() >= 8 && !is_ticket,
        ["code"] => value.len() >= 6,
        ["hmac" | "sas"] | [.., "signature"] => true,
        [.., prefix, "code"] => is_listed(KEYS, prefix),
        [.., prefix, "key"] => is_listed("app application function functions integration subscription webhook", prefix),
        _ => false,
    }
}

/// Returns whether the text ends with `USER:PASSWORD`. It precedes the address in connection strings such as
/// `user:password@tcp(host:3306)/db`.
fn ends_in_login(before: &str) -> bool {
    let login = before.rsplit(|c: char| c.is_whitespace() || "\"'`=".contains(c)).next().unwrap_or_default();
    login.split_once(':').is_some_and(|(_, password)| !is_harmless(password))
}

/// Returns whether a key that names a secret has a value, in settings, Erlang terms, JSON, YAML, XML or a shell
/// command.
fn has_secret_assignment(text: &str) -> bool {
    let is_word = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '.');
    let mut from = 0;
    while let Some(start) = text[from..].find(is_word).map(|at| from + at) {
        let end = text[start..].find(|c| !is_word(c)).map_or(text.len(), |length| start + length);
        let word = &text[start..end];
        let bind = word.ends_with("other_bind") || word.ends_with("dn_lookup_bind");
        if (bind || names_secret(word))
            && let Some(value) = value_of(&text[..start], word, &text[end..])
            && (!bind || value.starts_with('{'))
            && !is_harmless(value)
        {
            return true;
        }
        from = end;
    }
    false
}

/// Returns the text from the first character of a key's value, or `None` if the key has no value.
fn value_of<'t>(before: &str, word: &str, after: &'t str) -> Option<&'t str> {
    if let (Some(value), true) = (after.strip_prefix('>'), before.ends_with('<')) {
        return Some(value).filter(|value| !value.starts_with(|c: char| c == '<' || c.is_whitespace()));
    }
    let closed = after.trim_start_matches(['"', '\'', '\\', '`', ']', '>']);
    let rest = closed.trim_start();
    if let Some(value) = value_beside(rest) {
        return Some(value);
    }
    let is_flag = word.starts_with('-');
    let opened = before.trim_end_matches(['"', '\'', '\\', '<', ' ', '\n', '\r', '\t']).ends_with(['{', '(']);
    let value = match rest.chars().next()? {
        // The value of a setting is on the same line. The next line must not count as the value.
        '=' if !rest.starts_with("=>") => rest.trim_start_matches('=').lines().next()?,
        '=' | ':' => rest.trim_start_matches(['=', ':', '>']),
        ',' if opened || is_flag => &rest[1..],
        _ if is_flag && closed.len() > rest.len() => rest,
        _ if word == "password" && before.contains("login ") => rest,
        _ => return None,
    };
    let trimmed = value.trim_start();
    let is_next_flag = is_flag && trimmed.starts_with('-');
    (!trimmed.is_empty() && !is_mapping(value) && !is_next_flag).then_some(trimmed)
}

/// Returns the value of a variable whose name and value have separate keys: `{"name": "PASSWORD", "value": "…"}`.
fn value_beside(rest: &str) -> Option<&str> {
    let blank = |c: char| c.is_whitespace() || ",\"'\\".contains(c);
    let value = rest.trim_start_matches(blank).strip_prefix("value")?.trim_start_matches(['"', '\'', '\\']);
    Some(value.trim_start().strip_prefix([':', '='])?.trim_start())
}

/// Returns whether the value is a mapping. The keys inside it are checked separately. In YAML, a mapping begins on its
/// own line.
fn is_mapping(value: &str) -> bool {
    let inside = value.trim_start();
    let in_braces = inside.starts_with(['{', '[']);
    let key = inside.trim_start_matches(|c: char| c.is_whitespace() || "{[-\"'\\".contains(c));
    let end = key.find(|c: char| !(c.is_alphanumeric() || matches!(c, '_' | '-' | '.'))).unwrap_or(key.len());
    let rest = key[end..].trim_start_matches(['"', '\'', '\\']);
    let is_line = value.split_once(inside).is_some_and(|(blank, _)| blank.contains('\n'));
    end > 0 && (in_braces || is_line) && rest.starts_with(':')
}

/// Returns whether the text is a command in which the position of an argument makes it a secret, as in
/// `add_user USER PASSWORD`.
fn has_secret_argument(text: &str) -> bool {
    let ends = |c: char| c.is_whitespace() || "\"',[]".contains(c);
    let words: Vec<&str> = text.split(ends).filter(|word| !word.is_empty()).collect();
    let names_a_user = words.iter().any(|word| matches!(*word, "-u" | "--user" | "--username"));
    let is_mysql = words.iter().any(|word| word.starts_with("mysql"));
    let has_password =
        |login: &str| login.split_once(':').is_some_and(|(_, password)| !password.is_empty() && !is_harmless(password));
    let passes_password = |three: &[&str]| match three {
        ["add_user" | "change_password" | "authenticate_user", _, password] => !is_harmless(password),
        ["-p", password, ..] => names_a_user && !password.starts_with('/') && !is_harmless(password),
        ["-u" | "--user", login, ..] => has_password(login),
        [flag, ..] if flag.starts_with("--user=") || flag.starts_with("-u") => has_password(flag),
        [flag, ..] if is_mysql && flag.starts_with("-p") => !is_harmless(&flag[2..]),
        _ => false,
    };
    (0..words.len()).any(|at| passes_password(&words[at..words.len().min(at + 3)]))
}

/// Returns whether the value of a secret key is not secret: it is empty, a variable, a template or the path of a file.
pub(crate) fn is_harmless(value: &str) -> bool {
    const EMPTY: [&str; 8] = ["\"\"", "''", "\\\"\\\"", "<<>>", "<<\"\">>", "[]", "{}", "#{}"];
    const NOTHING: [&str; 12] = [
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
    let value = value.trim_start();
    let bare = value.trim_start_matches(['"', '\'', '\\']);
    let bare = ["Basic ", "Bearer "].iter().find_map(|scheme| bare.strip_prefix(scheme)).unwrap_or(bare);
    let bare = bare.strip_prefix("<<").unwrap_or(bare).trim_start_matches('"');
    let ends = |c: char| "\n\r\"'\\,;}]>#".contains(c);
    let is_all = |word: &str| {
        let rest = bare.strip_prefix(word).map(|rest| rest.trim_start_matches([' ', '\t']));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(|c| c != ';' && ends(c)))
    };
    let is_empty = |empty: &&str| {
        let rest = value.strip_prefix(*empty);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(|c: char| c.is_whitespace() || ends(c)))
    };
    let word = bare.split(|c: char| c.is_whitespace() || ends(c)).next().unwrap_or_default();
    value.is_empty()
        || EMPTY.iter().any(is_empty)
        || NOTHING.into_iter().any(is_all)
        || is_path(word)
        || placeholder::after_variable(bare).is_some_and(|rest| {
            let is_parameter = rest.starts_with('&') && rest.contains('=');
            rest.is_empty()
                || is_parameter
                || rest.starts_with(|c: char| c.is_whitespace() || ")/".contains(c) || ends(c))
        })
}

fn is_path(word: &str) -> bool {
    const TOP: [&str; 11] = ["run", "etc", "var", "opt", "tmp", "home", "usr", "mnt", "secrets", "certs", "bitnami"];
    let first = word.strip_prefix('/').and_then(|path| path.split_once('/'));
    first.is_some_and(|(first, _)| TOP.contains(&first))
        || (word.contains('/') && [".pem", ".crt"].iter().any(|end| word.ends_with(end)))
}

#[cfg(test)]
mod tests;
