//! Reads the `chart` section and resolves the chart it refers to.

use std::path::{Component, Path, PathBuf};

use schemars::JsonSchema;
use semver::Version;
use serde_json::Value;

use super::section::{Expected, Section};
use crate::chart::{
    BUILTIN_VERSION, ChartFamily, ChartLocation, ChartMetadata, ChartRef, ChartRequest,
    EmbeddedChart, ExportedChart, ExternalChart, LookupError, reference,
};
use crate::profile::errors::Diagnostics;
use crate::profile::patterns::{EMBEDDED_CHART, LOCAL_CHART, NOT_BLANK, remote_chart};
use crate::system::yaml::sanitize;

const REF: [&str; 2] = ["chart", "ref"];
const VERSION: [&str; 2] = ["chart", "version"];
const DIALECT: [&str; 2] = ["chart", "dialect"];

const DEFAULT_REFERENCE: &str = "builtin";

/// A function that identifies a chart.
pub type ChartLookupFn<'a> = &'a dyn Fn(&ChartRequest) -> Result<ChartMetadata, LookupError>;

#[derive(Default, JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
pub(super) struct RawChart<'a> {
    // Not a doc comment, because rustdoc would treat the URL as a link.
    #[schemars(
        description = "builtin (mqctl's own chart), operator (a RabbitmqCluster for the RabbitMQ Cluster \
         Operator), REPO/CHART from a Helm repository, oci://HOST/CHART, or the path to a \
         directory or .tgz file, relative to the profile."
    )]
    #[schemars(rename = "ref")]
    #[schemars(pattern(format!("{EMBEDDED_CHART}|{LOCAL_CHART}|{}", remote_chart())))]
    #[schemars(extend("not" = {"pattern": r"^[A-Za-z0-9][^/]*/[^/]*\.(tgz|gz)$"}))]
    #[schemars(extend("default" = DEFAULT_REFERENCE, "examples" = ["bitnami/rabbitmq"]))]
    pub(super) reference: Option<&'a str>,

    /// Exact chart version. Required for a chart from a repository or registry.
    #[schemars(pattern(NOT_BLANK), extend("examples" = ["16.0.14"]))]
    version: Option<&'a str>,

    /// Chart family. Only needed if mqctl doesn't recognize the chart.
    #[schemars(extend("enum" = ChartFamily::ALL.map(ChartFamily::as_str), "examples" = ["bitnami"]))]
    dialect: Option<&'a str>,
}

impl<'a> RawChart<'a> {
    pub(super) fn read(top: &Section<'a>, errors: &mut Diagnostics) -> Self {
        // `chart: operator` is short for `chart: {ref: operator}`.
        if let Some(reference) = top.get("chart").and_then(Value::as_str)
            && EmbeddedChart::from_reference(reference).is_some()
        {
            return Self { reference: Some(reference), ..Self::default() };
        }

        let section = top.section::<Self>("chart", errors);
        Self {
            reference: section.text("ref", Expected::Text, errors),
            version: section.text("version", Expected::Text, errors),
            dialect: section.text("dialect", Expected::Form(&known_dialects()), errors),
        }
    }
}

/// The profile fields derived from the `chart` section.
pub(super) struct ResolvedChart {
    pub(super) chart: ChartRef,
    pub(super) embedded: EmbeddedChart,
    pub(super) exported: Option<ExportedChart>,
}

/// Determines which chart the profile at `path` uses.
pub(super) fn resolve(
    written: &RawChart<'_>,
    has_image: bool,
    path: &Path,
    lookup: ChartLookupFn<'_>,
    errors: &mut Diagnostics,
) -> Option<ResolvedChart> {
    let has_dialect = written.dialect.is_some();
    let declared = written.dialect.and_then(|word| parse_dialect(word, errors));

    let reference = written.reference.unwrap_or(DEFAULT_REFERENCE);
    if let Some(embedded) = EmbeddedChart::from_reference(reference) {
        if has_dialect {
            errors.at_value(&DIALECT, "the built-in chart has no dialect; remove this key");
        }
        if !written.version.is_some_and(is_earlier_builtin) {
            require_version(written, BUILTIN_VERSION, errors);
        }
        return Some(ResolvedChart { chart: ChartRef::Builtin, embedded, exported: None });
    }

    let location = match ChartLocation::read(reference) {
        Ok(location) => location,
        Err(reason) => {
            errors.at_value(&REF, reason);
            return None;
        }
    };

    // A directory may hold a copy of the built-in chart, which doesn't need an image. We won't know
    // until after the lookup.
    let may_be_exported = !has_dialect && !location.is_remote() && !location.is_packed();
    if !may_be_exported {
        require_image(has_image, errors);
    }

    let location = match location {
        ChartLocation::Local(chart) => ChartLocation::Local(join_to_dir(path, &chart)),
        remote @ ChartLocation::Remote(_) => {
            require_exact_version(written, errors)?;
            remote
        }
    };
    if has_dialect && declared.is_none() {
        return None;
    }

    let resolved = identify(written, location, declared, lookup, errors);
    if may_be_exported && resolved.as_ref().is_none_or(|resolved| resolved.exported.is_none()) {
        require_image(has_image, errors);
    }
    resolved
}

