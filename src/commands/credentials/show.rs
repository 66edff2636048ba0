//! `mqctl credentials show NAME`

use anyhow::Result;
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use super::comparison::{self, CredentialComparison};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::credentials::compare::{self, CredentialView, PasswordView};
use crate::live::credentials::{self, require_terminal};
use crate::live::observe::StateQuery;
use crate::operations::credentials::certificate::Certificates;
use crate::profile::{Profile, Release};
use crate::system::secret::{Fingerprint, Secret, SecretKind, SecretStore};
use crate::text::{mqctl, text};
use crate::ui::document::Document;
use crate::ui::output;
use crate::ui::page::{Page, Table};

/// Compare the credentials of profile and brokers, or print them
///
/// Shows fingerprints of the Erlang cookie and the password, for the profile and for the Secret in
/// the cluster. Each running broker reports its cookie and tries a login. With `tls` in the profile,
/// mqctl also shows the certificate and its authority.
///
/// Exit code 78 means that credentials differ, and 69 that a broker did not answer. --reveal asks
/// no broker and compares nothing.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl credentials show prodmq              compare the fingerprints
  mqctl credentials show prodmq --reveal     print the secrets")]
pub struct CredentialsShowArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(value_name = "NAME")]
    pub name: Option<String>,
    /// Print the secrets instead of fingerprints, if stdout is a terminal
    #[arg(long)]
    pub reveal: bool,
    /// Print the secrets even if stdout is not a terminal
    #[arg(long, requires = "reveal")]
    pub force: bool,
}

/// The secrets on this computer and in the cluster.
struct CredentialsReport<'a> {
    local: &'a SecretStore,
    /// mqctl's own Secret if the cluster has it, or why it could not be read.
    cluster: &'a Result<Option<SecretStore>>,
    certificates: Option<Certificates<'a>>,
    comparison: Option<&'a CredentialComparison>,
    /// Whether the secrets themselves are shown.
    reveal: bool,
}

/// The result of `credentials show`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Credentials")]
pub(crate) struct CredentialsDocument<'a> {
    target: &'a Target,
    /// The secrets on this computer.
    profile: ShownSecrets<'a>,
    /// The secrets in mqctl's own Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<ShownSecrets<'a>>,
    /// Why the cluster could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// Whether all witnesses have the same secrets. Absent if nothing was compared.
    #[expect(clippy::option_option, reason = "absent and null mean different things")]
    #[serde(skip_serializing_if = "Option::is_none")]
    agree: Option<Option<bool>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    witnesses: Option<Vec<Witness<'a>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tls: Option<&'a Certificates<'a>>,
}

impl Document for CredentialsDocument<'_> {}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ShownSecrets<'a> {
    erlang_cookie: Option<ShownSecret<'a>>,
    password: Option<ShownSecret<'a>>,
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
enum ShownSecret<'a> {
    Known {
        fingerprint: String,
        /// Only with `--reveal`.
        #[serde(skip_serializing_if = "Option::is_none")]
        value: Option<&'a str>,
    },
    /// A broker stores only a hash, so it can only accept or refuse a password.
    Tested { accepted: bool },
}

/// What one place reports about the secrets: the profile, mqctl's Secret or a broker.
#[derive(Serialize, JsonSchema)]
struct Witness<'a> {
    who: &'a str,
    #[serde(flatten)]
    secrets: ShownSecrets<'a>,
}

impl<'a> From<&'a CredentialView> for Witness<'a> {
    fn from(view: &'a CredentialView) -> Self {
        let known = |it: &Fingerprint| ShownSecret::Known { fingerprint: it.long(), value: None };
        let password = match &view.password {
            PasswordView::Unknown => None,
            PasswordView::Is(fingerprint) => Some(known(fingerprint)),
            PasswordView::Accepted => Some(ShownSecret::Tested { accepted: true }),
            PasswordView::Refused => Some(ShownSecret::Tested { accepted: false }),
        };
        let erlang_cookie = view.cookie.as_ref().map(known);
        Self { who: &view.who, secrets: ShownSecrets { erlang_cookie, password } }
    }
}

