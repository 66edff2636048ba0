//! Masks the secrets in text that mqctl quotes: logs, events, configuration lines and differences.
//!
//! A secret is recognized by its name, as in `password = …`, and by its origin. Whatever the pods get
//! from a Secret is masked wherever it turns up, because an error quotes exactly what was too
//! malformed to be recognized by name.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use regex::Regex;
use serde_json::Value;
use zeroize::Zeroizing;

use crate::kube::kubectl;
use crate::kube::objects::pod::PodSpec;
use crate::kube::objects::{self, Kind, SecretObject};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::failed_read::FailedRead;
use crate::profile::is_known_setting;
use crate::rabbitmq::log::mask::{MASK, has_secret, is_base64};
use crate::system::pattern::pattern;
use crate::system::secret::SecretStore;
use crate::system::secret::detector::{is_harmless, is_secret_name};
use crate::system::{character_codes, conf};
use known::{KnownSecrets, MIN_SEARCH_LENGTH};

pub(crate) mod known;

/// The last words of Secret keys whose values also appear as ordinary names.
const PUBLIC_KEYS: [&str; 8] =
    ["username", "user", "host", "port", "vhost", "type", "provider", "plugins"];
/// Words that the brokers log anyway, and that a configuration file in a Secret may contain.
const PUBLIC_WORDS: &str = "localhost 127.0.0.1 AMQPLAIN EXTERNAL ANONYMOUS";
const CAVEAT: &str = "a Secret couldn't be read, so quoted text may show its values";

