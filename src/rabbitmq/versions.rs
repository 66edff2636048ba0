//! Which versions of RabbitMQ can be upgraded to which.
//!
//! Source: RabbitMQ documentation, "Upgrading RabbitMQ", table "RabbitMQ version upgradability",
//! and "Feature Flags": every stable flag must be enabled before the next step. RabbitMQ 4.3 has no
//! Mnesia.

use std::collections::BTreeSet;
use std::fmt;

use jiff::civil::{Date, date};

/// The upgrade steps that RabbitMQ supports, as pairs of old and new series. The longest step comes
/// first.
const STEPS: [(Series, Series); 13] = [
    (Series(3, 8), Series(3, 9)),
    (Series(3, 9), Series(3, 10)),
    (Series(3, 10), Series(3, 11)),
    (Series(3, 11), Series(3, 12)),
    (Series(3, 12), Series(3, 13)),
    (Series(3, 13), Series(4, 2)),
    (Series(3, 13), Series(4, 1)),
    (Series(3, 13), Series(4, 0)),
    (Series(4, 0), Series(4, 2)),
    (Series(4, 0), Series(4, 1)),
    (Series(4, 1), Series(4, 2)),
    (Series(4, 2), Series(4, 3)),
    (Series(4, 3), Series(4, 4)),
];

/// The oldest version that mqctl works with.
pub const OLDEST: Version = Version(Series(3, 8), 19);

/// The oldest series that all features work with.
pub const OLDEST_TESTED: Series = Series(3, 10);

/// The newest series that mqctl was tested with.
pub const NEWEST_TESTED: Series = Series(4, 3);

/// The newest series in `STEPS`. mqctl may know it only from its source.
pub const NEWEST_KNOWN: Series = Series(4, 4);

/// When each series stops getting open source patch releases.
///
/// Source: endoflife.date, and "Release Information" on the RabbitMQ website.
const END_OF_SUPPORT: [(Series, Date); 10] = [
    (Series(3, 8), date(2022, 7, 31)),
    (Series(3, 9), date(2023, 1, 31)),
    (Series(3, 10), date(2022, 9, 28)),
    (Series(3, 11), date(2023, 6, 1)),
    (Series(3, 12), date(2024, 2, 21)),
    (Series(3, 13), date(2024, 9, 17)),
    (Series(4, 0), date(2025, 4, 15)),
    (Series(4, 1), date(2026, 1, 30)),
    (Series(4, 2), date(2026, 7, 31)),
    (Series(4, 3), date(2026, 11, 30)),
];

/// The last series that can store its metadata in Mnesia.
pub const LAST_WITH_MNESIA: Series = Series(4, 2);

/// Whether brokers that start together could load stale metadata. That takes two Mnesia brokers
/// that crash together, and a third that stopped before them.
/// Source: seen with RabbitMQ 3.10.8, 4.0.5 and 4.3.6.
pub(crate) fn can_start_stale(brokers: u64, uses_khepri: bool) -> bool {
    brokers > 2 && !uses_khepri
}

/// The only series that requires a minimum patch release before upgrading to the next one, and that
/// patch number.
pub const MINIMUM_PATCH: (Series, u64) = (Series(3, 11), 18);

/// A release series, such as `4.0` for version 4.0.5. Its releases can all use the same volumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series(pub u64, pub u64);

impl fmt::Display for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

impl Series {
    /// The last day of community support, if mqctl knows it.
    pub(crate) fn end_of_support(self) -> Option<Date> {
        END_OF_SUPPORT.into_iter().find(|(series, _)| *series == self).map(|(_, end)| end)
    }

    /// `None` for the series that support both metadata stores.
    pub(crate) fn uses_khepri(self) -> Option<bool> {
        let has_both = (Self(3, 13)..=LAST_WITH_MNESIA).contains(&self);
        (!has_both).then_some(self > LAST_WITH_MNESIA)
    }

