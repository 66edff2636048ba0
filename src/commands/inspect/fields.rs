//! A profile's effective settings, with where each value comes from and where it goes.

use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};

use super::page::Inspection;
use crate::chart::{self, ChartRef};
use crate::profile::SecretSource;
use crate::profile::shortcuts::path_in_profile;
use crate::system::secret::SecretKind;
use crate::system::secret::in_values::masked;
use crate::system::units::format_duration;
use crate::system::{secrets_file, yaml};

/// One field, with its origin and its destination.
#[derive(Serialize, JsonSchema)]
pub(super) struct Field {
    pub(super) path: String,
    pub(super) value: Value,
    pub(super) from: FieldOrigin,
    #[serde(rename = "passedAs")]
    pub(super) passed_as: FieldDestination,
}

#[derive(Serialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(super) enum FieldOrigin {
    Profile {
        line: usize,
    },
    Base {
        file: String,
        line: usize,
    },
    Flag {
        flag: &'static str,
    },
    Default,
    Derived {
        of: &'static str,
    },
    /// mqctl overrides the chart's default for this reason.
    Correction {
        message: &'static str,
    },
    Source {
        source: String,
    },
}

impl fmt::Display for FieldOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Profile { line } => write!(f, "line {line}"),
            Self::Base { file, line } => write!(f, "{file}:{line}"),
            Self::Flag { flag } => f.write_str(flag),
            Self::Default => f.write_str("default"),
            Self::Derived { of } => write!(f, "derived from {of}"),
            Self::Correction { .. } => f.write_str("mqctl (see below)"),
            Self::Source { source } => f.write_str(source),
        }
    }
}

#[derive(Serialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(super) enum FieldDestination {
    /// The chart value at this path.
    Value { path: String },
    /// This `helm` argument.
    Helm { argument: &'static str },
    /// mqctl's own Secret. The chart only receives its name.
    Secret,
    /// mqctl's own Service, which is not part of the Helm release.
    Service,
    /// The broker, after its first boot.
    Broker,
    /// Only mqctl uses the field.
    None,
}

impl fmt::Display for FieldDestination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Value { .. } => "values",
            Self::Helm { argument } => argument,
            Self::Secret => "not passed: Secret",
            Self::Service => "not passed: Service",
            Self::Broker => "not passed: broker",
            Self::None => "not passed",
        })
    }
}

fn helm(argument: &'static str) -> FieldDestination {
    FieldDestination::Helm { argument }
}

