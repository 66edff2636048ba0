//! The Helm charts that mqctl supports. `families` has one file for each chart family, with its values keys and object
//! names. `profile::helm` derives the values that a chart gets for a profile.

pub use crate::chart::chart_ref::ChartRef;
pub(crate) use crate::chart::chart_ref::in_json;
pub use crate::chart::embedded::{BUILTIN_VERSION, EmbeddedChart, VALUES_DIGEST};
pub use crate::chart::names::{CONTAINER, ResourceNames};
pub(crate) use crate::chart::names::{PARALLEL, POLICY};
pub use custom::{CustomChart, ValuePath};
pub use default_values::Contents;
pub(crate) use default_values::{find_in, is_empty};
pub(crate) use embedded::{builtin_contents, builtin_values, builtin_variables};
pub use embedded::{export, extract, require_empty};
pub use exported::ExportedChart;
pub(crate) use external::split_title;
pub use external::{ChartMetadata, ExternalChart, describe};
pub(crate) use families::table::LIVENESS_DELAY_SECONDS;
pub(crate) use families::{CUSTOM, set};
pub use families::{ChartFamily, ProfileField, ValuesLayout};
pub use lookup::LookupError;
pub use reference::{ChartLocation, ChartRequest, DeclaredFamily};
pub use rendered_names::{RenderedNames, SecretField};
pub(crate) use rendered_names::{broker, data_claim};
pub(crate) use values_schema::{Refused, Violation, violations};

pub mod chart_ref;
mod custom;
mod default_values;
mod embedded;
mod exported;
mod external;
pub(crate) mod families;
pub(crate) mod lookup;
pub mod names;
pub(crate) mod reference;
pub(crate) mod refusal;
mod rendered_names;
pub(crate) mod settings;
mod values_schema;
pub(crate) mod version;

/// Returns what to write into a profile for a release of this chart. `title` is the chart as Helm reports it.
pub(crate) fn profile_hint(title: &str) -> String {
    match EmbeddedChart::from_title(title) {
        Some(chart) => format!("chart: {}   # in the profile", chart.reference()),
        None => "name that chart in the profile: `chart.ref`".to_owned(),
    }
}
