//! Finds out which chart a profile uses.

use std::path::{Component, Path, PathBuf};

use super::custom_chart;
use super::raw::RawProfile;
use crate::chart::chart_ref::ChartRef;
use crate::chart::{
    BUILTIN_VERSION, CUSTOM, ChartFamily, ChartLocation, ChartMetadata, ChartRequest, DeclaredFamily, EmbeddedChart,
    ExportedChart, ExternalChart, LookupError, ValuesLayout, reference,
};
use crate::profile::errors::Diagnostics;
use crate::tools::yaml::sanitize;

/// A function that identifies a chart.
pub type ChartLookupFn<'a> = &'a dyn Fn(&ChartRequest) -> Result<ChartMetadata, LookupError>;

const REF: [&str; 2] = ["chart", "ref"];
const VERSION: [&str; 2] = ["chart", "version"];
const DIALECT: [&str; 2] = ["chart", "dialect"];

/// The fields of a profile that `chart` in its file determines.
pub(super) struct ResolvedChart {
    pub(super) chart: ChartRef,
    pub(super) embedded: EmbeddedChart,
    pub(super) exported: Option<ExportedChart>,
}

/// Returns the profile's chart. `check` calls this function after it has checked the other fields, because Helm does
/// not run for a profile with mistakes.
pub(super) fn chart(
    file: &RawProfile,
    path: &Path,
    lookup: ChartLookupFn<'_>,
    errors: &mut Diagnostics,
) -> Option<ResolvedChart> {
    let declared = file.dialect.map(|word| declared(word, errors));
    if file.custom.is_some() && file.dialect != Some(CUSTOM) {
        errors.at_key(&["chart", "custom"], "only a chart of `dialect: custom` has it; set that, or delete this key");
    }
    let text = file.chart_ref.unwrap_or("builtin");
    if let Some(embedded) = EmbeddedChart::from_reference(text) {
        if file.dialect.is_some() {
            errors.at_value(&DIALECT, "the built-in chart has no dialect; delete this key");
        }
        require_version(file, BUILTIN_VERSION, errors);
        return Some(ResolvedChart { chart: ChartRef::Builtin, embedded, exported: None });
    }
    let location = ChartLocation::read(text).map_err(|reason| errors.at_value(&REF, reason)).ok()?;
    // A folder may contain a copy of the built-in chart, which needs no image. Only the lookup shows that.
    let may_be_exported = declared.is_none() && !location.is_remote() && !location.is_packed();
    if !may_be_exported {
        require_image(file, errors);
    }
    let location = match location {
        ChartLocation::Local(chart) => ChartLocation::Local(beside(path, &chart)),
        remote @ ChartLocation::Remote(_) => {
            require_exact_version(file, errors)?;
            remote
        }
    };
    let declared = match declared {
        Some(family) => Some(family?),
        None => None,
    };
    let resolved = resolve(file, location, declared, lookup, errors);
    if may_be_exported && resolved.as_ref().is_none_or(|resolved| resolved.exported.is_none()) {
        require_image(file, errors);
    }
    resolved
}

/// Joins a relative path to the profile's folder.
fn beside(profile: &Path, path: &Path) -> PathBuf {
    let joined = profile.parent().unwrap_or(Path::new("")).join(path);
    joined.components().filter(|part| *part != Component::CurDir).collect()
}

fn require_version(file: &RawProfile, actual: &str, errors: &mut Diagnostics) {
    if let Some(version) = file.chart_version.filter(|version| *version != actual) {
        errors.at_value(&VERSION, format!("the chart is version {actual}, not `{}`", sanitize(version)));
    }
}

/// Requires an exact version of a remote chart, so that every run uses the same chart.
fn require_exact_version(file: &RawProfile, errors: &mut Diagnostics) -> Option<()> {
    match file.chart_version {
        Some(version) if reference::is_exact(version) => return Some(()),
        Some(range) => {
            let text = format!("expected one version such as 16.0.16, not a range; found `{}`", sanitize(range));
            errors.at_value(&VERSION, text);
        }
        None if errors.has(&VERSION) => {}
        None => errors.at_value(&VERSION, "missing: a chart that is not on this computer needs a version"),
    }
    None
}

