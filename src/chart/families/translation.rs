//! The part of a family's table from which `mqctl migrate` learns what the values of the
//! family mean for the built-in chart.

#[derive(Debug)]
pub(crate) struct TranslationSpec {
    /// The values that the family does not share with others.
    pub(crate) rows: Rows,
    /// Whether `metrics.enabled` adds the annotations by which Prometheus finds the pods.
    pub(crate) annotates_for_prometheus: bool,
    /// Whether `networkPolicy.allowExternal: false` counts without `networkPolicy.enabled`.
    pub(crate) assumes_network_policy: bool,
}

/// Paths of values, with dots between the keys. They are translated in this order, so a later line
/// of rabbitmq.conf replaces an earlier one.
pub(crate) type Rows = &'static [(&'static str, Rule)];

/// What a value contains.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rule {
    /// The built-in chart has the same value at this path.
    To(&'static str),
    /// The value of this key of rabbitmq.conf.
    Line(&'static str),
    /// Lines of rabbitmq.conf.
    Configuration,
    /// Environment variables, as a list or as a mapping.
    Environment,
    /// One or more names of objects with environment variables. Contains the key in `envFrom`.
    EnvironmentFrom(&'static str),
    /// A list of objects, each with its `mountPath`. Contains the kind of the volume.
    Mounts(&'static str),
    /// More ports of the Service.
    Ports,
}
