//! Predicts whether a new cluster will have the profile's user.
//!
//! Source: RabbitMQ documentation, Definitions, "Definition Import at Node Boot Time".

use serde_json::Value;

use crate::diagnosis::finding::{Finding, Fix};
use crate::error::code::ErrorCode;
use crate::live::boot_definitions::BootDefinitions;
use crate::live::rendered::files_among;
use crate::live::state::ClusterState;
use crate::profile::Profile;
use crate::system::conf;
use crate::system::secret::{SecretStore, references};
use crate::text::plurals::named;

/// Warns if the brokers import definitions without that user, because RabbitMQ won't create it then.
/// A file that the chart doesn't render is unknown, so it gets no warning.
pub(crate) fn left_out(
    profile: &Profile,
    state: &ClusterState,
    objects: &[Value],
    secrets: &SecretStore,
) -> Option<Finding> {
    // Existing brokers can be asked instead.
    if state.has_existing_data() {
        return None;
    }

    let user = &profile.credentials.username;
    let imported = imported_users(objects, secrets)?;
    if imported.contains(user) {
        return None;
    }

    let mut title = format!(
        "the profile's user `{user}` won't exist, because the brokers import definitions that don't \
         include it"
    );
    let mut fix = format!("add `{user}` to them, with the profile's password and full access");
    if !imported.is_empty() {
        title += &format!(" (they have {})", named(&imported));
        fix = format!(
            "set `credentials.username` to their administrator and put its password in the secrets \
             file, or {fix}"
        );
    }
    Some(Finding::forecast(ErrorCode::MissingUser, title).fix(Fix::manual(fix)))
}

fn imported_users(objects: &[Value], secrets: &SecretStore) -> Option<Vec<String>> {
    let configuration = files_among(objects, ".conf");
    let settings = configuration.iter().flat_map(|file| conf::settings(file.reveal()));
    let import = settings
        .filter(|it| matches!(it.key, "load_definitions" | "definitions.local.path"))
        .last()?;

    let files = files_among(objects, import.value.rsplit('/').next()?);
    let [file] = &files[..] else { return None };

    // A file with passwords is usually a secret value, which the chart only saw a reference to.
    let mut text = file.reveal().trim();
    if references::is_reference(text) {
        text = secrets.values.reveal(references::names_in(text).first()?)?;
    }

    // So the chart hasn't expanded its templates either.
    let users = BootDefinitions::users_in(text)?;
    let is_literal = |name: &String| !name.contains("{{") && references::names_in(name).is_empty();
    users.iter().all(is_literal).then_some(users)
}
