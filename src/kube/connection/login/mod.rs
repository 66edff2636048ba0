//! Logs in once, on behalf of every Helm and kubectl process.
//!
//! Their copy of the kubeconfig names mqctl as the plugin, and that copy of mqctl fetches the
//! credential from this process over a private socket. The credential is only ever in memory.
//!
//! Source: Kubernetes documentation, Authenticating, "client-go credential plugins".

use std::io::{self, Write as _};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::Settings;
use crate::error::Failure;
use crate::kube::kubeconfig::{CredentialPlugin, Kubeconfig};
use crate::kube::target::Target;
use crate::system::clock::{self, Stopwatch};
use crate::system::parallel::lock;
use crate::system::process::{CommandRunner, PrivateDir};
use auth_provider::AuthProvider;
use credential::Credential;

mod auth_provider;
mod credential;
mod plugin;

/// As the first argument, tells mqctl to act as a credential plugin.
const MARK: &str = "--print-credential-from";
/// The pause after a failed renewal. The identity provider may be behind the same broken VPN, but
/// each attempt may also send a push notification or open a browser tab.
const RENEWAL_PAUSE: Duration = Duration::from_secs(45);

pub(super) struct Login {
    source: Source,
    runner: CommandRunner,
    settings: Settings,
    state: Mutex<State>,
    /// Whether the API server has accepted the current credential.
    is_accepted: AtomicBool,
    dir: PrivateDir,
}

enum State {
    NotTried,
    /// The first login failed. Trying again would only repeat the plugin's message.
    Refused(Failure),
    Valid(Credential),
    Revoked,
    NotRenewed(Failure, Stopwatch),
}

/// A way to get a credential that expires.
pub(super) enum Source {
    Plugin(CredentialPlugin),
    AuthProvider(AuthProvider),
}

impl Source {
    /// Returns `None` if the target's user has a fixed credential.
    pub(super) fn of(kubeconfig: &Kubeconfig, target: &Target) -> Option<Self> {
        let plugin = kubeconfig.credential_plugin(target.context_name()).map(Self::Plugin);
        plugin.or_else(|| AuthProvider::of(kubeconfig, target).map(Self::AuthProvider))
    }
}

impl Login {
    /// Starts to serve child processes. Doesn't log in until the credential is needed.
    pub(super) fn start(
        source: Source,
        runner: &CommandRunner,
        settings: &Settings,
    ) -> Result<Arc<Self>> {
        let dir = PrivateDir::new()?;
        let listener = UnixListener::bind(dir.socket())?;
        let login = Arc::new(Self {
            source,
            runner: runner.clone(),
            settings: settings.clone(),
            state: Mutex::new(State::NotTried),
            is_accepted: AtomicBool::new(false),
            dir,
        });

        let shared = Arc::downgrade(&login);
        std::thread::spawn(move || {
            for mut child in listener.incoming().flatten() {
                let Some(login) = shared.upgrade() else { break };
                if let Ok(credential) = login.credential() {
                    child.write_all(credential.as_bytes()).ok();
                }
                // Closing isn't enough on macOS, where a new child may have inherited the socket.
                child.shutdown(Shutdown::Write).ok();
            }
        });
        Ok(login)
    }

    /// The `exec` section that replaces the user's own in the children's kubeconfig.
    pub(super) fn plugin_for_children(&self) -> Result<Value> {
        Ok(json!({
            "apiVersion": credential::API_VERSION,
            "command": std::env::current_exe()?.to_string_lossy(),
            "args": [MARK, self.dir.socket().to_string_lossy()],
            "interactiveMode": "Never",
        }))
    }

    /// Returns the current credential, logging in if there is none. Concurrent callers wait
    /// for the same login.
    pub(super) fn credential(&self) -> Result<Zeroizing<String>, Failure> {
        let mut state = lock(&self.state);
        match &*state {
            State::Valid(valid) if valid.expiry.is_none_or(|expiry| clock::now() < expiry) => {
                return Ok(valid.json.clone());
            }
            State::Refused(failure) => return Err(failure.clone()),
            State::NotRenewed(failure, since) if since.elapsed() < RENEWAL_PAUSE => {
                return Err(failure.clone());
            }
            _ => {}
        }

        self.is_accepted.store(false, Ordering::SeqCst);
        let result = match &self.source {
            Source::Plugin(plugin) => plugin::log_in(plugin, &self.runner, &self.settings),
            Source::AuthProvider(provider) => provider.log_in(&self.runner),
        };
        let json = result.as_ref().map(|new| new.json.clone()).map_err(Failure::clone);
        *state = match (result, &*state) {
            (Ok(credential), _) => State::Valid(credential),
            (Err(failure), State::NotTried) => State::Refused(failure),
            (Err(failure), _) => State::NotRenewed(failure, Stopwatch::start()),
        };
        json
    }

    pub(super) fn note_acceptance(&self) {
        self.is_accepted.store(true, Ordering::SeqCst);
    }

    /// Drops the credential after the API server rejected a call that began at `sent`. Returns
    /// whether it did. A credential that never worked is kept, since the next one wouldn't either.
    pub(super) fn revoke(&self, sent: Stopwatch) -> bool {
        let mut state = lock(&self.state);
        let was_used = matches!(&*state, State::Valid(valid) if valid.age <= sent);
        if !was_used || !self.is_accepted.load(Ordering::SeqCst) {
            return false;
        }
        *state = State::Revoked;
        true
    }
}

/// Acts as a credential plugin if Helm or kubectl started this process as one. Otherwise returns
/// `None`.
pub(crate) fn become_plugin(args: &[String]) -> Option<std::process::ExitCode> {
    let [mark, socket] = args else { return None };
    if mark != MARK {
        return None;
    }

    let copied =
        UnixStream::connect(socket).and_then(|mut mqctl| io::copy(&mut mqctl, &mut io::stdout()));
    Some(match copied {
        Ok(1..) => std::process::ExitCode::SUCCESS,
        Ok(0) | Err(_) => std::process::ExitCode::FAILURE,
    })
}
