//! The fields in a profile file. These types define the valid keys and generate the JSON Schema, so
//! their field comments are user-facing.
//!
//! A field is `None` if its key is missing or its value has the wrong type. Sections with their own
//! validation are defined in their own modules.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use schemars::JsonSchema;
use serde_json::{Map, Value};

use super::backup;
use super::chart::RawChart;
use super::credentials::RawCredentials;
use super::image::RawImage;
use super::known_names::plugin_error;
use super::section::{Expected, Section, keys_of};
use super::tls::RawTls;
use super::users::RawUser;
use super::{DEFAULT_REPLICAS, MAX_EXTERNAL_REPLICAS, expose, users};
use crate::profile::backup::BackupSettings;
use crate::profile::default_queue_type::{self, DefaultQueueType};
use crate::profile::errors::Diagnostics;
use crate::profile::exemptions::Exemptions;
use crate::profile::exposure::Exposure;
use crate::profile::patterns::{DNS_LABEL, DNS_NAME, EMBEDDED_CHART, FILE_PATH, NOT_BLANK};
use crate::profile::shortcuts::is_version;
use crate::profile::{FORMAT, Storage, Timeouts};
use crate::rabbitmq::users::ApplicationUser;
use crate::system::dns_names::{DnsLabel, ReleaseName};
use crate::system::parse_error::ParseError;
use crate::system::units;
use crate::system::yaml::Document;

static TOP_KEYS: LazyLock<Vec<String>> = LazyLock::new(keys_of::<RawProfile>);

/// Used to suggest the right section when one of these keys appears at the top level.
static SECTION_KEYS: LazyLock<[(&str, Vec<String>); 6]> = LazyLock::new(|| {
    [
        ("chart", keys_of::<RawChart>()),
        ("image", keys_of::<RawImage>()),
        ("storage", keys_of::<RawStorage>()),
        ("credentials", keys_of::<RawCredentials>()),
        ("expose", keys_of::<Exposure>()),
        ("timeouts", keys_of::<Timeouts>()),
    ]
});