impl Inspection<'_> {
    /// All fields, in display order.
    pub(super) fn fields(&self) -> Vec<Field> {
        let mut fields = self.target_fields();
        fields.extend(self.settings());
        fields.extend(self.added_values());
        fields
    }

    /// The settings that the user chose, and the defaults that shape the brokers.
    pub(super) fn main_fields(&self) -> Vec<Field> {
        let mut fields = self.settings();
        fields.retain(|field| {
            !matches!(field.from, FieldOrigin::Default | FieldOrigin::Derived { .. })
                || matches!(field.passed_as, FieldDestination::Value { .. })
        });
        fields
    }

    fn settings(&self) -> Vec<Field> {
        let profile = &self.release.profile;
        let credentials = &profile.credentials;

        let mut fields = vec![self.field("protected", profile.protected, FieldDestination::None)];
        fields.extend(self.chart_fields());

        let storage_class = profile.storage.class.as_deref().unwrap_or("(cluster default)");
        let install_timeout = format_duration(profile.timeouts.install);
        let boot_timeout = format_duration(profile.timeouts.boot);
        let reconnect_timeout = format_duration(profile.timeouts.reconnect);
        fields.extend([
            self.passed_field("image.repository", profile.image.repository.as_str()),
            self.image_tag(),
            self.passed_field("replicas", profile.replicas),
            self.passed_field("storage.class", storage_class),
            self.passed_field("storage.size", profile.storage.size.as_str()),
            self.passed_field("credentials.username", credentials.username.as_str()),
            self.secret(SecretKind::Password, credentials.password.as_ref()),
            self.secret(SecretKind::ErlangCookie, credentials.erlang_cookie.as_ref()),
            self.field("timeouts.install", install_timeout, helm("--timeout")),
            self.field("timeouts.boot", boot_timeout, FieldDestination::None),
            self.field("timeouts.reconnect", reconnect_timeout, FieldDestination::None),
        ]);

        if !profile.users.is_empty() {
            let names: Vec<&str> = profile.users.iter().map(|user| user.name.as_str()).collect();
            fields.push(self.field("users", names, FieldDestination::Broker));
        }
        fields.extend(self.exposure());

        let definitions = profile.definitions.as_ref().map(|file| file.display().to_string());
        fields.push(self.field("definitions", definitions, FieldDestination::Broker));

        fields.extend(self.values());
        fields
    }

    /// Release, namespace and context, which decide where mqctl makes changes.
    fn target_fields(&self) -> Vec<Field> {
        let target = &self.release.target;
        let release = self.field("release", target.release.as_str(), helm("release"));

        let mut namespace = self.field("namespace", target.namespace.as_str(), helm("--namespace"));
        if self.overrides.namespace {
            namespace.from = FieldOrigin::Flag { flag: "--namespace" };
        }

        let mut context = self.field("context", target.context.as_deref(), helm("--kube-context"));
        if self.overrides.context {
            context.from = FieldOrigin::Flag { flag: "--context" };
        }

        vec![release.derived("file name"), namespace, context.derived("kubeconfig")]
    }

    fn chart_fields(&self) -> Vec<Field> {
        let profile = &self.release.profile;
        let reference = self.field("chart.ref", profile.chart_reference(), helm("chart"));
        let ChartRef::External(chart) = &profile.chart else { return vec![reference] };

        let version_passed_as =
            if chart.location.is_remote() { helm("--version") } else { FieldDestination::None };
        vec![
            reference,
            self.field("chart.version", chart.version.as_str(), version_passed_as).derived("chart"),
            self.field("chart.dialect", chart.family.as_str(), FieldDestination::None)
                .derived("chart"),
        ]
    }

    fn image_tag(&self) -> Field {
        let field = self.passed_field("image.tag", self.release.profile.image.tag.as_str());
        if self.places.locate(&["version"]).is_some() { field.derived("version") } else { field }
    }

    /// Builds the field for a secret without reading its source, which might prompt the user or
    /// need the cluster.
    fn secret(&self, kind: SecretKind, source: Option<&SecretSource>) -> Field {
        let profile = &self.release.profile;

        let mut value = Value::Null;
        let source = if let Some(source) = source {
            source.to_string()
        } else if let Some(secret) = self.stored_secrets.get(kind) {
            value = secret.fingerprint().long_for(kind).into();
            let file = secrets_file::secrets_file_path(&profile.path, &profile.name);
            file.file_name().unwrap_or_default().to_string_lossy().into_owned()
        } else {
            "Secret, or generated".to_owned()
        };

        let path = format!("credentials.{}", kind.key());
        Field {
            path,
            value,
            from: FieldOrigin::Source { source },
            passed_as: FieldDestination::Secret,
        }
    }

    /// Returns the fields for the external Service, if the profile requests one. Unset fields are
    /// omitted.
    fn exposure(&self) -> Vec<Field> {
        let Some(exposure) = &self.release.profile.expose else {
            return vec![self.field("expose", Value::Null, FieldDestination::None)];
        };

        let ports: Vec<&str> = exposure.ports.iter().map(|port| port.name()).collect();
        let mut fields =
            vec![("expose.type", json!(exposure.kind.name())), ("expose.ports", json!(ports))];
        if let Some(ip) = exposure.ip {
            fields.push(("expose.ip", json!(ip)));
        }
        if !exposure.source_ranges.is_empty() {
            let ranges: Vec<String> =
                exposure.source_ranges.iter().map(ToString::to_string).collect();
            fields.push(("expose.sourceRanges", json!(ranges)));
        }
        if !exposure.annotations.is_empty() {
            fields.push(("expose.annotations", masked(&json!(exposure.annotations))));
        }

        fields
            .into_iter()
            .map(|(path, value)| self.field(path, value, FieldDestination::Service))
            .collect()
    }

    /// Returns a field for each leaf under `values:` and under the shortcuts.
    fn values(&self) -> Vec<Field> {
        let profile = &self.release.profile;
        let Value::Object(values) = masked(&Value::Object(profile.values.clone())) else {
            return Vec::new();
        };

        let mut fields = Vec::new();
        for (path, value) in yaml::leaves("values", &values) {
            let in_chart = &path[1..];
            let in_profile = path_in_profile(&profile.shortcuts, in_chart);
            fields.push(Field {
                path: in_profile.join("."),
                value,
                from: self.origin(&in_profile),
                passed_as: FieldDestination::Value { path: in_chart.join(".") },
            });
        }
        fields
    }

    /// Returns the values that mqctl adds on its own.
    fn added_values(&self) -> Vec<Field> {
        let profile = &self.release.profile;
        let values = profile.chart_values();
        let derived = |path: &[&str], of| {
            let value = path.iter().fold(&values, |value, key| &value[*key]).clone();
            Field::of_chart(&path.join("."), value, FieldOrigin::Derived { of })
        };

        let ChartRef::External(chart) = &profile.chart else {
            return vec![
                derived(&["credentials", "existingSecret"], "release"),
                derived(&["annotations", chart::VALUES_DIGEST], "all values"),
            ];
        };

        let mut fields = Vec::new();
        for (path, field) in chart.profile_values() {
            if let Some(of) = field.derived_from() {
                fields.push(derived(&path, of));
            }
        }
        fields.retain(|field| !field.value.is_null());

        for change in profile.overrides(profile.is_parallel()) {
            for (path, value) in change.settings() {
                let from = FieldOrigin::Correction { message: change.why };
                fields.push(Field::of_chart(&path, value, from));
            }
        }
        fields
    }

    /// Builds a field that may be passed to the chart as a value.
    fn passed_field(&self, path: &str, value: impl Into<Value>) -> Field {
        self.field(path, value, self.destination(path))
    }

    /// Returns how a profile field reaches the chart.
    fn destination(&self, field: &str) -> FieldDestination {
        let is_username = field == "credentials.username";
        let path = match &self.release.profile.chart {
            ChartRef::Builtin => (!is_username).then(|| field.to_owned()),
            ChartRef::External(chart) => chart.key(field),
            ChartRef::Unknown => None,
        };
        match path {
            Some(path) => FieldDestination::Value { path },
            None if is_username => FieldDestination::Secret,
            None => FieldDestination::None,
        }
    }

    fn field(&self, path: &str, value: impl Into<Value>, passed_as: FieldDestination) -> Field {
        let steps: Vec<&str> = path.split('.').collect();
        Field { path: path.to_owned(), value: value.into(), from: self.origin(&steps), passed_as }
    }

    fn origin(&self, path: &[&str]) -> FieldOrigin {
        match self.places.locate(path) {
            Some((None, (line, _))) => FieldOrigin::Profile { line },
            Some((Some(base), (line, _))) => FieldOrigin::Base {
                file: base.file_name().unwrap_or_default().display().to_string(),
                line,
            },
            None => FieldOrigin::Default,
        }
    }
}

impl Field {
    /// A chart value with no corresponding profile field.
    fn of_chart(path: &str, value: Value, from: FieldOrigin) -> Self {
        let passed_as = FieldDestination::Value { path: path.to_owned() };
        Self { path: path.to_owned(), value, from, passed_as }
    }

    /// Replaces the origin if the profile does not set the field.
    fn derived(mut self, of: &'static str) -> Self {
        if matches!(self.from, FieldOrigin::Default) {
            self.from = FieldOrigin::Derived { of };
        }
        self
    }
}
