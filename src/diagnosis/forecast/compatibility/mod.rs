//! Predicts how a RabbitMQ upgrade will affect the brokers and their applications.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use strum::VariantArray as _;

use super::direct_way::DirectWay;
use crate::chart::ChartRef;
use crate::diagnosis::to_quorum;
use crate::live::applications::Applications;
use crate::profile::Release;
use crate::rabbitmq::habits::{self, BreakingChange, Effect, Exemption, Habit};
use crate::rabbitmq::plugins;
use crate::rabbitmq::queues::QueueName;
use crate::rabbitmq::traffic::{BrokerHabits, ClientId, Part, QueueSelection, TrafficQuery};
use crate::rabbitmq::versions::{
    self, LAST_WITH_MNESIA, NEWEST_TESTED, Series, UpgradeError, Version,
};
use crate::text::plurals::{count, named};
use crate::text::printable::one_line;
use crate::text::{Text, text};

mod mirroring;
mod page;
pub(crate) mod removals;
pub(crate) mod restrictions;

/// What [`Compatibility::new`] needs from the brokers.
pub(crate) const QUERY: TrafficQuery<'_> = TrafficQuery {
    window: std::time::Duration::ZERO,
    queues: QueueSelection::None,
    parts: &[Part::Connections, Part::Consumers, Part::Habits],
};

/// What stands between a running RabbitMQ and a newer version.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Compatibility {
    /// The current version, followed by the version after each step.
    pub(crate) path: Vec<String>,
    /// What prevents the brokers themselves from upgrading.
    pub(crate) blockers: Vec<Blocker>,
    /// Features in use that the new version refuses or treats differently.
    pub(crate) changes: Vec<Change>,
    /// What mqctl could not check.
    pub(crate) unchecked: Vec<String>,
    /// The commands that take the mirroring out of the policies.
    #[serde(skip)]
    pub(crate) stop_mirroring: Option<Text>,
    /// The migration that skips the steps, if there are many.
    #[serde(skip)]
    direct_way: Option<Text>,
    /// Whether to list every queue instead of the first few.
    #[serde(skip)]
    pub(crate) is_verbose: bool,
}

#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct Blocker {
    pub(crate) kind: BlockerKind,
    pub(crate) message: String,
    fix: Text,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum BlockerKind {
    Version,
    FeatureFlags,
    Setting,
    Plugin,
    Queues,
}

#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct Change {
    #[serde(rename = "feature")]
    pub(crate) habit: Habit,
    pub(crate) effect: Effect,
    message: String,
    /// The connected applications that are affected.
    applications: Vec<Application>,
    pub(crate) queues: BTreeSet<QueueName>,
    pub(crate) policies: BTreeSet<QueueName>,
    fix: Text,
}

#[derive(Clone, Debug, Serialize, JsonSchema)]
struct Application {
    /// For example, `Deployment shop/mailer`.
    name: String,
    user: String,
    /// The affected queues that it uses.
    queues: BTreeSet<QueueName>,
}

/// The settings and plugins that the upgraded brokers will start with.
#[derive(Default)]
struct Configuration {
    settings: BTreeMap<String, String>,
    plugins: BTreeSet<String>,
    /// The text to search for exemptions, with spaces removed.
    source: String,
}

impl Compatibility {
    /// `steps` holds each step's version or image tag. Returns `None` if no broker reported its
    /// version.
    pub(crate) fn new(
        release: &Release,
        applications: &Applications,
        steps: &[String],
    ) -> Option<Self> {
        let brokers = &applications.traffic.habits;
        let oldest = brokers.iter().min_by_key(|broker| Version::parse(&broker.version))?;
        let (from, to) = (Version::parse(&oldest.version)?, Version::parse(steps.last()?)?);
        let configuration = Configuration::of(release, brokers);

        let breaking_change = Habit::VARIANTS.iter().filter(|habit| habit.breaks_between(from, to));
        let mut changes: Vec<Change> = breaking_change
            .filter(|habit| !configuration.exempts(**habit))
            .filter_map(|habit| Change::find(*habit, applications))
            .collect();
        if let Some(mirroring) = changes.iter_mut().find(|it| it.habit == Habit::Mirroring) {
            let steps = to_quorum::steps_by_profile(&release.profile);
            mirroring.fix.push(text!["; to convert a queue: ", &steps]);
        }

        let mut blockers = Vec::new();
        if from.0 < to.0 {
            // With a profile, the plan either handles these itself or refuses to run.
            if release.profile.discovered.is_some() {
                blockers.extend(version_blockers(release, applications, oldest, to.0));
                blockers.extend(changes.iter().filter_map(Change::blocker));
            }
            blockers.extend(configuration.blockers(to.0));
        }

        let is_mirrored = changes.iter().any(|change| change.habit == Habit::Mirroring);
        let direct_way = DirectWay::find(&release.profile, &oldest.version, steps.last()?);

        Some(Self {
            direct_way: direct_way.map(|way| way.offer(is_mirrored)),
            path: [std::slice::from_ref(&oldest.version), steps].concat(),
            blockers,
            changes,
            unchecked: unchecked(applications, &configuration, from, to),
            stop_mirroring: mirroring::how_to_stop(&release.profile.name, brokers),
            is_verbose: false,
        })
    }

