//! Warns about variables in chart values that nothing will expand. They aren't errors, because a
//! program that mqctl doesn't know may read the value.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::shortcuts::path_in_profile;
use super::{Profile, Warning};
use crate::system::conf;
use crate::system::pattern::pattern;
use crate::system::secret::in_values::spots;
use crate::system::secret::placeholder::{Syntax, Variable, variables_in};
use crate::system::secret::references::SecretValues;
use crate::system::yaml::{sanitize, walk};

/// Source: RabbitMQ documentation, LDAP Support, "Queries and Their Types".
const LDAP_VARIABLES: [&str; 9] = [
    "${username}",
    "${user_dn}",
    "${ad_domain}",
    "${ad_user}",
    "${vhost}",
    "${resource}",
    "${name}",
    "${permission}",
    "${routing_key}",
];

/// Keys whose values go to a shell or another program with variables of its own.
static INTERPRETED_KEY: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?xi-u) ^(args|data|stringData|envConfig)$ | (scripts?|\.sh|-env\.conf)$
          | command | nginx | snippet | relabelings | dashboard | inject-template",
    )
});

/// A script, or YAML in a string that may contain one.
static INTERPRETED_TEXT: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?m)^#!|^[ -]*(command|args|kind):"));

/// Helm has neither bare variables, as in Jinja's `{{ stage }}`, nor Helmfile's environment.
static OTHER_TEMPLATE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?x-u) ^\{\{-?\s* (
            (?<word>[a-zA-Z_][\w.]*) \s* (\||-?\}\}) | (requiredEnv|env)\s | lookup\(' | \.Env
        )",
    )
});
/// The words that make up a whole action in a Helm template, as in `{{ end }}`.
const BARE_ACTIONS: [&str; 8] =
    ["end", "else", "break", "continue", "now", "uuidv4", "true", "false"];

/// Covers `values`, and the shortcuts such as `configuration`.
pub(super) fn warnings(profile: &Profile) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (path, value) in walk(&profile.values) {
        let keys: Vec<&str> = path.iter().map(String::as_str).collect();
        let variables = find(profile, &keys, value.as_str().unwrap_or_default());
        if variables.is_empty() || profile.chart.contents().has(&keys, value) {
            continue;
        }

        // A secret gets an error instead, which doesn't quote it.
        let secrets = spots(&Value::Object(profile.values.clone()));
        if secrets.iter().any(|spot| path.starts_with(&spot.path)) {
            continue;
        }

        let field = path_in_profile(&profile.shortcuts, &path).join(".");
        for variable in variables {
            let text = format!(
                "nothing expands `{}`, so it's used literally; replace it with its value",
                sanitize(variable.text)
            );
            warnings.push(Warning::new(&field, text));
        }
    }
    warnings.dedup();
    warnings
}

/// The warnings never quote a value. Its name stands in for the path that it came from.
pub(crate) fn in_secret_values(profile: &Profile, values: &SecretValues) -> Vec<String> {
    let mut warnings = Vec::new();
    for (name, text) in values.reveal_all() {
        let keys: Vec<&str> = name.split('.').collect();

        // A random password can contain `$AB`, but a file or a URL rarely does by chance.
        let may_be_random = !text.contains([' ', '\n', '"']) && !text.contains("://");
        let is_certain =
            |it: &Variable<'_>| it.syntax != Syntax::Dollar || it.text == text || !may_be_random;
        if find(profile, &keys, text).iter().any(is_certain) {
            warnings.push(format!(
                "the secret value `{name}` contains a variable that nothing expands; replace it \
                 in the secrets file"
            ));
        }
    }
    warnings
}

fn find<'a>(profile: &Profile, keys: &[&str], text: &'a str) -> Vec<Variable<'a>> {
    let mut unexpanded = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !is_comment(line)) {
        let setting = conf::setting(line);
        let place = Place { profile, keys, text, is_setting: setting.is_some() };

        // Some forms, such as `<name>`, only count as a whole value.
        let mut variables = variables_in(line);
        if let Some(setting) = setting
            && variables.is_empty()
        {
            variables = variables_in(setting.value);
        }
        unexpanded.extend(variables.into_iter().filter(|variable| !place.expands(*variable)));
    }
    unexpanded
}