    /// The series that introduced this feature flag, if it's one that marks a series.
    pub(crate) fn of_flag(flag: &str) -> Option<Self> {
        match flag {
            "feature_flags_v2" => Some(Self(3, 11)),
            "message_containers" => Some(Self(3, 13)),
            // Every series since 4.0 has a flag such as `rabbitmq_4.2.0`.
            _ => Self::parse(flag.strip_prefix("rabbitmq_")?),
        }
    }

    /// Whether a new cluster uses Khepri.
    pub(crate) fn defaults_to_khepri(self) -> bool {
        self >= Self(4, 2)
    }

    /// Returns the series of a version, a tag or a series, such as `4.0.5`, `4.0.5-management` or
    /// `4.0`. Returns `None` for `latest` and for a digest.
    pub fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split(['-', '@']).next()?.split('.');
        let series = Self(numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?);
        numbers.all(|number| number.parse::<u64>().is_ok()).then_some(series)
    }
}

/// A series with a patch number. `Display` leaves out a patch number of zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(pub Series, pub u64);

impl Version {
    /// Accepts the same input as [`Series::parse`]. A bare series means its newest release.
    pub fn parse(text: &str) -> Option<Self> {
        Some(Self(Series::parse(text)?, patch(text).unwrap_or(u64::MAX)))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self(series, 0) => write!(f, "{series}"),
            Self(series, patch) => write!(f, "{series}.{patch}"),
        }
    }
}

/// Returns the version that an upgrade uses if the user doesn't specify one for this series.
/// That's the newest patch release with an official image.
pub fn default_version(series: Series) -> Option<&'static str> {
    [
        "3.8.34", "3.9.29", "3.10.25", "3.11.28", "3.12.14", "3.13.7", "4.0.9", "4.1.8", "4.2.9",
        "4.3.8", "4.4.1",
    ]
    .into_iter()
    .find(|version| Series::parse(version) == Some(series))
}

/// Returns whether this image is older than [`OLDEST`]. A custom image may have its own version
/// numbers, so this only recognizes the usual name and the series that charts have shipped.
pub fn is_too_old(repository: &str, tag: &str) -> bool {
    let too_old = Version(Series(3, 6), 0)..OLDEST;
    repository.rsplit('/').next() == Some("rabbitmq")
        && Version::parse(tag).is_some_and(|version| too_old.contains(&version))
}

/// Returns whether this version or tag is older than [`MINIMUM_PATCH`] in the same series.
pub fn is_below_minimum_patch(version: &str) -> bool {
    let (series, minimum) = MINIMUM_PATCH;
    Series::parse(version) == Some(series) && patch(version).is_some_and(|patch| patch < minimum)
}

/// Returns whether a broker on Khepri can delete the messages of a virtual host that still exists,
/// while its metadata store restarts. A tag without a patch number follows the newest release.
///
/// Source: rabbitmq-server pull request 16422, and the release notes of 4.2.7 and 4.3.1.
pub fn can_mistake_vhost_for_deleted(version: &str) -> bool {
    match Series::parse(version) {
        Some(Series(4, 2)) => patch(version).is_some_and(|patch| patch < 7),
        Some(Series(4, 3)) => patch(version) == Some(0),
        series => series.is_some_and(|series| series < Series(4, 2)),
    }
}

/// Returns whether a classic queue's `expires` keeps running while its broker is down. Before that,
/// it starts over on every boot. An unknown version counts as a new one.
///
/// Source: RabbitMQ, `rabbit_amqqueue_process`, in 4.3.7 and 4.4.0.
pub(crate) fn counts_downtime_toward_expires(version: &str) -> bool {
    Version::parse(version).is_none_or(|version| version >= Version(Series(4, 3), 7))
}

fn patch(version: &str) -> Option<u64> {
    version.split(['-', '@']).next()?.split('.').nth(2)?.parse().ok()
}

/// What one broker reports before an upgrade step. After an interrupted step, the brokers may
/// differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerVersion<'a> {
    pub series: Series,
    /// The broker stores its metadata in Khepri.
    pub khepri: bool,
    /// Stable feature flags that are not enabled.
    pub disabled: &'a [String],
}