/// The password in a URL, or a key-value pair.
static PART: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        "://[^:/\\s]*:(?<login>[^\\s\"]+)@\
         |(?<key>[\\w.-]+)[\"'>]*\\s*[=:,]\\s*(<<)?[\"']?(?<value>[^\\s\"',;&/][^\\s\"',;&]*)",
    )
});
/// A string in an Erlang term.
static STRING: LazyLock<Regex> = LazyLock::new(|| pattern(r#""(?<text>([^"\\\n]|\\.)+)""#));

/// The secrets that must not be quoted.
#[derive(Default)]
pub(crate) struct Redactor {
    /// These are replaced with their names, such as `(password)`.
    credentials: Vec<SecretStore>,
    pub(crate) known: KnownSecrets,
    /// The lines of every Secret, and its encoded values.
    secret_lines: Vec<Zeroizing<String>>,
    unread_secrets: Vec<FailedRead>,
}

impl Redactor {
    /// Anything in `public_names` stays readable, even if a Secret contains it too.
    pub(crate) fn new<'a>(
        public_names: String,
        credentials: impl IntoIterator<Item = &'a SecretStore>,
    ) -> Self {
        let credentials = credentials.into_iter().map(SecretStore::duplicate).collect();
        Self { credentials, known: KnownSecrets::new(public_names), ..Self::default() }
    }

    /// Also reads the Secrets that these pods use. If the user may not read one, its values can
    /// only be recognized by name. After any other failure, callers must show the [`Self::caveat`].
    pub(crate) fn fetch<'a>(
        tools: &Tools,
        target: &Target,
        pods: impl IntoIterator<Item = &'a PodSpec>,
        credentials: impl IntoIterator<Item = &'a SecretStore>,
    ) -> Self {
        let names = pods.into_iter().flat_map(PodSpec::secret_names);
        let mut secrets: Vec<String> =
            names.map(|name| Kind::Secret.named(name).to_string()).collect();
        secrets.sort();
        secrets.dedup();

        let Target { namespace, stateful_set, container, .. } = target;
        let public_names =
            format!("{PUBLIC_WORDS} {namespace} {stateful_set} {container} {}", secrets.join(" "));
        let mut redactor = Self::new(public_names, credentials);

        let found = tools.read_unrecorded(&kubectl::get(target, &secrets));
        redactor.unread_secrets = FailedRead::among_optional(&found);
        redactor.learn_secrets(&found.visible());
        redactor
    }

    /// What to say next to a quote if reading a Secret failed.
    pub(crate) fn caveat(&self) -> Option<&'static str> {
        (!self.unread_secrets.is_empty()).then_some(CAVEAT)
    }

    /// The caveat is part of each reason, because reads with the same reason share their hints.
    pub(crate) fn failed_reads(&self) -> Vec<FailedRead> {
        let mut reads = self.unread_secrets.clone();
        for read in &mut reads {
            read.reason += &format!(" ({CAVEAT})");
        }
        reads
    }

    pub(crate) fn add_credentials(&mut self, store: Option<&SecretStore>) {
        self.credentials.extend(store.map(SecretStore::duplicate));
    }

    /// Masks the known values, and leaves the rest of their lines for the rules to read. `readable`
    /// masks by name when a line is quoted.
    pub(crate) fn redact(&self, text: &str) -> String {
        let mut text = character_codes::long_log_as_text(text);
        for store in &self.credentials {
            text = store.redact(&text);
        }
        self.known.replace(&text, Some(MASK))
    }

    /// Whether this chart value or field contains a secret, or is part of one. Unlike a word in a
    /// log, it's compared as a whole, so this also works for short secrets.
    pub(crate) fn is_secret_value(&self, value: &str) -> bool {
        let bare = value.trim().trim_matches('"');
        let is_part =
            |line: &str| line == bare || (bare.len() > "false".len() && line.contains(bare));

        self.secret_lines.iter().any(|line| is_part(line))
            || self.redact(value) != character_codes::long_log_as_text(value)
    }

    /// Takes live objects or a manifest, and ignores everything but the Secrets.
    pub(crate) fn learn_secrets(&mut self, objects: &[Value]) {
        for object in objects.iter().filter(|object| objects::kind(object) == "Secret") {
            let Ok(secret) = objects::read::<SecretObject>(object) else { continue };
            for (key, value) in secret.all_texts().reveal_all() {
                self.learn_entry(key, value);
            }
        }
    }

    /// Takes one key of a Secret, and its decoded value.
    pub(crate) fn learn_entry(&mut self, key: &str, value: &str) {
        if is_public_key(key) {
            return;
        }

        let extension = key.rsplit('.').next();
        if extension != Some("conf") {
            // Some charts take a value that's already encoded.
            let lines = value.lines().map(|line| line.trim().to_owned());
            self.secret_lines.extend(lines.chain([STANDARD.encode(value)]).map(Zeroizing::new));
        }

        match extension {
            Some("conf") => self.learn_settings(value),
            Some("config") => {
                for string in STRING.captures_iter(value) {
                    self.learn_value(&string["text"]);
                }
            }
            _ => {
                self.learn_value(value);
                self.learn_private_key(value);
            }
        }
        self.learn_by_name(value);
    }

    /// Some charts keep all of rabbitmq.conf in a Secret. A value in it only stays readable if
    /// RabbitMQ knows its key, and that key doesn't name a secret.
    fn learn_settings(&mut self, configuration: &str) {
        for line in configuration.lines().map(str::trim).filter(|line| !line.starts_with('#')) {
            match conf::setting(line) {
                Some(setting) if is_public_setting(setting.key) => continue,
                Some(setting) => self.learn_value(setting.value.trim_matches(['"', '\''])),
                None => {
                    let words = line.split([' ', '\t', ':']).filter(|it| !is_known_setting(it));
                    words.for_each(|word| self.learn_value(word));
                }
            }
            self.secret_lines.extend((!line.is_empty()).then(|| Zeroizing::new(line.to_owned())));
        }
    }

    /// Finds the values of secret keys and the passwords in URLs, in text of any format.
    pub(crate) fn learn_by_name(&mut self, text: &str) {
        let lines = text.lines().filter(|line| has_secret(line));
        for part in lines.flat_map(|line| PART.captures_iter(line)) {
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

    /// An error may quote a single line of a key.
    pub(crate) fn learn_private_key(&mut self, text: &str) {
        if !text.contains("PRIVATE KEY") {
            return;
        }

        let is_key_material = |line: &&str| line.len() >= 2 * MIN_SEARCH_LENGTH && is_base64(line);
        for line in text.lines().filter(is_key_material) {
            self.known.add(line);
        }
    }

    /// Masking a short word or number everywhere would garble the log, and give the value away.
    fn learn_value(&mut self, value: &str) {
        let value = value.trim();
        let is_ordinary = value.chars().all(|c| c.is_ascii_lowercase())
            || value.chars().all(|c| c.is_ascii_digit());
        let is_distinctive = value.len() >= MIN_SEARCH_LENGTH || !is_ordinary;
        if is_distinctive && !is_harmless(value) {
            self.known.add(value);
        }
    }
}

/// Whether this key of a Secret holds a name, such as `RABBITMQ_DEFAULT_USER`.
pub(crate) fn is_public_key(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let last_word = key.rsplit(['_', '-', '.']).next().unwrap_or_default();
    (PUBLIC_KEYS.contains(&last_word) || key.ends_with("username")) && !key.contains("password")
}

/// Whether the value of this rabbitmq.conf key may be shown, even if it comes from a Secret.
pub(crate) fn is_public_setting(key: &str) -> bool {
    is_known_setting(key) && !is_secret_name(key)
}
