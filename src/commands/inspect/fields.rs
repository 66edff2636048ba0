//! The fields of the page: the settings that result from a profile, each with its value, its origin and its destination.

use std::fmt;

use serde::Serialize;
use serde_json::{Value, json};

use super::page::Page;
use crate::chart::{self, ChartRef};
use crate::profile::SecretSource;
use crate::profile::shortcuts::path_in_profile;
use crate::tools::secret::{self, SecretKind};
use crate::tools::secrets_file;
use crate::tools::units::format_duration;
use crate::tools::yaml;

/// One field, with its origin and its destination.
#[derive(Serialize)]
pub(super) struct Field {
    pub(super) path: String,
    pub(super) value: Value,
    pub(super) from: Origin,
    #[serde(rename = "passedAs")]
    pub(super) passed_as: Destination,
}

#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(super) enum Origin {
    Profile {
        line: usize,
    },
    Flag {
        flag: &'static str,
    },
    Default,
    Derived {
        of: &'static str,
    },
    /// mqctl overrides the default of the chart, for this reason.
    Correction {
        message: &'static str,
    },
    Source {
        source: String,
    },
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Profile { line } => write!(f, "line {line}"),
            Self::Flag { flag } => f.write_str(flag),
            Self::Default => f.write_str("default"),
            Self::Derived { of } => write!(f, "derived: {of}"),
            Self::Correction { .. } => f.write_str("mqctl, see below"),
            Self::Source { source } => f.write_str(source),
        }
    }
}

#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(super) enum Destination {
    /// The value of the chart at this path.
    Value { path: String },
    /// This argument of `helm`.
    Helm { argument: &'static str },
    /// mqctl's own Secret. The chart gets only the name of the Secret.
    Secret,
    /// mqctl's own Service, which is not part of the Helm release.
    Service,
    /// The broker, after its first boot.
    Broker,
    /// Only mqctl uses the field.
    None,
}

impl fmt::Display for Destination {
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

fn helm(argument: &'static str) -> Destination {
    Destination::Helm { argument }
}

impl Page<'_> {
    pub(super) fn fields(&self) -> Vec<Field> {
        let p = &self.release.profile;
        let own = |path: &str, value: Value| self.field(path, value, self.destination(path));
        let mut fields = self.target_fields();
        fields.extend([
            self.field("protected", p.protected.into(), Destination::None),
            self.field("chart.ref", p.chart_reference().into(), helm("chart")),
        ]);
        if let ChartRef::External(chart) = &p.chart {
            let version = if chart.location.is_remote() { helm("--version") } else { Destination::None };
            fields.extend([
                self.field("chart.version", chart.version.as_str().into(), version).derived("chart"),
                self.field("chart.dialect", chart.dialect.as_str().into(), Destination::None).derived("chart"),
            ]);
        }
        fields.extend([
            own("image.repository", p.image.repository.as_str().into()),
            self.image_tag(),
            own("replicas", p.replicas.into()),
            own("storage.class", p.storage.class.as_deref().unwrap_or("(the cluster's default)").into()),
            own("storage.size", p.storage.size.as_str().into()),
            own("credentials.username", p.credentials.username.as_str().into()),
            self.secret(SecretKind::Password, p.credentials.password.as_ref()),
            self.secret(SecretKind::ErlangCookie, p.credentials.erlang_cookie.as_ref()),
            self.field("timeouts.install", format_duration(p.timeouts.install).into(), helm("--timeout")),
            self.field("timeouts.boot", format_duration(p.timeouts.boot).into(), Destination::None),
        ]);
        if !p.users.is_empty() {
            let names = p.users.iter().map(|user| user.name.as_str()).collect();
            fields.push(self.field("users", names, Destination::Broker));
        }
        fields.extend(self.exposure());
        let definitions = p.definitions.as_ref().map(|file| file.display().to_string());
        fields.push(self.field("definitions", definitions.into(), Destination::Broker));
        fields.extend(self.values());
        fields.extend(self.added_values());
        fields
    }

    fn image_tag(&self) -> Field {
        let field =
            self.field("image.tag", self.release.profile.image.tag.as_str().into(), self.destination("image.tag"));
        if self.places.key_place(&["version"]).is_some() { field.derived("version") } else { field }
    }

    /// Returns how a field of the profile reaches the chart.
    fn destination(&self, field: &str) -> Destination {
        let is_username = field == "credentials.username";
        let path = match &self.release.profile.chart {
            ChartRef::Builtin => (!is_username).then(|| field.to_owned()),
            ChartRef::External(chart) => chart.key(field),
        };
        match path {
            Some(path) => Destination::Value { path },
            None if is_username => Destination::Secret,
            None => Destination::None,
        }
    }

    /// Creates a field. Its origin is the line in the profile, or the default.
    fn field(&self, path: &str, value: Value, passed_as: Destination) -> Field {
        let steps: Vec<&str> = path.split('.').collect();
        Field { path: path.to_owned(), value, from: self.origin(&steps), passed_as }
    }

