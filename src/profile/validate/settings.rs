//! Rejects settings under `values:` that mqctl sets itself or that conflict with the rest of the
//! profile. Looks in rabbitmq.conf, Erlang terms, VM arguments and environment variables.

use serde_json::{Map, Value};

use crate::chart::{ChartRef, builtin_variables};
use crate::profile::ports;
use crate::profile::shortcuts::Shortcut;
use crate::rabbitmq::well_known_passwords::DEFAULTS as WELL_KNOWN_PASSWORDS;
use crate::system::conf::{self, ConfSetting};
use crate::system::erlang::{terms, without_comments};
use crate::system::secret::references::is_reference;

const PASSWORD: &str = "the password comes from the profile's `credentials`; remove this setting";
const COOKIE: &str =
    "the Erlang cookie comes from the profile's `credentials`; remove this setting";
const NODE_NAME: &str = "the chart names the brokers after their pods; remove this setting";
const DATA: &str = "the chart keeps the broker's data on its volume; remove this setting";
const LOOPBACK: &str =
    "the administrator could only log in from the broker's own pod; remove this setting";
const WELL_KNOWN: &str =
    "this is a well-known password; use `$(NAME)` and set that variable from a Secret";
const DISCOVERY: &str = "the chart configures peer discovery; remove this setting";
const REPEATED: &str = "this variable is listed twice; remove one of them";
const OWN_VARIABLE: &str = "the chart sets this variable itself; remove it";
const ERLANG_ARGUMENTS: &str =
    "the chart sets this variable itself; put Erlang arguments in `values.erlangArguments`";

/// The problems that a working release can have without losing its data or credentials.
const SURVIVABLE: [&str; 4] = [DISCOVERY, LOOPBACK, REPEATED, WELL_KNOWN];

/// The keys under which external charts configure containers other than the broker's.
const OTHER_CONTAINERS: [&str; 5] =
    ["containers", "extraContainers", "extraInitContainers", "initContainers", "sidecars"];

/// The top-level keys for objects that may be meant for an application instead of the broker.
const OTHER_OBJECTS: [&str; 4] = ["extraDeploy", "extraObjects", "extraSecrets", "metrics"];

/// Prefixes of the `cluster_formation` settings that merely tune peer discovery.
const DISCOVERY_TUNING: [&str; 7] = [
    "discovery_retry",
    "randomized_startup_delay",
    "node_cleanup",
    "node_type",
    "internal_lock",
    "registration",
    "lock",
];

/// The profile settings that the values must not contradict.
pub(super) struct ProfileSettings<'a> {
    pub(super) username: &'a str,
    pub(super) release: &'a str,
    pub(super) replicas: u32,
    pub(super) chart: &'a ChartRef,
    pub(super) shortcuts: &'a [Shortcut],
}

/// A rejected setting and the reason.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Refused {
    /// The path under `values`.
    pub(super) path: Vec<String>,
    /// The 0-based line index within a multiline string.
    pub(super) line: Option<usize>,
    pub(super) text: String,
    pub(super) severity: Severity,
}

impl Refused {
    pub(super) fn fatal(path: Vec<String>, line: Option<usize>, text: String) -> Self {
        Self { path, line, text, severity: Severity::Fatal }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Severity {
    /// The release couldn't work, or its data or credentials would be at risk.
    Fatal,
    /// An error with the built-in chart, whose behavior mqctl knows. With any other chart it's a
    /// warning, because a release may already be running this way.
    Doubtful,
}

/// Returns all settings that contradict the profile, in traversal order.
pub(super) fn contradictions(
    values: &Map<String, Value>,
    profile: &ProfileSettings<'_>,
) -> Vec<Refused> {
    let mut search = Search { profile, values, path: Vec::new(), refused: Vec::new() };
    for (key, value) in values {
        search.check_child(key, value, key);
    }
    search.refused
}

/// Whether this configuration enables the PROXY protocol on a listener.
pub(super) fn wants_proxy_protocol(text: &str) -> bool {
    let in_configuration =
        conf::settings(text).any(|it| it.key.ends_with("proxy_protocol") && it.value == "true");
    in_configuration
        || terms(&without_comments(text))
            .any(|(key, value, _)| key == "proxy_protocol" && value == "true")
}

/// A setting's value in Erlang VM arguments, such as `name` in `-rabbit default_user <<"name">>`.
fn argument_value<'a>(words: &[&'a str], setting: &str) -> Option<&'a str> {
    let position = words.iter().position(|word| *word == setting)?;
    words[position + 1..]
        .iter()
        .map(|word| word.trim_matches(['<', '>', '\\']))
        .find(|word| !word.is_empty())
}

