//! The steps that turn classic queues into quorum queues, for any advice that recommends those.

use crate::diagnosis::finding::Fix;
use crate::diagnosis::way_to_profile::Way;
use crate::live::state::ClusterState;
use crate::live::state::chart_source::ChartSource;
use crate::profile::Profile;
use crate::text::mqctl;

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
        return edit_and_sync(name);
    }

    let path = profile.path.with_file_name(file_name(name));
    create_file(name, &path.to_string_lossy()).then(edit_and_sync(name))
}

fn in_new_profile(name: &str) -> Fix {
    create_file(name, "PATH")
        .placeholder("PATH", format!("{} in the profile's directory", file_name(name)))
        .then(edit_and_sync(name))
}

fn create_file(name: &str, path: &str) -> Fix {
    Fix::inspect(mqctl!["definitions", "export", name, "--file", path])
        .then(Fix::edit_profile(format!("definitions: {}", file_name(name))))
}

fn edit_and_sync(name: &str) -> Fix {
    Fix::manual(r#"set `"x-queue-type": "quorum"` in the definitions file"#)
        .then(Fix::operation(mqctl!["definitions", "sync", name]))
}

fn file_name(name: &str) -> String {
    format!("{name}.definitions.json")
}
