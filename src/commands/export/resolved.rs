//! `mqctl export NAME profile`: the profile with its bases merged and its defaults filled in.

use serde_json::{Value, json};

use crate::chart;
use crate::profile::Release;
use crate::system::secret::in_values::masked;
use crate::system::units::format_duration;
use crate::system::yaml;

pub(super) fn to_yaml(release: &Release) -> String {
    let Release { profile, target, .. } = release;

    // A valid profile contains no secrets, but these sections hold free text, so err on the side of
    // masking.
    let mut fields = profile.text.fields();
    let hidden = masked(&fields);
    for key in ["configuration", "expose", "values"] {
        if let Some(section) = hidden.get(key) {
            fields[key] = section.clone();
        }
    }

    let mut set = |path: &[&str], value: Value| chart::set(&mut fields, path, value);
    set(&["release"], json!(target.release));
    set(&["namespace"], json!(target.namespace));
    set(&["protected"], json!(profile.protected));
    set(&["image", "repository"], json!(profile.image.repository));
    set(&["replicas"], json!(profile.replicas));
    set(&["storage", "size"], json!(profile.storage.size.as_str()));
    set(&["credentials", "username"], json!(profile.credentials.username));
    set(&["timeouts", "install"], json!(format_duration(profile.timeouts.install)));
    set(&["timeouts", "boot"], json!(format_duration(profile.timeouts.boot)));
    set(&["timeouts", "reconnect"], json!(format_duration(profile.timeouts.reconnect)));

    // `version` is another way to choose the tag, and a profile can't have both.
    if !profile.has_version {
        set(&["image", "tag"], json!(profile.image.tag));
    }
    if profile.uses_embedded_chart() {
        set(&["chart"], json!(profile.embedded.reference()));
    }

    fields.as_object().map(|fields| yaml::block(fields, 0)).unwrap_or_default()
}
