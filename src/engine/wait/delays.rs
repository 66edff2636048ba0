//! Shows why a broker is taking long, with the same evidence that `doctor` prints.

use std::collections::BTreeMap;

use crate::diagnosis::symptoms::{self, Observed, Symptom};
use crate::engine::execution::Execution;
use crate::kube::kubectl;
use crate::live::state::{BrokerPod, PodState};
use crate::rabbitmq::log::digest::covers;
use crate::system::character_codes;

/// The seconds between two looks at a pod. Most brokers are ready before the first one.
const INTERVAL: i64 = 45;

/// When each pod was last looked at and what stood out, by name and UID.
#[derive(Default)]
pub(super) struct Delays(BTreeMap<(String, String), (i64, Option<String>)>);

impl Delays {
    /// Returns the pod's state, followed by its most telling symptom if it's slow to start.
    pub(super) fn describe(&mut self, run: &Execution<'_>, pod: &BrokerPod) -> String {
        let state = pod.state.to_string();
        if matches!(pod.state, PodState::Ready | PodState::Terminating | PodState::HeldBack) {
            return state;
        }

        let now = run.context.now().as_second();
        let (looked, headline) =
            self.0.entry((pod.name.clone(), pod.uid.clone())).or_insert((now, None));
        if now - *looked >= INTERVAL {
            *looked = now;
            *headline = symptoms::headline(&fetch_symptoms(run, pod)).map(str::to_owned);
        }

        match headline {
            Some(headline) if !covers(&state, headline) => format!("{state} | {headline}"),
            _ => state,
        }
    }
}

pub(super) fn fetch_symptoms(run: &Execution<'_>, pod: &BrokerPod) -> Vec<Symptom> {
    let (tools, target) = (&run.context.tools, &run.plan.target);
    let redact = |text: &str| run.secrets.redact(&character_codes::as_text(text));

    let logs = match pod.object.status.container(&target.container) {
        Some(broker) if broker.has_run() && pod.state != PodState::NodeLost => {
            symptoms::fetch_logs(tools, target, &pod.name, broker).map(|log| redact(&log))
        }
        _ => Default::default(),
    };

    // The other symptoms are still worth showing to a user who can't read events.
    let events = run.read(&kubectl::list_all(target, "events")).parse();
    let (mut pod, mut events) = (pod.clone(), events.unwrap_or_default());
    symptoms::redact_messages([&mut pod], &mut events, redact);

    let observed = Observed { target, pod: &pod, logs: &logs, events: &events };
    observed.symptoms(&observed.fetch_details(tools, &redact))
}
