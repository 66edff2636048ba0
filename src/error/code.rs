//! Codes for errors and findings, and their `mqctl explain` pages. Each page is a plain text file
//! embedded in the binary, so it's available offline.

use std::fmt;

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::Serialize;

/// Defines the codes, in the order that `mqctl explain` lists them. Each needs a file with the same
/// name in `pages`.
macro_rules! error_codes {
    ($($variant:ident = $name:literal,)+) => {
        /// The stable code of an error or a finding that has a page in `mqctl explain`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum, JsonSchema)]
        #[schemars(with = "String")]
        pub enum ErrorCode {
            $(#[value(name = $name)] #[serde(rename = $name)] $variant,)+
        }

        impl ErrorCode {
            /// Returns the whole page, without the trailing newline.
            pub fn page(self) -> &'static str {
                match self {
                    $(Self::$variant => include_str!(concat!("pages/", $name, ".txt")),)+
                }
                .trim_end()
            }
        }
    };
}

error_codes! {
    CredMismatch = "CRED-MISMATCH",
    CredUnknown = "CRED-UNKNOWN",
    VersionStep = "VERSION-STEP",
    Immutable = "IMMUTABLE",
    NotWhole = "NOT-WHOLE",
    Unfinished = "UNFINISHED",
    Journal = "JOURNAL",
    StorageClass = "STORAGE-CLASS",
    MissingObject = "MISSING-OBJECT",
    Volumes = "VOLUMES",
    ReleaseTaken = "RELEASE-TAKEN",
    FewerNodes = "FEWER-NODES",
    Username = "USERNAME",
    Locked = "LOCKED",
    HelmFailed = "HELM-FAILED",
    HelmPending = "HELM-PENDING",
    RecordApi = "RECORD-API",
    HelmPasswords = "HELM-PASSWORDS",
    Ownership = "OWNERSHIP",
    Operator = "OPERATOR",
    NotReady = "NOT-READY",
    Img = "IMG",
    Unschedulable = "UNSCHEDULABLE",
    Admission = "ADMISSION",
    Namespace = "NAMESPACE",
    Rights = "RIGHTS",
    Unreachable = "UNREACHABLE",
    Context = "CONTEXT",
    Consent = "CONSENT",
    BootMnesia = "BOOT-MNESIA",
    StaleStart = "STALE-START",
    KhepriLeader = "KHEPRI-LEADER",
    KhepriMigration = "KHEPRI-MIGRATION",
    Cookie = "COOKIE",
    CredPvc = "CRED-PVC",
    Split = "SPLIT",
    Partition = "PARTITION",
    NodeLost = "NODE-LOST",
    GivenUp = "GIVEN-UP",
    NodeWarning = "NODE-WARNING",
    Frozen = "FROZEN",
    AppStopped = "APP-STOPPED",
    Maintenance = "MAINTENANCE",
    Listener = "LISTENER",
    Loopback = "LOOPBACK",
    VhostClosed = "VHOST-CLOSED",
    ExchangeType = "EXCHANGE-TYPE",
    NoEndpoints = "NO-ENDPOINTS",
    PortMismatch = "PORT-MISMATCH",
    MissingUser = "MISSING-USER",
    MissingPlugin = "MISSING-PLUGIN",
    MetadataStore = "METADATA-STORE",
    StreamCoordinator = "STREAM-COORDINATOR",
    VolumeReplaced = "VOLUME-REPLACED",
    OtherData = "OTHER-DATA",
    BlankVolume = "BLANK-VOLUME",
    EmptyBroker = "EMPTY-BROKER",
    MetadataLost = "METADATA-LOST",
    Inconsistent = "INCONSISTENT",
    ForcebootOn = "FORCEBOOT-ON",
    PreStop = "PRE-STOP",
    ProbeKill = "PROBE-KILL",
    UpgradeLock = "UPGRADE-LOCK",
    DamagedData = "DAMAGED-DATA",
    DataLost = "DATA-LOST",
    Deprecated = "DEPRECATED",
    ClientRefused = "CLIENT-REFUSED",
    NoConnection = "NO-CONNECTION",
    Disconnected = "DISCONNECTED",
    NoConsumer = "NO-CONSUMER",
    Backlog = "BACKLOG",
    Unacked = "UNACKED",
    Redelivery = "REDELIVERY",
    DeadLetters = "DEAD-LETTERS",
    AtMostOnce = "AT-MOST-ONCE",
    Dropped = "DROPPED",
    Unroutable = "UNROUTABLE",
    Leak = "LEAK",
    Churn = "CHURN",
    LoginRefused = "LOGIN-REFUSED",
    OldPassword = "OLD-PASSWORD",
    LinkDown = "LINK-DOWN",
    Backup = "BACKUP",
    BrokerWarning = "BROKER-WARNING",
    PvcPending = "PVC-PENDING",
    Dns = "DNS",
    QqLeaderless = "QQ-LEADERLESS",
    QqMembers = "QQ-MEMBERS",
    QqOrphaned = "QQ-ORPHANED",
    StoppedQ = "STOPPED-Q",
    Mem = "MEM",
    CliHung = "CLI-HUNG",
    DiskAlarm = "DISK-ALARM",
    Ephemeral = "EPHEMERAL",
    NodeName = "NODE-NAME",
    Misread = "MISREAD",
    WeakPassword = "WEAK-PASSWORD",
    TwoNodes = "TWO-NODES",
    Retention = "RETENTION",
    Grace = "GRACE",
    PdbDrain = "PDB-DRAIN",
    Terminating = "TERMINATING",
    ConfNotRolled = "CONF-NOT-ROLLED",
    DistOpen = "DIST-OPEN",
    OpenPlaintext = "OPEN-PLAINTEXT",
    Certificate = "CERTIFICATE",
    Generated = "GENERATED",
    GitOps = "GITOPS",
    NotInstalled = "NOT-INSTALLED",
    ScaledToZero = "SCALED-TO-ZERO",
    Recovery = "RECOVERY",
    Migration = "MIGRATION",
}

