//! `manifest.json` describes a backup's archives and how to restore them. It contains no secrets.
//!
//! Anyone who can write to the repository can forge it, so `Manifest::parse` validates every field
//! that ends up in a path, a command or a pod.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path};

use anyhow::{Context as _, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::older_formats;
use crate::live::MAX_BROKERS;
use crate::live::journal::recovery::is_broker_name;
use crate::live::state::backup::Lineage;
use crate::rabbitmq::backup::BrokerCopy;
use crate::rabbitmq::message_counts::{CountedQueue, Route};
use crate::rabbitmq::queues::QueueType;
use crate::system::dns_names::{is_dns_label, is_dns_name, is_name_char};
use crate::system::timestamp::Timestamp;
use crate::system::units::parse_thousandths;
use crate::text::plurals::count;
use crate::text::printable::is_harmless;
use crate::ui::output::format_bytes;

/// Any change to the shape of the manifest or the attachments needs a new number.
pub(crate) const FORMAT: u32 = 3;
/// The same shape without `givenUp`. A backup of all brokers keeps this number, so that an earlier
/// mqctl, such as a scheduled job's, can still restore and prune it.
pub(crate) const WHOLE_FORMAT: u32 = 2;

const DAMAGED: &str = "the file is damaged";

/// Larger than any real byte or message count, but small enough that sums can't overflow.
const MAX_NUMBER: u64 = 1 << 44;

/// The home directory in `verify` pods. Erlang runs a startup file if it finds one there.
pub(crate) const SCRATCH_DIR: &str = "/tmp";

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    pub(crate) format: u32,
    pub(crate) began: Timestamp,
    /// All brokers were stopped together.
    pub(crate) is_cold: bool,
    pub(crate) image: String,
    pub(crate) pull_secrets: Vec<String>,
    /// The UID that the brokers run as, or `None` if the platform assigns it.
    pub(crate) user: Option<u32>,
    /// The broker container's CPU and memory. Use `Self::resources()` when building a pod.
    pub(crate) resources: Value,
    /// Where the brokers mount their volumes.
    pub(crate) mount: String,
    /// mqctl's annotations, which determine node names and the default queue type.
    pub(crate) claim_annotations: BTreeMap<String, String>,
    /// Empty if mqctl didn't install the release.
    pub(crate) profile: String,
    /// The checksum of the file with the Secrets, ConfigMaps and files that the profile refers to.
    /// The earliest backups have no such file.
    pub(crate) attachments_sha256: Option<String>,
    /// The production namespace, if this is a backup of a rehearsal.
    pub(crate) rehearsal_of: Option<String>,
    pub(crate) username: String,
    pub(crate) password_fingerprint: Option<String>,
    pub(crate) lineage: Lineage,
    /// Sorted by ordinal, so the newest copy comes first. Never empty.
    pub(crate) copies: Vec<BrokerCopy>,
    /// The pods that have no copy, because the cluster had gone on without their brokers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) given_up: Vec<String>,
    pub(crate) queues: Vec<CountedQueue>,
    /// The queues' dead-letter routes, by ID.
    pub(crate) routes: BTreeMap<String, Route>,
}

impl BrokerCopy {
    pub(crate) fn archive(&self) -> String {
        format!("{}.tar", self.pod)
    }

    /// Whether the absolute path is part of this broker's data.
    pub(crate) fn contains(&self, path: &Path) -> bool {
        let is_inside = path.starts_with(&self.dir) || path == Path::new(&self.flags_file);
        is_inside && path.components().all(|part| part != Component::ParentDir)
    }

    /// Converts a path in the data directory from the broker's spelling to the archive's.
    pub(crate) fn resolve(&self, path: &str) -> String {
        match Path::new(path).strip_prefix(&self.configured_dir) {
            Ok(rest) => Path::new(&self.dir).join(rest).display().to_string(),
            Err(_) => path.to_owned(),
        }
    }

    /// The minimum volume size. A broker needs headroom, and raises an alarm when space runs low.
    pub(crate) fn needed_bytes(&self) -> u64 {
        self.bytes.saturating_add(self.bytes / 4)
    }

