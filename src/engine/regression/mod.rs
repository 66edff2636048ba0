//! Decides whether a restarted broker serves its clients as well as it did before.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;

use super::execution::Execution;
use crate::error::{ErrorKind, Failure};
use crate::kube::tools::Tools;
use crate::live::logs::LogReader;
use crate::profile::Release;
use crate::rabbitmq::alarm;
use crate::rabbitmq::broker::Call;
use crate::rabbitmq::service_level::{self, LoginStage, Restriction, ServiceLevel};
use crate::system::clock::{self, Stopwatch};
use crate::system::secret::SecretStore;
use crate::text::printable::one_line;
use harm::{Baseline, Harm, HarmKind};

pub(crate) use crate::rabbitmq::service_level::Intended;

mod harm;

const PAUSE: Duration = Duration::from_secs(1);

/// How long a broker may stay silent before it counts as unmeasured.
const MAX_SILENCE: Duration = Duration::from_secs(15);

/// A broker whose problems keep changing for this long is worse, even if none of them has lasted.
const MAX_OBSERVATION: Duration = Duration::from_secs(150);

/// Enough to reach back to the boot, despite a few lines for each client that reconnects.
const LOG_LINES: u32 = 20_000;

const LISTED: usize = 5;

/// Measures the brokers before a change. Those that don't respond or haven't booted are left out.
pub(crate) fn measure(
    tools: &Tools,
    release: &Release,
    pods: &[String],
    secrets: &SecretStore,
) -> Result<BTreeMap<String, ServiceLevel>> {
    let call = service_level::baseline(&release.profile.credentials.username, secrets);
    let answers = call.ask_each(tools, &release.target, pods, secrets)?;
    Ok(answers.into_iter().filter_map(|(pod, answer)| Some((pod, answer.ok()??))).collect())
}

pub(crate) enum Verdict {
    /// With a tighter limit, the broker may still raise an alarm once it has its load back.
    Good {
        has_tighter_limit: bool,
    },
    Worse(Regression),
    /// There's nothing to compare, which neither clears the change nor counts against it.
    Unknown,
}

#[derive(Debug)]
pub(crate) struct Regression {
    pub(crate) failure: Failure,
    /// There are only alarms, and the old thresholds would have raised them too.
    pub(crate) is_explained_by_load: bool,
}

pub(crate) struct Judge<'a> {
    pub(crate) release: &'a Release,
    /// From [`measure`], by pod.
    pub(crate) before: &'a BTreeMap<String, ServiceLevel>,
    pub(crate) intended: &'a Intended,
}

