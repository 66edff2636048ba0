//! `mqctl plan NAME --to VERSION` for a release that another tool deploys.

use anyhow::{Context as _, Result};
use schemars::JsonSchema;
use serde::Serialize;

use crate::context::Context;
use crate::diagnosis::forecast::compatibility::{self, Compatibility};
use crate::diagnosis::forecast::frozen_image::{FrozenImage, end_of_line, is_past_the_end};
use crate::error::exit_code::ExitCode;
use crate::kube::target::Target;
use crate::live::applications::Applications;
use crate::live::discovery;
use crate::live::state::{ClusterState, helm_records};
use crate::operations::deploy::upgrade_path;
use crate::profile::Release;
use crate::rabbitmq::versions::{self, Series};
use crate::text::printable::one_line;
use crate::text::{Text, mqctl, text};
use crate::ui::output;
use crate::ui::page::Page;

/// The result of `plan --to` for a release without a profile.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "UpgradeCheck")]
pub(crate) struct UpgradeCheck<'a> {
    target: &'a Target,
    compatibility: &'a Compatibility,
}

/// Returns `ChangesFound` if `to` is a newer series than the one running.
pub(super) fn run(context: &Context, name: Option<&str>, to: &str) -> Result<ExitCode> {
    let series = upgrade_path::requested_series(to)?;
    let release = discovery::load(context, name)?;
    let applications = Applications::fetch(context, &release, &compatibility::QUERY)?;

    // If the brokers are mid-upgrade, start from the oldest version.
    let brokers = applications.traffic.habits.iter();
    let running: Vec<Series> = brokers.filter_map(|it| Series::parse(&it.version)).collect();
    for from in &running {
        upgrade_path::require_path(*from, series)?;
    }
    let from = running.into_iter().min().unwrap_or(series);

    let mut path = versions::upgrade_path(from, series);
    path.pop();
    let usual = |series| versions::default_version(series).map(str::to_owned);
    let mut steps: Vec<String> = path.into_iter().filter_map(usual).collect();
    steps.push(match usual(series) {
        Some(version) if to == series.to_string() => version,
        _ => to.to_owned(),
    });

    let mut compatibility = Compatibility::new(&release, &applications, &steps)
        .context("the brokers did not report their version")?;
    compatibility.is_verbose = context.globals.verbose > 0;
    let needs_other_image = add_image_blocker(context, &release, to, &mut compatibility);

    if context.json() {
        output::print_json(UpgradeCheck { target: &release.target, compatibility: &compatibility });
    } else {
        let version = one_line(&compatibility.path[0]);
        let chart = release.profile.chart_title();
        let headline = format!("{}     {chart} · RabbitMQ {version}", release.target.headline());

        let mut page = Page::from(headline);
        page.blank();
        page.append(compatibility.page());
        if from < series && !needs_other_image {
            page.blank();
            page.line(how_to_upgrade(&release, to));
        }
        output::print_result(page);
    }

    Ok(match applications.exit_code() {
        ExitCode::Success if from < series => ExitCode::ChangesFound,
        exit_code => exit_code,
    })
}

/// Returns whether the release's image is known to end before `to`.
fn add_image_blocker(
    context: &Context,
    release: &Release,
    to: &str,
    compatibility: &mut Compatibility,
) -> bool {
    let frozen = FrozenImage::of_profile(&release.profile, &compatibility.path[0]);
    let (Some(frozen), true) = (frozen, is_past_the_end(to)) else { return false };

    let records = helm_records::fetch(&context.tools, release).and_then(Result::ok);
    let chart = records.and_then(|records| records.chart);
    let way_out = frozen.way_out(&release.profile, &ClusterState::default(), chart.as_ref());

    let mut message = format!("{}, so {to} needs the official image", end_of_line());
    if frozen.may_have_newer_tags() {
        message += " or a Bitnami subscription";
    }
    compatibility.block_on_image(message, Text::from(&way_out));
    !frozen.may_have_newer_tags()
}

fn how_to_upgrade(release: &Release, to: &str) -> Text {
    if release.profile.discovered.as_ref().is_some_and(|found| found.is_managed) {
        let upgrade = mqctl!["upgrade", release.target.release, "--to", to];
        return text![
            "mqctl manages this release. From the directory with its profile, run: ",
            upgrade
        ];
    }

    "Upgrade one version at a time with the tool that deploys this release, and enable all \
     feature flags after each step. None of the steps can be undone."
        .into()
}
