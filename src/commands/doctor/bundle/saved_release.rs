//! The profile and target as saved in a bundle, along with everything mqctl knows about the chart.
//! This lets the recipient read the bundle without Helm or the chart's files.

use std::path::PathBuf;
use std::sync::LazyLock;

use anyhow::{Result, anyhow, ensure};
use regex::Regex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::object_names;
use super::redact::Redactor;
use crate::chart::{ChartFamily, ChartMetadata, Contents};
use crate::context::Context;
use crate::profile::discovered::Discovered;
use crate::profile::{self, Profile, Release};
use crate::system::pattern::pattern;
use crate::system::yaml;
use crate::text::command_name;

static MASK: LazyLock<Regex> = LazyLock::new(|| pattern(r"\$\{(MASKED[_0-9]*)\}"));

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SavedRelease {
    /// The profile's contents, which are stored in a separate file.
    #[serde(skip)]
    pub(super) profile: String,
    profile_path: String,
    context: Option<String>,
    /// The flags from the original run, which suggested commands must repeat.
    kubeconfig_flag: Option<String>,
    context_flag: Option<String>,
    namespace_flag: Option<String>,
    chart: SavedChart,
    /// Replaces the profile and chart for a release that has no profile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    discovered: Option<Box<Discovered>>,
}

/// Empty for the built-in chart.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SavedChart {
    name: String,
    version: String,
    dialect: Option<String>,
    exported_digest: Option<String>,
    defaults: Value,
}

impl SavedRelease {
    pub(super) fn new(context: &Context, release: &Release) -> Result<Self> {
        let Release { profile, target, .. } = release;
        let (document, namespace_flag) = match &profile.discovered {
            Some(_) => (Value::Null, Some(target.namespace.clone())),
            None => (
                profile::Layers::of(&profile.path)?.merged().into(),
                context.globals.namespace.clone(),
            ),
        };

        Ok(Self {
            discovered: profile.discovered.clone(),
            profile: document.to_string(),
            profile_path: profile.path.display().to_string(),
            context: target.context.clone(),
            kubeconfig_flag: target.kubeconfig.as_ref().map(|file| file.display().to_string()),
            context_flag: context.globals.context.clone(),
            namespace_flag,
            chart: SavedChart::new(profile),
        })
    }

    pub(super) fn masked(&self, redactor: &mut Redactor) -> Self {
        let mut profile: Value = serde_json::from_str(&self.profile).unwrap_or_default();
        redactor.profile(&mut profile);
        let text = profile.as_object().map(|fields| yaml::block(fields, 0)).unwrap_or_default();

        let mut masked = self.clone();
        // The profile must stay valid, and labels can't contain `$`.
        masked.profile = MASK.replace_all(&text, "$1").into_owned();
        redactor.document(&mut masked.chart.defaults);
        masked
    }

    pub(super) fn restore(self) -> Result<Release> {
        ensure!(
            !self.profile_path.contains(char::is_control),
            "its profile path contains a control character"
        );

        let metadata = self.chart.metadata();
        let profile = match self.discovered {
            Some(discovered) => {
                ensure!((1..=256).contains(&discovered.replicas), "its broker count is invalid");
                discovered.into_profile()?
            }
            None => profile::read_with(&self.profile, self.profile_path.as_ref(), &|_| {
                Ok(metadata.clone())
            })?,
        };

        let kubeconfig = self.kubeconfig_flag.as_deref();
        let namespace = self.namespace_flag.as_deref();
        command_name::set_target_flags([
            ("kubeconfig", kubeconfig),
            ("context", self.context_flag.as_deref()),
            ("namespace", namespace),
        ]);
        let namespace = namespace
            .map(str::parse)
            .transpose()
            .map_err(|expected| anyhow!("namespace: {expected}"))?;
        let target = profile.target(kubeconfig.map(PathBuf::from), self.context, namespace);
        let release = Release::new(profile, target);

        let names = &release.names;
        let rendered = [&names.stateful_set, &names.container]
            .into_iter()
            .chain(&names.pods)
            .chain(&names.services)
            .chain(&names.claims);
        for name in rendered {
            object_names::check(name)?;
        }
        Ok(release)
    }
}

impl SavedChart {
    fn new(profile: &Profile) -> Self {
        match (&profile.exported, profile.chart.external()) {
            (Some(copy), _) => Self {
                name: profile.embedded.name().to_owned(),
                version: copy.version.clone(),
                exported_digest: Some(copy.digest.clone()),
                defaults: copy.contents.defaults.clone(),
                ..Self::default()
            },
            (None, Some(chart)) => Self {
                name: chart.name.clone(),
                version: chart.version.clone(),
                dialect: Some(chart.family.as_str().to_owned()),
                exported_digest: None,
                defaults: chart.contents.defaults.clone(),
            },
            (None, None) => Self::default(),
        }
    }

    /// Omits the values schema, because the values were validated when the bundle was created.
    fn metadata(&self) -> ChartMetadata {
        ChartMetadata {
            name: self.name.clone(),
            version: self.version.clone(),
            dialect: self.dialect.as_deref().and_then(ChartFamily::from_name),
            metadata_error: None,
            exported_digest: self.exported_digest.clone(),
            contents: Contents { defaults: self.defaults.clone(), schema: Value::Null },
        }
    }
}