/// A RabbitMQ cluster on Kubernetes. A profile never contains secrets, only their sources.
#[derive(JsonSchema)]
#[schemars(title = "mqctl profile", rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct RawProfile<'a> {
    /// File format version.
    #[schemars(with = "Value", extend("const" = FORMAT, "examples" = [FORMAT]))]
    pub(super) format: Option<i64>,

    /// A file in the same directory to inherit settings from. `release`, `context` and
    /// `credentials` are never inherited.
    #[schemars(with = "Option<String>", pattern(r"^[^/]+\.yaml$"), extend("examples" = ["_base.yaml"]))]
    #[expect(dead_code, reason = "for the schema: the base is merged before the fields are read")]
    extends: (),

    /// Helm release name, up to 40 characters. The StatefulSet, Services and pods are named after
    /// it. Default: the file name without its extension.
    #[schemars(with = "Option<String>", pattern("^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$"))]
    #[schemars(extend("examples" = ["prodmq"]))]
    pub(super) release: Option<ReleaseName>,

    /// Namespace to install into. mqctl creates it if it doesn't exist.
    #[schemars(with = "String", pattern(DNS_LABEL))]
    #[schemars(extend("examples" = ["rabbitmq"]))]
    pub(super) namespace: Option<DnsLabel>,

    /// The only kube context this profile can be used with. Default: the current context.
    #[schemars(pattern(NOT_BLANK), extend("examples" = ["prod-eu1"]))]
    pub(super) context: Option<&'a str>,

    /// Require typing the release name in a terminal before any command deletes data. `--confirm`
    /// doesn't bypass this. `install` and `upgrade` record the setting in the cluster, so it
    /// applies to every profile for the release.
    #[schemars(extend("default" = false, "examples" = [true]))]
    pub(super) protected: Option<bool>,

    /// Queues whose transient and delayed messages a restart or backup may lose without asking for
    /// the release name, as NAME or VHOST/NAME. `*` is a wildcard. This never allows mqctl to delete
    /// a queue, a volume or a stream.
    #[schemars(extend("examples" = [["thumbnails", "metrics.*"]]))]
    pub(super) expendable_queues: Option<Vec<&'a str>>,

    /// Helm chart to install. `chart: operator` is short for `chart: {ref: operator}`.
    #[schemars(with = "Option<RawChart>")]
    #[schemars(extend("type" = ["object", "string", "null"], "pattern" = EMBEDDED_CHART))]
    pub(super) chart: RawChart<'a>,

    /// Broker container image.
    #[schemars(with = "Option<RawImage>")]
    pub(super) image: RawImage<'a>,

    /// RabbitMQ version, short for the official image's `VERSION-management` tag. Can't be combined
    /// with `image.tag`.
    #[schemars(rename = "version", pattern(r"^[0-9]{1,3}(\.[0-9]{1,3}){2}$"))]
    #[schemars(extend("examples" = ["4.3.8"]))]
    pub(super) version_tag: Option<String>,

    /// Number of brokers, at most 9 with mqctl's own charts. Use an odd number: 4 brokers tolerate
    /// no more failures than 3.
    #[schemars(range(min = 1, max = MAX_EXTERNAL_REPLICAS))]
    #[schemars(extend("default" = DEFAULT_REPLICAS, "examples" = [3, 5]))]
    pub(super) replicas: Option<i64>,

    /// CPU and memory per broker, in the same format as a container's `resources`.
    #[schemars(with = "Option<RawResources>")]
    pub(super) resources: Option<&'a Map<String, Value>>,

    /// Plugins to enable on top of the chart's defaults. The built-in chart adds their ports to its
    /// Service.
    #[schemars(with = "Option<Vec<String>>", inner(pattern("^[a-z][a-z0-9_]*$")))]
    #[schemars(extend("examples" = [["rabbitmq_mqtt"]]))]
    pub(super) plugins: Vec<&'a str>,

    /// Extra lines for rabbitmq.conf.
    #[schemars(pattern(r"^[^\x00]*$"), extend("examples" = ["heartbeat = 30"]))]
    pub(super) configuration: Option<&'a str>,

    /// Queue type to use when a client declares a durable queue without one. A classic queue is
    /// stored on a single broker. A quorum queue is replicated, but rejects `x-max-priority` and
    /// global prefetch, and on RabbitMQ 4 drops a message after 20 redeliveries. If unset, a new
    /// release uses `classic` and an existing release keeps its current type. `quorum` requires the
    /// built-in chart.
    #[schemars(with = "Option<String>")]
    #[schemars(extend("enum" = ["classic", "quorum"], "examples" = ["quorum"]))]
    pub(super) default_queue_type: Option<DefaultQueueType>,

    /// TLS for clients and between brokers. Requires `secret` or `generate`. Built-in chart only.
    #[schemars(with = "Option<RawTls>")]
    pub(super) tls: RawTls<'a>,

    /// Each broker's volume. If you change the class or reduce the size, `upgrade` copies the data
    /// to new volumes, one broker at a time (not supported with the operator).
    #[schemars(with = "Option<RawStorage>")]
    pub(super) storage: RawStorage<'a>,

    /// The initial administrator, and the sources of its password and the Erlang cookie.
    #[schemars(with = "Option<RawCredentials>")]
    pub(super) credentials: RawCredentials<'a>,

    /// Application users. `install` and `upgrade` create, update and delete them.
    #[schemars(with = "Option<Vec<RawUser>>", extend("default" = []))]
    #[schemars(extend("examples" = [[{
        "name": "orders",
        "password": {"secret": {"key": "password", "name": "orders-mq"}},
        "permissions": [{"read": ".*"}],
    }]]))]
    pub(super) users: Vec<ApplicationUser>,

    /// Separate Service for clients outside the cluster.
    pub(super) expose: Option<Exposure>,

    /// File of virtual hosts, users, queues and policies, in `rabbitmqctl export_definitions`
    /// format. `install` and `upgrade` import it. The path is relative to the profile.
    #[schemars(pattern(FILE_PATH), extend("examples" = ["prodmq.definitions.json"]))]
    pub(super) definitions: Option<PathBuf>,

    /// Additional chart values, passed through unchanged. Keys that mqctl sets itself are rejected.
    #[schemars(extend("default" = {}, "examples" = [{"nodeSelector": {"disk": "ssd"}}]))]
    pub(super) values: Option<&'a Map<String, Value>>,

    /// Timeouts, from 1s to 24h.
    #[schemars(with = "Option<Timeouts>")]
    pub(super) timeouts: Timeouts,

    /// Queues and exchanges to exempt from the application warnings in `mqctl doctor`.
    #[schemars(with = "Option<Exemptions>")]
    pub(super) doctor: Exemptions,

    /// Where `mqctl backup` stores backups, and when it runs.
    #[schemars(with = "Option<BackupSettings>")]
    pub(super) backup: BackupSettings,
}

