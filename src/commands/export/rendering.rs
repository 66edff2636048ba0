//! Renders the chart without a cluster, as Argo CD does, and refuses charts that cannot be exported safely.

use anyhow::Result;
use serde_json::Value;

use crate::cluster::ClusterState;
use crate::cluster::render::template_call;
use crate::context::Context;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::plan::lint;
use crate::profile::{Profile, Release};
use crate::tools::helm::manifest_diff::object_name;
use crate::tools::kubectl::{self, Versions};
use crate::tools::process::CommandSpec;
use crate::tools::secret::SecretStore;
use crate::tools::{helm, yaml};

/// The objects of the chart, without its tests.
pub(super) struct Rendering {
    pub(super) objects: Vec<Value>,
    /// The same objects as Helm has printed them. YAML readers differ about scalars such as `0440`, so mqctl keeps the
    /// text.
    pub(super) documents: Vec<String>,
}

/// Refuses a chart that would get a secret as a value, because the export would contain it.
pub(super) fn require_secret_references(profile: &Profile) -> Result<(), Failure> {
    let referred = Vec::from_iter(profile.referred_secrets()).join(", ");
    if !referred.is_empty() {
        let path = profile.path.display();
        let text = format!("{path}: `values` refers to secrets ({referred}), and an export must not contain secrets");
        return Err(Failure::new(ExitCode::InvalidProfile, text)
            .hint("put them into an existing Secret, and name that Secret in the chart's value for it"));
    }

    let secrets: Vec<String> = profile.chart.plain_secrets().iter().map(|kind| format!("the {kind}")).collect();
    if secrets.is_empty() {
        return Ok(());
    }
    let (path, secrets) = (profile.path.display(), secrets.join(" and "));
    let text = format!("{path}: the chart takes {secrets} from its values, and an export must not contain secrets");
    Err(Failure::new(ExitCode::InvalidProfile, text)
        .hint("under `chart.custom.keys`, name its values for an existing Secret: `passwordSecret` and `cookieSecret`")
        .hint(format!("mqctl migrate {} --to-chart builtin   # if the chart has no such values", profile.name)))
}

impl Rendering {
    /// Renders the chart twice, and requires the same result.
    pub(super) fn fetch(
        context: &Context,
        release: &Release,
        state: Option<&ClusterState>,
        values: &Value,
    ) -> Result<Self> {
        let call = template(context, release, state, values)?;
        let mut renderings = Vec::new();
        for reply in context.tools.run_all(&[call.clone(), call], &SecretStore::default()) {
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
                Failure::new(ExitCode::InvalidProfile, format!("`helm template`: an object of the chart is {why}"))
            })?;
            let hooks = object["metadata"]["annotations"]["helm.sh/hook"].as_str().unwrap_or_default();
            if object["kind"].is_string() && !hooks.contains("test") {
                rendering.objects.push(object);
                rendering.documents.push(format!("{}\n", document.trim_end_matches('\n')));
            }
        }
        if rendering.objects.is_empty() {
            return Err(Failure::new(ExitCode::Failed, "`helm template` printed no object"));
        }
        Ok(rendering)
    }

    fn require_same(&self, other: &Self, release: &Release) -> Result<(), Failure> {
        let differing = self.objects.iter().filter(|object| !other.objects.contains(object));
        let names: Vec<String> = differing.map(|object| format!("`{}`", object_name(object))).collect();
        if names.is_empty() {
            return Ok(());
        }
        let warnings = lint::of_profile(release, &self.objects);
        let known = warnings.into_iter().find(|one| matches!(one.code, ErrorCode::Generated | ErrorCode::CredMismatch));
        let general = || "put the generated content into a Secret of your own, and name it under `values`".to_owned();
        let text = format!(
            "the chart generates new content for {} at each rendering, so each deployment would replace it",
            names.join(", ")
        );
        let failure = Failure::new(ExitCode::InvalidProfile, text).code(ErrorCode::Generated);
        Err(failure.hint(known.map_or_else(general, |warning| warning.fix)))
    }
}

/// Returns `helm template` with the platform and the version of the cluster, as far as they are known.
fn template(context: &Context, release: &Release, state: Option<&ClusterState>, values: &Value) -> Result<CommandSpec> {
    let call = template_call(&context.cache()?, release, state.unwrap_or(&ClusterState::default()), values)?;
    if state.is_none() {
        return Ok(call);
    }
    let reply = context.tools.run(&kubectl::versions(&release.target), &SecretStore::default())?;
    let versions: Versions = helm::parse_json("kubectl version", &reply)?;
    let server = versions.server_version.ok_or_else(|| kubectl::from_output("kubectl version", &reply))?;
    Ok(helm::for_kubernetes(call, &server.git_version))
}
