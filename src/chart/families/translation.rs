//! Tells `mqctl migrate` how a family's values map to the built-in chart.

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
}