    fn origin(&self, path: &[&str]) -> Origin {
        self.places.key_place(path).map_or(Origin::Default, |(line, _)| Origin::Profile { line })
    }

    /// Returns release, namespace and context, which decide where mqctl makes changes.
    fn target_fields(&self) -> Vec<Field> {
        let target = &self.release.target;
        let release = self.field("release", target.release.as_str().into(), helm("release"));
        let mut namespace = self.field("namespace", target.namespace.as_str().into(), helm("--namespace"));
        let mut context = self.field("context", target.context.as_deref().into(), helm("--kube-context"));
        context = context.derived("kubeconfig");
        if self.overrides.namespace {
            namespace.from = Origin::Flag { flag: "--namespace" };
        }
        if self.overrides.context {
            context.from = Origin::Flag { flag: "--context" };
        }
        vec![release.derived("file's name"), namespace, context]
    }

    /// Creates the field of a secret without reading its source, which might prompt the user or need the cluster.
    fn secret(&self, name: SecretKind, source: Option<&SecretSource>) -> Field {
        let mut value = Value::Null;
        let source = if let Some(source) = source {
            source.to_string()
        } else if let Some(secret) = self.stored_secrets.get(name) {
            value = secret.fingerprint().long().into();
            let file = secrets_file::secrets_file_path(&self.release.profile.path, &self.release.profile.name);
            file.file_name().unwrap_or_default().to_string_lossy().into_owned()
        } else {
            "Secret, or generated".to_owned()
        };
        let path = format!("credentials.{}", name.key());
        let passed_as = match &self.release.profile.chart {
            ChartRef::Builtin => Destination::Secret,
            ChartRef::External(chart) => {
                chart.key(&path).map_or(Destination::Secret, |path| Destination::Value { path })
            }
        };
        Field { path, value, from: Origin::Source { source }, passed_as }
    }

    /// Returns the fields of the Service for external clients, if the profile requests one. Unset fields are left out.
    fn exposure(&self) -> Vec<Field> {
        let Some(exposure) = &self.release.profile.expose else {
            return vec![self.field("expose", Value::Null, Destination::None)];
        };
        let ports: Vec<&str> = exposure.ports.iter().map(|port| port.name()).collect();
        let mut fields = vec![("expose.type", json!(exposure.kind.name())), ("expose.ports", json!(ports))];
        if let Some(ip) = exposure.ip {
            fields.push(("expose.ip", json!(ip)));
        }
        if !exposure.source_ranges.is_empty() {
            let ranges: Vec<String> = exposure.source_ranges.iter().map(ToString::to_string).collect();
            fields.push(("expose.sourceRanges", json!(ranges)));
        }
        if !exposure.annotations.is_empty() {
            fields.push(("expose.annotations", secret::in_values::masked(&json!(exposure.annotations))));
        }
        fields.into_iter().map(|(path, value)| self.field(path, value, Destination::Service)).collect()
    }

    /// Returns a field for each leaf under `values:` and under the shortcuts.
    fn values(&self) -> Vec<Field> {
        let values = secret::in_values::masked(&Value::Object(self.release.profile.values.clone()));
        let leaves = values.as_object().map(|values| yaml::leaves("values", values)).unwrap_or_default();
        let field = |(path, value): (Vec<String>, Value)| {
            let steps = path_in_profile(&self.release.profile.shortcuts, &path[1..]);
            let passed_as = Destination::Value { path: path[1..].join(".") };
            Field { path: steps.join("."), value, from: self.origin(&steps), passed_as }
        };
        leaves.into_iter().map(field).collect()
    }

    /// Returns the values that mqctl adds by itself.
    fn added_values(&self) -> Vec<Field> {
        let values = self.release.profile.chart_values();
        let derived = |path: &[&str], of| {
            let value = path.iter().fold(&values, |value, key| &value[*key]).clone();
            value_field(path, value, Origin::Derived { of })
        };
        let ChartRef::External(chart) = &self.release.profile.chart else {
            return vec![
                derived(&["credentials", "existingSecret"], "release"),
                derived(&["annotations", chart::VALUES_DIGEST], "all values"),
            ];
        };
        let from_profile = chart.profile_values().into_iter();
        let mut fields: Vec<Field> =
            from_profile.filter_map(|(path, field)| Some(derived(&path, field.derived_from()?))).collect();
        fields.retain(|field| !field.value.is_null());
        for change in self.release.profile.overrides(None) {
            for (path, value) in change.settings() {
                fields.push(value_field(&[&path], value, Origin::Correction { message: change.why }));
            }
        }
        fields
    }
}

impl Field {
    /// Replaces the origin if the profile does not set the field.
    fn derived(mut self, of: &'static str) -> Self {
        if matches!(self.from, Origin::Default) {
            self.from = Origin::Derived { of };
        }
        self
    }
}

fn value_field(path: &[&str], value: Value, from: Origin) -> Field {
    let path = path.join(".");
    Field { path: path.clone(), value, from, passed_as: Destination::Value { path } }
}
