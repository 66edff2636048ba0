//! The place from which another tool fetches the chart. It cannot read the chart that is embedded in mqctl.

use anyhow::Result;
use serde::Deserialize;

use crate::chart::ChartLocation;
use crate::cli::{ExportFormat, ExportRelease};
use crate::context::Context;
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::profile::Profile;
use crate::tools::helm;
use crate::tools::secret::SecretStore;

/// The tool that gets the export, with its source of the chart.
pub(super) enum Destination {
    Flux(Source),
    Argo(Source),
    Helmfile(Source),
    Values,
    Manifests,
}

pub(super) enum Source {
    /// A registry, as `oci://HOST/PATH` without the name of the chart.
    Oci(String),
    /// The URL of a Helm repository.
    Http(String),
    /// A folder in a Git repository. For Helmfile, it is on the same computer and `url` is empty.
    Folder { url: String, branch: String, path: String },
}

impl Destination {
    pub(super) fn find(context: &Context, args: &ExportRelease, profile: &Profile) -> Result<Self> {
        let has_source = args.helm_repository.is_some() || args.chart_path.is_some();
        Ok(match args.format {
            ExportFormat::Flux => Self::Flux(Source::find(context, args, profile)?),
            ExportFormat::Argo => Self::Argo(Source::find(context, args, profile)?),
            ExportFormat::Helmfile => Self::Helmfile(Source::find(context, args, profile)?),
            _ if has_source => {
                return Err(usage("only `flux`, `argo` and `helmfile` name a source of the chart").into());
            }
            ExportFormat::Values => Self::Values,
            ExportFormat::Manifests => Self::Manifests,
        })
    }
}

impl Source {
    /// Takes the source from the flags, or else from the profile.
    fn find(context: &Context, args: &ExportRelease, profile: &Profile) -> Result<Self> {
        if let Some(url) = &args.helm_repository {
            return Ok(Self::from_url(url)?);
        }
        if let Some(path) = &args.chart_path {
            return Ok(Self::from_folder(args, path)?);
        }
        match profile.chart.external().map(|chart| &chart.location) {
            Some(location @ ChartLocation::Remote(reference)) => Ok(Self::from_url(&match location.repository() {
                Some(name) => fetch_repository_url(context, name)?,
                None => reference.rsplit_once('/').unwrap_or_default().0.to_owned(),
            })?),
            _ if args.format == ExportFormat::Helmfile && !profile.uses_embedded_chart() => {
                Ok(Self::from_folder(args, &profile.chart_reference())?)
            }
            _ => Err(unreachable_chart(args.format, profile).into()),
        }
    }

    fn from_url(url: &str) -> Result<Self, Failure> {
        require_no_login(url)?;
        let url = url.trim_end_matches('/').to_owned();
        match url.split_once("://") {
            Some(("oci", _)) => Ok(Self::Oci(url)),
            Some(("http" | "https", _)) => Ok(Self::Http(url)),
            _ => Err(usage("the URL of the Helm repository must begin with oci://, https:// or http://")),
        }
    }

    fn from_folder(args: &ExportRelease, path: &str) -> Result<Self, Failure> {
        let url = match (&args.git_repository, args.format) {
            (None, ExportFormat::Helmfile) => "",
            (Some(_), ExportFormat::Helmfile) => {
                return Err(usage("Helmfile reads no chart from Git").hint("pass --chart-path alone"));
            }
            (None, _) => return Err(usage("`--chart-path` needs `--git-repository` for Flux and Argo CD")),
            (Some(url), _) => url,
        };
        require_no_login(url)?;
        if !url.is_empty() && !["https://", "http://", "ssh://"].iter().any(|scheme| url.starts_with(scheme)) {
            return Err(usage("`--git-repository` must begin with https://, http:// or ssh://")
                .hint("write git@HOST:PATH as ssh://git@HOST/PATH"));
        }
        Ok(Self::Folder { url: url.to_owned(), branch: args.git_branch.clone(), path: path.to_owned() })
    }
}

/// Refuses a URL with a password, or with a token as its user or its query. The name of an SSH user is no secret.
fn require_no_login(url: &str) -> Result<(), Failure> {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let login = rest.split('/').next().and_then(|authority| authority.rsplit_once('@'));
    if login.is_some_and(|(login, _)| scheme != "ssh" || login.contains(':')) || rest.contains('?') {
        return Err(usage("the URL of the repository contains a login, and an export must not contain secrets")
            .hint("pass the URL without it, and give the login to the tool that fetches the chart"));
    }
    Ok(())
}

fn fetch_repository_url(context: &Context, name: &str) -> Result<String> {
    #[derive(Deserialize)]
    struct Repository {
        name: String,
        url: String,
    }
    let reply = context.tools.run(&helm::repositories(), &SecretStore::default())?;
    let known: Vec<Repository> = helm::parse_json("helm repo list", &reply)?;
    let url = known.into_iter().find(|repository| repository.name == name).map(|repository| repository.url);
    Ok(url.ok_or_else(|| usage(&format!("Helm has no repository `{name}`")).hint("pass --helm-repository URL"))?)
}

fn unreachable_chart(format: ExportFormat, profile: &Profile) -> Failure {
    let flags = match format {
        ExportFormat::Helmfile => "--chart-path ./charts/rabbitmq",
        _ => "--git-repository URL --chart-path PATH",
    };
    let pass = format!("pass {flags}, or push it to a registry and pass --helm-repository oci://HOST/PATH");
    if profile.uses_embedded_chart() {
        return usage("the built-in chart is inside mqctl, and other tools cannot read it there")
            .hint(profile.embedded.export_command())
            .hint(format!("commit that folder and {pass}"));
    }
    usage(&format!("chart `{}` is on this computer, and the cluster cannot read it there", profile.chart_reference()))
        .hint(format!("commit it and {pass}"))
}

fn usage(text: &str) -> Failure {
    Failure::new(ExitCode::Usage, text)
}
