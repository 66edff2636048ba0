//! Fetches what a new profile can choose from, and checks the versions of Kubernetes, kubectl and Helm.

use anyhow::Result;
use semver::Version;

use super::Target;
use crate::tools::kubectl::{VersionInfo, Versions, objects};
use crate::tools::process::{CommandOutput, CommandRunner};
use crate::tools::secret::SecretStore;
use crate::tools::{helm, kubectl};

/// A StorageClass of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageClass {
    pub name: String,
    pub default: bool,
}

/// The namespaces and StorageClasses of the cluster, and what prevents an installation.
#[derive(Debug, Default)]
pub struct InstallOptions {
    pub namespaces: Vec<String>,
    /// `None` if the user may not list them, or the cluster did not answer.
    pub classes: Option<Vec<StorageClass>>,
    /// What prevents an installation, as text for messages.
    pub missing: Vec<String>,
    /// Whether Helm and the cluster both answered, so that mqctl can look for an existing release.
    pub complete: bool,
    pub is_reachable: bool,
    /// The versions of Helm, kubectl and Kubernetes for messages. `None` if one of them is unknown.
    pub versions: Option<String>,
}

impl InstallOptions {
    /// Returns a message if the cluster lacks the desired StorageClass, or a default one if none is desired.
    pub fn missing_class(&self, desired: Option<&str>) -> Option<String> {
        let classes = self.classes.as_ref()?;
        let names: Vec<&str> = classes.iter().map(|class| class.name.as_str()).collect();
        let missing = match desired {
            Some(class) if !names.contains(&class) => format!("no StorageClass `{class}`"),
            None if !classes.iter().any(|class| class.default) => "no default StorageClass".to_owned(),
            _ => return None,
        };
        let existing = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        Some(format!("`storage.class`: the cluster has {missing}; available: {existing}"))
    }

    pub fn default_class(&self) -> Option<&str> {
        self.classes.iter().flatten().find(|class| class.default).map(|class| class.name.as_str())
    }
}

/// Fetches the options. If the cluster or a program does not answer, `missing` says so, and the function does not fail.
pub(crate) fn fetch(tools: &CommandRunner, target: &Target) -> InstallOptions {
    let calls = [kubectl::list_all(target, "namespaces,storageclasses"), kubectl::versions(target), helm::version()];
    match tools.run_all(&calls, &SecretStore::default()).as_slice() {
        [objects, versions, helm] => parse(objects, versions, helm),
        _ => InstallOptions::default(),
    }
}

fn parse(
    objects: &Result<CommandOutput>,
    versions: &Result<CommandOutput>,
    helm: &Result<CommandOutput>,
) -> InstallOptions {
    let mut options = InstallOptions::default();
    match require_answer(objects) {
        Ok(reply) => read_objects(reply, &mut options),
        Err(error) => options.missing.push(error),
    }
    options.is_reachable = options.missing.is_empty();
    if let (Ok(kubectl), Ok(helm)) = (versions, helm) {
        options.versions = describe_versions(kubectl, helm);
    }
    options.missing.extend(versions.as_ref().map(too_old).unwrap_or_default());
    let helm = check_helm(helm);
    options.complete = options.is_reachable && helm.is_ok();
    options.missing.extend(helm.err());
    options
}

/// Returns the reply if the cluster answered. A refusal to list some kinds of objects counts as an answer, a refused
/// login does not.
fn require_answer(reply: &Result<CommandOutput>) -> Result<&CommandOutput, String> {
    match reply {
        Ok(reply) if reply.success() || reply.stderr.contains("is forbidden") => Ok(reply),
        Ok(reply) => Err(format!("cannot read the cluster: {}", kubectl::from_output("kubectl get", reply))),
        Err(error) => Err(format!("cannot read the cluster: {error}")),
    }
}

fn read_objects(reply: &CommandOutput, options: &mut InstallOptions) {
    let mut classes = Vec::new();
    for object in kubectl::items(reply) {
        let name = objects::name(&object).to_owned();
        if objects::kind(&object) == "StorageClass" {
            let default = objects::annotation(&object, "storageclass.kubernetes.io/is-default-class");
            classes.push(StorageClass { name, default: default == Some("true") });
        } else {
            options.namespaces.push(name);
        }
    }
    let hidden = reply.stderr.contains("storageclasses.storage.k8s.io is forbidden");
    options.classes = (!hidden).then_some(classes);
}

/// The first version in which `apply --server-side` is not a beta feature.
const OLDEST_KUBECTL: (u64, u64) = (1, 22);
/// The version in `kubeVersion` of the built-in chart.
const OLDEST_KUBERNETES: (u64, u64) = (1, 25);

