//! `mqctl profile list`

use clap::Args;
use serde_json::{Value, json};

use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::profile::{self, LoadError, Profile, ProfileEntry, SearchPath};
use crate::text::{Text, mqctl, text};
use crate::ui::output;
use crate::ui::page::{Page, Table};

/// List all profiles that mqctl finds
///
/// mqctl searches the nearest directory `profiles`, here or in a parent, then `$MQCTL_PROFILES`,
/// then mqctl/profiles in your configuration directory. If two profiles have the same name, mqctl
/// uses the first one. A file whose name begins with `_`, such as a base for `extends`, is no
/// profile.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl profile list                                        show a table
  mqctl profile list -o json | jq -r '.profiles[].name'     print the names only")]
pub struct ListArgs {}

struct ListedProfile {
    entry: ProfileEntry,
    profile: Result<Profile, LoadError>,
}

pub(crate) fn run(context: &Context) -> ExitCode {
    let search_path = context.search_path();
    let profiles: Vec<ListedProfile> = profile::list(&search_path)
        .into_iter()
        .map(|entry| ListedProfile { profile: profile::load(&entry.path), entry })
        .collect();

    if context.json() {
        output::print_json(&to_json(&profiles, &search_path));
    } else if !profiles.is_empty() {
        output::print_result(page(&profiles));
    }

    if profiles.is_empty() {
        let folders: Vec<String> =
            search_path.folders().map(|folder| folder.display().to_string()).collect();
        output::print_status(format!("no profile in {}", folders.join(", ")));
    }
    ExitCode::Success
}

fn page(profiles: &[ListedProfile]) -> Page {
    let mut rows = vec![["profile", "namespace", "release", "chart", "file", ""].map(Text::from)];
    rows.extend(profiles.iter().map(ListedProfile::row));
    Table::new(rows).into()
}

fn to_json(profiles: &[ListedProfile], search_path: &SearchPath) -> Value {
    json!({
        "apiVersion": "mqctl/v1",
        "kind": "ProfileList",
        "places": search_path.folders().collect::<Vec<_>>(),
        "profiles": profiles.iter().map(ListedProfile::to_json).collect::<Vec<_>>(),
    })
}

impl ListedProfile {
    fn row(&self) -> [Text; 6] {
        let [namespace, release, chart] = match &self.profile {
            Ok(profile) => [
                profile.namespace.to_string().into(),
                profile.release.to_string().into(),
                profile.chart_reference().into(),
            ],
            Err(_) => ["-"; 3].map(Text::from),
        };
        let file = self.entry.path.display().to_string();
        [Text::from(&self.entry.name), namespace, release, chart, file.into(), self.note()]
    }

    /// Why the profile may not be usable: another file hides it, it has mistakes, or only Helm can
    /// identify its chart.
    fn note(&self) -> Text {
        if let Some(other) = &self.entry.hidden_by {
            return format!("hidden by {}", other.display()).into();
        }

        let name = &self.entry.name;
        match &self.profile {
            Ok(_) => Text::default(),
            Err(LoadError::Invalid(_)) => {
                text!["has mistakes: ", mqctl!["check", "--offline", name].offline()]
            }
            Err(LoadError::Unreadable(_)) => "cannot be read".into(),
            Err(LoadError::ChartLookup(_)) => {
                text!["chart not checked: ", mqctl!["inspect", name].offline()]
            }
        }
    }

    fn to_json(&self) -> Value {
        let profile = self.profile.as_ref().ok();
        json!({
            "name": self.entry.name,
            "path": self.entry.path,
            "place": self.entry.path.parent(),
            "hiddenBy": self.entry.hidden_by,
            "valid": profile.is_some(),
            "namespace": profile.map(|profile| &profile.namespace),
            "release": profile.map(|profile| &profile.release),
            "chart": profile.map(Profile::chart_reference),
        })
    }
}
