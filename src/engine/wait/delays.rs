//! Shows why a broker is taking long, with the same evidence that `doctor` prints.

use std::collections::BTreeMap;

use super::milestones::update_for;
use crate::diagnosis::symptoms::{self, Observed, Symptom};
use crate::engine::execution::Execution;
use crate::kube::objects::Event;
use crate::live::redactor::Redactor;
use crate::live::state::{BrokerPod, PodState};
use crate::rabbitmq::log::Logs;
use crate::rabbitmq::log::digest::covers;
use crate::ui::broker_log::BrokerUpdate;

/// The seconds between two looks at a pod. Most brokers are ready before the first one.
const INTERVAL: i64 = 45;

/// When each pod was last looked at and what stood out, by name and UID.
#[derive(Default)]
pub(super) struct Delays(BTreeMap<(String, String), (i64, Option<String>)>);

impl Delays {
    /// Returns the pod's state, followed by its most telling symptom if it's slow to start.
    pub(super) fn describe<'a>(
        &mut self,
        run: &Execution<'_>,
        pod: &'a BrokerPod,
    ) -> BrokerUpdate<'a> {
        let mut update = update_for(pod);
        if matches!(pod.state, PodState::Ready | PodState::Terminating) {
            return update;
        }

        let now = run.context.now().as_second();
        let (looked, headline) =
            self.0.entry((pod.name.clone(), pod.uid.clone())).or_insert((now, None));
        if now - *looked >= INTERVAL {
            *looked = now;
            *headline = match pod.state {
                PodState::HeldBack => None,
                _ => fetch_headline(run, pod),
            };

            // Even without a symptom, the state says what takes so long, such as an image pull.
            if pod.exists() && update.problems.is_empty() {
                update.problems.push("slow".to_owned());
            }
        }

        if let Some(headline) = headline.as_ref().filter(|it| !covers(&update.state, it)) {
            update.state = format!("{} | {headline}", update.state);
            // A new count or time doesn't make it a new symptom.
            update.problems.push(headline.replace(|c: char| c.is_ascii_digit(), ""));
        }
        update
    }
}

fn fetch_headline(run: &Execution<'_>, pod: &BrokerPod) -> Option<String> {
    // A progress line has no room for a caveat, so it goes without the quote.
    let redactor = redactor(run, pod);
    if redactor.caveat().is_some() {
        return None;
    }
    symptoms::headline(&fetch_symptoms(run, pod, &redactor)).map(str::to_owned)
}

pub(super) fn redactor(run: &Execution<'_>, pod: &BrokerPod) -> Redactor {
    Redactor::fetch(&run.context.tools, &run.plan.target, [&pod.object.spec], [&*run.secrets])
}

pub(super) fn fetch_symptoms(
    run: &Execution<'_>,
    pod: &BrokerPod,
    redactor: &Redactor,
) -> Vec<Symptom> {
    let (tools, target) = (&run.context.tools, &run.plan.target);
    let redact = |text: &str| redactor.redact(text);

    let logs = match pod.object.status.container(&target.container) {
        Some(broker) if broker.has_run() && pod.state != PodState::NodeLost => {
            symptoms::fetch_logs(tools, target, &pod.name, broker).map(redact)
        }
        _ => Logs::default(),
    };

    // The other symptoms are still worth showing to a user who can't read events.
    let events = tools.api(target).list::<Event>().require();
    let (mut pod, mut events) = (pod.clone(), events.unwrap_or_default());
    symptoms::redact_messages([&mut pod], &mut events, redact);

    let observed = Observed { target, pod: &pod, logs: &logs, events: &events };
    observed.symptoms(&observed.fetch_details(tools, redactor))
}