impl Judge<'_> {
    /// Watches a booted broker until it serves as before, or a problem has lasted. That's a single
    /// call if all is well. `witness` is a broker that the change is known not to have harmed.
    pub(crate) fn verdict(
        &self,
        run: &Execution<'_>,
        pod: &str,
        witness: Option<&str>,
    ) -> Result<Verdict> {
        let Some(baseline) = self.baseline(pod) else {
            run.progress.message(&format!(
                "warning: can't judge {pod}, because no broker could be measured before the change"
            ));
            return Ok(Verdict::Unknown);
        };
        let call = self.call(run, &baseline);

        let observation = Stopwatch::start();
        let mut last_answer = observation;
        let mut first_seen: BTreeMap<HarmKind, Stopwatch> = BTreeMap::new();

        loop {
            if let Some(mut now) = self.ask(run, &call, [pod])?.pop() {
                let has_tighter_limit = baseline.has_tighter_limit(&now);
                if has_tighter_limit {
                    self.add_past_alarms(run, pod, &mut now);
                }

                let mut harms = baseline.harms(&now);
                self.drop_unrelated(run, &call, pod, witness, &mut harms)?;
                if harms.is_empty() {
                    return Ok(Verdict::Good { has_tighter_limit });
                }

                // However slow the call was, a harm that has to last needs a second sighting.
                let has_lasted = |harm: &Harm| {
                    let Some(patience) = harm.patience() else { return true };
                    let patience = patience.min(run.plan.timeout);
                    first_seen.get(&harm.kind).is_some_and(|it| it.elapsed() >= patience)
                };
                harms.sort_by_key(|harm| !has_lasted(harm));
                if has_lasted(&harms[0]) || observation.elapsed() >= MAX_OBSERVATION {
                    return Ok(Verdict::Worse(self.report(pod, &harms)));
                }

                last_answer = Stopwatch::start();
                let since = |kind| first_seen.get(&kind).copied().unwrap_or(last_answer);
                first_seen = harms.iter().map(|harm| (harm.kind, since(harm.kind))).collect();
            } else if last_answer.elapsed() >= MAX_SILENCE.min(run.plan.timeout) {
                break;
            }

            clock::interruptible_sleep(PAUSE, &|| run.context.stop_if_interrupted().is_err());
            run.context.stop_if_interrupted()?;
        }

        run.progress
            .message(&format!("warning: could not tell whether {pod} serves clients as before"));
        Ok(Verdict::Unknown)
    }

    /// A broker at its limit goes in and out of the alarm, and only its log remembers that.
    fn add_past_alarms(&self, run: &Execution<'_>, pod: &str, now: &mut ServiceLevel) {
        let reader = LogReader::new(&run.context.tools, &self.release.target);
        let log = reader.with_lines(LOG_LINES).read(pod);
        if log.failed.is_some() {
            let warning = format!("warning: could not check the log of {pod} for earlier alarms");
            return run.progress.message(&warning);
        }

        let resources = alarm::raised_by(pod, &log.logs.current);
        now.memory.had_alarm = resources.contains("memory");
        now.disk.had_alarm = resources.contains("disk");
    }

    fn baseline(&self, pod: &str) -> Option<Baseline<'_>> {
        Baseline::of(pod, self.before, self.intended, &self.release.profile.credentials.username)
    }

    /// Asks about the clients of all brokers, because any of them may reconnect to this one.
    fn call(&self, run: &Execution<'_>, baseline: &Baseline<'_>) -> Call<Option<ServiceLevel>> {
        let clients = self.before.values().flat_map(|level| &level.clients).collect();
        let expects_login = baseline.broker.login_stage() > LoginStage::Nothing
            && !self.intended.confirmed.contains(&Restriction::Backends);

        service_level::recheck(baseline.username, run.secrets, &clients, expects_login)
    }

    fn ask(
        &self,
        run: &Execution<'_>,
        call: &Call<Option<ServiceLevel>>,
        pods: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<Vec<ServiceLevel>> {
        let answers = call.ask_each(&run.context.tools, &self.release.target, pods, run.secrets)?;
        Ok(answers.into_iter().filter_map(|(_, answer)| answer.ok()?).collect())
    }

    /// Asks other brokers whether something other than the change is to blame.
    fn drop_unrelated(
        &self,
        run: &Execution<'_>,
        call: &Call<Option<ServiceLevel>>,
        pod: &str,
        witness: Option<&str>,
        harms: &mut Vec<Harm>,
    ) -> Result<()> {
        // For example, the LDAP server has just gone down.
        if harms.iter().any(|harm| harm.kind == HarmKind::Login)
            && let Some(baseline) = witness.and_then(|peer| self.baseline(peer))
            && let Some(peer) = self.ask(run, call, witness)?.pop()
        {
            let shared = baseline.harms(&peer);
            harms.retain(|harm| harm.kind != HarmKind::Login || !shared.contains(harm));
        }

        // A broker is also alone if all the others are down or have been removed.
        if harms.iter().any(|harm| harm.kind == HarmKind::Isolation) {
            let others = self.release.names.pods.iter().filter(|other| *other != pod);
            if self.ask(run, call, others)?.is_empty() {
                harms.retain(|harm| harm.kind != HarmKind::Isolation);
            }
        }
        Ok(())
    }

    /// The first harm makes the headline.
    fn report(&self, pod: &str, harms: &[Harm]) -> Regression {
        let (effect, code) = harms[0].kind.describe();
        let mut lines = vec![format!("`{pod}` restarted, but {effect}")];
        lines.extend(harms.iter().take(LISTED).map(|harm| one_line(&harm.detail)));
        if harms.len() > LISTED {
            lines.push(format!("and {} more", harms.len() - LISTED));
        }
        let mut failure = Failure::new(ErrorKind::BrokerFailed, lines.join("\n  ")).code(code);

        let is_planned =
            |harm: &Harm| harm.restriction.is_some_and(|it| self.intended.planned.contains(&it));
        if harms.iter().all(is_planned) {
            let name = &self.release.target.release;
            failure = failure
                .hint(format!("if that's intended, run the same command with --confirm {name}"));
        }

        Regression { failure, is_explained_by_load: harms.iter().all(|it| it.is_explained_by_load) }
    }
}