impl<'a> RawProfile<'a> {
    /// Reports unknown keys and unparsable values. Relative paths are resolved against the
    /// directory containing `path`.
    pub(crate) fn read(document: &'a Document, path: &Path, errors: &mut Diagnostics) -> Self {
        const CONFIGURATION: Expected<'_> =
            Expected::Form("rabbitmq.conf lines under `configuration: |`");
        const QUEUE_TYPE: Expected<'_> = Expected::Form(default_queue_type::EXPECTED);

        let top = top_section(document, errors);
        let image = RawImage::read(&top, errors);
        let version_tag = read_version_tag(&top, errors);
        let tag = image.tag.or(version_tag.as_deref()).unwrap_or_default();
        let plugins = read_plugins(&top, tag, errors);

        Self {
            format: top.integer("format", errors),
            extends: (),
            release: top.parsed("release", Expected::Text, str::parse, errors),
            namespace: top.parsed("namespace", Expected::Text, str::parse, errors),
            context: top.text("context", Expected::Text, errors),
            protected: top.flag("protected", errors),
            expendable_queues: top.words("expendableQueues", errors),
            chart: RawChart::read(&top, errors),
            image,
            version_tag,
            replicas: top.integer("replicas", errors),
            resources: top.section::<RawResources>("resources", errors).map,
            plugins,
            configuration: top.text("configuration", CONFIGURATION, errors),
            default_queue_type: top.parsed(default_queue_type::KEY, QUEUE_TYPE, str::parse, errors),
            tls: RawTls::read(&top, errors),
            storage: RawStorage::read(&top, errors),
            credentials: RawCredentials::read(&top, path, errors),
            users: users::read(&top, errors),
            expose: expose::read(&top, errors),
            definitions: top.file("definitions", path, errors),
            values: top.mapping("values", errors),
            timeouts: read_timeouts(&top, errors),
            doctor: read_exemptions(&top, errors),
            backup: backup::read(&top, path, errors),
        }
    }

    /// Whether the file names a whole image, instead of relying on the defaults.
    pub(super) fn has_image(&self) -> bool {
        (self.image.repository.is_some() && self.image.tag.is_some()) || self.version_tag.is_some()
    }
}

pub(crate) fn read_users(document: &Document, errors: &mut Diagnostics) -> Vec<ApplicationUser> {
    users::read(&top_section(document, errors), errors)
}

fn top_section<'a>(document: &'a Document, errors: &mut Diagnostics) -> Section<'a> {
    Section::top(document, &TOP_KEYS, &*SECTION_KEYS, errors)
}

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
#[expect(dead_code, reason = "only declares the keys: the mapping goes to the chart as is")]
struct RawResources {
    /// Resources to reserve on the node. The built-in chart defaults to 100m of CPU and as much
    /// memory as the limit.
    #[schemars(extend("examples" = [{"cpu": "500m", "memory": "2Gi"}]))]
    requests: Option<Map<String, Value>>,

