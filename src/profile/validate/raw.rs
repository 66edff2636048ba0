//! The fields of a profile's file. These types define which keys exist, and the JSON Schema is
//! generated from them, so users read the doc comments of their fields.
//!
//! A field is `None` if its key is missing or has a value of the wrong type. A section with checks
//! of its own has its type in the module of these checks.

use std::path::{Path, PathBuf};
use std::time::Duration;

use schemars::JsonSchema;
use serde_json::{Map, Value};

use super::backup;
use super::chart::RawChart;
use super::credentials::RawCredentials;
use super::image::RawImage;
use super::section::{Expected, Section};
use super::tls::RawTls;
use super::users::RawUser;
use super::{DEFAULT_REPLICAS, MAX_REPLICAS, expose, shortcuts, users};
use crate::profile::backup::BackupSettings;
use crate::profile::default_queue_type::{self, DefaultQueueType};
use crate::profile::errors::Diagnostics;
use crate::profile::exemptions::Exemptions;
use crate::profile::exposure::Exposure;
use crate::profile::schema::{DNS_LABEL, DNS_NAME, EMBEDDED_CHART, FILE_PATH, NOT_BLANK};
use crate::profile::{FORMAT, Storage, Timeouts};
use crate::rabbitmq::users::ApplicationUser;
use crate::system::units::{self, DnsLabel, ParseError, ReleaseName};
use crate::system::yaml::Document;

/// One RabbitMQ cluster on Kubernetes. A profile contains no secrets, only their sources.
#[derive(JsonSchema)]
#[schemars(title = "Profile of mqctl", rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct RawProfile<'a> {
    /// Version of the file format.
    #[schemars(with = "Value", extend("const" = FORMAT, "examples" = [FORMAT]))]
    pub(super) format: Option<i64>,

    /// A file in the same folder with the settings that this one lacks. `release`, `context` and
    /// `credentials` are never inherited.
    #[schemars(with = "Option<String>", pattern(r"^[^/]+\.yaml$"), extend("examples" = ["_base.yaml"]))]
    #[expect(dead_code, reason = "for the schema: the base is merged before the fields are read")]
    extends: (),

    /// Name of the Helm release, at most 40 characters. StatefulSet, Services and pods are named
    /// after it. Default: the file name without its extension.
    #[schemars(with = "Option<String>", pattern("^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$"))]
    #[schemars(extend("examples" = ["prodmq"]))]
    pub(super) release: Option<ReleaseName>,

    /// Namespace of the release. mqctl creates it if it does not exist.
    #[schemars(with = "String", pattern(DNS_LABEL))]
    #[schemars(extend("examples" = ["rabbitmq"]))]
    pub(super) namespace: Option<DnsLabel>,

    /// The only kube context in which mqctl uses this profile. Default: the current context.
    #[schemars(pattern(NOT_BLANK), extend("examples" = ["prod-eu1"]))]
    pub(super) context: Option<&'a str>,

    /// Commands that delete data ask for the release name at a terminal; --confirm does not replace
    /// this. install and upgrade record it in the cluster, so it holds for every profile of the
    /// release.
    #[schemars(extend("default" = false, "examples" = [true]))]
    pub(super) protected: Option<bool>,

    /// The chart that mqctl installs. `chart: operator` is short for `chart: {ref: operator}`.
    #[schemars(with = "Option<RawChart>")]
    #[schemars(extend("type" = ["object", "string", "null"], "pattern" = EMBEDDED_CHART))]
    pub(super) chart: RawChart<'a>,

    /// Container image of the brokers.
    #[schemars(with = "Option<RawImage>")]
    pub(super) image: RawImage<'a>,

    /// RabbitMQ version. It stands for the tag VERSION-management of the official image; use it
    /// instead of `image.tag`.
    #[schemars(rename = "version", pattern(r"^[0-9]{1,3}(\.[0-9]{1,3}){2}$"))]
    #[schemars(extend("examples" = ["4.3.6"]))]
    pub(super) version_tag: Option<String>,

    /// Number of brokers. Use an odd number, so that a majority survives more failures.
    #[schemars(range(min = 1, max = MAX_REPLICAS))]
    #[schemars(extend("default" = DEFAULT_REPLICAS, "examples" = [3, 5]))]
    pub(super) replicas: Option<i64>,

    /// CPU and memory of each broker, as in a container.
    #[schemars(with = "Option<RawResources>")]
    pub(super) resources: Option<&'a Map<String, Value>>,

    /// Plugins in addition to those of the chart. The built-in chart adds their ports to its
    /// Service.
    #[schemars(with = "Option<Vec<String>>", inner(pattern("^[a-z][a-z0-9_]*$")))]
    #[schemars(extend("examples" = [["rabbitmq_mqtt"]]))]
    pub(super) plugins: Vec<&'a str>,

    /// Additional lines of rabbitmq.conf.
    #[schemars(pattern(r"^[^\x00]*$"), extend("examples" = ["heartbeat = 30"]))]
    pub(super) configuration: Option<&'a str>,

    /// Type of durable queues that clients declare without one. A classic queue is stored on one
    /// broker. A quorum queue is replicated, but refuses `x-max-priority` and a global prefetch,
    /// and on RabbitMQ 4 drops a message after 20 redeliveries. Without this field, a new release
    /// has classic and an existing one keeps its type. `quorum` is only for the built-in chart.
    #[schemars(with = "Option<String>")]
    #[schemars(extend("enum" = ["classic", "quorum"], "examples" = ["quorum"]))]
    pub(super) default_queue_type: Option<DefaultQueueType>,

    /// TLS for clients and between brokers. Needs `secret` or `generate`. Only for the built-in
    /// chart.
    #[schemars(with = "Option<RawTls>")]
    pub(super) tls: RawTls<'a>,

    /// Volume of each broker. For another class or a smaller size, `upgrade` copies the volumes.
    #[schemars(with = "Option<RawStorage>")]
    pub(super) storage: RawStorage<'a>,

    /// The first user, and the sources of its password and of the Erlang cookie.
    #[schemars(with = "Option<RawCredentials>")]
    pub(super) credentials: RawCredentials<'a>,

    /// Users of applications. `install` and `upgrade` create, change and delete them.
    #[schemars(with = "Option<Vec<RawUser>>", extend("default" = []))]
    #[schemars(extend("examples" = [[{
        "name": "orders",
        "password": {"secret": {"key": "password", "name": "orders-mq"}},
        "permissions": [{"read": ".*"}],
    }]]))]
    pub(super) users: Vec<ApplicationUser>,

    /// Separate Service for clients outside the cluster.
    pub(super) expose: Option<Exposure>,

    /// File with virtual hosts, users, queues and policies, as `rabbitmqctl export_definitions`
    /// writes it. `install` and `upgrade` import it. The path is relative to the profile.
    #[schemars(pattern(FILE_PATH), extend("examples" = ["prodmq.definitions.json"]))]
    pub(super) definitions: Option<PathBuf>,

    /// Other values of the chart, passed on unchanged. Keys that mqctl sets are refused.
    #[schemars(extend("default" = {}, "examples" = [{"nodeSelector": {"disk": "ssd"}}]))]
    pub(super) values: Option<&'a Map<String, Value>>,

    /// Time limits, 1s to 24h.
    #[schemars(with = "Option<Timeouts>")]
    pub(super) timeouts: Timeouts,

    /// Exceptions from the warnings of `mqctl doctor` about applications.
    #[schemars(with = "Option<Exemptions>")]
    pub(super) doctor: Exemptions,

    /// Where and when `mqctl backup` stores copies of the brokers.
    #[schemars(with = "Option<BackupSettings>")]
    pub(super) backup: BackupSettings,
}