    pub(crate) fn invalid_field(&self, mount: &str) -> Option<&'static str> {
        let is_on_volume = |path: &str| is_plain_path(path) && Path::new(path).starts_with(mount);
        let is_in_dir =
            |path: &String| self.contains(Path::new(path)) && path.chars().all(is_harmless);

        first_invalid([
            ("pod", is_dns_name(&self.pod)),
            ("node", is_broker_name(&self.node) && is_word(&self.node, "@")),
            ("version", is_word(&self.version, "+~")),
            ("dir", is_on_volume(&self.dir)),
            (
                "flagsFile",
                is_on_volume(&self.flags_file) && self.flags_file.ends_with("feature_flags"),
            ),
            ("staleDirs", self.stale_dirs.iter().all(is_in_dir)),
            ("vhostDirs", self.vhost_dirs.values().all(|name| is_word(name, ""))),
            ("bytes", self.bytes < MAX_NUMBER),
            ("sha256", self.sha256.chars().all(|c| c.is_ascii_hexdigit())),
        ])
    }
}

/// Whether `text` is a single word that can't be mistaken for a flag.
fn is_word(text: &str, punctuation: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| is_name_char(c) || punctuation.contains(c))
}

/// Whether this is an absolute path other than `/`, with nothing that a shell or Kubernetes would
/// expand. It's passed to tar without the leading `/`, so it must not look like a flag either.
fn is_plain_path(path: &str) -> bool {
    let mut parts = Path::new(path).components();
    parts.next() == Some(Component::RootDir)
        && parts.clone().next().is_some()
        && parts.all(|part| part != Component::ParentDir)
        && !path.trim_start_matches('/').starts_with('-')
        && path.chars().all(|c| is_name_char(c) || "/@+=".contains(c))
}

