//! The Helm charts that mqctl supports. `families` describes each chart family in its own file, and
//! `profile::helm` turns a profile into chart values.

use crate::text::Text;

pub use chart_ref::ChartRef;
pub use default_values::Contents;
pub(crate) use default_values::{find, find_in, is_empty, set, set_in};
pub use embedded::{BUILTIN_VERSION, EmbeddedChart, VALUES_DIGEST, export, extract, require_empty};
pub(crate) use embedded::{builtin_contents, builtin_values, builtin_variables};
pub use exported::ExportedChart;
pub use external::{ChartMetadata, ExternalChart, describe};
pub(crate) use families::table::LIVENESS_DELAY_SECONDS;
pub use families::{ChartFamily, ProfileField};
pub use lookup::LookupError;
pub use names::{CONTAINER, ResourceNames};
pub(crate) use names::{IN_ORDER, PARALLEL, POLICY};
pub use reference::{ChartLocation, ChartRequest};
pub use rendered_names::RenderedNames;
pub(crate) use rendered_names::{broker, data_claim};
pub(crate) use values_schema::{Refused, Violation, violations};
pub(crate) use version::split_title;

mod available_versions;
pub mod chart_ref;
pub(crate) mod default_values;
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

/// Suggests what to put in the profile for a release of this chart. `title` is the chart as Helm
/// reports it.
pub(crate) fn profile_hint(title: &str) -> Text {
    match EmbeddedChart::from_title(title) {
        Some(chart) => {
            Text::setting(format!("chart: {}", chart.reference())).comment("in the profile")
        }
        None => "set `chart.ref` in the profile to that chart".into(),
    }
}