fn declared(word: &str, errors: &mut Diagnostics) -> Option<DeclaredFamily> {
    let dialect =
        ChartFamily::from_name(word).map(DeclaredFamily::Family).or((word == CUSTOM).then_some(DeclaredFamily::Custom));
    if dialect.is_none() {
        errors.at_value(&DIALECT, format!("expected {}, found `{}`", known_dialects(), sanitize(word)));
    }
    dialect
}

/// Returns the valid values of `chart.dialect`, for messages.
pub(super) fn known_dialects() -> String {
    format!("{} or {CUSTOM}", ChartFamily::ALL.map(ChartFamily::as_str).join(", "))
}

fn resolve(
    file: &RawProfile,
    location: ChartLocation,
    declared: Option<DeclaredFamily>,
    lookup: ChartLookupFn<'_>,
    errors: &mut Diagnostics,
) -> Option<ResolvedChart> {
    let custom = if declared == Some(DeclaredFamily::Custom) { custom_chart::custom(file, errors) } else { None };
    let inferred = location.infer_metadata(file.chart_version, declared);
    let request = ChartRequest { location, version: file.chart_version.map(str::to_owned), declared, inferred };
    let ChartMetadata { name, version, dialect: detected, metadata_error, exported_digest, contents } =
        look_up(&request, lookup, errors)?;
    require_version(file, &version, errors);
    if let (Some(digest), None) = (exported_digest, declared) {
        let exported = ExportedChart { reference: request.location.name(), version, digest, contents };
        let embedded = EmbeddedChart::from_name(&name).unwrap_or_default();
        return Some(ResolvedChart { chart: ChartRef::Builtin, embedded, exported: Some(exported) });
    }
    let dialect = match declared {
        Some(DeclaredFamily::Family(family)) => ValuesLayout::Family(family),
        Some(DeclaredFamily::Custom) => ValuesLayout::Custom(Box::new(custom?)),
        None => ValuesLayout::Family(detected?),
    };
    if let ValuesLayout::Family(family) = dialect
        && let Some(why) = family.unsupported_version(&version, declared.is_some())
    {
        errors.at_value(if declared.is_some() { &DIALECT } else { &REF }, why);
    }
    let chart = ExternalChart { location: request.location, name, version, dialect, metadata_error, contents };
    let chart = ChartRef::External(chart.with_usual_defaults());
    Some(ResolvedChart { chart, embedded: EmbeddedChart::default(), exported: None })
}

fn look_up(request: &ChartRequest, lookup: ChartLookupFn<'_>, errors: &mut Diagnostics) -> Option<ChartMetadata> {
    let needs_helm = request.location.is_remote() || request.location.is_packed();
    if needs_helm && !errors.is_empty() {
        return request.inferred.clone();
    }
    match lookup(request) {
        Ok(metadata) => return Some(metadata),
        Err(LookupError::InvalidReference(reason)) => {
            errors.at_value(&REF, format!("`{}`: {reason}", request.location.name()));
        }
        Err(LookupError::UnknownFamily(reason)) => {
            errors.at_value(&DIALECT, format!("missing, and {reason}: {}", known_dialects()));
        }
        // The check goes on without the chart, so that mqctl can report the other mistakes of the profile first.
        Err(LookupError::Failed(error)) => {
            errors.chart_error = Some(error);
            return request.inferred.clone();
        }
    }
    None
}

/// Requires the image for an external chart. The default image is for the built-in chart, and other charts may need
/// another layout. `version` names an image too, and has its own check.
fn require_image(file: &RawProfile, errors: &mut Diagnostics) {
    if file.version_tag.is_none() && (file.repository.is_none() || file.tag.is_none()) {
        errors.at_value(&["image"], "missing `repository` or `tag`: name an image that fits this chart");
    }
}