fn first_invalid<const N: usize>(checks: [(&'static str, bool); N]) -> Option<&'static str> {
    checks.into_iter().find(|(_, is_valid)| !is_valid).map(|(field, _)| field)
}

impl Manifest {
    /// # Errors
    /// Fails if the manifest is damaged or was written by a newer mqctl.
    pub fn parse(text: &str) -> Result<Self> {
        #[derive(Deserialize)]
        struct Header {
            format: u32,
        }

        // A newer manifest may have any shape, so the number comes first.
        let Header { format } = serde_json::from_str(text).context(DAMAGED)?;
        ensure!(
            format <= FORMAT,
            "it was written by a newer mqctl (format {format}; this one reads {FORMAT})"
        );

        let manifest: Self = if format >= WHOLE_FORMAT {
            serde_json::from_str(text).context(DAMAGED)?
        } else {
            let mut fields = serde_json::from_str(text).context(DAMAGED)?;
            older_formats::migrate(&mut fields);
            serde_json::from_value(fields).context(DAMAGED)?
        };

        let of_copies = || manifest.copies.iter().find_map(|it| it.invalid_field(&manifest.mount));
        if let Some(field) = manifest.invalid_field().or_else(of_copies) {
            bail!("{DAMAGED}: `{field}` is invalid");
        }
        Ok(manifest)
    }

    fn invalid_field(&self) -> Option<&'static str> {
        let brokers = self.copies.len();
        let pods: BTreeSet<&String> = self.copies.iter().map(|copy| &copy.pod).collect();
        let is_scratch_dir = Path::new(&self.mount) == Path::new(SCRATCH_DIR);

        first_invalid([
            ("format", self.format > 0),
            ("attachmentsSha256", self.attachments_sha256.is_some() || self.format < WHOLE_FORMAT),
            ("copies", (1..=MAX_BROKERS as usize).contains(&brokers) && pods.len() == brokers),
            ("givenUp", self.is_whole() || self.has_valid_given_up()),
            ("image", is_word(&self.image, "/:@")),
            ("pullSecrets", self.pull_secrets.iter().all(|name| is_dns_name(name))),
            ("rehearsalOf", self.rehearsal_of.as_deref().is_none_or(is_dns_label)),
            ("lineage", self.lineage.is_valid()),
            ("user", self.user != Some(0)),
            ("mount", is_plain_path(&self.mount) && !is_scratch_dir),
            ("username", self.username.chars().all(is_harmless)),
            ("queues", self.queues.iter().all(|queue| queue.messages < MAX_NUMBER)),
        ])
    }

    fn has_valid_given_up(&self) -> bool {
        let pods: BTreeSet<String> = self.pods().into_iter().chain(self.given_up.clone()).collect();
        self.format > WHOLE_FORMAT
            && self.is_cold
            && pods.len() == self.size()
            && pods.len() <= MAX_BROKERS as usize
            && self.given_up.iter().all(|pod| is_dns_name(pod))
    }

    /// The `resources` of a container, without devices or anything else that the file may ask for.
    pub(crate) fn resources(&self) -> Value {
        let mut resources = json!({});
        for bound in ["requests", "limits"] {
            for name in ["cpu", "memory", "ephemeral-storage"] {
                let amount = self.resources[bound][name].as_str();
                if let Some(amount) = amount.filter(|it| parse_thousandths(it).is_some()) {
                    resources[bound][name] = amount.into();
                }
            }
        }
        resources
    }

    pub(crate) fn newest(&self) -> &BrokerCopy {
        &self.copies[0]
    }

    /// The number of brokers in the release, including those that were given up.
    pub(crate) fn size(&self) -> usize {
        self.copies.len() + self.given_up.len()
    }

    /// Whether every broker of the release has a copy.
    pub(crate) fn is_whole(&self) -> bool {
        self.given_up.is_empty()
    }

    /// Such as "lacks mq-1, mq-2, which were given up". `None` if every broker has a copy.
    pub(crate) fn describe_gap(&self) -> Option<String> {
        let verb = if self.given_up.len() == 1 { "was" } else { "were" };
        (!self.is_whole())
            .then(|| format!("lacks {}, which {verb} given up", self.given_up.join(", ")))
    }

    /// The pods that have a copy.
    pub(crate) fn pods(&self) -> Vec<String> {
        self.copies.iter().map(|copy| copy.pod.clone()).collect()
    }

    /// The ordinal of each copy's pod, which differs from its index after a gap.
    pub(crate) fn ordinals(&self) -> Vec<usize> {
        let is_gap = |it: &usize| self.given_up.iter().any(|pod| pod.ends_with(&format!("-{it}")));
        (0..self.size()).filter(|ordinal| !is_gap(ordinal)).collect()
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.copies.iter().map(|copy| copy.bytes).sum()
    }

    /// The index of the copy that determines this queue's state after a rolling backup is
    /// restored. That's the newest copy, except for streams, where any majority of members can
    /// elect the writer.
    pub(crate) fn deciding_copy(&self, queue: &CountedQueue) -> Option<usize> {
        let is_member = |copy: &BrokerCopy| queue.members.contains(&copy.node);
        match queue.kind {
            QueueType::Stream => self.copies.iter().rposition(is_member),
            _ => self.copies.iter().position(is_member),
        }
    }

    /// Excludes transient messages.
    pub(crate) fn messages(&self) -> u64 {
        self.queues.iter().map(CountedQueue::persistent).sum()
    }

    /// `3 brokers · 1.2Gi · 208,557 messages`
    pub fn summary(&self) -> String {
        let mut brokers = count(self.size(), "broker");
        if !self.is_whole() {
            brokers = format!("{} of {brokers}", self.copies.len());
        }
        format!(
            "{brokers} · {} · {}",
            format_bytes(self.bytes()),
            count(self.messages(), "message")
        )
    }

    /// How many brokers are running at each stage of a restore.
    ///
    /// If all brokers started together, the older copies would form a majority, and each Raft
    /// cluster could end up at a different point in time. Adding one broker at a time ensures that
    /// every first majority includes the newest member. Khepri needs a majority to boot, so that
    /// many brokers start together.
    pub(crate) fn start_sequence(&self) -> impl Iterator<Item = usize> + use<> {
        let all = self.copies.len();
        let first = match (self.is_cold, self.newest().khepri) {
            (true, _) => all,
            (false, true) => all / 2 + 1,
            (false, false) => 1,
        };
        first..=all
    }
}
