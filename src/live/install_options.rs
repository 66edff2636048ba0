//! Fetches the choices for a new profile, and checks the Kubernetes, kubectl and Helm versions.

use std::fmt;

use anyhow::Result;

use crate::error::{ErrorKind, Failure};
use crate::helm;
use crate::kube::kubectl::{self, VersionInfo, Versions};
use crate::kube::objects;
use crate::kube::read::Objects;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::system::parallel;
use crate::system::process::CommandOutput;

/// The version in which `apply --server-side` left beta.
const OLDEST_KUBECTL: MinorVersion = MinorVersion(1, 22);
/// Matches `kubeVersion` in the built-in chart.
const OLDEST_KUBERNETES: MinorVersion = MinorVersion(1, 25);
const OLDEST_HELM: MinorVersion = MinorVersion(3, 13);

/// The cluster's namespaces and StorageClasses, and anything that would block an install.
#[derive(Debug, Default)]
pub struct InstallOptions {
    pub namespaces: Vec<String>,
    /// `None` if the user isn't allowed to list them or the cluster didn't respond.
    pub classes: Option<Vec<StorageClass>>,
    /// One message per unmet prerequisite.
    pub missing: Vec<String>,
    /// Whether both Helm and the cluster responded, so mqctl can look for an existing release.
    pub complete: bool,
    pub is_reachable: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageClass {
    pub name: String,
    pub default: bool,
}

impl InstallOptions {
    /// Returns a message if the desired StorageClass (or the default, for `None`) doesn't exist.
    pub fn missing_class(&self, desired: Option<&str>) -> Option<String> {
        let classes = self.classes.as_ref()?;
        let names: Vec<&str> = classes.iter().map(|class| class.name.as_str()).collect();
        let missing = match desired {
            Some(class) if !names.contains(&class) => format!("no StorageClass `{class}`"),
            None if self.default_class().is_none() => "no default StorageClass".to_owned(),
            _ => return None,
        };

        let existing = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        Some(format!("`storage.class`: the cluster has {missing}; available: {existing}"))
    }

    pub fn default_class(&self) -> Option<&str> {
        self.classes.iter().flatten().find(|class| class.default).map(|class| class.name.as_str())
    }
}

/// Never fails. Problems with the cluster or a tool are reported in `missing`.
pub(crate) fn fetch(tools: &Tools, target: &Target) -> InstallOptions {
    let (options, helm) =
        parallel::both(|| fetch_without_helm(tools, target), || tools.run(&helm::version()));
    with_helm(options, &helm)
}

pub(crate) fn fetch_without_helm(tools: &Tools, target: &Target) -> InstallOptions {
    let lists = kubectl::list_all(target, "namespaces,storageclasses,persistentvolumes");
    let (objects, versions) =
        parallel::both(|| tools.read(&lists), || tools.run(&kubectl::versions(target)));
    parse(objects, &versions)
}

/// The unmet prerequisites among the Kubernetes and kubectl versions.
pub(crate) fn version_problems(tools: &Tools, target: &Target) -> Vec<String> {
    parse(Objects(Vec::new()), &tools.run(&kubectl::versions(target))).missing
}

fn parse(objects: Objects, versions: &Result<CommandOutput>) -> InstallOptions {
    let mut options = InstallOptions::default();

    // Being forbidden to list some kinds counts as a response, but failing to authenticate doesn't.
    match objects.require_readable_except(|_| true) {
        Ok(()) => {
            options.is_reachable = true;
            read_objects(objects, &mut options);
        }
        Err(failure) => options.missing.push(format!("cannot read the cluster: {failure}")),
    }

    if let Ok(reply) = versions {
        let versions: Versions = serde_json::from_str(&reply.stdout).unwrap_or_default();
        let client = versions.client_version.as_ref();
        let server = versions.server_version.as_ref();
        options.missing.extend(too_old("`kubectl`", client, OLDEST_KUBECTL));
        options.missing.extend(too_old(
            "the cluster's Kubernetes version",
            server,
            OLDEST_KUBERNETES,
        ));
    }
    options
}

fn with_helm(mut options: InstallOptions, helm: &Result<CommandOutput>) -> InstallOptions {
    match check_helm(helm) {
        Ok(version) => {
            // Any Helm since version 3 can list the releases.
            options.complete = options.is_reachable && version >= MinorVersion(3, 0);
            options.missing.extend(helm.iter().filter_map(unsupported_helm));
        }
        Err(problem) => options.missing.push(problem),
    }
    options
}

fn read_objects(lists: Objects, options: &mut InstallOptions) {
    let knows_classes = !lists.is_forbidden("storageclasses");
    let items = lists.visible();
    let mut classes = Vec::new();
    for object in &items {
        let name = objects::name(object).to_owned();
        if objects::kind(object) == "StorageClass" {
            classes.push(StorageClass { name, default: objects::is_default_class(object) });
        } else if objects::kind(object) == "Namespace" {
            options.namespaces.push(name);
        }
    }

    // A statically provisioned volume can use a class name that has no StorageClass.
    for name in items.iter().filter_map(objects::available_volume_class) {
        if classes.iter().all(|class| class.name != name) {
            classes.push(StorageClass { name: name.to_owned(), default: false });
        }
    }

    if knows_classes {
        options.classes = Some(classes);
    }
}

fn too_old(program: &str, info: Option<&VersionInfo>, oldest: MinorVersion) -> Option<String> {
    let version = &info?.git_version;
    if MinorVersion::parse(version)? >= oldest {
        return None;
    }
    Some(format!("{program} is {version}; mqctl needs {oldest} or later"))
}

fn check_helm(reply: &Result<CommandOutput>) -> Result<MinorVersion, String> {
    let reply = reply.as_ref().map_err(ToString::to_string)?;
    MinorVersion::parse(reply.stdout.trim())
        .ok_or_else(|| kubectl::from_output("helm version", reply).to_string())
}

/// Refuses a Helm that can't deploy. One whose version is unknown gets to try.
pub(crate) fn require_supported_helm(tools: &Tools) -> Result<()> {
    let Some(problem) = unsupported_helm(&tools.recall(&helm::version())?) else { return Ok(()) };
    Err(Failure::before_changes(ErrorKind::Unreachable, problem)
        .hint("install a newer Helm: https://helm.sh/docs/intro/install")
        .into())
}

fn unsupported_helm(reply: &CommandOutput) -> Option<String> {
    let version = reply.stdout.trim();
    // 4.0.0 renders charts for Kubernetes 1.20, regardless of the cluster.
    let is_unsupported =
        MinorVersion::parse(version)? < OLDEST_HELM || version.starts_with("v4.0.0");
    is_unsupported.then(|| format!("`helm` is {version}; mqctl needs {}", helm::SUPPORTED))
}

/// A major and minor version, such as 3.19.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct MinorVersion(u64, u64);

impl MinorVersion {
    /// Parses `v3.19.0+g3d8990f`, `v3.14+unreleased` and Helm 2's `Client: v2.17.0+ga690bad`.
    fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split_once('v')?.1.split(['.', '+', '-']);
        Some(Self(numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
    }
}

impl fmt::Display for MinorVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}", self.0, self.1)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kube::api::ApiError;
    use crate::kube::kubectl::tests::reply;
    use crate::kube::read::Read;

