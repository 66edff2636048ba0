//! The patterns that several fields of the profile's JSON Schema share.

use crate::chart::ChartFamily;

pub(super) const DNS_NAME: &str =
    r"^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$";
pub(super) const DNS_LABEL: &str = "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$";
pub(super) const FILE_PATH: &str = "^[^~]";
pub(super) const NOT_BLANK: &str = r"\S";
pub(super) const USERNAME: &str = "^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$";

// The three forms of `chart.ref`.
pub(super) const EMBEDDED_CHART: &str = "^(builtin|operator)$";
pub(super) const LOCAL_CHART: &str = r"^\.{0,2}/";
pub(super) fn remote_chart() -> String {
    const WORD: &str = "[A-Za-z0-9][A-Za-z0-9._-]*";
    let short = ChartFamily::short_references().collect::<Vec<_>>().join("|");
    format!("^({short}|{WORD}/{WORD}|oci://{WORD}(:[0-9]{{1,5}})?(/{WORD})+)$")
}