    /// The most a broker can use. The built-in chart defaults to 1Gi of memory.
    #[schemars(extend("examples" = [{"memory": "2Gi"}]))]
    limits: Option<Map<String, Value>>,
}

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
pub(super) struct RawStorage<'a> {
    /// StorageClass for the volumes. Default: the cluster's default class.
    #[schemars(pattern(DNS_NAME), length(max = 253), extend("examples" = ["fast-ssd"]))]
    pub(super) class: Option<&'a str>,

    /// Size of each volume, at least 64Mi. If you increase it, `upgrade` expands the volumes in
    /// place, which requires a StorageClass with `allowVolumeExpansion`.
    #[schemars(pattern(r"^[0-9]{1,19}(\.[0-9]{1,9})?([KMGTP]i|[kMGTP])?$"))]
    #[schemars(extend("default" = Storage::SIZE, "examples" = ["20Gi"]))]
    pub(super) size: Option<&'a str>,
}

impl<'a> RawStorage<'a> {
    fn read(top: &Section<'a>, errors: &mut Diagnostics) -> Self {
        let section = top.section::<Self>("storage", errors);
        Self {
            class: section.text("class", Expected::Text, errors),
            size: section.text("size", Expected::Form("a size such as 8Gi"), errors),
        }
    }
}

/// The official image tag that `version` expands to.
fn read_version_tag(top: &Section<'_>, errors: &mut Diagnostics) -> Option<String> {
    const EXPECTED: &str = "a full RabbitMQ version such as 4.3.8";

    let parse = |text: &str| {
        if is_version(text) {
            Ok(format!("{text}-management"))
        } else {
            Err(ParseError(EXPECTED.to_owned()))
        }
    };
    top.parsed("version", Expected::Form(EXPECTED), parse, errors)
}

fn read_plugins<'a>(top: &Section<'a>, tag: &str, errors: &mut Diagnostics) -> Vec<&'a str> {
    let names = top.words("plugins", errors).unwrap_or_default();

    let mut plugins = Vec::new();
    for (index, name) in names.into_iter().enumerate() {
        if let Some(text) = plugin_error(name, tag) {
            errors.at_value(&["plugins", &index.to_string()], text);
        } else if !plugins.contains(&name) {
            plugins.push(name);
        }
    }
    plugins
}

fn read_timeouts(top: &Section<'_>, errors: &mut Diagnostics) -> Timeouts {
    const TIME: Expected<'_> = Expected::Form(units::EXPECTED_DURATION);

    let section = top.section::<Timeouts>("timeouts", errors);
    let [install, boot] = ["install", "boot"]
        .map(|key| section.parsed(key, TIME, parse_timeout, errors).unwrap_or(Timeouts::DEFAULT));
    let reconnect =
        section.parsed("reconnect", TIME, parse_timeout, errors).unwrap_or(Timeouts::RECONNECT);
    Timeouts { install, boot, reconnect }
}

fn read_exemptions(top: &Section<'_>, errors: &mut Diagnostics) -> Exemptions {
    let section = top.section::<Exemptions>("doctor", errors);
    let [ignore_queues, ignore_exchanges] = ["ignoreQueues", "ignoreExchanges"]
        .map(|key| section.words(key, errors).into_iter().flatten().map(str::to_owned).collect());
    Exemptions { ignore_queues, ignore_exchanges }
}

fn parse_timeout(text: &str) -> Result<Duration, ParseError> {
    let time = units::duration(text)?;
    if time.is_zero() || time > units::MAX_TIMEOUT {
        return Err(ParseError("1s to 24h".to_owned()));
    }
    Ok(time)
}
