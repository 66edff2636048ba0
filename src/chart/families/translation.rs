//! Tells `mqctl migrate` how a family's values map to the built-in chart.

#[derive(Debug)]
pub(crate) struct TranslationSpec {
    /// The values specific to this family.
    pub(crate) rows: Rows,
    /// Whether `metrics.enabled` adds Prometheus scrape annotations to the pods.
    pub(crate) annotates_for_prometheus: bool,
    /// Whether `networkPolicy.allowExternal: false` applies even without `networkPolicy.enabled`.
    pub(crate) assumes_network_policy: bool,
}

/// Dotted value paths. They're translated in order, so a later rabbitmq.conf line overrides an
/// earlier one.
pub(crate) type Rows = &'static [(&'static str, Rule)];

/// What a value contains.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rule {
    /// The built-in chart has the same value at this path.
    To(&'static str),
    /// The value of this rabbitmq.conf key.
    Line(&'static str),
    /// Lines of rabbitmq.conf.
    Configuration,
    /// Environment variables, as a list or as a mapping.
    Environment,
    /// The names of one or more objects that hold environment variables. Carries the `envFrom` key.
    EnvironmentFrom(&'static str),
    /// A list of objects, each with a `mountPath`. Carries the volume type.
    Mounts(&'static str),
    /// Extra Service ports.
    Ports,
}
