//! The answer if the new chart can use the existing volumes: the reasons, the steps, the downtime and the rollback.
//! mqctl changes nothing here, because the user edits the profile.

use serde_json::{Value, json};

use super::OldRelease;
use super::new_release::new_values;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::profile::Profile;
use crate::profile::helm::chart_change::{self, LayoutComparison};
use crate::profile::translate::Translation;
use crate::terminal::{command_name, output};

/// Prints the steps. `new` is the drafted profile, and `chart` is `builtin` or `operator`.
pub(super) fn show(
    context: &Context,
    old: &OldRelease<'_>,
    new: &Profile,
    chart: &str,
    rows: &[LayoutComparison],
) -> ExitCode {
    let profile = chart_change::with_chart(&old.release.profile, new);
    let Translation { values, warnings, .. } = new_values(old, &profile, false);
    for warning in warnings {
        output::print_status(&format!("warning: {warning}"));
    }
    if context.json() {
        let row = |row: &LayoutComparison| json!({"what": row.what, "old": row.old, "new": row.new});
        output::print_result(&output::to_json_text(&json!({
            "apiVersion": "mqctl/v1", "kind": "Fit", "inPlace": true,
            "rows": rows.iter().map(row).collect::<Vec<_>>(), "profile": {"chart": chart, "values": values},
        })));
        return ExitCode::Success;
    }
    let (name, path) = (&old.release.profile.name, old.release.profile.path.display());
    let [old_chart, new_chart] = [&old.release.profile, &profile].map(Profile::chart_title);
    let [from, to] = [&old.release.profile, &profile].map(|profile| profile.names().client_service().to_owned());
    let address =
        if from == to { "at the same address".to_owned() } else { format!("at Service {to} instead of {from}") };
    let mut lines = vec![format!("{new_chart} can use the volumes of {name} ({old_chart}); nothing was changed")];
    lines.extend(rows.iter().map(|row| format!("  √ {:<20} {}", row.what, row.old)));
    lines.extend([
        "to change the chart in place, without moving messages:".to_owned(),
        format!("  1  mqctl delete {name}      # keeps the volumes and the Secret; disconnects all clients"),
        format!("  2  in {path}, replace `chart` and the `values` of the old chart with:"),
        format!("     chart: {chart}"),
        format!("     values: {}", Value::Object(values)),
        format!("  3  mqctl install {name}     # uses the same volumes; clients can connect again, {address}"),
        "the brokers are down between steps 1 and 3. To go back, restore `chart` and `values` and repeat the steps"
            .to_owned(),
        format!("to migrate without downtime, run the same command with --as {}", new.name),
    ]);
    for line in lines {
        output::print_result(&command_name::localize(&line));
    }
    ExitCode::Success
}
