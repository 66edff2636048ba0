//! `mqctl inspect NAME`, `mqctl inspect --chart`

mod fields;
pub(super) mod page;

use anyhow::Result;
use serde_json::{Value, json};

use crate::chart::lookup::LookupPolicy;
use crate::chart::{self, ChartRef, EmbeddedChart, ExternalChart};
use crate::cli::Inspect;
use crate::cluster::ClusterState;
use crate::cluster::render::render_chart;
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::profile::{self, Profile, Release};
use crate::terminal::output;
use crate::tools::process::Program;
use crate::tools::{helm, kubectl, secrets_file, yaml};
use page::{ObjectSource, Page, TargetOverrides};

pub(crate) fn run(args: &Inspect, context: &Context) -> Result<ExitCode> {
    if args.chart {
        return Ok(show_chart(context));
    }
    let release = context.load_with_policy(args.name.as_deref(), LookupPolicy::IfReachable)?;
    let profile = &release.profile;
    let places = profile::read_document(&profile.path)?;
    let stored_secrets = secrets_file::read_file(&secrets_file::secrets_file_path(&profile.path, &profile.name))?;
    let rendered = rendered(context, &release, &ClusterState::default())?;
    let globals = &context.globals;
    let overrides = TargetOverrides { context: globals.context.is_some(), namespace: globals.namespace.is_some() };
    let page = Page { release: &release, places, stored_secrets, overrides, rendered };
    output::print_result(&if context.json() { output::to_json_text(&page.to_json()) } else { page.to_text() });
    match page.rendered {
        ObjectSource::Refused(why) => Err(refused(&why, profile)),
        _ => Ok(ExitCode::Success),
    }
}

/// Renders the objects with `helm template`, which needs no cluster. Without Helm, only the names are known.
pub(super) fn rendered(context: &Context, release: &Release, state: &ClusterState) -> Result<ObjectSource> {
    if context.tools.require_installed(&Program::Helm).is_err() {
        return Ok(ObjectSource::ByNames);
    }
    if let ChartRef::External(ExternalChart { metadata_error: Some(why), .. }) = &release.profile.chart {
        return Ok(ObjectSource::Unreached(why.clone()));
    }
    let reply = render_chart(&context.tools, &context.cache()?, release, state)?;
    if reply.success() {
        let mut objects = yaml::parse_documents(&reply.stdout);
        // Only `helm test` creates these objects.
        objects.retain(|object| object["metadata"]["annotations"]["helm.sh/hook"] != "test");
        return Ok(ObjectSource::ByHelm(objects));
    }
    Ok(ObjectSource::Refused(kubectl::from_output("helm template", &reply).to_string()))
}

fn refused(why: &str, profile: &Profile) -> anyhow::Error {
    let show = match &profile.chart {
        ChartRef::Builtin => "mqctl inspect --chart".to_owned(),
        ChartRef::External(chart) => helm::show("values", &chart.source()).to_string(),
    };
    let text = format!("{}: the chart rejects these settings: {why}", profile.path.display());
    Failure::new(ExitCode::InvalidProfile, text).hint(format!("{show}   # lists the possible `values`")).into()
}

fn show_chart(context: &Context) -> ExitCode {
    if context.json() {
        let chart: Value = json!({"apiVersion": "mqctl/v1", "kind": "Inspection", "chart": chart::in_json(&ChartRef::Builtin, EmbeddedChart::Builtin), "valuesYaml": chart::builtin_values()});
        output::print_result(&output::to_json_text(&chart));
        return ExitCode::Success;
    }
    let (version, digest) = (chart::BUILTIN_VERSION, EmbeddedChart::Builtin.digest());
    output::print_verbatim(&format!("# builtin {version}, digest {digest}\n{}", chart::builtin_values().trim_end()));
    ExitCode::Success
}
