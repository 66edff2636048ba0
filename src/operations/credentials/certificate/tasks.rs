//! Generates certificates with Helm's template functions, and tests the login over TLS. Private
//! keys only travel through pipes. `helm template` doesn't create a release, so they never end up
//! in a release record.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::{Task, wait};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::helm::{self, ChartSource};
use crate::kube::objects::manifest::Manifest;
use crate::kube::objects::{self, Kind, SecretObject};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::kube::{kubectl, secret_mounts};
use crate::live::credentials::tls_secret::TlsSecret;
use crate::live::observe::fetch_object;
use crate::profile::Profile;
use crate::rabbitmq::tls_login::{self, TlsLogin};
use crate::system::atomic_file::{self, Readers};
use crate::system::process::StdinPart;
use crate::system::secrets_file;

const CHART: [(&str, &str); 2] = [
    ("Chart.yaml", "apiVersion: v2\nname: certificate\nversion: 1.0.0\n"),
    ("templates/secret.yaml", include_str!("certificate.tpl")),
];

/// How long to wait for the kubelet to update a mounted Secret and for the broker to notice.
const RELOAD_LIMIT: Duration = Duration::from_secs(180);

/// Where a generated certificate authority is stored.
#[derive(Clone, Debug)]
pub(super) struct Authority {
    pub(super) secret: String,
    /// The file that holds a copy of the Secret. `None` if the profile doesn't store secrets in
    /// files.
    pub(super) copy: Option<PathBuf>,
}

impl Authority {
    pub(super) fn of(profile: &Profile) -> Self {
        Self {
            secret: profile.authority_secret(),
            copy: profile.has_secrets_file().then(|| profile.authority_file()),
        }
    }

    /// Returns the `data` of the Secret in the copy, or `None` if no copy exists.
    fn read_copy(&self) -> Result<Option<Value>> {
        let Some(path) = &self.copy else { return Ok(None) };
        let Some(yaml) = secrets_file::read_private(path)? else { return Ok(None) };

        let secret: Value = serde_yaml::from_str(&yaml).unwrap_or_default();
        let SecretObject { data, .. } = objects::parse(&secret).unwrap_or_default();
        if data.contains_key("tls.crt") && data.contains_key("tls.key") {
            return Ok(Some(json!(data)));
        }

        let message =
            format!("`{}` does not contain a Secret with `tls.crt` and `tls.key`", path.display());
        Err(Failure::new(ErrorKind::InvalidProfile, message)
            .hint("restore the file, or delete it to generate a new CA")
            .into())
    }

    fn manifest(&self, target: &Target, data: &Value) -> Zeroizing<String> {
        let secret = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "type": "kubernetes.io/tls",
            "metadata": {"name": self.secret, "labels": target.own_labels()},
            "data": data,
        });
        format!("{secret:#}\n").into()
    }
}

/// Creates the CA's Secret from the local copy, or with a new CA. Fails if the Secret exists.
#[derive(Debug)]
pub(super) struct CreateAuthority(pub(super) Authority);

impl Task for CreateAuthority {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![kubectl::create(target, Kind::Secret, Vec::new())]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Self(authority) = self;
        let target = &run.plan.target;

        let manifest = match authority.read_copy()? {
            Some(data) => authority.manifest(target, &data),
            None => render_secret(run, &authority.secret, json!({}))?,
        };
        run.require(kubectl::create(target, Kind::Secret, with_private_key(&manifest)).command())?;
        Ok(())
    }
}

/// Signs a new certificate for the brokers, and writes it into its Secret.
#[derive(Debug)]
pub(super) struct IssueCertificate {
    pub(super) secret: String,
    pub(super) authority: Authority,
    /// The hostnames and IP addresses that the certificate covers.
    pub(super) names: Vec<String>,
}

impl Task for IssueCertificate {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![kubectl::apply(target, &[Kind::Secret.named(&self.secret)], Vec::new())]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;
        let data = fetch_secret(run, &self.authority.secret)?.data;

        // A CI workspace is useless as a backup, and other jobs on the same runner could read it.
        if let Some(copy) = &self.authority.copy
            && run.context.variable("CI").is_none()
        {
            secrets_file::create_private(copy, &self.authority.manifest(target, &json!(data)))?;
        }

        let values = signing_values(&json!(data), &self.names);
        let manifest = with_private_key(&render_secret(run, &self.secret, values)?);
        run.require(
            kubectl::apply(target, &[Kind::Secret.named(&self.secret)], manifest).command(),
        )?;
        Ok(())
    }
}

/// Waits until each broker presents the certificate in the Secret and accepts a login.
#[derive(Debug)]
pub(super) struct VerifyTlsLogin {
    pub(super) secret: String,
    pub(super) pods: Vec<String>,
    pub(super) username: String,
}

