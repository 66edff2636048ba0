//! Refuses settings under `values:` that mqctl sets itself, or that contradict the rest of the profile. Finds them in
//! rabbitmq.conf, in Erlang terms and arguments, and in environment variables.

use serde_json::{Map, Value};

use crate::chart::builtin_variables;
use crate::chart::chart_ref::ChartRef;
use crate::profile::ports;
use crate::profile::shortcuts::Shortcut;
use crate::tools::erlang::{terms, without_comments};
use crate::tools::rabbitmq::well_known_passwords::DEFAULTS as WELL_KNOWN_PASSWORDS;
use crate::tools::secret::references::is_reference;

/// The settings of the profile that its values must not contradict.
pub(super) struct ProfileSettings<'a> {
    pub(super) username: &'a str,
    pub(super) release: &'a str,
    pub(super) replicas: u32,
    pub(super) chart: &'a ChartRef,
    pub(super) shortcuts: &'a [Shortcut],
}

/// One setting and what is wrong with it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Refused {
    /// The path below `values`.
    pub(super) path: Vec<String>,
    /// The index of the line in a text with several lines, from 0.
    pub(super) line: Option<usize>,
    pub(super) text: String,
}

const PASSWORD: &str = "the password comes from the profile's `credentials`; delete this";
const COOKIE: &str = "the Erlang cookie comes from the profile's `credentials`; delete this";
const NODE_NAME: &str = "the chart names the brokers after their pods; delete this";
const DATA: &str = "the chart keeps the broker's data on its volume; delete this";
const LOCAL: &str = "the profile's user could log in only from the broker's own pod; delete this";
const KNOWN: &str = "this is a well-known password; write `$(NAME)`, and take that variable from a Secret";
const DISCOVERY: &str = "the chart sets how the brokers find each other; delete this";
const OWN_VARIABLE: &str = "the chart sets this variable itself; delete this";
const ERLANG_ARGUMENTS: &str =
    "the chart sets this variable itself; write Erlang arguments into `values.erlangArguments`";

/// Returns all settings that contradict the profile, in the order of the values.
pub(super) fn contradictions(values: &Map<String, Value>, profile: &ProfileSettings<'_>) -> Vec<Refused> {
    let mut search = Search { profile, values, path: Vec::new(), found: Vec::new() };
    values.iter().for_each(|(key, value)| search.check_child(key, value, key));
    search.found
}

/// Returns whether a text turns on the PROXY protocol of a listener.
pub(super) fn wants_proxy_protocol(text: &str) -> bool {
    let setting = |line: &str| {
        line.split_once('=')
            .is_some_and(|(key, value)| key.trim().ends_with("proxy_protocol") && value.trim() == "true")
    };
    text.lines().any(|line| !line.trim().starts_with('#') && setting(line))
        || terms(&without_comments(text)).any(|(key, value, _)| key == "proxy_protocol" && value == "true")
}

struct Search<'a> {
    profile: &'a ProfileSettings<'a>,
    values: &'a Map<String, Value>,
    path: Vec<String>,
    found: Vec<Refused>,
}

