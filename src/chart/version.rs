//! Chart and broker versions, and the version ranges used in the family tables.

use std::fmt;

/// Major, minor and patch. Suffixes are ignored, because no table depends on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Version(u64, u64, u64);

impl Version {
    const FIRST: Self = Self(0, 0, 0);
    pub(crate) const LAST: Self = Self(u64::MAX, u64::MAX, u64::MAX);

    /// Parses a chart version or image tag, such as `16.0.16` or `4.0.5-management@sha256:…`. A
    /// missing component counts as the highest possible, so `4.0` sorts after every `4.0.x`.
    /// Returns `None` if there is no version, as in `latest`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let without_suffix = text.split(['-', '+', '@']).next()?;
        let numbers: Vec<u64> =
            without_suffix.split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;

        match numbers[..] {
            [major] => Some(Self(major, u64::MAX, u64::MAX)),
            [major, minor] => Some(Self(major, minor, u64::MAX)),
            [major, minor, patch] => Some(Self(major, minor, patch)),
            _ => None,
        }
    }

    /// `MAJOR.0.0`
    pub(crate) const fn first_of(major: u64) -> Self {
        Self(major, 0, 0)
    }
}

/// The half-open range `from..before`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct VersionRange {
    from: Version,
    before: Version,
}

impl VersionRange {
    pub(crate) fn contains(self, version: Version) -> bool {
        self.from <= version && version < self.before
    }

    /// Whether `version` is older than everything in the range.
    pub(crate) fn starts_after(self, version: Version) -> bool {
        version < self.from
    }
}

/// Prints `7.0.0 to 16.x` or `0.3.0 and later`.
impl fmt::Display for VersionRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Version(major, minor, patch) = self.from;
        match self.before {
            Version(next, 0, 0) if next > major => {
                write!(f, "{major}.{minor}.{patch} to {}.x", next - 1)
            }
            _ => write!(f, "{major}.{minor}.{patch} and later"),
        }
    }
}

pub(crate) const ALL: VersionRange = VersionRange { from: Version::FIRST, before: Version::LAST };
pub(crate) const NONE: VersionRange = VersionRange { from: Version::LAST, before: Version::FIRST };

pub(crate) const fn from(major: u64, minor: u64, patch: u64) -> VersionRange {
    VersionRange { from: Version(major, minor, patch), before: Version::LAST }
}

pub(crate) const fn before(major: u64, minor: u64, patch: u64) -> VersionRange {
    VersionRange { from: Version::FIRST, before: Version(major, minor, patch) }
}

pub(crate) const fn between(from: (u64, u64, u64), before: (u64, u64, u64)) -> VersionRange {
    VersionRange {
        from: Version(from.0, from.1, from.2),
        before: Version(before.0, before.1, before.2),
    }
}

/// Splits Helm's `NAME-VERSION` at the first hyphen that is followed by a digit.
pub(crate) fn split_title(title: &str) -> Option<(&str, &str)> {
    let (name, version) = title
        .match_indices('-')
        .map(|(hyphen, _)| (&title[..hyphen], &title[hyphen + 1..]))
        .find(|(_, version)| version.starts_with(|c: char| c.is_ascii_digit()))?;
    (!name.is_empty()).then_some((name, version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_versions_of_charts_and_tags() {
        let parse = Version::parse;
        assert_eq!(parse("16.0.16"), Some(Version(16, 0, 16)));
        assert_eq!(parse("0.21.18-rc.1+build"), Some(Version(0, 21, 18)));
        assert_eq!(parse("4.0.5-management@sha256:ab"), Some(Version(4, 0, 5)));
        assert!(
            parse("3.8") > parse("3.8.18") && parse("3.8") < parse("3.9.0"),
            "the newest of its series"
        );
        assert!(parse("4-management") > parse("4.1.0"));
        assert_eq!([parse("latest"), parse(""), parse("4.x"), parse("1.2.3.4")], [None; 4]);
    }

    #[test]
    fn version_range_excludes_its_end() {
        let range = between((8, 6, 0), (10, 1, 14));
        let has = |text: &str| range.contains(Version::parse(text).unwrap());
        assert_eq!(["8.5.9", "8.6.0", "10.1.13", "10.1.14"].map(has), [false, true, true, false]);
        assert!(
            ALL.contains(Version(0, 0, 0))
                && !NONE.contains(Version(1, 0, 0))
                && !NONE.contains(Version::LAST)
        );
        assert!(
            from(1, 0, 0).starts_after(Version(0, 9, 9))
                && before(1, 0, 0).contains(Version(0, 9, 9))
        );
        assert_eq!(between((7, 0, 0), (17, 0, 0)).to_string(), "7.0.0 to 16.x");
        assert_eq!(between((1, 0, 0), (3, 0, 0)).to_string(), "1.0.0 to 2.x");
        assert_eq!(between((0, 3, 0), (1, 0, 0)).to_string(), "0.3.0 to 0.x");
    }
}