impl BrokerVersion<'_> {
    /// Returns what the broker reports after all stable feature flags of its series are enabled.
    #[must_use]
    pub fn with_all_flags(self) -> Self {
        Self { khepri: self.khepri || self.series == LAST_WITH_MNESIA, disabled: &[], ..self }
    }
}

/// Why an upgrade step is not possible.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpgradeError {
    Downgrade,
    /// The series to upgrade through, including the last one. The list is empty if no path exists.
    NotInOneStep(Vec<Series>),
    /// RabbitMQ 4.3 moves the metadata of a cluster out of Mnesia before it fails, and every pod
    /// stays Ready.
    MnesiaToKhepri,
    /// RabbitMQ 3.13 had an experimental Khepri, whose data RabbitMQ 4.x cannot read.
    ExperimentalKhepri,
    FlagsDisabled(Vec<String>),
}

impl fmt::Display for UpgradeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Downgrade => {
                f.write_str("RabbitMQ does not support downgrades to an older series")
            }
            Self::NotInOneStep(path) if path.is_empty() => {
                write!(
                    f,
                    "mqctl knows the upgrade paths from 3.8 to {NEWEST_KNOWN}; beyond that, upgrade one \
                     minor version at a time"
                )
            }
            Self::NotInOneStep(path) => {
                let path: Vec<String> = path.iter().map(ToString::to_string).collect();
                write!(f, "this upgrade takes several steps: {}", path.join(", then "))
            }
            Self::MnesiaToKhepri => f.write_str(
                "this cluster stores its metadata in Mnesia, and 4.3 would lose it while \
                 every pod stays Ready",
            ),
            Self::ExperimentalKhepri => f.write_str(
                "this cluster uses 3.13's experimental Khepri, whose data later versions \
                 cannot read",
            ),
            Self::FlagsDisabled(flags) => {
                write!(f, "stable feature flags are not enabled: {}", flags.join(", "))
            }
        }
    }
}

