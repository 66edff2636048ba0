//! The page of `mqctl inspect`, as text and as JSON.

use serde::Serialize;
use serde_json::{Value, json};

use crate::chart::{self, ChartRef};
use crate::plan::lint::{self, LintWarning};
use crate::profile::helm::overrides;
use crate::profile::{Profile, Release};
use crate::terminal::command_name;
use crate::terminal::output;
use crate::tools::secret::{self, SecretStore};
use crate::tools::yaml::Document;

/// The input of the page. It contains nothing from the cluster, and the page shows no secret as plain text.
pub(super) struct Page<'a> {
    pub(super) release: &'a Release,
    /// The position of each field in the profile's file.
    pub(super) places: Document,
    /// The content of the secrets file.
    pub(super) stored_secrets: SecretStore,
    pub(super) overrides: TargetOverrides,
    pub(super) rendered: ObjectSource,
}

/// The parts of the target that a flag or an environment variable has set.
pub(super) struct TargetOverrides {
    pub(super) context: bool,
    pub(super) namespace: bool,
}

/// The objects of the release, and where mqctl got them from.
pub(crate) enum ObjectSource {
    ByHelm(Vec<Value>),
    /// Helm is not on PATH.
    ByNames,
    /// Helm could not read the chart, for this reason.
    Unreached(String),
    /// Helm refused to render the chart, with this error.
    Refused(String),
}

#[derive(Serialize)]
struct Object {
    kind: String,
    name: String,
    #[serde(rename = "madeBy")]
    made_by: &'static str,
}

impl Page<'_> {
    pub(super) fn to_json(&self) -> Value {
        let Profile { path, chart, embedded, exported, .. } = &self.release.profile;
        let chart = match exported {
            Some(copy) => json!({"ref": copy.reference, "version": copy.version, "digest": copy.digest}),
            None => chart::in_json(chart, *embedded),
        };
        json!({
            "apiVersion": "mqctl/v1", "kind": "Inspection", "target": &self.release.target, "profile": path,
            "chart": chart, "image": self.image(),
            "fields": self.fields(), "values": self.masked_values(), "objects": self.objects(),
            "rendered": matches!(self.rendered, ObjectSource::ByHelm(_)),
            "forecast": lint::to_json(&self.forecast()), "warnings": self.warnings(),
        })
    }

    pub(super) fn to_text(&self) -> String {
        let mut rows = vec![["field", "value", "from", "passed as"].map(str::to_owned).to_vec()];
        for field in self.fields() {
            let value = output::truncate(&field.value);
            rows.push(vec![field.path, value, field.from.to_string(), field.passed_as.to_string()]);
        }
        let mut lines = vec![self.release.target.headline(), String::new()];
        lines.extend(output::table(&rows));
        lines.push(String::new());
        lines.extend(output::table(&[
            vec!["profile".to_owned(), self.release.profile.path.display().to_string()],
            vec!["chart".to_owned(), self.chart()],
            vec!["image".to_owned(), self.image()],
        ]));
        let overrides = self.release.profile.overrides(None);
        if !overrides.is_empty() {
            lines.push("\nchart defaults that mqctl overrides, unless `values:` sets them".to_owned());
            lines.extend(overrides::in_lines(&overrides));
        }
        lines.extend([String::new(), self.object_heading()]);
        lines.extend(self.object_lines());
        let forecast = lint::lines(&self.forecast());
        if !forecast.is_empty() {
            lines.push(String::new());
            lines.extend(forecast.iter().map(|line| command_name::localize(line).into_owned()));
        }
        lines.extend(self.warnings().iter().map(|warning| format!("warning: {warning}")));
        lines.join("\n")
    }

    /// Returns the risks that mqctl finds in the rendered objects.
    fn forecast(&self) -> Vec<LintWarning> {
        match &self.rendered {
            ObjectSource::ByHelm(objects) => lint::of_profile(self.release, objects),
            _ => Vec::new(),
        }
    }

    fn warnings(&self) -> Vec<String> {
        let forecast = self.forecast();
        let warnings = lint::remaining_warnings(&self.release.profile.warnings, &forecast);
        warnings.map(|warning| format!("`{}`: {}", warning.path, warning.text)).collect()
    }

    fn chart(&self) -> String {
        match self.release.profile.chart {
            ChartRef::Builtin => {
                format!("{}, digest {}", self.release.profile.chart_title(), self.release.profile.chart_digest())
            }
            ChartRef::External(_) => self.release.profile.chart_title(),
        }
    }

    fn image(&self) -> String {
        format!("{}:{}", self.release.profile.image.repository, self.release.profile.image.tag)
    }

    /// Returns all values that the chart gets, with secrets masked. What mqctl sets itself contains none.
    fn masked_values(&self) -> Value {
        let values = self.release.profile.chart_values();
        let mut masked = secret::in_values::masked(&values);
        for (path, _) in self.release.profile.chart.own_values() {
            let own = path.iter().try_fold(&values, |value, key| value.get(*key));
            let place = path.iter().try_fold(&mut masked, |value, key| value.get_mut(*key));
            if let (Some(own), Some(place)) = (own, place) {
                *place = own.clone();
            }
        }
        masked
    }

    /// Returns every object of the release, and who creates it.
    fn objects(&self) -> Vec<Object> {
        let names = self.release.names.clone();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let by_helm: Vec<(String, String)> = match &self.rendered {
            ObjectSource::ByHelm(objects) => {
                objects.iter().map(|object| (text(&object["kind"]), text(&object["metadata"]["name"]))).collect()
            }
            _ => self.release.profile.chart_objects(),
        };
        let mut objects: Vec<Object> =
            by_helm.into_iter().map(|(kind, name)| Object { kind, name, made_by: "helm" }).collect();
        let mut add = |kind: &str, name, made_by| objects.push(Object { kind: kind.to_owned(), name, made_by });
        add("Secret", names.secret, "mqctl");
        if self.release.profile.expose.is_some() {
            add("Service", names.external_service, "mqctl");
        }
        names.pods.into_iter().for_each(|pod| add("Pod", pod, "Kubernetes"));
        names.claims.into_iter().for_each(|claim| add("PersistentVolumeClaim", claim, "Kubernetes"));
        objects
    }

    fn object_heading(&self) -> String {
        let why = match &self.rendered {
            ObjectSource::ByHelm(_) => return "objects, as helm template renders them".to_owned(),
            ObjectSource::ByNames => "helm is not on PATH",
            ObjectSource::Unreached(why) => why.split("; nothing").next().unwrap_or(why),
            ObjectSource::Refused(_) => "helm template refused the values",
        };
        format!("objects, from mqctl's own list of names: {why}")
    }

    /// Returns one line for each kind of object and its creator.
    fn object_lines(&self) -> Vec<String> {
        let objects = self.objects();
        let groups = objects.chunk_by(|a, b| (&a.kind, a.made_by) == (&b.kind, b.made_by));
        let row = |group: &[Object]| {
            let names: Vec<&str> = group.iter().map(|object| object.name.as_str()).collect();
            vec![group[0].kind.clone(), format!("by {}", group[0].made_by), names.join(", ")]
        };
        output::table(&groups.map(row).collect::<Vec<_>>())
    }
}
