//! The environment of the suite. It is read once, and a missing value is reported.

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
        let path = std::env::var_os(name)
            .unwrap_or_else(|| panic!("{name} is not set: it is the path of a helm {}x", self.major()));
        std::fs::canonicalize(&path).unwrap_or_else(|e| panic!("{name}={}: {e}", Path::new(&path).display()))
    }
}

/// The images of the suite. The tags are the same as in the official repository.
pub(crate) const OLD: &str = "3.10.8-management";
pub(crate) const MNESIA: &str = "4.0.5-management";
pub(crate) const KHEPRI: &str = "4.3.6-management";

pub(crate) fn image() -> String {
    std::env::var("MQCTL_E2E_IMAGE").unwrap_or_else(|_| "rabbitmq".to_owned())
}

/// Returns whether the cluster has an image of this version of RabbitMQ. Other clusters than the suite's can pull it.
#[expect(clippy::print_stderr, reason = "standard output may be the list of tests")]
pub(crate) fn has_version(version: &str) -> bool {
    let is_missing = std::env::var("MQCTL_E2E_RABBITMQ").is_ok_and(|all| all.split(' ').all(|one| one != version));
    if is_missing {
        eprintln!("left out: the tests with RabbitMQ {version}, because the cluster has no such image");
    }
    !is_missing
}

/// Imports these versions of RabbitMQ into the nodes of the suite's cluster. Other clusters can pull them.
pub(crate) fn add_images(versions: &[&str]) {
    if let (Some(_), Ok(name)) = (ip_family(), std::env::var("MQCTL_E2E_NAME")) {
        output(cluster_script("add-images").arg(name).args(versions));
    }
}

/// Installs act, actionlint and gitlab-ci-local in their folder on `PATH`, unless they are there.
pub(crate) fn install_runners() {
    output(cluster_script("prepare").arg("runners"));
}

fn cluster_script(name: &str) -> Command {
    Command::new(Path::new(crate::program::REPOSITORY).join("tests/cluster").join(name))
}

/// Returns whether Helmfile is installed.
#[expect(clippy::print_stderr, reason = "standard output may be the list of tests")]
pub(crate) fn has_helmfile() -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_installed = std::env::split_paths(&path).any(|folder| folder.join("helmfile").is_file());
    if !is_installed {
        eprintln!("left out: the test with Helmfile, because `helmfile` is not on PATH");
    }
    is_installed
}

/// Returns `ipv4`, `ipv6` or `dual` for a cluster of `tests/cluster/up`, and `None` for other clusters.
pub(crate) fn ip_family() -> Option<String> {
    std::env::var("MQCTL_E2E_IP_FAMILY").ok()
}

pub(crate) fn all() -> bool {
    std::env::var("MQCTL_E2E_ALL").is_ok_and(|value| value == "1")
}

/// Returns the file with the names of passed tests. The suite skips these tests and adds new ones.
pub(crate) fn passed() -> Option<PathBuf> {
    std::env::var_os("MQCTL_E2E_PASSED").filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Returns the number of parallel tests. Two cores are enough for two tests with three pods each.
pub(crate) fn threads() -> usize {
    match std::env::var("RUST_TEST_THREADS") {
        Ok(text) => text.parse().ok().filter(|&n| n > 0).unwrap_or_else(|| panic!("RUST_TEST_THREADS={text}")),
        Err(_) => 2,
    }
}

/// Checks everything that the suite needs before the first test.
pub(crate) fn check() {
    let kubeconfig = std::env::var("KUBECONFIG").unwrap_or_default();
    assert!(!kubeconfig.is_empty(), "KUBECONFIG is not set: the end-to-end suite needs a cluster (tests/cluster/up)");
    for helm in [Helm::Three, Helm::Four] {
        let said = output(Command::new(helm.program()).args(["version", "--short"]));
        assert!(said.starts_with(helm.major()), "{} is no helm {}x: it says {said}", helm.variable(), helm.major());
    }
    let nodes = output(Command::new("kubectl").args(["get", "nodes", "--output", "name", "--request-timeout", "10s"]));
    assert!(!nodes.trim().is_empty(), "the cluster of KUBECONFIG={kubeconfig} has no node");
}

fn output(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().unwrap_or_else(|e| panic!("cannot start {command:?}: {e}"));
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{command:?} failed: {stderr}");
    stdout.into_owned()
}