/// Checks whether the brokers can be upgraded to a series in one step. The step starts from the
/// oldest running series, and no broker may be downgraded. If any broker uses Mnesia, the whole
/// cluster does.
pub fn check_upgrade(brokers: &[BrokerVersion<'_>], to: Series) -> Result<(), UpgradeError> {
    let from = brokers.iter().map(|broker| broker.series).min().unwrap_or(to);
    let highest = brokers.iter().map(|broker| broker.series).max().unwrap_or(to);
    if highest > to {
        return Err(UpgradeError::Downgrade);
    }
    if from == to {
        return Ok(());
    }

    if to > LAST_WITH_MNESIA && brokers.iter().any(|broker| !broker.khepri) {
        return Err(UpgradeError::MnesiaToKhepri);
    }
    if !is_step(from, to) {
        return Err(UpgradeError::NotInOneStep(upgrade_path(from, to)));
    }
    if from == Series(3, 13) && brokers.iter().any(|broker| broker.series == from && broker.khepri)
    {
        return Err(UpgradeError::ExperimentalKhepri);
    }

    // If a broker is already running the new series, the enabled flags were sufficient. That
    // series' new flags are enabled last.
    if highest == to {
        return Ok(());
    }

    let disabled = disabled_flags(brokers, from);
    if disabled.is_empty() { Ok(()) } else { Err(UpgradeError::FlagsDisabled(disabled)) }
}

/// Whether one upgrade leads from one series to the other. Past the end of the table, mqctl assumes
/// what has always been true: a series can be upgraded to the next one.
fn is_step(from: Series, to: Series) -> bool {
    let Series(major, minor) = from;
    let next = [Series(major, minor.saturating_add(1)), Series(major.saturating_add(1), 0)];
    STEPS.contains(&(from, to)) || (from >= NEWEST_KNOWN && next.contains(&to))
}

/// Returns the disabled flags reported by brokers on one series. Brokers on a later series also
/// report flags that only they support.
fn disabled_flags(brokers: &[BrokerVersion<'_>], series: Series) -> Vec<String> {
    let of_series = brokers.iter().filter(|broker| broker.series == series);
    let flags: BTreeSet<&String> = of_series.flat_map(|broker| broker.disabled).collect();
    flags.into_iter().cloned().collect()
}

/// Returns the series to upgrade through, including the last one. The list is empty if no path
/// exists.
pub fn upgrade_path(from: Series, to: Series) -> Vec<Series> {
    let mut path = Vec::new();
    let mut current = from;
    while current != to {
        let candidates = STEPS.into_iter().map(|(_, new)| new).chain([to]);
        let reachable = candidates.filter(|&new| new <= to && is_step(current, new));
        let Some(next) = reachable.max() else { return Vec::new() };
        path.push(next);
        current = next;
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(text: &str) -> Series {
        Series::parse(text).unwrap()
    }

    #[test]
    fn reads_the_series_of_a_tag() {
        assert_eq!(series("4.0.5-management"), Series(4, 0));
        assert_eq!([series("3.10"), series("4.3.6@sha256:00")], [Series(3, 10), Series(4, 3)]);
        assert_eq!(
            [
                Series::parse("latest"),
                Series::parse("management"),
                Series::parse("4"),
                Series::parse("4.x.1")
            ],
            [None; 4]
        );
    }

    #[test]
    fn knows_which_versions_can_mistake_a_vhost_for_deleted() {
        for version in ["4.0.5", "4.1", "4.2.6-management", "4.3.0"] {
            assert!(can_mistake_vhost_for_deleted(version), "{version}");
        }
        for version in ["4.2.7", "4.2-management", "4.3.1", "4.4.0", "latest"] {
            assert!(!can_mistake_vhost_for_deleted(version), "{version}");
        }
    }

    #[test]
    fn knows_the_ra_of_each_default_version() {
        // From `rabbitmq-components.mk` at each tag.
        let bundled = [
            ("3.8.34", "1.1"),
            ("3.9.29", "2.0"),
            ("3.10.25", "2.4"),
            ("3.11.28", "2.6"),
            ("3.12.14", "2.6"),
            ("3.13.7", "2.13"),
            ("4.0.9", "2.15"),
            ("4.1.8", "2.16"),
            ("4.2.9", "2.17"),
            ("4.3.8", "3.1"),
            ("4.4.1", "3.2"),
        ];
        let editor = include_str!("erlang/private/mqctl_raft.erl");

        for series in STEPS.into_iter().flat_map(|(old, new)| [old, new]) {
            let default = default_version(series);
            let ra = bundled.iter().find(|(version, _)| Some(*version) == default);
            let (version, ra) = ra.unwrap_or_else(|| panic!("look up the Ra of {default:?}"));
            assert!(editor.contains(&format!("\"{ra}\"")), "RabbitMQ {version} has Ra {ra}");
        }
    }

    #[test]
    fn recognizes_images_that_are_too_old() {
        assert!(is_too_old("bitnami/rabbitmq", "3.8.2-debian-10-r30"));
        for tag in ["3.8.19", "3.8", "3-management", "1.0.0"] {
            assert!(!is_too_old("rabbitmq", tag), "{tag}");
        }
        assert!(!is_too_old("ours/broker", "3.7.0"));
    }

    #[test]
    fn matches_the_published_upgrade_table() {
        let steps = [
            ("3.8", "3.9"),
            ("3.9", "3.10"),
            ("3.10", "3.11"),
            ("3.11", "3.12"),
            ("3.12", "3.13"),
            ("3.13", "4.0"),
            ("3.13", "4.1"),
            ("3.13", "4.2"),
            ("4.0", "4.1"),
            ("4.0", "4.2"),
            ("4.1", "4.2"),
        ];
        let all = ["3.8", "3.9", "3.10", "3.11", "3.12", "3.13", "4.0", "4.1", "4.2"];
        for from in all {
            for to in all.into_iter().filter(|to| series(to) > series(from)) {
                let before = BrokerVersion { series: series(from), khepri: false, disabled: &[] };
                assert_eq!(
                    check_upgrade(&[before], series(to)).is_ok(),
                    steps.contains(&(from, to)),
                    "{from} to {to}"
                );
            }
        }
    }

    fn broker(of: &str, khepri: bool) -> BrokerVersion<'static> {
        BrokerVersion { series: series(of), khepri, disabled: &[] }
    }

    #[test]
    fn explains_impossible_upgrades() {
        let step = |from, khepri, to| check_upgrade(&[broker(from, khepri)], series(to));
        assert_eq!(step("4.2", true, "4.3"), Ok(()));
        for from in ["4.0", "4.2", "3.10"] {
            assert_eq!(step(from, false, "4.3"), Err(UpgradeError::MnesiaToKhepri), "{from}");
        }
        assert_eq!(step("4.3", true, "4.2"), Err(UpgradeError::Downgrade));
        assert_eq!(step("3.13", true, "4.2"), Err(UpgradeError::ExperimentalKhepri));
        let path = vec![series("4.2"), series("4.3")];
        assert_eq!(step("4.0", true, "4.3"), Err(UpgradeError::NotInOneStep(path)));
    }

    #[test]
    fn checks_the_oldest_and_the_newest_broker() {
        let step = |brokers: [(&str, bool); 3], to| {
            check_upgrade(&brokers.map(|(of, khepri)| broker(of, khepri)), series(to))
        };
        let mixed = [("4.0", false), ("4.0", false), ("4.1", false)];
        assert_eq!(step(mixed, "4.1"), Ok(()), "an interrupted step can be finished");
        assert_eq!(step(mixed, "4.2"), Ok(()), "both series can upgrade to it");
        assert_eq!(step(mixed, "4.0"), Err(UpgradeError::Downgrade));
        assert_eq!(step([("4.2", true), ("4.2", true), ("4.3", true)], "4.3"), Ok(()));
        let far = step([("3.12", false), ("3.13", false), ("3.13", false)], "4.0");
        assert_eq!(far, Err(UpgradeError::NotInOneStep(vec![series("3.13"), series("4.0")])));
        for mnesia in 0..3 {
            let brokers = [0, 1, 2].map(|index| ("4.2", index != mnesia));
            assert_eq!(step(brokers, "4.3"), Err(UpgradeError::MnesiaToKhepri), "broker {mnesia}");
        }
    }

    #[test]
    fn checks_feature_flags_of_the_oldest_series() {
        let old = ["stream_filtering".to_owned()];
        let new = ["rabbitmq_4.1.0".to_owned()];
        let before = BrokerVersion { series: series("4.0"), khepri: true, disabled: &old };
        let after = BrokerVersion { series: series("4.1"), khepri: true, disabled: &new };
        assert_eq!(
            check_upgrade(&[before, before], series("4.2")),
            Err(UpgradeError::FlagsDisabled(old.to_vec())),
            "each flag is listed once"
        );
        assert_eq!(
            check_upgrade(&[before], series("4.0")),
            Ok(()),
            "flags don't matter within a series"
        );
        assert_eq!(
            check_upgrade(&[before, after], series("4.2")),
            Err(UpgradeError::FlagsDisabled(old.to_vec()))
        );
        assert_eq!(
            check_upgrade(&[BrokerVersion { disabled: &[], ..before }, after], series("4.2")),
            Ok(()),
            "4.0 cannot enable those"
        );
        assert_eq!(
            check_upgrade(&[before, after], series("4.1")),
            Ok(()),
            "a 4.1 broker has already booted"
        );
    }

    #[test]
    fn finds_the_shortest_upgrade_path() {
        let words = |from, to| {
            upgrade_path(series(from), series(to))
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
        };
        assert_eq!(words("3.10", "4.3"), ["3.11", "3.12", "3.13", "4.2", "4.3"]);
        assert_eq!(words("4.0", "4.3"), ["4.2", "4.3"]);
        assert_eq!(words("3.8", "3.10"), ["3.9", "3.10"]);
        assert_eq!(words("4.2", "4.5"), ["4.3", "4.4", "4.5"]);
        assert_eq!(words("4.6", "5.0"), ["5.0"]);
        assert_eq!(words("4.4", "4.6"), [""; 0], "an unknown series can't be skipped");
        assert_eq!(words("4.3", "4.2"), [""; 0]);
        assert_eq!(words("3.7", "3.9"), [""; 0], "no paths are known before 3.8");
    }
}
