//! The kind of release that a test begins with.

use std::sync::Once;

use super::environment::{Helm, UUTILS, add_images, ip_family};
use super::family::Family;
use super::operator;
use super::runner::Test;
use super::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Chart {
    Builtin,
    BuiltinWithFullNames,
    Operator,
    Of(Family),
}

/// The chart, Helm version, image tag and number of brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Setup {
    chart: Chart,
    helm: Helm,
    tag: &'static str,
    brokers: u32,
}

impl Setup {
    pub(crate) const fn builtin(helm: Helm, tag: &'static str, brokers: u32) -> Self {
        Self { chart: Chart::Builtin, helm, tag, brokers }
    }

    /// The built-in chart with the namespace and the cluster domain in its node names.
    pub(crate) const fn with_full_names(self) -> Self {
        Self { chart: Chart::BuiltinWithFullNames, ..self }
    }

    pub(crate) const fn operator(helm: Helm, tag: &'static str, brokers: u32) -> Self {
        Self { chart: Chart::Operator, helm, tag, brokers }
    }

    pub(crate) const fn family(family: Family, helm: Helm, brokers: u32) -> Self {
        Self { chart: Chart::Of(family), helm, tag: family.tag(), brokers }
    }

    pub(crate) const fn with_tag(self, tag: &'static str) -> Self {
        Self { tag, ..self }
    }

    /// The probes of two public charts start RabbitMQ's CLI. Three such brokers keep half a core
    /// busy without any client.
    pub(crate) fn is_cheap_when_idle(self) -> bool {
        !matches!(self.chart, Chart::Of(Family::CloudPirates | Family::Groundhog2k))
    }

    /// Writes the profile. Installs the operator if the chart needs it, but no release.
    pub(crate) fn world(self, name: &str) -> World {
        if self.tag == UUTILS {
            static IMPORT: Once = Once::new();
            IMPORT.call_once(|| add_images(&["rabbitmq-uutils"]));
        }

        let mut world = World::new(name, self.helm, self.tag, self.brokers);
        match self.chart {
            Chart::Builtin => {}
            Chart::BuiltinWithFullNames => world.set_field("/values/nodeNames", "full".into()),
            Chart::Operator => operator::set_chart(&mut world),
            Chart::Of(family) => family.set_chart(&mut world),
        }
        world
    }

    /// Returns a test with its own world.
    pub(crate) fn test(self, name: &str, body: impl FnOnce(&mut World) + Send + 'static) -> Test {
        let title = name.to_owned();
        self.if_possible(Test::new(name, move || body(&mut self.world(&title))))
    }

    /// Skips the test if the cluster can't run the chart or the image.
    pub(crate) fn if_possible(self, test: Test) -> Test {
        test.needs(
            "the image of the operator",
            self.chart != Chart::Operator || operator::is_available(),
        )
        .needs("tests/cluster/up", self.tag != UUTILS || ip_family().is_some())
    }
}