/// Walks the values. Each `…_problem` method returns why a setting is rejected, or `None` if it's
/// allowed.
struct Search<'a> {
    profile: &'a ProfileSettings<'a>,
    values: &'a Map<String, Value>,
    /// The path of the current value.
    path: Vec<String>,
    refused: Vec<Refused>,
}

impl Search<'_> {
    /// Checks a value recursively. `name` is its key or its environment variable name.
    fn check(&mut self, value: &Value, name: &str) {
        match value {
            Value::Object(map) => self.check_mapping(map),
            Value::Array(list) => self.check_list(list, name),
            Value::String(text) => self.check_text(text, name),
            Value::Bool(_) | Value::Number(_) => {
                self.refuse(None, name, self.variable_problem(name, &value.to_string()));
            }
            Value::Null => {}
        }
    }

    fn check_child(&mut self, key: &str, value: &Value, name: &str) {
        if self.is_external() && OTHER_CONTAINERS.contains(&key) {
            return;
        }

        self.path.push(key.to_owned());
        self.check(value, name);
        self.path.pop();
    }

    fn is_external(&self) -> bool {
        self.profile.chart.external().is_some()
    }

    /// A mapping with a `name` may be an environment variable.
    fn check_mapping(&mut self, map: &Map<String, Value>) {
        let variable = map.get("name").and_then(Value::as_str);
        if let Some(name) = variable {
            let own_problem = self.own_variable_problem(name);
            if self.variable_problem(name, "").is_some() || own_problem.is_some() {
                let value = map.get("value").and_then(Value::as_str).unwrap_or("another source");
                self.refuse(None, name, self.variable_problem(name, value).or(own_problem));
                return;
            }
        }

        for (key, value) in map {
            let name = match variable {
                Some(variable) if key == "value" => variable,
                _ => key,
            };
            self.check_child(key, value, name);
        }
    }

    fn check_list(&mut self, list: &[Value], name: &str) {
        for (index, value) in list.iter().enumerate() {
            self.check_child(&index.to_string(), value, name);
        }
        if name.to_lowercase().contains("env") {
            self.check_repeated_variables(list);
        }

        let words: Vec<&str> = list.iter().filter_map(Value::as_str).collect();
        self.check_arguments(&words.join(" "), name);
    }

    /// Server-side apply rejects duplicate environment variables.
    fn check_repeated_variables(&mut self, list: &[Value]) {
        for (index, variable) in list.iter().enumerate() {
            let name = variable["name"].as_str().unwrap_or_default();
            if !name.is_empty() && list[..index].iter().any(|other| other["name"] == name) {
                self.path.push(index.to_string());
                self.refuse(None, name, Some(REPEATED));
                self.path.pop();
            }
        }
    }

    /// The string could be a variable's value, rabbitmq.conf, rabbitmq-env.conf, advanced.config,
    /// or Erlang VM arguments.
    fn check_text(&mut self, text: &str, name: &str) {
        let has_lines = text.trim().contains('\n');
        self.refuse(None, name, self.variable_problem(name, text));

        for ConfSetting { line, key, value } in conf::settings(text) {
            let key = key.trim_start_matches("export ");
            let problem = self
                .setting_problem(key, value)
                .or_else(|| self.variable_problem(key, value.trim_matches(['"', '\''])));
            self.refuse(has_lines.then_some(line), key, problem);
        }

        let code = without_comments(text);
        for (key, value, offset) in terms(&code) {
            let line = has_lines.then(|| code[..offset].matches('\n').count());
            self.refuse(line, key, self.term_problem(key, value));
        }

        for closed in ports::closed(text) {
            let problem = closed.refusal(self.profile.chart, self.values);
            self.refuse(has_lines.then_some(closed.line), &closed.setting, problem);
        }

        self.check_arguments(text, name);
    }

    /// Checks Erlang VM arguments.
    fn check_arguments(&mut self, text: &str, name: &str) {
        let words: Vec<&str> =
            text.split(|c: char| c.is_whitespace() || "\"'".contains(c)).collect();

        let sets_cookie = words.contains(&"-setcookie");
        if sets_cookie {
            self.refuse(None, "-setcookie", Some(COOKIE));
        }
        if words.contains(&"-mnesia") && words.contains(&"dir") {
            self.refuse(None, "-mnesia", Some(DATA));
        }
        if words.contains(&"-rabbit") {
            if let Some(user) = argument_value(&words, "default_user") {
                self.refuse(None, "default_user", self.user_problem(user));
            }
            if argument_value(&words, "default_pass").is_some() {
                self.refuse(None, "default_pass", Some(PASSWORD));
            }
        }

        // Many programs take `-name`, so only flag it if the key or the text looks Erlang-related.
        let is_for_erlang = sets_cookie || name.to_lowercase().contains("erl");
        for flag in ["-sname", "-name"] {
            if is_for_erlang && words.contains(&flag) {
                self.refuse(None, flag, Some(NODE_NAME));
            }
        }
    }

    /// Does nothing if there is no problem.
    fn refuse(&mut self, line: Option<usize>, setting: &str, problem: Option<&str>) {
        let Some(problem) = problem else { return };

        // The broker may get these objects' variables through `envFrom`, which no later check reads.
        let moves_data = [DATA, NODE_NAME].contains(&problem);
        let is_elsewhere =
            self.path.first().is_some_and(|key| OTHER_OBJECTS.contains(&key.as_str()));
        let is_doubtful = SURVIVABLE.contains(&problem) || (is_elsewhere && !moves_data);
        let severity = if is_doubtful { Severity::Doubtful } else { Severity::Fatal };

        let text = format!("`{setting}`: {problem}");
        let refused = Refused { path: self.path.clone(), line, text, severity };
        if !self.refused.contains(&refused) {
            self.refused.push(refused);
        }
    }

    /// Checks a rabbitmq.conf line. Templates from the chart's own defaults are allowed, because
    /// they expand to the profile's setting.
    fn setting_problem(&self, key: &str, value: &str) -> Option<&'static str> {
        if let Some(user) =
            key.strip_prefix("default_users.").and_then(|rest| rest.strip_suffix(".password"))
        {
            let is_known =
                WELL_KNOWN_PASSWORDS.iter().any(|known| known.eq_ignore_ascii_case(value));
            return (user == value || is_known).then_some(WELL_KNOWN);
        }
        if let Some(user) = key.strip_prefix("loopback_users.") {
            return (user == self.profile.username && value == "true").then_some(LOOPBACK);
        }
        if key.ends_with(".data_dir") {
            return Some(DATA);
        }

        let is_template = value.starts_with("{{") || value == "CHANGEME" || is_reference(value);
        match key {
            "default_user_tags.administrator" if value == "false" => {
                Some("mqctl's user must be an administrator; remove this setting")
            }
            _ if is_template => None,
            "default_user" => self.user_problem(value),
            "default_pass" => Some(PASSWORD),
            _ => {
                let discovery = key.strip_prefix("cluster_formation.")?;
                self.contradicts_discovery(discovery, value).then_some(DISCOVERY)
            }
        }
    }

    fn user_problem(&self, name: &str) -> Option<&'static str> {
        (name != self.profile.username && !self.is_filled_in(name))
            .then_some("this differs from the profile's user; set `credentials.username` instead")
    }

    /// Whether mqctl or the chart replaces this text before the broker sees it.
    fn is_filled_in(&self, text: &str) -> bool {
        is_reference(text) || (self.is_external() && text.starts_with("{{"))
    }

    /// Whether a `cluster_formation` setting conflicts with the chart's peer discovery.
    fn contradicts_discovery(&self, key: &str, value: &str) -> bool {
        let (backend, prefix) = match self.profile.chart {
            ChartRef::Builtin => ("classic", "classic_config"),
            ChartRef::External(_) | ChartRef::Unknown => ("k8s", "k8s"),
        };

        match key {
            "peer_discovery_backend" => !value.contains(backend),
            "target_cluster_size_hint" => value != self.profile.replicas.to_string(),
            _ if key.starts_with("classic_config.nodes") => {
                prefix != "classic_config"
                    || !value.starts_with(&format!("rabbit@{}-", self.profile.release))
            }
            _ if DISCOVERY_TUNING.iter().any(|tuning| key.starts_with(tuning)) => false,
            _ => !key.starts_with(prefix),
        }
    }

    /// Checks an Erlang term in advanced.config.
    fn term_problem(&self, key: &str, value: &str) -> Option<&'static str> {
        match key {
            "default_user" => self.user_problem(value),
            "default_pass" => Some(PASSWORD),
            "data_dir" => Some(DATA),
            "cluster_nodes" | "cluster_formation" => Some(DISCOVERY),
            _ => None,
        }
    }

    /// Checks a variable in the broker's environment or in rabbitmq-env.conf.
    fn variable_problem(&self, name: &str, value: &str) -> Option<&'static str> {
        match name {
            "RABBITMQ_DEFAULT_PASS"
            | "RABBITMQ_PASSWORD"
            | "RABBITMQ_ERLANG_COOKIE"
            | "RABBITMQ_ERL_COOKIE"
                if self.is_filled_in(value) =>
            {
                None
            }
            "RABBITMQ_DEFAULT_USER" | "RABBITMQ_USERNAME" => self.user_problem(value),
            "RABBITMQ_DEFAULT_PASS"
            | "RABBITMQ_DEFAULT_PASS_FILE"
            | "RABBITMQ_PASSWORD"
            | "RABBITMQ_PASSWORD_FILE" => Some(PASSWORD),
            "RABBITMQ_ERLANG_COOKIE" | "RABBITMQ_ERL_COOKIE" => Some(COOKIE),
            "RABBITMQ_NODENAME" | "RABBITMQ_NODE_NAME" | "NODENAME" => Some(NODE_NAME),
            "RABBITMQ_USE_LONGNAME" | "USE_LONGNAME" if !matches!(value, "true" | "yes") => {
                Some(NODE_NAME)
            }
            "RABBITMQ_CLUSTER_NODE_NAME" => Some(DISCOVERY),
            "RABBITMQ_MNESIA_BASE"
            | "RABBITMQ_MNESIA_DIR"
            | "RABBITMQ_QUORUM_DIR"
            | "RABBITMQ_STREAM_DIR"
            | "MNESIA_BASE"
            | "MNESIA_DIR"
            | "QUORUM_DIR"
            | "STREAM_DIR" => Some(DATA),
            _ => ports::closed_by_variable(name, value, self.profile.chart),
        }
    }

    /// Rejects environment variables that the built-in chart sets itself, which would make it fail
    /// to render.
    fn own_variable_problem(&self, name: &str) -> Option<&'static str> {
        let is_extra_env = self.path.first().is_some_and(|key| key == "extraEnv")
            && *self.profile.chart == ChartRef::Builtin;
        if !is_extra_env || !builtin_variables().any(|own| own == name) {
            return None;
        }

        match name {
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS" | "ERL_ZFLAGS" => Some(ERLANG_ARGUMENTS),
            _ => Some(OWN_VARIABLE),
        }
    }
}