    fn problems(kubernetes: &str, helm: &str) -> Vec<String> {
        let versions = json!({"serverVersion": {"gitVersion": kubernetes}}).to_string();
        let options = parse(Objects(Vec::new()), &Ok(reply(0, &versions, "")));
        with_helm(options, &Ok(reply(0, helm, ""))).missing
    }

    #[test]
    fn reports_old_versions() {
        assert_eq!(problems("v1.34.4+k3s1", "v3.19.0+g3d8990f\n"), [""; 0]);
        assert_eq!(problems("v1.30.5-gke.1014001", "v4.1.0"), [""; 0]);
        assert_eq!(
            problems("v1.24.9", "v3.13+unreleased+g820aa0c"),
            ["the cluster's Kubernetes version is v1.24.9; mqctl needs 1.25 or later"]
        );
        assert_eq!(
            problems("v1.34.4", "Client: v2.17.0+ga690bad"),
            ["`helm` is Client: v2.17.0+ga690bad; mqctl needs 3.13 or later (except 4.0.0)"]
        );
        assert_eq!(
            problems("v1.34.4", "v3.7.2"),
            ["`helm` is v3.7.2; mqctl needs 3.13 or later (except 4.0.0)"]
        );
    }

    #[test]
    fn unreadable_lists_are_unknown() {
        let namespace = json!({"kind": "Namespace", "metadata": {"name": "mq"}});
        let objects = Objects(vec![
            ("namespaces".to_owned(), Read::Found(vec![namespace])),
            ("storageclasses".to_owned(), Read::Unknown(ApiError::Forbidden(String::new()))),
        ]);

        let options =
            with_helm(parse(objects, &Ok(reply(0, "{}", ""))), &Ok(reply(0, "v3.19.0", "")));
        assert_eq!(options.namespaces, ["mq"]);
        assert_eq!(options.classes, None);
        assert!(options.complete);
    }

    #[test]
    fn finds_the_default_storage_class() {
        let default = json!({"storageclass.kubernetes.io/is-default-class": "true"});
        let classes = vec![
            json!({"kind": "StorageClass", "metadata": {"name": "a"}}),
            json!({"kind": "StorageClass", "metadata": {"name": "b", "annotations": default}}),
        ];

        let mut options = InstallOptions::default();
        read_objects(
            Objects(vec![("storageclasses".to_owned(), Read::Found(classes))]),
            &mut options,
        );
        let classes = options.classes.unwrap();
        assert_eq!(classes.iter().map(|class| class.default).collect::<Vec<_>>(), [false, true]);
    }
}