impl<'a> RawProfile<'a> {
    /// Reports unknown keys and values that cannot be parsed. Relative paths start at the folder of
    /// `path`.
    pub(crate) fn read(document: &'a Document, path: &Path, errors: &mut Diagnostics) -> Self {
        const CONFIGURATION: Expected<'_> =
            Expected::Form("lines of rabbitmq.conf below `configuration: |`");
        const QUEUE_TYPE: Expected<'_> = Expected::Form(default_queue_type::EXPECTED);

        let top = Section::top(document, errors);
        Self {
            format: top.integer("format", errors),
            extends: (),
            release: top.parsed("release", Expected::Text, str::parse, errors),
            namespace: top.parsed("namespace", Expected::Text, str::parse, errors),
            context: top.text("context", Expected::Text, errors),
            protected: top.flag("protected", errors),
            chart: RawChart::read(&top, errors),
            image: RawImage::read(&top, errors),
            version_tag: shortcuts::read_version_tag(&top, errors),
            replicas: top.integer("replicas", errors),
            resources: top.section::<RawResources>("resources", errors).map,
            plugins: shortcuts::read_plugins(&top, errors),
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
}

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
#[expect(dead_code, reason = "only names the keys: the chart gets the mapping as it is")]
struct RawResources {
    /// Resources that the node reserves. Default of the built-in chart: 100m of CPU, and
    /// as much memory as the limit.
    #[schemars(extend("examples" = [{"cpu": "500m", "memory": "2Gi"}]))]
    requests: Option<Map<String, Value>>,

    /// Resources that a broker may use at most. Default of the built-in chart: 1Gi of memory.
    #[schemars(extend("examples" = [{"memory": "2Gi"}]))]
    limits: Option<Map<String, Value>>,
}

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
pub(super) struct RawStorage<'a> {
    /// StorageClass of the volumes. Default: the default class of the cluster.
    #[schemars(pattern(DNS_NAME), length(max = 253), extend("examples" = ["fast-ssd"]))]
    pub(super) class: Option<&'a str>,

    /// Size of each volume, at least 64Mi.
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

fn read_timeouts(top: &Section<'_>, errors: &mut Diagnostics) -> Timeouts {
    const TIME: Expected<'_> = Expected::Form("a time such as 10m, 90s or 1h30m");

    let section = top.section::<Timeouts>("timeouts", errors);
    let [install, boot] = ["install", "boot"]
        .map(|key| section.parsed(key, TIME, parse_timeout, errors).unwrap_or(Timeouts::DEFAULT));
    Timeouts { install, boot }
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
