//! The steps that turn classic queues into quorum queues, for any advice that recommends those.

use crate::diagnosis::finding::Fix;
use crate::diagnosis::way_to_profile::Way;
use crate::live::state::ClusterState;
use crate::live::state::chart_source::ChartSource;
use crate::profile::Profile;
use crate::text::mqctl;

const SET_TYPE: &str =
    r#"add `"x-queue-type": "quorum"` to its arguments in your applications and"#;

/// For a release without a profile, this starts with the way to get one.
pub(crate) fn steps(profile: &Profile, state: &ClusterState, chart: Option<&ChartSource>) -> Fix {
    let Some(live) = &profile.discovered else { return steps_by_profile(profile) };

    match Way::of(live, state, chart) {
        Way::SideBySide(_) => {
            let migrate = mqctl!["migrate", profile.name, "--chart", "builtin"];
            Fix::operation(migrate.args(["--queues", "quorum"]))
                .note("this moves the messages to a second release")
        }
        way => way.steps(live, &profile.name, state).then(in_new_profile(way.profile_name(live))),
    }
}

/// The same without a look at the cluster. If `init` can't take the release over, it says what can.
pub(crate) fn steps_by_profile(profile: &Profile) -> Fix {
    let name = &profile.name;
    if let Some(live) = &profile.discovered {
        return Fix::operation(mqctl!["init", live.release]).then(in_new_profile(&live.release));
    }
    if profile.definitions.is_some() {
        return edit_and_sync(name, format!("{SET_TYPE} in the definitions file"));
    }

    let path = profile.path.with_file_name(file_name(name));
    export(name, &path.to_string_lossy()).then(use_new_file(name))
}

fn in_new_profile(name: &str) -> Fix {
    export(name, "PATH")
        .placeholder("PATH", format!("{} in the profile's directory", file_name(name)))
        .then(use_new_file(name))
}

fn export(name: &str, path: &str) -> Fix {
    Fix::inspect(mqctl!["definitions", "export", name, "--file", path])
}

fn use_new_file(name: &str) -> Fix {
    let setting = format!("definitions: {}", file_name(name));
    edit_and_sync(name, format!("{SET_TYPE} in that file, and set `{setting}` in the profile"))
}

fn edit_and_sync(name: &str, edit: String) -> Fix {
    Fix::manual(edit).then(Fix::operation(mqctl!["definitions", "sync", name]))
}

fn file_name(name: &str) -> String {
    format!("{name}.definitions.json")
}
