//! Finds secrets in URLs and connection strings: in the login, the query and the path.

use super::keys::{KEY_PREFIXES, is_secret_name, words};
use super::{has_password, is_harmless};

/// Words in a URL's host or path that suggest a token follows.
const WEBHOOKS: [&str; 5] = ["hook", "hooks", "webhook", "webhooks", "telegram"];

/// Words that make a `key` secret in a query string, but not elsewhere.
const URL_KEY_PREFIXES: [&str; 7] =
    ["app", "application", "function", "functions", "integration", "subscription", "webhook"];

pub(super) fn have_secret(text: &str) -> bool {
    text.match_indices("://").any(|(at, _)| has_login(&text[..at], &text[at + 3..]))
        || has_login_before_network(text)
        || has_secret_parameter(text)
        || text.split(ends_url).any(has_token_in_path)
}

/// Returns whether a URL contains `USER:PASSWORD@HOST` or, for HTTP, a long `TOKEN@HOST`. `rest` is
/// the text after `://`. A password may contain a `/`, but a number before the first `/` is a port.
fn has_login(scheme: &str, rest: &str) -> bool {
    // A password may contain an apostrophe, but one followed by a comma closes a quoted URL.
    let address = rest.split(|c| c != '\'' && ends_url(c)).next().unwrap_or_default();
    let address = address.split("',").next().unwrap_or_default();

    let Some((login, _)) = address.rsplit_once('@') else {
        return has_space_in_password(scheme, address, rest);
    };
    let Some((_, password)) = login.split_once(':') else {
        let is_http = scheme.ends_with("http") || scheme.ends_with("https");
        return is_http && login.len() >= 16 && !login.contains('/');
    };

    let port = password.split('/').next().unwrap_or_default();
    let is_port = password.contains('/') && port.chars().all(|c| c.is_ascii_digit());
    !is_port && !is_harmless(password)
}

/// Returns whether an AMQP URI continues after a space in its password. `address` is the part
/// before that space.
fn has_space_in_password(scheme: &str, address: &str, rest: &str) -> bool {
    let is_amqp = scheme.ends_with("amqp") || scheme.ends_with("amqps");
    let is_ipv6 = address.starts_with('[');
    let Some((_, after_colon)) = address.split_once(':') else { return false };
    let port = after_colon.split(['/', '?', ',']).next().unwrap_or_default();

    is_amqp
        && !is_ipv6
        && port.parse::<u16>().is_err()
        && !is_harmless(after_colon)
        && rest.split(['"', '\n']).next().is_some_and(|uri| uri.contains('@'))
}

fn ends_url(c: char) -> bool {
    c.is_whitespace() || "\"'`<>".contains(c)
}

/// Returns whether a URL has a token in its path, as in `https://hooks.example/services/…` or
/// `https://host/token/…`. A random segment alone does not count: links to documents and commits
/// have one too, and a profile may contain them.
fn has_token_in_path(url: &str) -> bool {
    let Some((_, address)) = url.split_once("://") else { return false };
    let segments: Vec<&str> =
        address.split(['?', '#']).next().unwrap_or_default().split('/').collect();

    let mut is_webhook = false;
    for (previous, segment) in segments.iter().zip(&segments[1..]) {
        is_webhook |= previous.split('.').any(|word| WEBHOOKS.contains(&word));
        if (is_webhook || is_secret_name(previous))
            && looks_random(segment)
            && !is_harmless(segment)
        {
            return true;
        }
    }
    false
}

/// Whether a path segment looks generated, unlike `restart-after-upgrade-v2`.
fn looks_random(segment: &str) -> bool {
    segment.len() >= 16
        && segment.chars().filter(|c| c.is_ascii_digit() || c.is_ascii_uppercase()).count() >= 4
}

/// Whether a query string contains a secret, as in `https://host/hook?code=…` or
/// `…?sv=2024-11-04&sig=…`.
fn has_secret_parameter(text: &str) -> bool {
    let addresses = text.split(ends_url);
    let queries = addresses.filter_map(|address| Some(address.split_once(['?', '#'])?.1));
    let mut parameters = queries
        .flat_map(|query| query.split(['&', ';', '?', '#']))
        .filter_map(|parameter| parameter.split_once('='));
    parameters.any(|(name, value)| {
        (is_secret_name(name) || is_credential(name, value)) && !is_harmless(value)
    })
}

/// Whether a URL parameter is a secret even though its name is too generic to imply one elsewhere,
/// such as a webhook `code` or an API `key`.
fn is_credential(name: &str, value: &str) -> bool {
    // Harmless parameters such as page keys and error codes use the same names, so skip short
    // values and ticket IDs like `RUNBOOK-7`.
    let is_ticket = value.split_once('-').is_some_and(|(project, number)| {
        project.chars().all(|c| c.is_ascii_uppercase())
            && number.len() <= 5
            && number.parse::<u32>().is_ok()
    });

    match &words(name).iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["auth" | "key"] => value.len() >= 8 && !is_ticket,
        ["code"] => value.len() >= 6,
        ["hmac" | "sas"] | [.., "signature"] => true,
        [.., prefix, "code"] => KEY_PREFIXES.contains(prefix),
        [.., prefix, "key"] => URL_KEY_PREFIXES.contains(prefix),
        _ => false,
    }
}

/// Returns whether a connection string has a password, as in `user:password@tcp(host:3306)/db`.
fn has_login_before_network(text: &str) -> bool {
    let mut networks = text.match_indices("@tcp(").chain(text.match_indices("@unix("));
    networks.any(|(at, _)| {
        let mut words = text[..at].rsplit(|c: char| c.is_whitespace() || "\"'`=".contains(c));
        words.next().is_some_and(has_password)
    })
}