/// Returns a message for each version that is too old: that of kubectl and that of the cluster.
fn too_old(reply: &CommandOutput) -> Vec<String> {
    let versions: Versions = serde_json::from_str(&reply.stdout).unwrap_or_default();
    let older = |info: Option<VersionInfo>, oldest: (u64, u64), what: &str| {
        let version = info?.git_version;
        let (major, minor) = oldest;
        (series(&version)? < oldest).then(|| format!("{what} is {version}; mqctl needs {major}.{minor} or later"))
    };
    let client = older(versions.client_version, OLDEST_KUBECTL, "`kubectl`");
    client.into_iter().chain(older(versions.server_version, OLDEST_KUBERNETES, "the cluster's Kubernetes")).collect()
}

fn describe_versions(kubectl: &CommandOutput, helm: &CommandOutput) -> Option<String> {
    let versions: Versions = serde_json::from_str(&kubectl.stdout).ok()?;
    let short = |version: &str| series(version.trim()).map(|(major, minor)| format!("{major}.{minor}"));
    let client = short(&versions.client_version?.git_version)?;
    let server = short(&versions.server_version?.git_version)?;
    Some(format!("helm {}, kubectl {client}, Kubernetes {server}", short(&helm.stdout)?))
}

const OLDEST_HELM: (u64, u64) = (3, 8);

fn check_helm(reply: &Result<CommandOutput>) -> Result<(), String> {
    let reply = reply.as_ref().map_err(ToString::to_string)?;
    let version = reply.stdout.trim();
    let (major, minor) = OLDEST_HELM;
    match series(version) {
        Some(series) if series < OLDEST_HELM => Err(format!("`helm` is {version}; mqctl needs {major}.{minor} to 4.x")),
        Some(_) => Ok(()),
        None => Err(kubectl::from_output("helm version", reply).to_string()),
    }
}

/// Returns the major and the minor version: `(3, 19)` for `v3.19.0+g3d8990f`. Also reads the output of Helm 2, such as
/// `Client: v2.17.0+ga690bad`.
fn series(version: &str) -> Option<(u64, u64)> {
    // The Helm of conda-forge prints two `+`, which is no semantic version.
    let version = Version::parse(version.split_once('v')?.1.split('+').next()?).ok()?;
    Some((version.major, version.minor))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::kubectl::tests::reply;

    fn missing(objects: CommandOutput, versions: &str, helm: CommandOutput) -> Vec<String> {
        parse(&Ok(objects), &Ok(reply(0, versions, "")), &Ok(helm)).missing
    }

    #[test]
    fn reports_old_versions() {
        let cluster = |version: &str| format!(r#"{{"serverVersion":{{"gitVersion":"{version}"}}}}"#);
        let problems =
            |kubernetes: &str, helm: &str| missing(reply(0, "", ""), &cluster(kubernetes), reply(0, helm, ""));
        assert_eq!(problems("v1.34.4+k3s1", "v3.19.0+g3d8990f\n"), [""; 0]);
        assert_eq!(problems("v1.30.5-gke.1014001", "v4.1.0"), [""; 0]);
        assert_eq!(problems("v1.24.9", "v3.8.0"), ["the cluster's Kubernetes is v1.24.9; mqctl needs 1.25 or later"]);
        assert_eq!(
            problems("v1.34.4", "Client: v2.17.0+ga690bad"),
            ["`helm` is Client: v2.17.0+ga690bad; mqctl needs 3.8 to 4.x"]
        );
        assert_eq!(problems("v1.34.4", "v3.7.2"), ["`helm` is v3.7.2; mqctl needs 3.8 to 4.x"]);
    }

    #[test]
    fn unreadable_lists_are_unknown() {
        let stderr = r#"Error from server (Forbidden): storageclasses.storage.k8s.io is forbidden: User "ci" cannot list resource"#;
        let objects = reply(1, r#"{"items":[{"kind":"Namespace","metadata":{"name":"mq"}}]}"#, stderr);
        let options = parse(&Ok(objects), &Ok(reply(0, "{}", "")), &Ok(reply(0, "v3.19.0", "")));
        assert_eq!((options.namespaces, options.classes, options.complete), (vec!["mq".to_owned()], None, true));
    }

    #[test]
    fn finds_the_default_storage_class() {
        let objects = r#"{"items":[{"kind":"StorageClass","metadata":{"name":"a"}},{"kind":"StorageClass","metadata":{"name":"b",
            "annotations":{"storageclass.kubernetes.io/is-default-class":"true"}}}]}"#;
        let mut options = InstallOptions::default();
        read_objects(&reply(0, objects, ""), &mut options);
        let classes = options.classes.unwrap();
        assert_eq!(classes.iter().map(|class| class.default).collect::<Vec<_>>(), [false, true]);
    }
}
