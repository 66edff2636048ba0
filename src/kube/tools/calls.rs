//! Runs a Helm or kubectl process under the retry policy. A lost reply doesn't mean that the call
//! had no effect, so each kind of [`Retry`] has its own way to find out.

use std::collections::BTreeMap;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use super::Tools;
use crate::error::ErrorKind;
use crate::kube::cause::{self, Outcome};
use crate::kube::connection::Connection;
use crate::kube::kubectl::{self, stderr};
use crate::kube::objects::{self, Metadata};
use crate::kube::read::Read;
use crate::kube::target::Target;
use crate::system::clock::{self, Stopwatch};
use crate::system::parallel::{self, lock};
use crate::system::process::{CommandOutput, CommandSpec, Remote, Retry};
use crate::system::secret::SecretStore;
use crate::system::units::format_duration;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Tools {
    pub(super) fn run_unless_abandoned(
        &self,
        call: &CommandSpec,
        secrets: &SecretStore,
        is_abandoned: &AtomicBool,
    ) -> Result<CommandOutput> {
        if let Some(output) = call.known_output {
            return Ok(CommandOutput::printed(output));
        }
        let Some(remote) = &call.remote else { return self.local.run_with_secrets(call, secrets) };

        let connection = &*self.connection(remote.context.as_deref())?;
        let call =
            RemoteCall { tools: self, connection, spec: call, remote, secrets, is_abandoned };
        match &remote.retry {
            Retry::Freely | Retry::Idempotent => call.persist(|_| call.attempt(call.spec)),
            Retry::UnlessStored => call.store(),
            Retry::UnlessDeleted { objects, wait } => call.delete(objects, *wait),
            Retry::UnlessSent => call.send_once(),
            Retry::ByCaller => call.persist(|_| Ok((call.attempt(call.spec)?.0, Outcome::Final))),
        }
    }

    /// Runs `attempt` again, under the same policy as a single call, if it fails because of the
    /// connection. It must cope with whatever an earlier attempt left behind.
    pub(crate) fn retrying<T>(
        &self,
        target: &Target,
        attempt: &mut dyn FnMut() -> Result<T>,
    ) -> Result<T> {
        let connection = &*self.connection(target.context.as_deref())?;

        // A stream doesn't check on the API server, so this thread tells the user about an outage.
        let started = Stopwatch::start();
        let watch = || {
            connection.is_cut_off(started.elapsed());
        };

        parallel::every(POLL_INTERVAL, watch, || {
            connection.persist(|| {
                if let Err(error) = self.require_leases() {
                    return (Err(error), Outcome::Final);
                }
                let result = attempt();
                let outcome =
                    result.as_ref().map_or_else(stderr::outcome_of_error, |_| Outcome::Final);
                (result, outcome)
            })
        })?
    }

    /// Checks that no other process has taken over while this one was cut off or asleep.
    pub(crate) fn require_leases(&self) -> Result<()> {
        let leases = lock(&self.leases).clone();
        leases.iter().try_for_each(|lease| lease.require(self))
    }
}

struct RemoteCall<'a> {
    tools: &'a Tools,
    connection: &'a Connection,
    spec: &'a CommandSpec,
    remote: &'a Remote,
    secrets: &'a SecretStore,
    is_abandoned: &'a AtomicBool,
}

type Attempt = Result<(CommandOutput, Outcome)>;

