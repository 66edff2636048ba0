//! Works out where another tool should fetch the chart from, since it can't read the one embedded
//! in mqctl.

use anyhow::Result;
use serde::Deserialize;

use super::{ExportArgs, ExportFormat};
use crate::chart::ChartLocation;
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::profile::Profile;

/// The tool that the export is for, and where it fetches the chart.
pub(super) enum ExportTool {
    Flux(ChartOrigin),
    Argo(ChartOrigin),
    Helmfile(ChartOrigin),
    Values,
    Manifests,
}

pub(super) enum ChartOrigin {
    /// A registry, as `oci://HOST/PATH` without the chart name.
    Oci(String),
    /// The URL of a Helm repository.
    Http(String),
    /// A directory in a Git repository. For Helmfile, the directory is local and `url` is empty.
    Directory { url: String, branch: String, path: String },
}

impl ExportTool {
    pub(super) fn find(context: &Context, args: &ExportArgs, profile: &Profile) -> Result<Self> {
        let has_source = args.helm_repository.is_some() || args.chart_path.is_some();
        Ok(match args.format {
            ExportFormat::Flux => Self::Flux(ChartOrigin::find(context, args, profile)?),
            ExportFormat::Argo => Self::Argo(ChartOrigin::find(context, args, profile)?),
            ExportFormat::Helmfile => Self::Helmfile(ChartOrigin::find(context, args, profile)?),
            _ if has_source => {
                let text = "a chart source applies only to `flux`, `argo` and `helmfile`";
                return Err(usage(text).into());
            }
            ExportFormat::Values => Self::Values,
            ExportFormat::Manifests => Self::Manifests,
        })
    }
}

impl ChartOrigin {
    /// Takes the source from the flags, falling back to the profile.
    fn find(context: &Context, args: &ExportArgs, profile: &Profile) -> Result<Self> {
        if let Some(url) = &args.helm_repository {
            return Ok(Self::from_url(url)?);
        }
        if let Some(path) = &args.chart_path {
            return Ok(Self::from_dir(args, path)?);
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
                Ok(Self::from_dir(args, &profile.chart_reference())?)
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
            _ => Err(usage("the Helm repository URL must start with oci://, https:// or http://")),
        }
    }

    fn from_dir(args: &ExportArgs, path: &str) -> Result<Self, Failure> {
        let url = match (&args.git_repository, args.format) {
            (None, ExportFormat::Helmfile) => "",
            (Some(_), ExportFormat::Helmfile) => {
                return Err(usage("a Helmfile export cannot use a chart from Git")
                    .hint("pass only --chart-path"));
            }
            (None, _) => {
                return Err(usage(
                    "`--chart-path` requires `--git-repository` for Flux and Argo CD",
                ));
            }
            (Some(url), _) => url,
        };

        require_no_login(url)?;
        let has_scheme =
            ["https://", "http://", "ssh://"].iter().any(|scheme| url.starts_with(scheme));
        if !url.is_empty() && !has_scheme {
            return Err(usage("`--git-repository` must start with https://, http:// or ssh://")
                .hint("write git@HOST:PATH as ssh://git@HOST/PATH"));
        }

        Ok(Self::Directory {
            url: url.to_owned(),
            branch: args.git_branch.clone(),
            path: path.to_owned(),
        })
    }
}

/// Rejects a URL that contains a password, or that may have a token in its username or query
/// string. SSH usernames aren't secret.
fn require_no_login(url: &str) -> Result<(), Failure> {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let login = rest.split('/').next().and_then(|authority| authority.rsplit_once('@'));
    let has_login = login.is_some_and(|(login, _)| scheme != "ssh" || login.contains(':'));
    if !has_login && !rest.contains('?') {
        return Ok(());
    }

    let text = "the repository URL contains credentials, which cannot be exported";
    let hint = "remove them from the URL, and configure them in the tool that fetches the chart";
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
        let failure = usage(&format!("Helm has no repository named `{name}`"));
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
        return usage("the built-in chart is embedded in mqctl, where other tools cannot read it")
            .hint(profile.embedded.export_command())
            .hint(format!("commit that directory and {pass}"));
    }

    let reference = profile.chart_reference();
    let text = format!("chart `{reference}` is on this machine, where the cluster cannot read it");
    usage(&text).hint(format!("commit it and {pass}"))
}

fn usage(text: &str) -> Failure {
    Failure::new(ErrorKind::Usage, text)
}
