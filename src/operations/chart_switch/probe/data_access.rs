//! Checks that a new pod would find its broker's database, and could write to it.
//!
//! This runs in the old broker's container. Mounting the volume in a second pod isn't safe, because
//! a node with `SELinux` would relabel the files for that pod and lock the running broker out. It
//! also isn't possible with `ReadWriteOncePod`.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::Template;
use crate::engine::execution::Execution;
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::container::VolumeMount;
use crate::kube::objects::pod::{PodSpec, Volume};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::state::BrokerPod;
use crate::system::process::StdinPart;
use crate::text::printable::one_line;
use crate::text::shell;

const SCRIPT: &str = include_str!("data_access.sh");

pub(super) fn op(target: &Target, pod: &str, arguments: &[&str]) -> Op {
    let script = StdinPart::Text(format!("set -- {}\n{SCRIPT}", shell::join(arguments)));
    Op::in_pod(kubectl::exec_script(target, pod, &target.container, vec![script]))
}

pub(super) fn obstacle(
    run: &Execution<'_>,
    pod: &BrokerPod,
    template: &Template<'_>,
    data_dir: &str,
) -> Result<Option<String>> {
    let name = &pod.name;
    let unchecked = |reason: &str| {
        Failure::new(ErrorKind::Failed, format!("cannot check the volume of `{name}`: {reason}"))
    };
    if !pod.is_running() {
        return Err(unchecked("its broker isn't running").into());
    }

    let Some((claim, on_volume)) = location(template, name, data_dir) else {
        return Ok(Some(format!("`{name}` would have no persistent volume at `{data_dir}`")));
    };
    let not_found = format!(
        "`{name}` would start empty, because its database isn't in `/{}` on `{claim}`",
        on_volume.display()
    );
    let Some(directory) = path_in(&pod.object.spec, template.container, &claim, &on_volume) else {
        return Ok(Some(not_found));
    };

    let user = template.ids.run_as_user.map(|id| id.to_string()).unwrap_or_default();
    let groups: Vec<String> = template.ids.groups().map(|id| id.to_string()).collect();
    let check =
        op(&run.plan.target, name, &[&directory.to_string_lossy(), name, &user, &groups.join(" ")]);
    let reply = run.require(check.command())?;

    let verdict = reply.stdout.trim();
    match verdict.split_once(' ').unwrap_or((verdict, "")) {
        ("writable", _) => Ok(None),
        ("missing", _) => Ok(Some(not_found)),
        ("denied", file) => {
            let who = if user.is_empty() { "the broker".into() } else { format!("user {user}") };
            Ok(Some(format!("{who} cannot write to `{}` in `{name}`", one_line(file))))
        }
        _ => Err(unchecked("the check returned no result").into()),
    }
}

/// The claim that the template would mount for this directory, and the path on its volume.
pub(super) fn location(
    template: &Template<'_>,
    pod: &str,
    directory: &str,
) -> Option<(String, PathBuf)> {
    let set = &template.set.spec;
    let mounts = set.template.spec.container(template.container)?.volume_mounts.iter();
    let mount = mounts.filter(|it| it.contains(directory)).max_by_key(|it| it.path().len())?;

    let claim = if set.claim_names().contains(&mount.name.as_str()) {
        format!("{}-{pod}", mount.name)
    } else {
        set.template.spec.volume(mount)?.claim()?.to_owned()
    };
    Some((claim, sub_path(mount).join(Path::new(directory).strip_prefix(mount.path()).ok()?)))
}

/// Where a running container sees this path of a volume, if it does.
pub(super) fn path_in(pod: &PodSpec, container: &str, claim: &str, path: &Path) -> Option<PathBuf> {
    let mounts = pod.container(container)?.volume_mounts.iter();
    let mut mounts = mounts.filter(|it| pod.volume(it).and_then(Volume::claim) == Some(claim));

    mounts.find_map(|mount| {
        let rest = path.strip_prefix(sub_path(mount)).ok()?;
        Some(Path::new(mount.path()).iter().chain(rest).collect())
    })
}

fn sub_path(mount: &VolumeMount) -> &Path {
    Path::new(mount.sub_path.as_deref().unwrap_or_default())
}