impl RemoteCall<'_> {
    /// `attempt` is told whether it's a repeat.
    fn persist(&self, attempt: impl Fn(bool) -> Attempt) -> Result<CommandOutput> {
        let mut is_repeat = false;
        let result =
            self.connection.persist(|| match attempt(std::mem::replace(&mut is_repeat, true)) {
                Ok((reply, outcome)) => (Ok(reply), outcome),
                Err(error) => (Err(error), Outcome::Final),
            });

        match result {
            // Callers shouldn't have to care whether the program got as far as saying this itself.
            Err(failure) if failure.kind == ErrorKind::Unreachable => {
                Ok(CommandOutput::failed(&failure.message))
            }
            other => other?,
        }
    }

    fn attempt(&self, spec: &CommandSpec) -> Attempt {
        let is_change = self.remote.retry != Retry::Freely;
        if is_change {
            self.tools.require_leases()?;
        }

        // A change is left running during an outage, since its connection may yet recover. But it
        // must not pick up again if another process took over in the meantime.
        let outages = self.connection.outages();
        let is_superseded = || {
            self.connection.outages() > outages
                && lock(&self.tools.leases).iter().any(|lease| lease.is_lost())
        };
        let is_abandoned = || self.is_abandoned.load(Ordering::SeqCst);
        let gives_up = |time| {
            let is_cut_off = self.connection.is_cut_off(time);
            is_abandoned() || if is_change { is_superseded() } else { is_cut_off }
        };
        let reply = self.connection.runner.run_until(spec, self.secrets, &gives_up)?;

        if is_abandoned() {
            return Ok((reply, Outcome::Final));
        }
        if reply.is_abandoned() {
            return Ok((CommandOutput::failed(cause::NOT_RESPONDING), Outcome::Transient));
        }
        if !reply.success() {
            let is_exec = ["exec", "--"].iter().all(|word| spec.args.iter().any(|arg| arg == word));
            let reply = if is_exec { stderr::restate_denied_exec(reply) } else { reply };
            let outcome = stderr::outcome_of(&reply);
            return Ok((reply, outcome));
        }

        // With `--ignore-errors`, `kubectl logs` prints a lost connection in place of a pod's log.
        let is_transient =
            |line| stderr::outcome_of(&CommandOutput::failed(line)) == Outcome::Transient;
        if spec.args.iter().any(|arg| arg == "--ignore-errors")
            && kubectl::log_errors(&reply.stdout).any(is_transient)
        {
            return Ok((reply, Outcome::Transient));
        }

        self.connection.note_response(true);
        Ok((reply, Outcome::Final))
    }

    fn send_once(&self) -> Result<CommandOutput> {
        self.persist(|_| {
            let outages = self.connection.outages();
            let (reply, outcome) = self.attempt(self.spec)?;
            if stderr::was_never_sent(&reply) {
                return Ok((reply, outcome));
            }

            let was_cut_off = outcome == Outcome::Transient
                || (outcome != Outcome::Final && self.connection.outages() > outages);
            let reason = "connection lost; the change may or may not have taken effect";
            Ok((if was_cut_off { CommandOutput::failed(reason) } else { reply }, Outcome::Final))
        })
    }

    fn store(&self) -> Result<CommandOutput> {
        self.persist(|is_repeat| {
            if is_repeat && let Some(stored) = self.find_stored()? {
                return Ok((stored, Outcome::Final));
            }

            // If the last attempt created only some of the objects, this one creates the rest and
            // complains that the others exist.
            let (reply, outcome) = self.attempt(self.spec)?;
            if is_repeat
                && !reply.success()
                && let Some(stored) = self.find_stored()?
            {
                return Ok((stored, Outcome::Final));
            }
            Ok((reply, outcome))
        })
    }

    /// Returns the reply that was lost, if the cluster has all objects in the call's input.
    fn find_stored(&self) -> Result<Option<CommandOutput>> {
        let input = self.spec.stdin.fill(self.secrets)?;
        let Ok(input) = serde_json::from_slice(&input) else { return Ok(None) };

        let stored = self.tools.find_stored(&self.target(), &kubectl::objects_in(input));
        Ok(stored.map(|stored| CommandOutput::printed(json!({"items": stored}).to_string())))
    }

    /// Objects are told apart by UID, because a StatefulSet reuses the names of its pods and
    /// claims.
    fn delete(&self, objects: &[String], wait: Option<Duration>) -> Result<CommandOutput> {
        let before = self.read_metadata(objects)?;
        let remaining = || -> Result<BTreeMap<String, Metadata>> {
            let mut now = self.read_metadata(objects)?;
            now.retain(|name, now| before.get(name).is_some_and(|before| before.uid == now.uid));
            Ok(now)
        };

        let reply = self.persist(|is_repeat| {
            let mut spec = self.spec.clone();
            if is_repeat {
                let mut untouched = remaining()?;
                untouched
                    .retain(|name, now| now.deletion_timestamp == before[name].deletion_timestamp);
                if untouched.is_empty() {
                    return Ok((CommandOutput::printed(""), Outcome::Final));
                }
                spec.args.retain(|arg| !objects.contains(arg) || untouched.contains_key(arg));
            }
            self.attempt(&spec)
        })?;
        if !reply.success() {
            return Ok(reply);
        }

        let limit = wait.map(|default| match self.tools.settings.timeout {
            Some(timeout) if !self.tools.is_cleaning_up.load(Ordering::SeqCst) => timeout,
            _ => default,
        });
        let stop = || self.tools.stop_if_interrupted();
        clock::poll(
            limit.unwrap_or(Duration::ZERO),
            |_| POLL_INTERVAL,
            stop,
            || {
                let remaining = remaining()?;

                if let Some((name, _)) =
                    remaining.iter().find(|(_, it)| it.deletion_timestamp.is_none())
                {
                    let reason = format!("kubectl reported success, but `{name}` is still there");
                    return Ok(Break(CommandOutput::failed(&reason)));
                }

                Ok(match (remaining.first_key_value(), limit) {
                    (Some((name, metadata)), Some(limit)) => {
                        Continue(not_gone(name, metadata, limit))
                    }
                    _ => Break(reply.clone()),
                })
            },
        )
    }

    fn read_metadata(&self, names: &[String]) -> Result<BTreeMap<String, Metadata>> {
        let mut existing = BTreeMap::new();
        for (name, read) in self.tools.read(&kubectl::get(&self.target(), names)).0 {
            match read {
                Read::Found(found) => {
                    existing.insert(name, objects::parse(&found[0]["metadata"])?);
                }
                Read::Absent => {}
                Read::Unknown(error) => return Err(error.failure("kubectl get").into()),
            }
        }
        Ok(existing)
    }

    fn target(&self) -> Target {
        Target {
            kubeconfig: self.tools.settings.kubeconfig_flag.clone(),
            context: self.remote.context.clone(),
            namespace: self.remote.namespace.clone(),
            ..Target::default()
        }
    }
}

fn not_gone(name: &str, metadata: &Metadata, limit: Duration) -> CommandOutput {
    let mut reason =
        format!("timed out waiting for `{name}` to disappear after {}", format_duration(limit));
    if !metadata.finalizers.is_empty() {
        reason += &format!("; its finalizers are {}", metadata.finalizers.join(", "));
    }
    CommandOutput::failed(&reason)
}