impl Search<'_> {
    /// Checks a value and everything in it. `name` is the key of the value, or the name of an environment variable.
    fn check(&mut self, value: &Value, name: &str) {
        match value {
            Value::Object(map) => {
                let variable = map.get("name").and_then(Value::as_str);
                if let Some(variable) = variable
                    && (self.variable(variable, "").is_some() || self.own_variable(variable).is_some())
                {
                    let text = map.get("value").and_then(Value::as_str).unwrap_or("another source");
                    let why = self.variable(variable, text).or_else(|| self.own_variable(variable));
                    return self.refuse(None, variable, why);
                }
                for (key, value) in map {
                    self.check_child(key, value, variable.filter(|_| key == "value").unwrap_or(key));
                }
            }
            Value::Array(list) => {
                for (index, value) in list.iter().enumerate() {
                    self.check_child(&index.to_string(), value, name);
                }
                self.repeated(list, name);
                self.arguments(&list.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" "), name);
            }
            Value::String(text) => self.text(text, name),
            Value::Bool(_) | Value::Number(_) => self.refuse(None, name, self.variable(name, &value.to_string())),
            Value::Null => {}
        }
    }

    fn check_child(&mut self, key: &str, value: &Value, name: &str) {
        self.path.push(key.to_owned());
        self.check(value, name);
        self.path.pop();
    }

    /// Refuses an environment variable that occurs twice in a list, because the API server refuses it.
    fn repeated(&mut self, list: &[Value], name: &str) {
        if !name.to_lowercase().contains("env") {
            return;
        }
        for (index, variable) in list.iter().enumerate() {
            let name = variable["name"].as_str().unwrap_or_default();
            if !name.is_empty() && list[..index].iter().any(|other| other["name"] == name) {
                self.path.push(index.to_string());
                self.refuse(None, name, Some("this variable is in the list twice; delete one of them"));
                self.path.pop();
            }
        }
    }

    fn refuse(&mut self, line: Option<usize>, setting: &str, why: Option<&str>) {
        let Some(why) = why else { return };
        let refused = Refused { path: self.path.clone(), line, text: format!("`{setting}`: {why}") };
        if !self.found.contains(&refused) {
            self.found.push(refused);
        }
    }

    fn text(&mut self, text: &str, name: &str) {
        self.refuse(None, name, self.variable(name, text));
        let has_lines = text.trim().contains('\n');
        for (line, content) in text.lines().enumerate() {
            let Some((key, value)) = content.split_once('=').filter(|_| !content.trim().starts_with('#')) else {
                continue;
            };
            let (key, value) = (key.trim().trim_start_matches("export "), value.trim());
            let why = self.setting(key, value).or_else(|| self.variable(key, value.trim_matches(['"', '\''])));
            self.refuse(has_lines.then_some(line), key, why);
        }
        let code = without_comments(text);
        for (key, value, at) in terms(&code) {
            let line = has_lines.then(|| code[..at].matches('\n').count());
            self.refuse(line, key, self.term(key, value));
        }
        for closed in ports::closed(text) {
            let why = closed.refusal(self.profile.chart, self.values);
            self.refuse(has_lines.then_some(closed.line), &closed.setting, why);
        }
        self.arguments(text, name);
    }

    /// Checks arguments of the Erlang VM. Many programs have an argument `-name`, so it counts only if the key or the
    /// text belongs to Erlang.
    fn arguments(&mut self, text: &str, name: &str) {
        let words: Vec<&str> = text.split(|c: char| c.is_whitespace() || "\"'".contains(c)).collect();
        let has = |flag: &str| words.contains(&flag);
        if has("-setcookie") {
            self.refuse(None, "-setcookie", Some(COOKIE));
        }
        if has("-mnesia") {
            self.refuse(None, "-mnesia", self.data());
        }
        if has("-rabbit") {
            // Returns the value of a setting, such as `name` in `-rabbit default_user <<"name">>`.
            let value_of = |setting: &str| {
                let at = words.iter().position(|word| *word == setting)?;
                words[at + 1..].iter().map(|word| word.trim_matches(['<', '>', '\\'])).find(|word| !word.is_empty())
            };
            self.refuse(None, "default_user", value_of("default_user").and_then(|name| self.user(name)));
            self.refuse(None, "default_pass", value_of("default_pass").map(|_| PASSWORD));
        }
        if has("-setcookie") || name.to_lowercase().contains("erl") {
            for flag in ["-sname", "-name"] {
                self.refuse(None, flag, has(flag).then_some(NODE_NAME));
            }
        }
    }

    /// Checks a line of rabbitmq.conf. Allows a template from the chart's own defaults, because the chart replaces it
    /// with the profile's setting.
    fn setting(&self, key: &str, value: &str) -> Option<&'static str> {
        if let Some(user) = key.strip_prefix("default_users.").and_then(|rest| rest.strip_suffix(".password")) {
            let is_known = WELL_KNOWN_PASSWORDS.iter().any(|known| known.eq_ignore_ascii_case(value));
            return (user == value || is_known).then_some(KNOWN);
        }
        if let Some(user) = key.strip_prefix("loopback_users.") {
            return (user == self.profile.username && value == "true").then_some(LOCAL);
        }
        if key.ends_with(".data_dir") {
            return self.data();
        }
        let is_template = value.starts_with("{{") || value == "CHANGEME" || is_reference(value);
        match key {
            "default_user_tags.administrator" if value == "false" => {
                Some("mqctl needs its user as an administrator; delete this")
            }
            _ if is_template => None,
            "default_user" => self.user(value),
            "default_pass" => Some(PASSWORD),
            _ => {
                let discovery = key.strip_prefix("cluster_formation.")?;
                self.contradicts_discovery(discovery, value).then_some(DISCOVERY)
            }
        }
    }

    /// Returns why the folder of the broker's data must not change. Returns `None` for a custom chart, because the
    /// profile describes where its volume is.
    fn data(&self) -> Option<&'static str> {
        self.profile.chart.custom().is_none().then_some(DATA)
    }

    fn user(&self, name: &str) -> Option<&'static str> {
        (name != self.profile.username)
            .then_some("the profile has another user; set `credentials.username`, and delete this")
    }

    /// Returns whether a setting of `cluster_formation` contradicts the chart's peer discovery. Settings that only tune
    /// peer discovery are allowed. A custom chart may need all of these settings here.
    fn contradicts_discovery(&self, key: &str, value: &str) -> bool {
        const TUNING: [&str; 7] = [
            "discovery_retry",
            "randomized_startup_delay",
            "node_cleanup",
            "node_type",
            "internal_lock",
            "registration",
            "lock",
        ];
        let (backend, prefix) = match self.profile.chart {
            ChartRef::Builtin => ("classic", "classic_config"),
            ChartRef::External(chart) if chart.family().is_some() => ("k8s", "k8s"),
            ChartRef::External(_) => return false,
        };
        match key {
            "peer_discovery_backend" => !value.contains(backend),
            "target_cluster_size_hint" => value != self.profile.replicas.to_string(),
            key if key.starts_with("classic_config.nodes") => {
                prefix != "classic_config" || !value.starts_with(&format!("rabbit@{}-", self.profile.release))
            }
            key => !key.starts_with(prefix) && !TUNING.iter().any(|tuning| key.starts_with(tuning)),
        }
    }

    /// Checks an Erlang term of advanced.config.
    fn term(&self, key: &str, value: &str) -> Option<&'static str> {
        match key {
            "default_user" => self.user(value),
            "default_pass" => Some(PASSWORD),
            "data_dir" => self.data(),
            "cluster_nodes" | "cluster_formation" => Some(DISCOVERY),
            _ => None,
        }
    }

    /// Checks an environment variable of the broker, or a variable in rabbitmq-env.conf.
    fn variable(&self, name: &str, value: &str) -> Option<&'static str> {
        match name {
            "RABBITMQ_DEFAULT_PASS" | "RABBITMQ_PASSWORD" | "RABBITMQ_ERLANG_COOKIE" | "RABBITMQ_ERL_COOKIE"
                if is_reference(value) =>
            {
                None
            }
            "RABBITMQ_DEFAULT_USER" | "RABBITMQ_USERNAME" => self.user(value),
            "RABBITMQ_DEFAULT_PASS" | "RABBITMQ_DEFAULT_PASS_FILE" | "RABBITMQ_PASSWORD" | "RABBITMQ_PASSWORD_FILE" => {
                Some(PASSWORD)
            }
            "RABBITMQ_ERLANG_COOKIE" | "RABBITMQ_ERL_COOKIE" => Some(COOKIE),
            "RABBITMQ_NODENAME" | "RABBITMQ_NODE_NAME" | "NODENAME" => Some(NODE_NAME),
            "RABBITMQ_USE_LONGNAME" | "USE_LONGNAME" if !matches!(value, "true" | "yes") => Some(NODE_NAME),
            "RABBITMQ_CLUSTER_NODE_NAME" => Some(DISCOVERY),
            "RABBITMQ_MNESIA_BASE"
            | "RABBITMQ_MNESIA_DIR"
            | "RABBITMQ_QUORUM_DIR"
            | "RABBITMQ_STREAM_DIR"
            | "MNESIA_BASE"
            | "MNESIA_DIR"
            | "QUORUM_DIR"
            | "STREAM_DIR" => self.data(),
            _ => ports::closed_by_variable(name, value, self.profile.chart),
        }
    }

    /// Refuses an environment variable that the built-in chart sets itself. Otherwise, Helm would fail to render the
    /// chart.
    fn own_variable(&self, name: &str) -> Option<&'static str> {
        let is_extra_env =
            self.path.first().is_some_and(|key| key == "extraEnv") && *self.profile.chart == ChartRef::Builtin;
        let is_own = is_extra_env && builtin_variables().any(|own| own == name);
        let takes_arguments = ["RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "ERL_ZFLAGS"].contains(&name);
        is_own.then_some(if takes_arguments { ERLANG_ARGUMENTS } else { OWN_VARIABLE })
    }
}
