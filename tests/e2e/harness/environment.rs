//! The suite's environment. `tests/cluster/env` prints everything you need.
//!
//! - `KUBECONFIG`, and `kubectl` on `PATH`: the cluster.
//! - `MQCTL_E2E_HELM3`, `MQCTL_E2E_HELM4`: the two Helm binaries.
//! - `MQCTL_E2E_IMAGE`: the image repository, `rabbitmq` by default.
//! - `MQCTL_E2E_CHARTS`: a directory of public charts to use instead of their look-alikes.
//! - `MQCTL_E2E_SEED`: selects the random outages in `remote::journey`, 1 by default.
//! - `MQCTL_E2E_SHARD`: `K/N`, to run only that part of the suite. `tests/run` lists its own steps
//!   in `MQCTL_E2E_STEPS`, one per line, so that they're balanced along with the tests.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The Helm version of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Helm {
    Three,
    Four,
}

impl Helm {
    fn variable(self) -> &'static str {
        match self {
            Self::Three => "MQCTL_E2E_HELM3",
            Self::Four => "MQCTL_E2E_HELM4",
        }
    }

    fn major(self) -> &'static str {
        match self {
            Self::Three => "v3.",
            Self::Four => "v4.",
        }
    }

    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Three => "helm3",
            Self::Four => "helm4",
        }
    }

    pub(crate) fn program(self) -> PathBuf {
        let name = self.variable();
        let path = std::env::var_os(name).unwrap_or_else(|| {
            panic!("{name} is not set: it is the path of a helm {}x", self.major())
        });
        std::fs::canonicalize(&path)
            .unwrap_or_else(|e| panic!("{name}={}: {e}", Path::new(&path).display()))
    }
}

/// The suite's images. The tags match the official repository's.
pub(crate) const OLD: &str = "3.10.8-management";
pub(crate) const MNESIA: &str = "4.0.5-management";
pub(crate) const KHEPRI: &str = "4.3.6-management";
/// Pins the step between [`MNESIA`] and [`KHEPRI`]. mqctl defaults to a newer patch release than
/// the test cluster has.
pub(crate) const VIA_4_2: &str = "--via=4.2.5-management";

pub(crate) const BUSYBOX: &str = "4.3.6-management-alpine";
/// Has the Rust coreutils, like the official image from 4.4 on. Only the test cluster has this tag,
/// and only long tests may use it, because its image is built on demand.
pub(crate) const UUTILS: &str = "4.3.6-management-uutils";

/// A tag of Bitnami's image. With it, the look-alike of Bitnami's chart runs that image too.
pub(crate) const BITNAMI_IMAGE: &str = "4.0.5";

/// Returns the version of RabbitMQ in a tag.
pub(crate) fn version(tag: &str) -> &str {
    tag.split_once('-').map_or(tag, |(version, _)| version)
}

pub(crate) fn image() -> String {
    std::env::var("MQCTL_E2E_IMAGE").unwrap_or_else(|_| "rabbitmq".to_owned())
}

/// Returns whether the cluster has an image for this RabbitMQ version. Clusters other than the
/// suite's can pull it.
pub(crate) fn has_version(version: &str) -> bool {
    std::env::var("MQCTL_E2E_RABBITMQ")
        .ok()
        .is_none_or(|all| all.split(' ').any(|one| one == version))
}

/// Returns the directory containing the public charts as `stable`, `bitnami`, `cloudpirates` and
/// `groundhog2k`.
pub(crate) fn public_charts() -> Option<String> {
    let dir = std::env::var("MQCTL_E2E_CHARTS").ok().filter(|dir| !dir.is_empty())?;
    assert!(dir.starts_with('/'), "MQCTL_E2E_CHARTS={dir} is not an absolute path");
    Some(dir)
}

/// Imports these versions of RabbitMQ, or the images of these parts, into the nodes of the suite's
/// cluster. Other clusters must have them or pull them.
pub(crate) fn add_images(versions: &[&str]) {
    if let (Some(_), Ok(name)) = (ip_family(), std::env::var("MQCTL_E2E_NAME")) {
        output(cluster_script("add-images").arg(name).args(versions));
    }
}

/// Installs act, actionlint and gitlab-ci-local into their directory on `PATH` if they're missing.
pub(crate) fn install_runners() {
    output(cluster_script("prepare").arg("runners"));
}

pub(crate) fn cluster_script(name: &str) -> Command {
    Command::new(Path::new(crate::program::REPOSITORY).join("tests/cluster").join(name))
}

/// Returns whether Helmfile is installed.
pub(crate) fn has_helmfile() -> bool {
    has_program("helmfile")
}

pub(crate) fn has_program(name: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(name).is_file())
}

/// Returns `ipv4`, `ipv6` or `dual` for a cluster created by `tests/cluster/up`, and `None` for any
/// other.
pub(crate) fn ip_family() -> Option<String> {
    std::env::var("MQCTL_E2E_IP_FAMILY").ok()
}

/// Returns this shard's 1-based number and the total number of shards.
pub(super) fn shard() -> Option<(usize, usize)> {
    let text = std::env::var("MQCTL_E2E_SHARD").ok().filter(|text| !text.is_empty())?;
    let shard = text
        .split_once('/')
        .and_then(|(number, count)| Some((number.parse().ok()?, count.parse().ok()?)))
        .filter(|(number, count)| (1..=*count).contains(number));
    Some(
        shard.unwrap_or_else(|| panic!("MQCTL_E2E_SHARD={text}: expected K/N, with K from 1 to N")),
    )
}

pub(crate) fn seed() -> u64 {
    std::env::var("MQCTL_E2E_SEED").map_or(1, |text| text.parse().expect("a numeric seed"))
}

pub(super) fn steps() -> Vec<String> {
    std::env::var("MQCTL_E2E_STEPS").unwrap_or_default().lines().map(str::to_owned).collect()
}

/// Checks everything that the suite needs before the first test.
pub(crate) fn check() {
    let kubeconfig = std::env::var("KUBECONFIG").unwrap_or_default();
    assert!(
        !kubeconfig.is_empty(),
        "KUBECONFIG is not set: the end-to-end suite needs a cluster (tests/cluster/up)"
    );
    let is_meant = std::env::var("MQCTL_E2E_NODE").is_ok()
        || std::env::var("MQCTL_E2E_USE_CURRENT").is_ok_and(|value| value == "1");
    assert!(is_meant, "{kubeconfig} is not a test cluster; MQCTL_E2E_USE_CURRENT=1 allows it");

    for helm in [Helm::Three, Helm::Four] {
        let said = output(Command::new(helm.program()).args(["version", "--short"]));
        assert!(
            said.starts_with(helm.major()),
            "{} is not Helm {}x: it reports {said}",
            helm.variable(),
            helm.major()
        );
    }
    let nodes = output(Command::new("kubectl").args([
        "get",
        "nodes",
        "--output",
        "name",
        "--request-timeout",
        "10s",
    ]));
    assert!(!nodes.trim().is_empty(), "the cluster of KUBECONFIG={kubeconfig} has no node");

    if public_charts().is_some() {
        add_images(&["chart-images"]);
    }
}

fn output(command: &mut Command) -> String {
    let output = command
        .stdin(Stdio::null())
        .output()
        .unwrap_or_else(|e| panic!("cannot start {command:?}: {e}"));
    let (stdout, stderr) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{command:?} failed: {stderr}");
    stdout.into_owned()
}
