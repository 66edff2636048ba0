//! Builds Helm commands and parses their output.
//!
//! Helm 3.13 through 4.x accept the same arguments for all of this, and version differences are
//! confined to this module. Helm 4 has no `list --all`, so each state is listed explicitly.

pub use commands::{
    ChartSource, dry_run, history, list, list_all, manifest, manifest_of, metadata, rollback, show,
    template, uninstall, uninstall_keeping_history, values, version,
};
pub(crate) use commands::{SUPPORTED, hidden_values, pull, search_versions, upgrade_install};
pub(crate) use release::last_success;
pub use release::{HelmRelease, Revision, record_name};
pub(crate) use replies::{failure_without_chart_text, parse_json, printed, read_optional_manifest};
pub use replies::{
    is_about_ownership, needs_server_lookup, read_history, read_list, read_list_of_all,
    read_manifest, read_rendered, read_template, read_values,
};
pub(crate) use variants::with_optional_apis;
pub use variants::{
    as_template, for_helm_3, for_kubernetes, for_openshift, with_placeholders, with_server_lookup,
};

mod commands;
pub(crate) mod documents;
pub mod hooks;
pub mod manifest_diff;
pub mod privileges;
pub mod record;
pub mod record_secrets;
pub(crate) mod record_size;
mod release;
pub mod removed_apis;
mod replies;
pub(crate) mod review;
mod stderr;
pub(crate) mod value_flags;
mod variants;