pub(crate) fn run(args: &CredentialsShowArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let Release { profile, target, .. } = &release;
    if args.reveal && !args.force {
        require_terminal()?;
    }
    context.require_tools()?;
    let local = credentials::local(context, profile)?;

    // The local secrets are shown even if the cluster cannot be read.
    let state = Live::observe(&context.tools, &StateQuery::new(&release, &[]));
    let mut certificates = None;
    let mut comparison = None;
    if let Ok(state) = &state {
        if !args.reveal {
            comparison = Some(comparison::fetch(context, state.release(), &local, state)?);
        }
        certificates = Certificates::from_state(&release, state);
        credentials::warn_if_outdated(profile, &local.secrets, state);
    }
    let cluster = state.map(|live| live.into_state().secret);

    let report = CredentialsReport {
        local: &local.secrets,
        cluster: &cluster,
        certificates,
        comparison: comparison.as_ref(),
        reveal: args.reveal,
    };
    if context.json() {
        output::print_json(report.document(target));
    } else if args.reveal {
        // A secret must not be wrapped.
        output::print_verbatim(&report.page(profile).to_string());
    } else {
        output::print_result(report.page(profile));
    }

    if cluster?.is_none() && comparison.as_ref().is_none_or(|it| it.views.len() == 1) {
        let install = mqctl!["install", profile.name];
        output::print_status(text!["no Secret and no broker to compare with: ", install]);
    }
    Ok(comparison.map_or(ExitCode::Success, |comparison| comparison.conclude(&release)))
}

impl CredentialsReport<'_> {
    fn page(&self, profile: &Profile) -> Page {
        let mut page = match self.comparison {
            Some(comparison) => Page::from(compare::table(&comparison.views)),
            None => Page::from(self.secrets_table(profile)),
        };
        if let Some(certificates) = &self.certificates {
            page.blank();
            page.append(certificates.page());
        }
        page
    }

    fn secrets_table(&self, profile: &Profile) -> Table {
        let password = format!("password of `{}`", profile.credentials.username);
        let in_cluster = "Secret in the cluster";

        Table::new([
            ["place", "Erlang cookie", &password].map(str::to_owned),
            self.row("profile and secrets file", Some(self.local)),
            match self.cluster {
                Ok(secret) => self.row(in_cluster, secret.as_ref()),
                Err(_) => [in_cluster, "unknown", "unknown"].map(str::to_owned),
            },
        ])
    }

    fn row(&self, title: &str, secrets: Option<&SecretStore>) -> [String; 3] {
        let [cookie, password] = cookie_and_password(secrets).map(|secret| match secret {
            None => "-".to_owned(),
            Some(secret) if self.reveal => secret.reveal().to_owned(),
            Some(secret) => secret.fingerprint().short(),
        });
        [title.to_owned(), cookie, password]
    }

    fn document<'a>(&'a self, target: &'a Target) -> CredentialsDocument<'a> {
        let cluster = self.cluster.as_ref();
        CredentialsDocument {
            target,
            profile: self.secrets(Some(self.local)),
            cluster: cluster.ok().map(|secret| self.secrets(secret.as_ref())),
            error: cluster.err().map(|error| format!("{error:#}")),
            agree: self.comparison.map(|comparison| comparison.agree),
            witnesses: self.comparison.map(|it| it.views.iter().map(Witness::from).collect()),
            tls: self.certificates.as_ref(),
        }
    }

    fn secrets<'a>(&self, secrets: Option<&'a SecretStore>) -> ShownSecrets<'a> {
        let [erlang_cookie, password] = cookie_and_password(secrets).map(|secret| {
            secret.map(|secret| ShownSecret::Known {
                fingerprint: secret.fingerprint().long(),
                value: self.reveal.then(|| secret.reveal()),
            })
        });
        ShownSecrets { erlang_cookie, password }
    }
}

fn cookie_and_password(secrets: Option<&SecretStore>) -> [Option<&Secret>; 2] {
    SecretKind::BOTH.map(|kind| secrets?.get(kind))
}