fn is_comment(line: &str) -> bool {
    (line.starts_with('#') && !line.starts_with("#{")) || line.starts_with("%%")
}

/// Where a variable was found.
struct Place<'a> {
    profile: &'a Profile,
    keys: &'a [&'a str],
    /// The whole value.
    text: &'a str,
    /// The line has the form of a rabbitmq.conf setting.
    is_setting: bool,
}

impl Place<'_> {
    fn expands(&self, variable: Variable<'_>) -> bool {
        let is_interpreted = self.keys.iter().any(|key| INTERPRETED_KEY.is_match(key))
            || INTERPRETED_TEXT.is_match(self.text);

        match variable.syntax {
            // In another program's file, `<source>` is markup.
            Syntax::Foreign => is_interpreted && variable.text.starts_with('<'),
            _ if is_interpreted => true,
            Syntax::Dollar => false,
            Syntax::Braces => {
                LDAP_VARIABLES.contains(&variable.text)
                    && (self.is_under("ldap") || self.text.contains("ldap"))
            }
            Syntax::Parentheses => {
                self.is_setting
                    || ["env", "args", "arguments", "expr"].iter().any(|word| self.is_under(word))
            }
            Syntax::Template => self.is_under("rule") || self.may_be_for_chart(variable.text),
        }
    }

    /// Users choose the names of labels and annotations, so those don't count.
    fn is_under(&self, word: &str) -> bool {
        let keys = self.keys.iter().map(|key| key.to_lowercase());
        keys.take_while(|key| !key.ends_with("labels") && !key.ends_with("annotations"))
            .any(|key| key.contains(word))
    }

    /// Unlike most charts, the built-in one doesn't pass any values through `tpl`.
    fn may_be_for_chart(&self, action: &str) -> bool {
        let is_for_helm = OTHER_TEMPLATE.captures(action).is_none_or(|found| {
            found.name("word").is_some_and(|word| BARE_ACTIONS.contains(&word.as_str()))
        });
        is_for_helm && !self.profile.uses_embedded_chart()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::profile;

    fn is_reported(path: &str, text: &str) -> bool {
        let file = "format: 1\nnamespace: mq\nchart: {ref: bitnami/rabbitmq, version: 16.0.14}\n\
                    image: {repository: bitnamilegacy/rabbitmq, tag: 4.1.3}\n";
        let profile = profile::read(file, Path::new("q.yaml")).unwrap();
        !find(&profile, &path.split(' ').collect::<Vec<_>>(), text).is_empty()
    }

    #[test]
    fn reports_what_nothing_expands() {
        for (path, text) in [
            ("podAnnotations env", "${ENVIRONMENT}"),
            ("podLabels env", "$(STAGE)"),
            ("ingress hostname", "mq.$DOMAIN"),
            ("ingress hostname", "{{ mq_host }}"),
            ("extraEnvVars 0 value", "${POD_NAME}"),
            ("extraConfiguration", "default_vhost = <vhost>"),
            ("ldap userDnPattern", "cn=${username},${BASE_DN}"),
            ("args 0", "echo ${{ vars.STAGE }}"),
        ] {
            assert!(is_reported(path, text), "{path}: {text}");
        }
    }

    #[test]
    fn leaves_what_something_expands() {
        for (path, text) in [
            ("customLivenessProbe exec command 2", "ping -n $NODE ${FLAGS}"),
            ("initScripts setup", "echo $HOME"),
            ("extraEnvVars 0 value", "rabbit@$(MY_POD_NAME)"),
            ("extraConfiguration", "# ${OLD}\ncluster_name = $(NAME)"),
            ("extraConfiguration", "auth_ldap.user_dn_pattern = cn=${username}"),
            ("extraConfiguration", "{{- if .Values.a }}\nb = {{ .Values.b }}\n{{- end }}"),
            ("advancedConfiguration", "[{rabbit, [{default_vhost, <<\"shop\">>}]}]."),
            ("metrics prometheusRule rules 0 annotations summary", "{{ $labels.pod }} is down"),
            ("ingress annotations nginx.ingress.kubernetes.io/upstream-hash-by", "$request_uri"),
            ("podAnnotations hash", "$2a$10$N9QO8ULO"),
        ] {
            assert!(!is_reported(path, text), "{path}: {text}");
        }
    }
}
