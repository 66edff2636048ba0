//! `mqctl profile list`

use std::path::Path;

use serde_json::{Value, json};

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::profile::{self, LoadError, Profile, ProfileEntry};
use crate::terminal::shell;
use crate::terminal::{command_name, output};

pub(crate) fn run(context: &Context) -> ExitCode {
    let places = context.search_path();
    let found: Vec<Row> =
        profile::list(&places).into_iter().map(|entry| Row { profile: profile::load(&entry.path), entry }).collect();
    if context.json() {
        output::print_result(&output::to_json_text(&to_json(&found, &places.folders().collect::<Vec<_>>())));
    } else if !found.is_empty() {
        output::print_result(&command_name::localize(&to_text(&found)));
    }
    if found.is_empty() {
        let folders: Vec<String> = places.folders().map(|folder| folder.display().to_string()).collect();
        output::print_status(&format!("no profile in {}", folders.join(", ")));
    }
    ExitCode::Success
}

struct Row {
    profile: Result<Profile, LoadError>,
    entry: ProfileEntry,
}

fn to_text(found: &[Row]) -> String {
    let head = ["profile", "namespace", "release", "chart", "file", ""].map(str::to_owned).to_vec();
    let rows: Vec<Vec<String>> = std::iter::once(head).chain(found.iter().map(row)).collect();
    output::table(&rows).join("\n")
}

fn row(Row { profile, entry }: &Row) -> Vec<String> {
    let [namespace, release, chart] = match profile {
        Ok(profile) => [profile.namespace.to_string(), profile.release.to_string(), profile.chart_reference()],
        Err(_) => ["-"; 3].map(str::to_owned),
    };
    let file = entry.path.display().to_string();
    vec![entry.name.clone(), namespace, release, chart, file, note(profile, entry)]
}

/// Returns why the profile may not be usable: another file hides it, it has mistakes, or only Helm knows its chart.
fn note(profile: &Result<Profile, LoadError>, entry: &ProfileEntry) -> String {
    match (profile, &entry.hidden_by) {
        (_, Some(other)) => format!("hidden by {}", other.display()),
        (Err(LoadError::Invalid(_)), None) => {
            format!("has mistakes: mqctl profile check {}", shell::quote(&entry.name))
        }
        (Err(LoadError::Unreadable(_)), None) => "cannot be read".to_owned(),
        (Err(LoadError::ChartLookup(_)), None) => {
            format!("chart not checked: mqctl inspect {}", shell::quote(&entry.name))
        }
        (Ok(_), None) => String::new(),
    }
}

fn to_json(found: &[Row], places: &[&Path]) -> Value {
    let one = |Row { profile, entry }: &Row| {
        let profile = profile.as_ref().ok();
        json!({
            "name": entry.name, "path": entry.path, "place": entry.path.parent(), "hiddenBy": entry.hidden_by,
            "valid": profile.is_some(), "namespace": profile.map(|p| &p.namespace), "release": profile.map(|p| &p.release),
            "chart": profile.map(Profile::chart_reference),
        })
    };
    let profiles: Vec<Value> = found.iter().map(one).collect();
    json!({"apiVersion": "mqctl/v1", "kind": "ProfileList", "places": places, "profiles": profiles})
}
