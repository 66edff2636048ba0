//! The retry policy for every call to a cluster.
//!
//! When a call fails or stalls, mqctl asks the API server whether it's ready. If it isn't, all
//! calls wait for it together. If it is, a transient error is retried a few times, and any other
//! error is final. A server that says when to try again is obeyed, for as long as an outage may
//! last. A cluster that has never responded isn't waited for, because the likely cause is
//! a wrong context or a missing VPN.

use std::sync::Mutex;
use std::time::Duration;

use super::Connection;
use crate::error::{ErrorKind, Failure};
use crate::kube::cause::{self, Outcome};
use crate::system::clock::{Stopwatch, interruptible_sleep};
use crate::system::http::{Request, Response};
use crate::system::parallel::lock;
use crate::system::units::format_duration;
use crate::ui::progress;

/// How long an outage may last, unless `--timeout` says otherwise.
const OUTAGE_LIMIT: Duration = Duration::from_secs(120);
/// How long a call may be silent before mqctl checks on the API server.
const SUSPICIOUS_SILENCE: Duration = Duration::from_secs(3);
const PROBE_LIMIT: Duration = Duration::from_secs(6);
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The pauses after transient errors from a server that says it's ready, in milliseconds.
const BACKOFF: [u64; 5] = [100, 200, 400, 800, 1600];
/// Further pauses once there has been an outage, since webhooks and tunnels may still be starting.
const BACKOFF_AFTER_OUTAGE: [u64; 3] = [4000, 8000, 16000];
/// For a server that says to try again at once.
const MIN_PAUSE: Duration = Duration::from_millis(500);
/// The failed readiness checks that affect mqctl. A server may run for days with any other.
const ESSENTIAL_CHECKS: [&str; 4] =
    ["[-]etcd", "[-]informer-sync", "[-]poststarthook", "[-]shutdown"];
/// Ends a call that breaks the connection each time it runs.
const MAX_OUTAGES_PER_CALL: u32 = 10;

#[derive(Clone)]
enum Probe {
    Ready,
    /// The server responds, but is starting, stopping or cut off from etcd. While it starts, it may
    /// deny requests that it would normally allow.
    NotReady,
    Silent(Failure),
}

/// What is known about the way to the API server.
pub(super) struct Link {
    outage_limit: Duration,
    state: Mutex<LinkState>,
    /// Locked during a probe, so that concurrent callers share its result.
    last_probe: Mutex<Option<(Stopwatch, Probe)>>,
}

#[derive(Clone, Copy, Default)]
struct LinkState {
    last_response: Option<Stopwatch>,
    down_since: Option<Stopwatch>,
    outages: u64,
}

impl Link {
    pub(super) fn new(timeout: Option<Duration>) -> Self {
        Self {
            outage_limit: timeout.unwrap_or(OUTAGE_LIMIT),
            state: Mutex::default(),
            last_probe: Mutex::default(),
        }
    }

    fn state(&self) -> LinkState {
        *lock(&self.state)
    }

    /// Records the start or end of an outage, and tells the user.
    fn report(&self, probe: &Probe) {
        let is_down = !matches!(probe, Probe::Ready);
        let mut state = lock(&self.state);
        if is_down == state.down_since.is_some() {
            return;
        }
        state.down_since = is_down.then(Stopwatch::start);
        state.outages += u64::from(is_down);
        let has_responded = state.last_response.is_some();
        drop(state);

        if !is_down {
            progress::notice("The API server is responding again");
        } else if has_responded {
            let limit = format_duration(self.outage_limit);
            let problem = match probe {
                Probe::Silent(failure) if failure.kind == ErrorKind::PermissionDenied => {
                    "Your login couldn't be renewed"
                }
                _ => "The API server isn't responding",
            };
            progress::notice(&format!("{problem}; waiting up to {limit}"));
        }
    }
}

