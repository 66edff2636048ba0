//! `mqctl inspect`: shows a chart's options and their defaults, like `helm show values`.

use anyhow::Result;
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use crate::chart::{self, BUILTIN_VERSION, ChartLocation, EmbeddedChart, lookup};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::profile::{self, Profile};
use crate::ui::output;

/// Show a chart's options and their defaults
///
/// Prints the values.yaml of the profile's chart, with its comments. You can set these options
/// under `values:` in the profile. Use --chart to look at any other chart. If there are no profiles
/// yet, it shows the built-in chart. No cluster is needed.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl inspect prodmq                       show the options of its chart
  mqctl inspect --chart bitnami/rabbitmq     show those of another chart")]
pub struct InspectArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: Option<String>,
    /// Chart to show: builtin, REPO/CHART, an OCI reference or a path
    #[arg(long, value_name = "CHART", conflicts_with = "profile_name")]
    pub chart: Option<String>,
    /// Version of a remote chart
    #[arg(long, value_name = "VERSION", requires = "chart", conflicts_with = "profile_name")]
    pub chart_version: Option<String>,
}

/// The result of `inspect`.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ChartValues {
    chart: String,
    /// Null if the version wasn't specified.
    version: Option<String>,
    values_yaml: String,
}

pub(crate) fn run(args: &InspectArgs, context: &Context) -> Result<ExitCode> {
    let has_profile = args.name.is_some()
        || context.globals.profile.is_some()
        || !profile::list(&context.search_path()).is_empty();

    let values = match &args.chart {
        Some(typed) => of_reference(context, typed, args.chart_version.as_deref())?,
        None if has_profile => of_profile(context, &context.load(args.name.as_deref())?.profile)?,
        None => of_embedded(EmbeddedChart::Builtin),
    };

    if context.json() {
        output::print_json(values);
    } else {
        output::print_verbatim(values.values_yaml.trim_end());
    }
    Ok(ExitCode::Success)
}

fn of_reference(context: &Context, typed: &str, version: Option<&str>) -> Result<ChartValues> {
    if let Some(chart) = EmbeddedChart::from_reference(typed) {
        return Ok(of_embedded(chart));
    }

    let location = ChartLocation::read(&ChartLocation::complete_path(typed))
        .map_err(|reason| Failure::new(ErrorKind::Usage, format!("`--chart`: {reason}")))?;

    // Show the version that `init` would choose.
    let version = version.or_else(|| location.tested_version());
    of_external(context, &location, version)
}

fn of_profile(context: &Context, profile: &Profile) -> Result<ChartValues> {
    if let Some(copy) = &profile.exported {
        let location = ChartLocation::Local(copy.reference.clone().into());
        return of_external(context, &location, Some(&copy.version));
    }

    match profile.chart.external() {
        Some(chart) => of_external(context, &chart.location, Some(&chart.version)),
        None => Ok(of_embedded(profile.embedded)),
    }
}

fn of_embedded(chart: EmbeddedChart) -> ChartValues {
    ChartValues {
        chart: chart.reference().to_owned(),
        version: Some(BUILTIN_VERSION.to_owned()),
        values_yaml: chart::builtin_values().to_owned(),
    }
}

fn of_external(
    context: &Context,
    location: &ChartLocation,
    version: Option<&str>,
) -> Result<ChartValues> {
    Ok(ChartValues {
        chart: location.name(),
        version: version.map(str::to_owned),
        values_yaml: lookup::values_yaml(&context.tools, location, version)?,
    })
}