impl Task for VerifyTlsLogin {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![secret_mounts::refresh(target), secret_mounts::untouch_pods(target)]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let target = &run.plan.target;

        // A failure may just mean that the pods still have the old Secret mounted.
        let mut login = self.log_in_to_all(run)?;
        if matches!(login, TlsLogin::Failed(_)) {
            run.run(secret_mounts::refresh(target).command())?;
            let limit = run.plan.short_timeout(RELOAD_LIMIT);
            let mut obstacles = wait::Obstacles::new(limit);
            let waited = wait::poll(run, limit, || {
                login = self.log_in_to_all(run)?;
                if let TlsLogin::Failed(reason) = &login {
                    obstacles.show(run, reason);
                }
                Ok(Some(!matches!(login, TlsLogin::Failed(_))))
            });
            run.run(secret_mounts::untouch_pods(target).command())?;
            waited?;
        }

        match login {
            TlsLogin::Accepted(_) => Ok(()),
            TlsLogin::Untested(setting) => {
                run.done_message =
                    Some(format!("Skipped the TLS login test because of `{setting}`"));
                Ok(())
            }
            TlsLogin::Failed(reason) => {
                let hint =
                    format!("check that tls.key matches tls.crt in Secret `{}`", self.secret);
                Err(Failure::new(ErrorKind::Failed, run.secrets.redact(&reason))
                    .code(ErrorCode::Certificate)
                    .hint(hint)
                    .into())
            }
        }
    }
}

impl VerifyTlsLogin {
    /// Returns the first result that is not a login with the current certificate, if there is one.
    fn log_in_to_all(&self, run: &Execution<'_>) -> Result<TlsLogin> {
        let secret = TlsSecret::from_secret(&fetch_secret(run, &self.secret)?);
        let expected = secret.chain.first().map(|own| own.fingerprint.clone()).unwrap_or_default();

        let login = tls_login::log_in(&self.username);
        let answers =
            login.ask_each(&run.context.tools, &run.plan.target, &self.pods, run.secrets)?;

        for (pod, answer) in answers {
            let reason = match answer.unwrap_or_else(TlsLogin::Failed) {
                TlsLogin::Accepted(shown) if shown == expected => continue,
                TlsLogin::Accepted(_) => {
                    format!(
                        "the broker is not presenting the certificate in Secret `{}`",
                        self.secret
                    )
                }
                TlsLogin::Failed(reason) => reason,
                untested @ TlsLogin::Untested(_) => return Ok(untested),
            };
            return Ok(TlsLogin::Failed(format!("`{pod}`: {reason}")));
        }
        Ok(TlsLogin::Accepted(expected))
    }
}

fn fetch_secret(run: &Execution<'_>, name: &str) -> Result<SecretObject> {
    let secret = fetch_object(&run.context.tools, &run.plan.target, format!("secret/{name}"))?;
    secret.with_context(|| format!("Secret `{name}` does not exist"))
}

/// Has Helm generate a key and certificate, and returns the manifest for their Secret.
fn render_secret(run: &Execution<'_>, name: &str, mut values: Value) -> Result<Zeroizing<String>> {
    let target = &run.plan.target;

    let dir = run.context.cache()?.join("certificate");
    for (file, content) in CHART {
        atomic_file::write(&dir.join(file), content, Readers::OwnerOnly)?;
    }
    let chart = ChartSource { reference: dir.display().to_string(), version: None };

    values["metadata"] = json!({"name": name, "labels": target.own_labels()});
    let mut render =
        helm::template(target, &chart, with_private_key(&Zeroizing::new(values.to_string())));
    // Don't let stray files in the cache directory add objects.
    render.args.extend(["--show-only".to_owned(), "templates/secret.yaml".to_owned()]);

    Ok(run.require(&render)?.stdout)
}

fn signing_values(authority: &Value, names: &[String]) -> Value {
    let (addresses, hosts): (Vec<&String>, Vec<&String>) =
        names.iter().partition(|name| name.parse::<IpAddr>().is_ok());
    json!({
        "authority": {"certificate": authority.get("tls.crt"), "key": authority.get("tls.key")},
        "addresses": addresses,
        "hosts": hosts,
    })
}

/// Returns the Secret data for a certificate from a new authority that nobody trusts.
pub(crate) fn throwaway(run: &Execution<'_>, names: &[String]) -> Result<Value> {
    let render = |values| -> Result<Value> {
        let manifest = Manifest::parse(&render_secret(run, "throwaway", values)?)?;
        Ok(json!(manifest.all::<SecretObject>()?.pop().unwrap_or_default().data))
    };
    render(signing_values(&render(json!({}))?, names))
}

/// Standard input that `-vv` must not print.
fn with_private_key(text: &str) -> Vec<StdinPart> {
    vec![StdinPart::hidden("certificate and private key", text.to_owned())]
}
