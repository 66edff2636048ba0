//! Generates certificates with the template functions of Helm, and tests the login over TLS. Private keys travel only
//! through pipes. `helm template` creates no release, so no release record contains them.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::execution::Execution;
use super::wait;
use crate::cluster::observe::fetch_object;
use crate::cluster::tls_secret::TlsSecret;
use crate::error::Failure;
use crate::error::code::ErrorCode;
use crate::error::exit_code::ExitCode;
use crate::plan::certificate::{Authority, CertificateRequest, TlsCheck};
use crate::tools::atomic_file::{self, Readers};
use crate::tools::helm::{self, ChartSource};
use crate::tools::kubectl::{self, objects::SecretObject};
use crate::tools::process::{StdinPart, StdinSource};
use crate::tools::rabbitmq::tls_login::{self, TlsLogin};
use crate::tools::secrets_file;

const CHART: [(&str, &str); 2] = [
    ("Chart.yaml", "apiVersion: v2\nname: certificate\nversion: 1.0.0\n"),
    ("templates/secret.yaml", include_str!("certificate.tpl")),
];

/// The time for the kubelet to update the files of a Secret, and for the broker to notice it.
const RELOAD_LIMIT: Duration = Duration::from_secs(180);

/// Creates the Secret of a certificate authority. It fails if the Secret exists.
pub(super) fn create_authority(run: &Execution<'_>, authority: &Authority) -> Result<()> {
    let saved = authority.copy.as_deref().map(read_copy).transpose()?.flatten();
    let manifest = match saved {
        Some(data) => WithPrivateKey(authority_manifest(run, authority, &data)).into_stdin(),
        None => render_secret(run, &authority.secret, json!({}))?,
    };
    run.require(&kubectl::create(&run.plan.target, manifest)).map(drop)
}

/// Returns the `data` of the Secret in this file, or `None` if the file does not exist.
fn read_copy(path: &Path) -> Result<Option<Value>> {
    let Some(text) = secrets_file::read_private(path)? else { return Ok(None) };
    let data = serde_yaml::from_str::<Value>(&text).unwrap_or_default()["data"].clone();
    if data["tls.crt"].is_string() && data["tls.key"].is_string() {
        return Ok(Some(data));
    }
    let text = format!("`{}` contains no Secret with `tls.crt` and `tls.key`", path.display());
    Err(Failure::new(ExitCode::InvalidProfile, text)
        .hint("restore the file, or delete it to get a new authority")
        .into())
}

fn authority_manifest(run: &Execution<'_>, authority: &Authority, data: &Value) -> Zeroizing<String> {
    let metadata = json!({"name": authority.secret, "labels": run.plan.target.own_labels()});
    let secret =
        json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": metadata, "data": data});
    format!("{secret:#}\n").into()
}

pub(super) fn issue(run: &Execution<'_>, request: &CertificateRequest) -> Result<()> {
    let data = fetch_secret(run, &request.authority.secret)?.data;
    // The workspace of a job is no backup, and other jobs on the same runner may read it.
    if let Some(copy) = request.authority.copy.as_ref().filter(|_| run.context.variable("CI").is_none()) {
        secrets_file::create_private(copy, &authority_manifest(run, &request.authority, &json!(data)))?;
    }
    let authority = json!({"certificate": data.get("tls.crt"), "key": data.get("tls.key")});
    let (addresses, hosts): (Vec<&String>, Vec<&String>) =
        request.names.iter().partition(|name| name.parse::<IpAddr>().is_ok());
    let values = json!({"authority": authority, "addresses": addresses, "hosts": hosts});
    let manifest = render_secret(run, &request.secret, values)?;
    run.require(&kubectl::apply(&run.plan.target, manifest)).map(drop)
}

fn fetch_secret(run: &Execution<'_>, name: &str) -> Result<SecretObject> {
    let secret = fetch_object(&run.context.tools, &run.plan.target, format!("secret/{name}"))?;
    secret.with_context(|| format!("Secret `{name}` does not exist"))
}

fn render_secret(run: &Execution<'_>, name: &str, mut values: Value) -> Result<Vec<StdinPart>> {
    let target = &run.plan.target;
    let folder = run.context.cache()?.join("certificate");
    for (file, text) in CHART {
        atomic_file::write(&folder.join(file), text, Readers::OwnerOnly)?;
    }
    values["metadata"] = json!({"name": name, "labels": target.own_labels()});
    let chart = ChartSource { reference: folder.display().to_string(), version: None };
    let mut call = helm::template(target, &chart, WithPrivateKey(values.to_string().into()).into_stdin());
    // Other files in the cache folder must not add objects.
    call.args.extend(["--show-only".to_owned(), "templates/secret.yaml".to_owned()]);
    Ok(WithPrivateKey(run.require(&call)?.stdout).into_stdin())
}

/// Waits until each broker shows the certificate of the Secret and accepts the login.
pub(super) fn verify(run: &mut Execution<'_>, check: &TlsCheck) -> Result<()> {
    let target = &run.plan.target;
    let mut login = log_in_to_all(run, check)?;
    if matches!(login, TlsLogin::Failed(_)) {
        run.run(&kubectl::restart::refresh_secret_mounts(target))?;
        let waited = wait::poll(run, RELOAD_LIMIT.min(run.plan.timeout), || {
            login = log_in_to_all(run, check)?;
            Ok(Some(!matches!(login, TlsLogin::Failed(_))))
        });
        run.run(&kubectl::restart::untouch_pods(target))?;
        waited?;
    }
    match login {
        TlsLogin::Accepted(_) => {}
        TlsLogin::Untested(setting) => {
            run.done_message = Some(format!("no login over TLS was tested, because of `{setting}`"));
        }
        TlsLogin::Failed(reason) => {
            let failure = Failure::new(ExitCode::Failed, run.secrets.redact(&reason)).code(ErrorCode::Certificate);
            return Err(failure
                .hint(format!("check that tls.key in Secret {} belongs to tls.crt", check.secret))
                .into());
        }
    }
    Ok(())
}

/// Returns the first result that is not a login with the current certificate, if there is one.
fn log_in_to_all(run: &Execution<'_>, check: &TlsCheck) -> Result<TlsLogin> {
    let secret = TlsSecret::from_secret(&fetch_secret(run, &check.secret)?);
    let expected = secret.chain.first().map(|own| own.fingerprint.clone()).unwrap_or_default();
    let calls: Vec<_> =
        check.pods.iter().map(|pod| tls_login::command(&run.plan.target, pod, &check.username)).collect();
    for (pod, reply) in check.pods.iter().zip(run.context.tools.run_all(&calls, run.secrets)) {
        let reason = match tls_login::parse(&reply?) {
            TlsLogin::Accepted(shown) if shown == expected => continue,
            TlsLogin::Accepted(_) => format!("the broker does not show the certificate in Secret `{}`", check.secret),
            TlsLogin::Failed(reason) => reason,
            untested @ TlsLogin::Untested(_) => return Ok(untested),
        };
        return Ok(TlsLogin::Failed(format!("`{pod}`: {reason}")));
    }
    Ok(TlsLogin::Accepted(expected))
}

/// Standard input that `-vv` must not print.
struct WithPrivateKey(Zeroizing<String>);

impl WithPrivateKey {
    fn into_stdin(self) -> Vec<StdinPart> {
        vec![StdinPart::Source(Arc::new(self))]
    }
}

impl StdinSource for WithPrivateKey {
    fn read(&self) -> Result<Zeroizing<String>> {
        Ok(self.0.clone())
    }
}

impl fmt::Display for WithPrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("certificate and private key")
    }
}

impl fmt::Debug for WithPrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