/// Resolves a path against the profile's directory.
fn join_to_dir(profile: &Path, path: &Path) -> PathBuf {
    let joined = profile.parent().unwrap_or(Path::new("")).join(path);
    joined.components().filter(|part| *part != Component::CurDir).collect()
}

/// mqctl only contains its latest chart, which takes the place of every earlier one.
fn is_earlier_builtin(version: &str) -> bool {
    match (Version::parse(version), Version::parse(BUILTIN_VERSION)) {
        (Ok(named), Ok(current)) => named.major >= 1 && named < current,
        _ => false,
    }
}

fn require_version(written: &RawChart<'_>, actual: &str, errors: &mut Diagnostics) {
    if let Some(version) = written.version
        && version != actual
    {
        let text = format!("the chart is version {actual}, not `{}`", sanitize(version));
        errors.at_value(&VERSION, text);
    }
}

/// A remote chart must be pinned, so that every run uses the same version.
fn require_exact_version(written: &RawChart<'_>, errors: &mut Diagnostics) -> Option<()> {
    match written.version {
        Some(version) if reference::is_exact(version) => return Some(()),
        Some(range) => {
            let text =
                format!("expected an exact version such as 16.0.14, found `{}`", sanitize(range));
            errors.at_value(&VERSION, text);
        }
        None if errors.has(&VERSION) => {}
        None => {
            let text = "missing; a remote chart needs an exact version";
            errors.at_value(&VERSION, text);
        }
    }
    None
}

fn parse_dialect(word: &str, errors: &mut Diagnostics) -> Option<ChartFamily> {
    let family = ChartFamily::from_name(word);
    if family.is_none() {
        let text = format!("expected {}, found `{}`", known_dialects(), sanitize(word));
        errors.at_value(&DIALECT, text);
    }
    family
}

/// The valid `chart.dialect` values, formatted for a message.
fn known_dialects() -> String {
    let [others @ .., last] = ChartFamily::ALL.map(ChartFamily::as_str);
    format!("{} or {last}", others.join(", "))
}

/// Identifies the chart as either a copy of the built-in chart or a member of a known family.
fn identify(
    written: &RawChart<'_>,
    location: ChartLocation,
    declared: Option<ChartFamily>,
    lookup: ChartLookupFn<'_>,
    errors: &mut Diagnostics,
) -> Option<ResolvedChart> {
    let request = ChartRequest {
        inferred: location.infer_metadata(written.version, declared),
        location,
        version: written.version.map(str::to_owned),
        declared,
    };
    let metadata = look_up(&request, lookup, errors)?;
    require_version(written, &metadata.version, errors);

    if declared.is_none()
        && let Some(digest) = metadata.exported_digest
    {
        return Some(ResolvedChart {
            chart: ChartRef::Builtin,
            embedded: EmbeddedChart::from_name(&metadata.name).unwrap_or_default(),
            exported: Some(ExportedChart {
                reference: request.location.name(),
                version: metadata.version,
                digest,
                contents: metadata.contents,
            }),
        });
    }

    let family = declared.or(metadata.dialect)?;
    if let Some(reason) = family.unsupported_version(&metadata.version, declared.is_some()) {
        errors.at_value(if declared.is_some() { &DIALECT } else { &REF }, reason);
    }

    let chart = ExternalChart {
        location: request.location,
        name: metadata.name,
        version: metadata.version,
        family,
        metadata_error: metadata.metadata_error,
        contents: metadata.contents,
    };
    Some(ResolvedChart {
        chart: ChartRef::External(chart.with_usual_defaults()),
        embedded: EmbeddedChart::default(),
        exported: None,
    })
}

fn look_up(
    request: &ChartRequest,
    lookup: ChartLookupFn<'_>,
    errors: &mut Diagnostics,
) -> Option<ChartMetadata> {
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
            errors.at_value(
                &DIALECT,
                format!("missing, and {reason}; expected {}", known_dialects()),
            );
        }
        // Continue without the chart, so that the profile's own errors are reported first.
        Err(LookupError::Failed(error)) => {
            errors.chart_error = Some(error);
            return request.inferred.clone();
        }
    }
    None
}

/// An external chart needs an explicit image, since it may expect a different layout than the
/// built-in chart's default. `version` also selects an image, and is checked separately.
fn require_image(has_image: bool, errors: &mut Diagnostics) {
    if !has_image {
        let text = "missing `repository` or `tag`; specify an image that works with this chart";
        errors.at_value(&["image"], text);
    }
}
