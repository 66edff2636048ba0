//! `mqctl upgrade NAME [--to VERSION]`

use anyhow::Result;
use serde_json::json;

use super::install;
use crate::cli::upgrade::Upgrade;
use crate::cluster::observe::{StateQuery, fetch_state};
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::plan::release_change::{Operation, OptIns};
use crate::terminal::{command_name, output};
use crate::tools::rabbitmq::versions::{self, Series};

pub(crate) fn run(args: &Upgrade, context: &Context) -> Result<ExitCode> {
    if let Some(to) = &args.to {
        return show_upgrade_path(args.name.as_deref(), to, context);
    }
    let verb = Operation::Upgrade { enable_feature_flags: args.enable_feature_flags };
    let opt_ins = OptIns {
        replaces_release: false,
        repair_record: context.allows(args.repair_record),
        recreate: context.allows(args.recreate_statefulset),
        adopt: context.allows(args.adopt_objects),
        feature_flags: context.allows(args.enable_feature_flags),
        scale: false,
        prune: args.prune,
        without_chart: false,
        via: &args.via,
    };
    install::carry_out(context, || install::prepare(args.name.as_deref(), Some(verb), opt_ins, context))
}

/// Prints the upgrade path from the version that has booted on the volumes. Before the first installation it begins
/// with the profile's version.
fn show_upgrade_path(name: Option<&str>, to: &str, context: &Context) -> Result<ExitCode> {
    let release = context.load(name)?;
    context.require_tools()?;
    let state = fetch_state(&context.tools, &StateQuery::new(&release, &[]))?;
    let from = series(state.volume_image().unwrap_or(&release.profile.image.tag))?;
    let to = series(to)?;
    let path = versions::upgrade_path(from, to);
    if path.is_empty() && from != to {
        let text = format!("RabbitMQ has no upgrade path from {from} to {to}");
        return Err(Failure::new(ExitCode::Mismatch, text).hint("https://www.rabbitmq.com/docs/upgrade").into());
    }
    output::print_result(&if context.json() {
        output::to_json_text(&to_json(from, &path))
    } else {
        command_name::localize(&to_text(from, &path, &release.profile.name)).into_owned()
    });
    Ok(ExitCode::Success)
}

fn series(text: &str) -> Result<Series> {
    let unknown = || Failure::new(ExitCode::Usage, format!("`{text}` is not a version of RabbitMQ, such as 4.2"));
    Ok(Series::parse(text).ok_or_else(unknown)?)
}

fn to_json(from: Series, path: &[Series]) -> serde_json::Value {
    let path: Vec<String> = path.iter().map(ToString::to_string).collect();
    json!({"apiVersion": "mqctl/v1", "kind": "UpgradePath", "from": from.to_string(), "path": path})
}

fn to_text(from: Series, path: &[Series], profile: &str) -> String {
    if path.is_empty() {
        return format!("already on {from}: for another {from} release, change only `version` or `image.tag`");
    }
    let mut lines = vec![format!("now RabbitMQ {from}")];
    for step in path {
        let khepri = if *step > versions::LAST_WITH_MNESIA { " and khepri_db" } else { "" };
        lines.push(format!("  -> {step}   first enable all stable feature flags{khepri}"));
    }
    lines.push(format!(
        "set `version` or `image.tag` in the profile to the last one, then run: mqctl upgrade {profile} --enable-feature-flags"
    ));
    lines.join("\n")
}
