//! Finds the local files and environment variables that a profile from the cluster or a backup
//! would use.
//!
//! Once the profile is written to disk, mqctl treats it as the user's own. Even `status` would then
//! send any variable it specifies to the brokers as a password. The user must approve these fields
//! before the profile is parsed, because parsing already reads files and looks up the chart.

use anyhow::Result;
use serde_json::Value;

use crate::chart::{ChartFamily, EmbeddedChart};
use crate::context::Context;
use crate::live::credentials::approval::{Approval, Request};
use crate::profile::backup::Location;
use crate::profile::{Profile, SecretSource};
use crate::system::yaml;
use crate::text::{Text, printable};

/// `destination` is the namespace and release. `own_fields` are the fields the user chose.
///
/// # Errors
/// Fails if approval is needed and the user declines or can't be prompted.
pub(crate) fn require_approval(
    context: &Context,
    text: &str,
    destination: &str,
    own_fields: &[&str],
) -> Result<()> {
    let (document, _) = yaml::parse_with_diagnostics(text);
    let fields = document.map(|document| document.value).unwrap_or_default();

    let inputs = inputs(&fields, own_fields);
    if inputs.is_empty() {
        return Ok(());
    }

    let lines = inputs.iter().map(|input| format!("  {}", printable::escaped(input)));
    let listing = lines.collect::<Vec<_>>().join("\n");
    let approval = Approval::of(["recorded profile", destination, listing.as_str()]);
    let problem = format!(
        "the profile for {destination} comes from an untrusted source and could expose your \
         files or credentials"
    );
    let request = Request {
        heading: &problem,
        listing,
        question: "Do you recognize these settings? [y/N]",
        refusal: &problem,
        hint: "run the same command in a terminal to approve these settings".into(),
    };
    approval.require(context, request)
}

/// Lists the settings that need approval, as `FIELD: VALUE`.
fn inputs(fields: &Value, own_fields: &[&str]) -> Vec<String> {
    let mut sensitive = vec![
        "extends",
        "definitions",
        "credentials.password.env",
        "credentials.password.file",
        "credentials.erlangCookie.env",
        "credentials.erlangCookie.file",
    ];

    // A repository that can run commands is approved separately, when it's first used.
    let repository = fields["backup"]["repository"].as_str().and_then(|it| it.parse().ok());
    if repository.is_some_and(|location: Location| !location.can_run_commands()) {
        sensitive.push("backup.repository");
    }

    // A chart can read any Secret that the user can. References without `oci://` point to a
    // repository or directory that the user set up.
    let chart = fields["chart"]["ref"].as_str().unwrap_or("builtin");
    let is_public = ChartFamily::ALL.iter().any(|family| family.public_reference("") == chart);
    if chart.starts_with("oci://") && !is_public {
        sensitive.push("chart.ref");
    }
    sensitive.retain(|field| !own_fields.contains(field));

    // Unlike mqctl's own charts, many others evaluate their values as templates.
    let may_evaluate_values = EmbeddedChart::from_reference(chart).is_none();

    let mut inputs = Vec::new();
    for (path, value) in fields.as_object().into_iter().flat_map(yaml::walk) {
        let field = path.join(".");
        let is_sensitive = sensitive.contains(&field.as_str()) && !value.is_null();
        if is_sensitive || (may_evaluate_values && has_template(value)) {
            inputs.push(format!("{field}: {}", yaml::flow(value)));
        }
    }
    inputs
}

fn has_template(value: &Value) -> bool {
    match value {
        Value::String(text) => text.contains("{{"),
        Value::Object(fields) => fields.keys().any(|key| key.contains("{{")),
        _ => false,
    }
}

/// Warns about settings that can run a command. Each needs its own approval when it's used.
pub(crate) fn command_warnings(profile: &Profile) -> Vec<Text> {
    let sources = [&profile.credentials.password, &profile.credentials.erlang_cookie];
    let commands =
        sources.into_iter().flatten().filter(|it| matches!(it, SecretSource::Command(_)));
    let repository = profile.backup.repository.iter().filter(|it| it.can_run_commands());

    let mut settings: Vec<String> = commands.map(ToString::to_string).collect();
    settings.extend(repository.map(|location| format!("the backup repository `{location}`")));

    let warning = |setting: &String| {
        let setting = printable::one_line(setting);
        format!(
            "the profile comes from an untrusted source and uses {setting}; review it before \
             you approve it"
        )
        .into()
    };
    settings.iter().map(warning).collect()
}
