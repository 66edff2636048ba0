//! Selects the command's cluster and pins it for the rest of the run.

use std::path::PathBuf;

use anyhow::Result;

use super::globals::Globals;
use super::{Context, variable};
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubeconfig::Kubeconfig;
use crate::kube::target::Target;
use crate::profile::Profile;
use crate::profile::known_cluster::KnownCluster;
use crate::system::dns_names::DnsLabel;
use crate::text::command_name;

impl Context {
    /// Determines the kube context, namespace and release from the flags, then the profile. If
    /// neither specifies a context, the kubeconfig's current context is used.
    pub(crate) fn target(&self, profile: &Profile) -> Result<Target> {
        let kubeconfig = self.kubeconfig();

        let context = match (&self.globals.context, &profile.context) {
            (Some(flag), Some(own)) if flag != own => {
                let message =
                    format!("profile `{}` is for kube context `{own}`, not `{flag}`", profile.name);
                return Err(Failure::before_changes(ErrorKind::Mismatch, message)
                    .hint("remove --context (or unset MQCTL_CONTEXT)")
                    .code(ErrorCode::Context)
                    .into());
            }
            (Some(flag), _) => Some(flag.clone()),
            (None, Some(own)) => Some(own.clone()),
            (None, None) => kubeconfig.current_context(),
        };

        let namespace = self.globals.namespace.as_deref().map(parse_namespace).transpose()?;
        let namespace = if profile.discovered.is_some() { None } else { namespace };
        let target = profile.target(self.globals.kubeconfig.clone(), context, namespace);

        command_name::set_cluster_flags(target.cluster_flags("--context"));
        Ok(target)
    }

    /// Adds this run's `--kubeconfig`, `--context` and namespace to the commands that mqctl
    /// suggests.
    pub(crate) fn set_target_flags(&self, namespace: Option<&str>) {
        let file = self.globals.kubeconfig.as_ref().map(|file| file.display().to_string());
        command_name::set_target_flags([
            ("kubeconfig", file.as_deref()),
            ("context", self.globals.context.as_deref()),
            ("namespace", namespace),
        ]);
    }

    pub(crate) fn kubeconfig(&self) -> &Kubeconfig {
        self.tools.kubeconfig()
    }

    /// Returns the names of all kube contexts, starting with the current one.
    pub(crate) fn contexts(&self) -> Vec<String> {
        let current = self.kubeconfig().current_context();
        let mut contexts = self.kubeconfig().contexts();
        contexts.sort_by_key(|name| Some(name) != current.as_ref());
        contexts
    }

    /// The loaded profile's `context`, if the kubeconfig doesn't have it.
    pub(super) fn missing_pinned_context(&self) -> Option<&str> {
        let name = self.loaded.get()?.context_name();
        let is_pinned = self.globals.context.is_none()
            && self.kubeconfig().current_context().as_deref() != Some(name);
        (is_pinned && self.kubeconfig().cluster(name).is_none()).then_some(name)
    }

    /// Checks that the profile's `context` still points to the same cluster, since context names
    /// aren't unique across kubeconfigs.
    pub(super) fn require_known_cluster(&self, profile: &Profile) -> Result<()> {
        let Some(context) = &profile.context else { return Ok(()) };
        let Some(cluster) = self.kubeconfig().cluster(context) else { return Ok(()) };
        let Ok(state) = self.state_dir() else { return Ok(()) };

        let known = self.known.get_or_init(|| KnownCluster::new(&state, profile, context, cluster));
        known.require_same(profile, context)
    }
}

/// Parses `--namespace`. The profile's own namespace is validated when the profile is loaded.
fn parse_namespace(text: &str) -> Result<DnsLabel> {
    text.parse().map_err(|expected| {
        let message = format!("`--namespace`: {expected}");
        Failure::before_changes(ErrorKind::Usage, message)
            .hint("remove --namespace (or unset MQCTL_NAMESPACE)")
            .into()
    })
}

pub(super) fn kubeconfig_files(globals: &Globals) -> Vec<PathBuf> {
    match (&globals.kubeconfig, variable("KUBECONFIG")) {
        (Some(file), _) => vec![file.clone()],
        (None, Some(list)) => list.split(':').map(PathBuf::from).collect(),
        (None, None) => {
            Vec::from_iter(variable("HOME").map(|home| PathBuf::from(home).join(".kube/config")))
        }
    }
}
