//! Decides whether a key holds a secret, based on its name.

/// These indicate a secret anywhere in a word, as in `bindPassword`.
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

/// These count only at the end of a word, except in `SUFFIX_EXCEPTIONS`.
const SUFFIXES: [&str; 9] =
    ["pass", "pwd", "token", "tokens", "cookie", "cookies", "jwt", "bindpw", "netrc"];
const SUFFIX_EXCEPTIONS: [&str; 3] = ["bypass", "compass", "encompass"];

/// These count only as a whole word.
const WHOLE_WORDS: [&str; 4] = ["pw", "sig", "psk", "pin"];

/// Words that make a `key` secret if they precede it, as in `api_key`.
#[rustfmt::skip]
pub(super) const KEY_PREFIXES: &[&str] = &[
    "api", "access", "private", "secret", "signing", "encryption", "shared", "auth", "account",
    "master", "storage", "license", "client", "session", "ssh",
];

/// Trailing words that mean the value isn't the secret itself, as in `password_file`.
#[rustfmt::skip]
const ABOUT_A_SECRET: &[&str] = &[
    "algorithm", "algorithms", "audience", "backend", "claim", "claims", "class", "count", "dir",
    "directory", "enabled", "endpoint", "expiration", "expires", "expiry", "file", "filename",
    "files", "folder", "format", "hashing", "id", "inject", "issuer", "job", "labels", "length",
    "manager", "max", "mechanism", "method", "min", "mode", "module", "mount", "name", "names",
    "namespace", "path", "paths", "policy", "prefix", "provider", "ref", "refs", "reload",
    "seconds", "store", "timeout", "ttl", "type", "validator", "version",
];

/// Values in public charts that hold the name of a Secret.
const SECRET_NAMES: &[&str] = &[
    "advancedConfigurationExistingSecret",
    "certificatesSecret",
    "configurationExistingSecret",
    "extraConfigurationExistingSecret",
    "extraEnvSecrets",
    "extraEnvVarsSecret",
    "extraSecretAdvancedConfigs",
    "extraSecretConfigs",
    "initScriptsSecret",
];

/// Returns whether the value of this key is a secret: `default_pass`, `bindPassword`,
/// `LDAP_PASSWORD`, `--api-key`.
pub(crate) fn is_secret_name(key: &str) -> bool {
    let key = key.rsplit('/').next().unwrap_or(key);
    if refers(key) {
        return false;
    }

    // In camel case, `secretKey` is the name of a key in a Kubernetes Secret. `secret_key` is a
    // secret.
    let is_camel = is_camel(key);
    let mut is_secret = false;
    let mut previous = "";
    for word in &words(key) {
        let word = word.as_str();
        let is_secret_key = matches!(word, "key" | "keys")
            && KEY_PREFIXES.contains(&previous)
            && !(is_camel && previous == "secret");

        // The last meaningful word wins.
        if is_secret_key || is_secret_word(word) {
            is_secret = true;
        } else if ABOUT_A_SECRET.contains(&word) || (is_camel && word.starts_with("key")) {
            is_secret = false;
        }
        previous = word;
    }
    is_secret
}

fn is_secret_word(word: &str) -> bool {
    PARTS.iter().any(|part| word.contains(part))
        || (SUFFIXES.iter().any(|end| word.ends_with(end)) && !SUFFIX_EXCEPTIONS.contains(&word))
        || WHOLE_WORDS.contains(&word)
}

/// Whether this key's value merely points to a secret. Also applies to keys nested under a secret
/// key.
pub(crate) fn refers(key: &str) -> bool {
    const PLAIN: [&str; 9] = [
        "name",
        "key",
        "path",
        "namespace",
        "user",
        "username",
        "audience",
        "serviceaccounttoken",
        "optional",
    ];

    let lower = key.to_lowercase();
    let words = words(key);
    let is_about_a_secret =
        words.last().is_some_and(|word| ABOUT_A_SECRET.contains(&word.as_str()));

    lower.starts_with("existing")
        || key == "tlsSecret"
        || PLAIN.contains(&lower.as_str())
        || words.iter().any(|word| word == "pull" || word == "inject")
        || SECRET_NAMES.contains(&key)
        || (is_camel(key) && (is_about_a_secret || names_a_key(&words)))
}

/// Returns whether the key refers to a key in a Kubernetes Secret, as `passwordKey` does. An
/// `apiKey` is a secret itself.
fn names_a_key(words: &[String]) -> bool {
    let [.., prefix, last] = words else { return false };
    let is_secret_itself = prefix != "secret" && KEY_PREFIXES.contains(&prefix.as_str());
    last == "key" && !is_secret_itself
}

fn is_camel(key: &str) -> bool {
    !key.contains(['_', '-', '.']) && key.contains(|c: char| c.is_lowercase())
}

/// Splits a key into lowercase words, so that `bindPassword`, `bind_password` and `BIND-PASSWORD`
/// are equivalent.
pub(super) fn words(key: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut letters = key.chars().peekable();
    let mut previous = ' ';
    while let Some(c) = letters.next() {
        // `apiKey` and `APIKey` split the same way.
        let is_hump =
            !previous.is_uppercase() || letters.peek().is_some_and(|next| next.is_lowercase());
        if !c.is_alphanumeric() || (c.is_uppercase() && is_hump) {
            words.push(String::new());
        }
        if c.is_alphanumeric()
            && let Some(word) = words.last_mut()
        {
            word.extend(c.to_lowercase());
        }
        previous = c;
    }

    words.retain(|word| !word.is_empty());
    words
}
