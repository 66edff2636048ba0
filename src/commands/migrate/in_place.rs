//! Explains how to switch charts in place when the new chart can use the existing volumes: why it
//! works, the steps, the downtime and how to roll back. mqctl changes nothing here, because the
//! user has to edit the profile.

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::SourceRelease;
use super::new_release::new_values;
use super::translate::Translation;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::profile::Profile;
use crate::profile::helm::chart_change::{self, LayoutComparison};
use crate::text::{Style, Text, mqctl, text};
use crate::ui::document::Document;
use crate::ui::output;
use crate::ui::page::Page;

/// Prints the steps. `new` is the drafted profile, and `chart` is `builtin` or `operator`.
pub(super) fn show(
    context: &Context,
    old: &SourceRelease<'_>,
    new: &Profile,
    chart: &str,
    layouts: &[LayoutComparison],
) -> ExitCode {
    let before = &old.release.profile;
    let after = chart_change::with_chart(before, new);
    let Translation { values, warnings, .. } = new_values(old, &after, false);
    for warning in warnings {
        output::print_warning(warning);
    }

    let change = InPlaceChange { before, after: &after, chart, values: values.into(), layouts };
    if context.json() {
        let profile = NewChart { chart, values: change.values };
        output::print_json(InPlaceMigration { in_place: true, rows: layouts, profile });
    } else {
        output::print_result(change.page(&new.name));
    }
    ExitCode::Success
}

/// The result of `migrate` when the release can switch charts in place.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InPlaceMigration<'a> {
    in_place: bool,
    rows: &'a [LayoutComparison],
    /// What to change in the profile.
    profile: NewChart<'a>,
}

impl Document for InPlaceMigration<'_> {}

#[derive(Serialize, JsonSchema)]
struct NewChart<'a> {
    chart: &'a str,
    values: Value,
}

struct InPlaceChange<'a> {
    before: &'a Profile,
    /// The same profile with the new chart.
    after: &'a Profile,
    chart: &'a str,
    /// The values for the new chart.
    values: Value,
    layouts: &'a [LayoutComparison],
}

impl InPlaceChange<'_> {
    /// `new_name` is the name that a second release would get.
    fn page(&self, new_name: &str) -> Page {
        let name = &self.before.name;
        let path = self.before.path.display();

        let mut page = Page::new();
        page.line(format!(
            "{} can reuse the volumes of {name} ({}); nothing was changed",
            self.after.chart_title(),
            self.before.chart_title()
        ));
        for layout in self.layouts {
            let head = text!["  ", Style::Good.text("✓"), format!(" {:<20} ", layout.field)];
            page.fact(head, &layout.old);
        }

        // The padding lines up the comments.
        let delete = text![mqctl!["delete", name], "   "]
            .comment("keeps the volumes and the Secret; disconnects all clients");
        let install = text![mqctl!["install", name], "  "].comment(format!(
            "reuses the volumes; in-cluster clients can reconnect {}",
            self.describe_address()
        ));

        page.line("To switch charts in place, without moving messages:");
        page.fact("  1  ", delete);
        page.fact(
            "  2  ",
            format!("In {path}, replace `chart` and the old chart's `values` with:"),
        );
        page.fact("     ", Text::setting(format!("chart: {}", self.chart)));
        page.fact("     ", Text::setting(format!("values: {}", self.values)));
        page.fact("  3  ", install);

        page.line(
            "The brokers will be down between steps 1 and 3. To roll back, repeat the steps \
             with the old `chart` and `values`.",
        );
        page.line(format!("To migrate without downtime, rerun this command with --as {new_name}"));
        page
    }

    fn describe_address(&self) -> String {
        let from = self.before.names().client_service().to_owned();
        let to = self.after.names().client_service().to_owned();
        if from == to {
            "at the same address".to_owned()
        } else {
            format!("to Service {to} instead of {from}")
        }
    }
}
