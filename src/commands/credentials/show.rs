//! `mqctl credentials show NAME`

use anyhow::Result;
use clap::Args;
use serde_json::{Value, json};

use super::comparison::{self, CredentialComparison};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::kube::target::Target;
use crate::live::Live;
use crate::live::credentials::{self, compare, require_terminal};
use crate::live::observe::StateQuery;
use crate::operations::credentials::certificate::Certificates;
use crate::profile::{Profile, Release};
use crate::system::secret::{Secret, SecretKind, SecretStore};
use crate::text::{mqctl, text};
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
        output::print_json(&report.to_json(target));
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

    fn to_json(&self, target: &Target) -> Value {
        let mut json = json!({
            "apiVersion": "mqctl/v1",
            "kind": "Credentials",
            "target": target,
            "profile": self.secrets_json(Some(self.local)),
        });
        match self.cluster {
            Ok(secret) => json["cluster"] = self.secrets_json(secret.as_ref()),
            Err(error) => json["error"] = format!("{error:#}").into(),
        }
        if let Some(comparison) = self.comparison {
            json["agree"] = comparison.agree.into();
            json["witnesses"] = compare::to_json(&comparison.views);
        }
        if let Some(certificates) = &self.certificates {
            json["tls"] = certificates.to_json();
        }
        json
    }

    fn secrets_json(&self, secrets: Option<&SecretStore>) -> Value {
        let [cookie, password] = cookie_and_password(secrets).map(|secret| match secret {
            None => Value::Null,
            Some(secret) if self.reveal => {
                json!({"fingerprint": secret.fingerprint().long(), "value": secret.reveal()})
            }
            Some(secret) => json!({"fingerprint": secret.fingerprint().long()}),
        });
        json!({"erlangCookie": cookie, "password": password})
    }
}

fn cookie_and_password(secrets: Option<&SecretStore>) -> [Option<&Secret>; 2] {
    SecretKind::BOTH.map(|kind| secrets?.get(kind))
}