impl ErrorCode {
    pub fn all() -> &'static [Self] {
        Self::value_variants()
    }

    /// Splits the page's first line into the code and its title.
    fn headline(self) -> (&'static str, &'static str) {
        let first = self.page().split('\n').next().unwrap_or_default();
        first.split_once("  ").unwrap_or((first, ""))
    }

    pub fn as_str(self) -> &'static str {
        self.headline().0
    }

    /// A one-line summary of what the code means.
    pub fn title(self) -> &'static str {
        self.headline().1
    }

    /// Returns the lines under a heading, unindented.
    pub(crate) fn section(self, heading: &str) -> String {
        let below = self.page().lines().skip_while(|line| *line != heading).skip(1);
        let lines: Vec<&str> = below
            .take_while(|line| !line.is_empty())
            .map(|line| line.strip_prefix("  ").unwrap_or(line))
            .collect();
        lines.join("\n")
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_page_begins_with_its_code() {
        for code in ErrorCode::all() {
            assert_eq!(code.to_possible_value().unwrap().get_name(), code.as_str());
            assert!(!code.title().is_empty() && !code.title().ends_with('.'), "{code}");
        }
    }

    #[test]
    fn each_page_has_exactly_the_expected_sections() {
        let expected =
            ["What it means", "How mqctl knows", "Why it matters", "What to do", "Source"];
        for code in ErrorCode::all() {
            let headings: Vec<&str> = code
                .page()
                .lines()
                .skip(1)
                .filter(|line| !line.is_empty() && !line.starts_with("  "))
                .collect();
            assert_eq!(headings, expected, "{code}");
            assert!(expected.iter().all(|heading| !code.section(heading).is_empty()), "{code}");
        }
    }

    #[test]
    fn each_page_fits_on_a_screen() {
        for code in ErrorCode::all() {
            let lines: Vec<&str> = code.page().lines().collect();
            let wide: Vec<&&str> = lines.iter().filter(|line| line.chars().count() > 100).collect();
            assert!(
                lines.len() <= 40 && wide.is_empty(),
                "{code}: {} lines, {wide:?}",
                lines.len()
            );
        }
    }

    #[test]
    fn removes_the_indentation_of_a_section() {
        assert!(
            ErrorCode::Consent
                .section("What to do")
                .contains("\n  mqctl install prodmq --dry-run\n")
        );
    }
}