    /// Puts a missing image first, since nothing else matters without one.
    pub(crate) fn block_on_image(&mut self, message: String, fix: Text) {
        self.blockers.insert(0, Blocker { kind: BlockerKind::Version, message, fix });
    }

    pub(crate) fn change(&self, habit: Habit) -> Option<&Change> {
        self.changes.iter().find(|change| change.habit == habit)
    }

    /// A one-line summary of what the upgrade breaks, or `None` if nothing is known to break.
    pub(crate) fn breakage(&self) -> Option<Text> {
        let refused = self.changes.iter().filter(|change| change.effect == Effect::Refused);
        let applications = refused.clone().flat_map(|change| &change.applications);
        let names: BTreeSet<String> = applications.map(|it| it.name.clone()).collect();

        let line = if !names.is_empty() {
            format!("Will break {}", named(&Vec::from_iter(names)))
        } else if refused.count() > 0 {
            "Will break clients that aren't connected right now".to_owned()
        } else {
            format!("may break the brokers: {}", self.blockers.first()?.message)
        };
        Some(line.into())
    }

    /// The queues that start to drop messages because of the upgrade, if any.
    pub(crate) fn message_loss(&self) -> Option<Text> {
        let queues = &self.change(Habit::UnlimitedRedelivery)?.queues;
        let names: Vec<String> = queues.iter().map(ToString::to_string).collect();
        Some(
            format!("Will start dropping messages after 20 redeliveries in {}", named(&names))
                .into(),
        )
    }
}

impl Change {
    /// Transient queues are a risk for the brokers too, not only for their clients.
    fn blocker(&self) -> Option<Blocker> {
        (self.habit == Habit::TransientQueue).then(|| Blocker {
            kind: BlockerKind::Queues,
            message: "the new brokers may refuse to start while transient queues exist".to_owned(),
            fix: "delete or permit the queues listed below".into(),
        })
    }

    fn find(habit: Habit, applications: &Applications) -> Option<Self> {
        let traffic = &applications.traffic;
        let all_uses = traffic.habits.iter().flat_map(|broker| &broker.uses);
        let uses: Vec<_> = all_uses.filter(|it| it.habit == habit).collect();
        if uses.is_empty() {
            return None;
        }
        let queues: BTreeSet<QueueName> = uses.iter().filter_map(|it| it.queue.clone()).collect();

        // RabbitMQ doesn't record who declared a queue, so every client that uses it counts.
        let mut affected: BTreeMap<&ClientId, BTreeSet<QueueName>> = BTreeMap::new();
        for found in &uses {
            if let Some(client) = &found.client {
                affected.entry(client).or_default().extend(found.queue.clone());
            }
        }
        for (id, client) in &traffic.clients {
            for queue in client.consumes.union(&client.publishes_to) {
                if queues.contains(queue) {
                    affected.entry(id).or_default().insert(queue.clone());
                }
            }
        }

        let groups = applications.group(affected.keys().copied()).into_iter();
        let applications = groups.map(|((name, user), clients)| Application {
            name: one_line(&name),
            user: user.to_owned(),
            queues: clients.iter().flat_map(|client| affected[client].clone()).collect(),
        });

        let BreakingChange { since, effect, description, advice, exemption } =
            habit.breaking_change();
        let fix = match exemption {
            // Permitting global prefetch makes quorum queues reject their consumers.
            Some(Exemption::Permit(feature)) if effect == Effect::Refused => {
                format!("{advice}; or permit it for now with `{} = true`", permit(feature))
            }
            _ => advice.to_owned(),
        };
        Some(Self {
            habit,
            effect,
            message: format!("RabbitMQ {since} {description}"),
            applications: applications.collect(),
            policies: uses.iter().filter_map(|it| it.policy.clone()).collect(),
            queues,
            fix: fix.into(),
        })
    }
}

impl Configuration {
    fn of(release: &Release, brokers: &[BrokerHabits]) -> Self {
        let profile = &release.profile;
        let mut configuration = Self::default();

        // The built-in chart adds nothing of interest, so its profile tells the whole story.
        if profile.chart != ChartRef::Builtin || profile.discovered.is_some() {
            for broker in brokers {
                configuration.settings.extend(broker.settings.clone().unwrap_or_default());
                configuration.plugins.extend(broker.plugins.clone().unwrap_or_default());
            }
        }

        let requested = profile.broker_settings();
        configuration.settings.extend(requested.lines);
        configuration.plugins.extend(requested.plugins);

        // An exemption counts only if the upgrade keeps it. Each chart has its own value for the
        // configuration, so the line may be anywhere in the profile.
        configuration.source = if profile.discovered.is_some() {
            let lines = configuration.settings.iter().map(|(key, value)| format!("{key}={value}"));
            lines.collect::<Vec<_>>().join("\n")
        } else {
            Value::Object(profile.values.clone()).to_string().replace(' ', "")
        };
        configuration
    }