impl Connection {
    /// Repeats `attempt` as the policy allows, and returns its last result.
    ///
    /// # Errors
    /// No attempt was made, because the login failed or an outage has lasted too long.
    pub(crate) fn persist<T>(
        &self,
        mut attempt: impl FnMut() -> (T, Outcome),
    ) -> Result<T, Failure> {
        let further = BACKOFF_AFTER_OUTAGE.into_iter().take_while(|_| self.outages() > 0);
        let mut backoff = BACKOFF.into_iter().chain(further).map(Duration::from_millis);
        let mut outages = 0;
        self.wait_until_usable()?;
        let started = Stopwatch::start();

        loop {
            let (outages_before, sent) = (self.outages(), Stopwatch::start());
            let (result, outcome) = attempt();
            if outcome == Outcome::Final || self.runner.is_interrupted() {
                return Ok(result);
            }

            // Asking whether it's ready would only add to its load.
            if let Outcome::Throttled(pause) = outcome {
                if started.elapsed().saturating_add(pause) > self.link.outage_limit {
                    return Ok(result);
                }
                interruptible_sleep(pause.max(MIN_PAUSE), &|| self.runner.is_interrupted());
                if self.runner.is_interrupted() {
                    return Ok(result);
                }
                continue;
            }

            if outcome == Outcome::Unauthorized {
                if self.login.as_ref().is_some_and(|login| login.revoke(sent)) {
                    self.reconnect();
                }
            } else if self.link.state().down_since.is_none() {
                self.probe(Duration::ZERO);
            }

            if self.outages() > outages_before && outages < MAX_OUTAGES_PER_CALL {
                outages += 1;
            } else if outcome != Outcome::Unexplained
                && let Some(pause) = backoff.next()
            {
                interruptible_sleep(pause, &|| self.runner.is_interrupted());
            } else {
                return Ok(result);
            }

            if self.wait_until_usable().is_err() || self.runner.is_interrupted() {
                return Ok(result);
            }
        }
    }

    /// How many outages have begun so far.
    pub(crate) fn outages(&self) -> u64 {
        self.link.state().outages
    }

    /// Whether a call that has been silent this long is stuck in an outage. A VPN that drops
    /// doesn't close any connection, so there is no error to go by.
    pub(crate) fn is_cut_off(&self, silence: Duration) -> bool {
        let last_response = self.link.state().last_response;
        silence > SUSPICIOUS_SILENCE
            && last_response.is_none_or(|last| last.elapsed() > SUSPICIOUS_SILENCE)
            && !self.runner.is_interrupted()
            && matches!(self.probe(PROBE_INTERVAL), Probe::Silent(_))
    }

    pub(crate) fn note_response(&self, is_authenticated: bool) {
        lock(&self.link.state).last_response = Some(Stopwatch::start());
        if is_authenticated && let Some(login) = &self.login {
            login.note_acceptance();
        }
    }

    /// Logs in, and waits for the current outage to end. All calls share one deadline, so that
    /// cleanup doesn't start the wait all over again.
    fn wait_until_usable(&self) -> Result<(), Failure> {
        if let Err(failure) = self.log_in() {
            self.link.report(&Probe::Silent(failure));
        }

        while let LinkState { down_since: Some(outage), last_response, .. } = self.link.state() {
            let is_over_limit = outage.elapsed() > self.link.outage_limit;
            let stops = is_over_limit || last_response.is_none() || self.runner.is_interrupted();

            match self.probe(PROBE_INTERVAL) {
                Probe::Silent(failure) if stops => return Err(failure),
                Probe::NotReady if stops => break,
                Probe::Ready => break,
                Probe::Silent(_) | Probe::NotReady => {
                    interruptible_sleep(PROBE_INTERVAL, &|| self.runner.is_interrupted());
                }
            }
        }
        self.log_in()
    }

    /// Asks the API server whether it's ready, unless it was found not to be within `max_age`.
    fn probe(&self, max_age: Duration) -> Probe {
        let asked = Stopwatch::start();
        let mut last_probe = lock(&self.link.last_probe);
        if let Some((finished, probe)) = &*last_probe
            && (*finished > asked
                || (finished.elapsed() < max_age && !matches!(probe, Probe::Ready)))
        {
            return probe.clone();
        }

        let response = self
            .log_in()
            .and_then(|()| self.send(&Request::get("/readyz"), &|silence| silence > PROBE_LIMIT));
        let probe = match response {
            Ok(response) if is_unready(&response) => Probe::NotReady,
            // Even a refusal shows that the server is there.
            Ok(_) => Probe::Ready,
            Err(failure) if failure.kind == ErrorKind::TimedOut => {
                // kubectl would hold on to a dead TCP connection for another 45 seconds.
                self.reconnect();
                Probe::Silent(cause::unreachable(&failure.message))
            }
            Err(failure) => Probe::Silent(failure),
        };

        self.link.report(&probe);
        *last_probe = Some((Stopwatch::start(), probe.clone()));
        probe
    }
}

fn is_unready(response: &Response) -> bool {
    let body = String::from_utf8_lossy(&response.body);
    let lists_checks = body.starts_with('[');
    response.status >= 500
        && (!lists_checks || ESSENTIAL_CHECKS.iter().any(|check| body.contains(check)))
}
