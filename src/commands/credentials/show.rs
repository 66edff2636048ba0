//! `mqctl credentials show NAME`

use anyhow::Result;
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use super::comparison::{self, CredentialComparison};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::credentials::compare::{self, CredentialView, PasswordView};
use crate::live::credentials::{self, for_clients, require_terminal};
use crate::live::observe::StateQuery;
use crate::operations::credentials::certificate::Certificates;
use crate::profile::{Profile, Release};
use crate::system::secret::{Fingerprint, SecretKind, SecretStore};
use crate::text::{mqctl, text};
use crate::ui::output;
use crate::ui::page::{Page, Table};

/// Check that the credentials match, or print them
///
/// Compares the Erlang cookie and password in the profile and the cluster's Secret, and checks them
/// against each running broker. If the profile sets `tls`, the certificate and its CA are shown
/// too. --reveal prints the secrets and skips the comparison.
///
/// Exits with 78 if the credentials don't match, or 69 if a broker doesn't respond.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl credentials show prodmq                          compare them
  mqctl credentials show prodmq --reveal                 print the secrets
  mqctl credentials show prodmq --reveal --user shop     print one password
  mqctl credentials show prodmq --ca                     print ca.crt")]
pub struct CredentialsShowArgs {
    /// Profile name (reads profiles/NAME.yaml)
    #[arg(id = "profile_name", value_name = "NAME")]
    pub name: Option<String>,
    /// Print the secrets instead of comparing them, if stdout is a terminal
    #[arg(long)]
    pub reveal: bool,
    /// Print the secrets even if stdout is not a terminal
    #[arg(long, requires = "reveal")]
    pub force: bool,
    /// Print only the password of this user from `users`
    #[arg(long, value_name = "USER", requires = "reveal")]
    pub user: Option<String>,
    /// Print only the CA certificate that clients need, in PEM format
    #[arg(long, conflicts_with_all = ["reveal", "user", "force"])]
    pub ca: bool,
}

/// The secrets on this machine and in the cluster.
struct CredentialsReport<'a> {
    local: &'a SecretStore,
    /// mqctl's own Secret if it exists, or the error from reading it.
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
    /// The secrets on this machine.
    profile: ShownSecrets<'a>,
    /// The secrets in mqctl's own Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<ShownSecrets<'a>>,
    /// Why the cluster could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// Whether all sources have the same secrets. Absent if nothing was compared.
    #[expect(clippy::option_option, reason = "absent and null mean different things")]
    #[serde(skip_serializing_if = "Option::is_none")]
    agree: Option<Option<bool>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sources: Option<Vec<CredentialSource<'a>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tls: Option<&'a Certificates<'a>>,
}

/// The result of `credentials show` with `--user` or `--ca`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ClientCredential<'a> {
    target: &'a Target,
    /// The password, or the CA certificate in PEM format.
    credential: &'a str,
}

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
        /// `hidden` for a password or a short cookie.
        fingerprint: String,
        /// Only with `--reveal`.
        #[serde(skip_serializing_if = "Option::is_none")]
        value: Option<&'a str>,
    },
    /// Whether the password matches the profile's, or null if the profile has none.
    Compared { matches: Option<bool> },
    /// A broker stores only a hash, so it can only accept or reject a password.
    Tested { accepted: bool },
}

/// The secrets according to one source: the profile, mqctl's Secret or a broker.
#[derive(Serialize, JsonSchema)]
struct CredentialSource<'a> {
    name: &'a str,
    #[serde(flatten)]
    secrets: ShownSecrets<'a>,
}

impl<'a> CredentialSource<'a> {
    fn new(view: &'a CredentialView, profile: &CredentialView) -> Self {
        let known = |it: &Fingerprint| ShownSecret::Known { fingerprint: it.long(), value: None };
        let password = match &view.password {
            PasswordView::Unknown => None,
            PasswordView::Is(_) => {
                Some(ShownSecret::Compared { matches: view.password.same_as(&profile.password) })
            }
            PasswordView::Accepted => Some(ShownSecret::Tested { accepted: true }),
            PasswordView::Refused => Some(ShownSecret::Tested { accepted: false }),
        };
        let erlang_cookie = view.cookie.as_ref().map(known);
        Self { name: &view.who, secrets: ShownSecrets { erlang_cookie, password } }
    }
}

pub(crate) fn run(args: &CredentialsShowArgs, context: &Context) -> Result<ExitCode> {
    let release = context.load(args.name.as_deref())?;
    let Release { profile, target, .. } = &release;
    if args.reveal && !args.force {
        require_terminal()?;
    }
    context.require_tools()?;
    if args.ca || args.user.is_some() {
        return show_for_client(context, &release, args.user.as_deref());
    }
    let local = credentials::on_this_machine(context, profile)?;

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
        output::print_status("There is no Secret or broker to compare with.");
        output::print_status(text!["Next: ", install]);
    }
    Ok(comparison.map_or(ExitCode::Success, |comparison| comparison.conclude(&release)))
}

/// Prints the user's password, or the CA certificate if there's no user.
fn show_for_client(context: &Context, release: &Release, user: Option<&str>) -> Result<ExitCode> {
    let state = Live::observe(&context.tools, &StateQuery::new(release, &[]))?;
    let release = state.release();
    let print = |credential: &str| {
        if context.json() {
            output::print_json(ClientCredential { target: &release.target, credential });
        } else {
            output::print_data(credential)?;
        }
        Ok(ExitCode::Success)
    };

    if let Some(name) = user {
        let user = for_clients::find_user(release, &state, name)?;
        return print(for_clients::fetch_password(context, release, &user)?.reveal());
    }

    let Some(pem) = for_clients::fetch_authority(context, release, state.pods.first())? else {
        let name = &release.target.release;
        let message = format!("`{name}` has no readable TLS Secret with a `ca.crt`");
        let hint = "if the brokers use TLS, ask whoever issued their certificate";
        return Err(Failure::new(ErrorKind::Mismatch, message).hint(hint).into());
    };
    print(&pem)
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
        let password = format!("password for `{}`", profile.credentials.username);
        let in_cluster = "Secret in the cluster";

        Table::new([
            ["source", "Erlang cookie", &password].map(str::to_owned),
            self.row("profile and secrets file", Some(self.local)),
            match self.cluster {
                Ok(secret) => self.row(in_cluster, secret.as_ref()),
                Err(_) => [in_cluster, "unknown", "unknown"].map(str::to_owned),
            },
        ])
    }

    fn row(&self, title: &str, secrets: Option<&SecretStore>) -> [String; 3] {
        let [cookie, password] =
            SecretKind::BOTH.map(|kind| match secrets.and_then(|it| it.get(kind)) {
                None => "-".to_owned(),
                Some(secret) if self.reveal => secret.reveal().to_owned(),
                Some(_) if kind == SecretKind::Password => "set".to_owned(),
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
            sources: self.comparison.map(|it| {
                it.views.iter().map(|view| CredentialSource::new(view, &it.views[0])).collect()
            }),
            tls: self.certificates.as_ref(),
        }
    }

    fn secrets<'a>(&self, secrets: Option<&'a SecretStore>) -> ShownSecrets<'a> {
        let [erlang_cookie, password] = SecretKind::BOTH.map(|kind| {
            secrets?.get(kind).map(|secret| ShownSecret::Known {
                fingerprint: secret.fingerprint().long_for(kind),
                value: self.reveal.then(|| secret.reveal()),
            })
        });
        ShownSecrets { erlang_cookie, password }
    }
}