    fn exempts(&self, habit: Habit) -> bool {
        let line = match habit.breaking_change().exemption {
            Some(Exemption::Permit(feature)) => format!("{}=true", permit(feature)),
            Some(Exemption::Setting(key)) => format!("{key}="),
            None => return false,
        };
        self.source.contains(&line)
    }

    fn blockers(&self, to: Series) -> Vec<Blocker> {
        let mut blockers = Vec::new();
        for (key, value) in &self.settings {
            if let Some(series) = habits::removal_of(key, value, to) {
                blockers.push(Blocker {
                    kind: BlockerKind::Setting,
                    message: format!("RabbitMQ {series} won't start with `{}`", one_line(key)),
                    fix: "remove it from rabbitmq.conf".into(),
                });
            }
        }

        let does_not = if to > NEWEST_TESTED { "may not" } else { "doesn't" };
        for plugin in self.plugins.iter().filter(|plugin| !plugins::is_bundled(plugin)) {
            let plugin = one_line(plugin);
            blockers.push(Blocker {
                kind: BlockerKind::Plugin,
                message: format!("plugin `{plugin}` {does_not} ship with RabbitMQ {to}"),
                fix: "disable it, or make sure each new image includes a compatible build".into(),
            });
        }
        blockers
    }
}

fn permit(feature: &str) -> String {
    format!("deprecated_features.permit.{feature}")
}

/// What the user has to do besides changing the image.
fn version_blockers(
    release: &Release,
    applications: &Applications,
    oldest: &BrokerHabits,
    to: Series,
) -> Vec<Blocker> {
    let pod = &applications.brokers[0];
    let enable = |flag| release.target.exec(pod, &["rabbitmqctl", "enable_feature_flag", flag]);
    let mut blockers = Vec::new();
    let mut add = |kind, message, fix| blockers.push(Blocker { kind, message, fix });

    if oldest.khepri && Series::parse(&oldest.version) == Some(Series(3, 13)) {
        let fix = "move the definitions and messages to a new cluster";
        add(BlockerKind::Version, UpgradeError::ExperimentalKhepri.to_string(), fix.into());
    }
    if versions::is_below_minimum_patch(&oldest.version) {
        let (series, patch) = versions::MINIMUM_PATCH;
        let message = format!("upgrading from {series} requires {series}.{patch} or later");
        add(BlockerKind::Version, message, "upgrade to that patch release first".into());
    }

    if !oldest.flags_off.is_empty() {
        let flags = count(oldest.flags_off.len(), "disabled feature flag");
        let message = format!("{flags}: {}", one_line(&oldest.flags_off.join(", ")));
        add(BlockerKind::FeatureFlags, message, enable("all").into());
    }
    if to > LAST_WITH_MNESIA && !oldest.khepri {
        let message = format!("the metadata is in Mnesia, which RabbitMQ {to} can't read");
        let fix =
            text![format!("once the brokers are on {LAST_WITH_MNESIA}: "), enable("khepri_db")];
        add(BlockerKind::FeatureFlags, message, fix);
    }
    blockers
}

fn unchecked(
    applications: &Applications,
    configuration: &Configuration,
    from: Version,
    to: Version,
) -> Vec<String> {
    let reaches = |series| from.0 < series && series <= to.0;
    let mut lines = Vec::new();

    for failed in &applications.failed {
        lines.push(one_line(&format!("`{}` failed: {}", failed.read, failed.reason)));
    }
    let brokers = &applications.traffic.habits;
    if brokers.iter().any(|broker| broker.settings.is_none() || broker.plugins.is_none()) {
        lines.push("settings and plugins, because the brokers didn't report them".to_owned());
    }
    if applications.traffic.lacks_statistics {
        lines.push("publishers, because the brokers don't collect statistics".to_owned());
    }

    lines.push("applications that are idle and have left no queue behind".to_owned());
    if reaches(Series(4, 0)) {
        if !configuration.exempts(Habit::LargeMessages) {
            lines.push("occasional messages over 16 MiB among smaller ones".to_owned());
        }
        lines.push("clients that count retries by republishing the `x-death` header".to_owned());
    }
    // Source: the release notes of 4.4.0, "Breaking Changes and Compatibility Notes".
    if reaches(Series(4, 4)) {
        let stored = "stream and AMQP 1.0 messages stored before 4.0, some of whose properties \
             4.4 no longer restores";
        lines.push(stored.to_owned());
    }
    if to.0 > NEWEST_TESTED {
        lines.push(format!("other changes since {NEWEST_TESTED}; see RabbitMQ's release notes"));
    }
    lines.push("advanced.config, the HTTP API, and the content of AMQP 1.0 frames".to_owned());
    lines
}
