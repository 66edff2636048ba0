//! Renders the chart without a cluster, as Argo CD does, and refuses charts that cannot be exported
//! safely.

use anyhow::Result;
use serde_json::Value;

use crate::context::Context;
use crate::diagnosis::forecast::lint;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::helm::hooks;
use crate::helm::manifest_diff::object_name;
use crate::kube::kubectl::{self, Versions};
use crate::kube::objects;
use crate::live::preview::render::template_call;
use crate::live::state::ClusterState;
use crate::profile::{Profile, Release};
use crate::system::process::CommandSpec;
use crate::system::yaml;
use crate::text::Text;

/// The chart's objects, excluding test hooks.
pub(super) struct Rendering {
    pub(super) objects: Vec<Value>,
    /// The same objects exactly as Helm printed them, because YAML parsers disagree about scalars
    /// such as `0440`.
    pub(super) documents: Vec<String>,
}

/// Rejects a profile that passes secrets as chart values, because they would end up in the export.
pub(super) fn require_secret_references(profile: &Profile) -> Result<(), Failure> {
    let path = profile.path.display();

    let referred = Vec::from_iter(profile.referred_secrets()).join(", ");
    if !referred.is_empty() {
        let text =
            format!("{path}: `values` refers to secrets ({referred}), which cannot be exported");
        return Err(Failure::new(ErrorKind::InvalidProfile, text)
            .hint("move them to a Secret, and point the chart's values at that Secret"));
    }

    Ok(())
}

impl Rendering {
    /// Renders the chart twice, and fails if the results differ.
    pub(super) fn fetch(
        context: &Context,
        release: &Release,
        state: Option<&ClusterState>,
        values: &Value,
    ) -> Result<Self> {
        let command = template(context, release, state, values)?;

        let mut renderings = Vec::new();
        for reply in context.tools.run_all(&[command.clone(), command]) {
            context.stop_if_interrupted()?;
            renderings.push(Self::parse(helm::read_template(&reply?)?)?);
        }

        let first = renderings.remove(0);
        first.require_same(&renderings[0], release)?;
        Ok(first)
    }

    fn parse(text: &str) -> Result<Self, Failure> {
        let mut rendering = Self { objects: Vec::new(), documents: Vec::new() };
        for document in format!("\n{text}").split("\n---\n") {
            let object = yaml::parse_lenient(&format!("{document}\n")).map_err(|why| {
                let text = format!("`helm template` rendered an object that is {why}");
                Failure::new(ErrorKind::InvalidProfile, text)
            })?;

            let hooks = objects::annotation(&object, hooks::ANNOTATION).unwrap_or_default();
            if !objects::kind(&object).is_empty() && !hooks.contains("test") {
                rendering.objects.push(object);
                rendering.documents.push(format!("{}\n", document.trim_end_matches('\n')));
            }
        }

        if rendering.objects.is_empty() {
            return Err(Failure::new(ErrorKind::Failed, "`helm template` rendered no objects"));
        }
        Ok(rendering)
    }

    fn require_same(&self, other: &Self, release: &Release) -> Result<(), Failure> {
        let differing = self.objects.iter().filter(|object| !other.objects.contains(object));
        let names: Vec<String> =
            differing.map(|object| format!("`{}`", object_name(object))).collect();
        if names.is_empty() {
            return Ok(());
        }

        let cause = lint::of_profile(release, &self.objects)
            .into_iter()
            .find(|warning| matches!(warning.code, ErrorCode::Generated | ErrorCode::CredMismatch));
        let hint = match cause {
            Some(warning) => Text::from(&warning.fix),
            None => "move the generated content to your own Secret, and refer to it under `values`"
                .into(),
        };
        let text = format!(
            "the chart generates new content for {} every time it is rendered, so each \
             deployment would overwrite it",
            names.join(", ")
        );
        Err(Failure::new(ErrorKind::InvalidProfile, text).code(ErrorCode::Generated).hint(hint))
    }
}

/// `helm template` with the cluster's platform and Kubernetes version, if they're known.
fn template(
    context: &Context,
    release: &Release,
    state: Option<&ClusterState>,
    values: &Value,
) -> Result<CommandSpec> {
    let command = template_call(
        &context.cache()?,
        release,
        state.unwrap_or(&ClusterState::default()),
        values,
    )?;
    if state.is_none() {
        return Ok(command);
    }

    let reply = context.tools.run(&kubectl::versions(&release.target))?;
    let versions: Versions = helm::parse_json("kubectl version", &reply)?;
    let server =
        versions.server_version.ok_or_else(|| kubectl::from_output("kubectl version", &reply))?;
    Ok(helm::for_kubernetes(command, &server.git_version))
}
