//! The place from which another tool fetches the chart. It cannot read the chart that is embedded
//! in mqctl.

use anyhow::Result;
use serde::Deserialize;

use super::{ExportArgs, ExportFormat};
use crate::chart::ChartLocation;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::profile::Profile;

/// The tool that gets the export, with its source of the chart.
pub(super) enum ExportTool {
    Flux(ChartOrigin),
    Argo(ChartOrigin),
    Helmfile(ChartOrigin),
    Values,
    Manifests,
}

pub(super) enum ChartOrigin {
    /// A registry, as `oci://HOST/PATH` without the name of the chart.
    Oci(String),
    /// The URL of a Helm repository.
    Http(String),
    /// A folder in a Git repository. For Helmfile, it is on the same computer and `url` is empty.
    Folder { url: String, branch: String, path: String },
}

impl ExportTool {
    pub(super) fn find(context: &Context, args: &ExportArgs, profile: &Profile) -> Result<Self> {
        let has_source = args.helm_repository.is_some() || args.chart_path.is_some();
        Ok(match args.format {
            ExportFormat::Flux => Self::Flux(ChartOrigin::find(context, args, profile)?),
            ExportFormat::Argo => Self::Argo(ChartOrigin::find(context, args, profile)?),
            ExportFormat::Helmfile => Self::Helmfile(ChartOrigin::find(context, args, profile)?),
            _ if has_source => {
                let text = "only `flux`, `argo` and `helmfile` name a source of the chart";
                return Err(usage(text).into());
            }
            ExportFormat::Values => Self::Values,
            ExportFormat::Manifests => Self::Manifests,
        })
    }
}

impl ChartOrigin {
    /// Takes the source from the flags, or else from the profile.
    fn find(context: &Context, args: &ExportArgs, profile: &Profile) -> Result<Self> {
        if let Some(url) = &args.helm_repository {
            return Ok(Self::from_url(url)?);
        }
        if let Some(path) = &args.chart_path {
            return Ok(Self::from_folder(args, path)?);
        }

        match profile.chart.external().map(|chart| &chart.location) {
            Some(location @ ChartLocation::Remote(reference)) => {
                let url = match location.repository() {
                    Some(name) => fetch_repository_url(context, name)?,
                    None => reference.rsplit_once('/').unwrap_or_default().0.to_owned(),
                };
                Ok(Self::from_url(&url)?)
            }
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
            _ => Err(usage(
                "the URL of the Helm repository must begin with oci://, https:// or http://",
            )),
        }
    }

    fn from_folder(args: &ExportArgs, path: &str) -> Result<Self, Failure> {
        let url = match (&args.git_repository, args.format) {
            (None, ExportFormat::Helmfile) => "",
            (Some(_), ExportFormat::Helmfile) => {
                return Err(
                    usage("Helmfile reads no chart from Git").hint("pass --chart-path alone")
                );
            }
            (None, _) => {
                return Err(usage("`--chart-path` needs `--git-repository` for Flux and Argo CD"));
            }
            (Some(url), _) => url,
        };

        require_no_login(url)?;
        let has_scheme =
            ["https://", "http://", "ssh://"].iter().any(|scheme| url.starts_with(scheme));
        if !url.is_empty() && !has_scheme {
            return Err(usage("`--git-repository` must begin with https://, http:// or ssh://")
                .hint("write git@HOST:PATH as ssh://git@HOST/PATH"));
        }

        Ok(Self::Folder {
            url: url.to_owned(),
            branch: args.git_branch.clone(),
            path: path.to_owned(),
        })
    }
}

/// Refuses a URL with a password, or with a token as its user or its query. The name of an SSH user
/// is no secret.
fn require_no_login(url: &str) -> Result<(), Failure> {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let login = rest.split('/').next().and_then(|authority| authority.rsplit_once('@'));
    let has_login = login.is_some_and(|(login, _)| scheme != "ssh" || login.contains(':'));
    if !has_login && !rest.contains('?') {
        return Ok(());
    }

    let text = "the URL of the repository contains a login, and an export must not contain secrets";
    let hint = "pass the URL without it, and give the login to the tool that fetches the chart";
    Err(usage(text).hint(hint))
}

fn fetch_repository_url(context: &Context, name: &str) -> Result<String> {
    #[derive(Deserialize)]
    struct Repository {
        name: String,
        url: String,
    }

    let reply = context.tools.run(&helm::repositories())?;
    let known: Vec<Repository> = helm::parse_json("helm repo list", &reply)?;

    let Some(repository) = known.into_iter().find(|repository| repository.name == name) else {
        let failure = usage(&format!("Helm has no repository `{name}`"));
        return Err(failure.hint("pass --helm-repository URL").into());
    };
    Ok(repository.url)
}

fn unreachable_chart(format: ExportFormat, profile: &Profile) -> Failure {
    let flags = match format {
        ExportFormat::Helmfile => "--chart-path ./charts/rabbitmq",
        _ => "--git-repository URL --chart-path PATH",
    };
    let pass = format!(
        "pass {flags}, or push it to a registry and pass --helm-repository oci://HOST/PATH"
    );

    if profile.uses_embedded_chart() {
        return usage("the built-in chart is inside mqctl, and other tools cannot read it there")
            .hint(profile.embedded.export_command())
            .hint(format!("commit that folder and {pass}"));
    }

    let reference = profile.chart_reference();
    let text =
        format!("chart `{reference}` is on this computer, and the cluster cannot read it there");
    usage(&text).hint(format!("commit it and {pass}"))
}

fn usage(text: &str) -> Failure {
    Failure::new(ErrorKind::Usage, text)
}
