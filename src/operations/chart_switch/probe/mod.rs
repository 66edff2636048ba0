//! Checks that pods from another template could take the brokers' place. A helper pod on each
//! broker's node pulls the images, which also keeps the download out of the downtime.

use anyhow::Result;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::chart::ResourceNames;
use crate::engine::execution::{Execution, timed_out};
use crate::engine::helper_pod::{self, HelperPod, Stage};
use crate::engine::{helper_pods, wait};
use crate::error::{ErrorKind, Failure};
use crate::kube::kubectl;
use crate::kube::objects::pod::ContainerStatus;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::kube::objects::{self, Kind};
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::state::{BrokerPod, PodState};
use crate::operations::raw_objects::{overwrite, pod_spec};
use crate::system::units::format_duration;

mod data_access;
#[cfg(test)]
mod tests;

/// A helper pod's time limit in seconds. It only takes that long if it's stuck on an image.
const LIFETIME: u32 = 1800;

/// The calls that [`obstacle`] makes, without the input that depends on the pods.
pub(super) fn ops(target: &Target, names: &ResourceNames) -> Vec<Op> {
    let mut ops: Vec<Op> = names.pods.iter().map(|pod| data_access::op(target, pod, &[])).collect();
    ops.extend([
        helper_pod::create(target, &[]),
        helper_pod::delete(target, &names.volume_readers),
    ]);
    ops
}

/// Returns a clause that says why the StatefulSet `set` couldn't replace these pods.
///
/// `data_dir` is a path in that template's broker container, and requires running brokers. Without
/// it, only a failed pull is an obstacle.
///
/// # Errors
/// The check couldn't run or didn't finish, so nothing is known.
pub(super) fn obstacle(
    run: &Execution<'_>,
    pods: &[BrokerPod],
    set: &Value,
    data_dir: Option<&str>,
) -> Result<Option<String>> {
    let (target, names) = (&run.plan.target, &run.plan.names);
    let template = Template::read(set, &names.container)?;

    // The images matter just as much if the brokers are gone.
    let missing: Vec<_> = names.pods.iter().map(|name| BrokerPod::missing(name)).collect();
    let pods = if pods.is_empty() { &missing } else { pods };
    anyhow::ensure!(pods.len() <= names.volume_readers.len(), "the number of brokers has changed");

    // A run that was killed may have left its pods behind.
    let delete = helper_pod::delete(target, &names.volume_readers);
    run.require(delete.command())?;

    if let Some(data_dir) = data_dir {
        for pod in pods {
            if let Some(obstacle) = data_access::obstacle(run, pod, &template, data_dir)? {
                return Ok(Some(obstacle));
            }
        }
    }

    let account = service_account(run, &template, pods);
    let helpers = names.volume_readers.iter().zip(pods);
    let manifests: Vec<Value> = helpers
        .map(|(name, pod)| template.helper(name, target, pod.node.as_deref(), account))
        .collect();

    // Even a failed call may have created some of the pods.
    let outcome = run
        .require(
            helper_pod::create(target, &helper_pods::adapt_all(run, set, &manifests)).command(),
        )
        .and_then(|_| wait_for_verdict(run, pods, data_dir.is_some()));
    run.progress.clear_pods();
    run.context.tools.run(delete.command()).ok();
    outcome
}

/// An account can bring pull secrets and the right to use a user ID. If Helm has yet to create the
/// template's, the current one is the closest match.
fn service_account<'a>(
    run: &Execution<'_>,
    template: &'a Template<'_>,
    pods: &'a [BrokerPod],
) -> Option<&'a str> {
    let wanted = template.set.spec.template.spec.service_account_name.as_deref()?;
    let current = pods.iter().find_map(|pod| pod.object.spec.service_account_name.as_deref());

    std::iter::once(wanted).chain(current).find(|name| {
        let subjects = [Kind::ServiceAccount.named(name).to_string()];
        !run.read(&kubectl::get(&run.plan.target, &subjects)).is_absent(&subjects[0])
    })
}

/// The StatefulSet to try.
struct Template<'a> {
    manifest: &'a Value,
    set: StatefulSet,
    /// The name of the broker container.
    container: &'a str,
    ids: Ids,
}

impl<'a> Template<'a> {
    fn read(manifest: &'a Value, container: &'a str) -> Result<Self> {
        let pod = Ids::of(pod_spec(manifest))?;
        let broker = Ids::of(helper_pod::container(manifest, container))?;
        let ids = Ids {
            run_as_user: broker.run_as_user.or(pod.run_as_user),
            run_as_group: broker.run_as_group.or(pod.run_as_group),
            ..pod
        };
        Ok(Self { manifest, set: objects::read(manifest)?, container, ids })
    }

    /// A pod that has all of the template's images and no volume, and exits at once.
    fn helper(
        &self,
        name: &str,
        target: &Target,
        node: Option<&str>,
        account: Option<&str>,
    ) -> Value {
        let mut pod = HelperPod {
            name,
            target,
            claim: "",
            machine: node,
            volume: "",
            broker: self.container,
            set: self.manifest,
            image: "",
            user: None,
            script: "true".to_owned(),
            writes: false,
            seconds: LIFETIME,
        }
        .manifest();

        let spec = &mut pod["spec"];
        overwrite(spec, &json!({"serviceAccountName": account, "volumes": []}));

        // An old chart may predate the namespace's Pod Security level.
        let seccomp = &mut spec["securityContext"]["seccompProfile"];
        if seccomp.is_null() {
            *seccomp = json!({"type": "RuntimeDefault"});
        }
        let restricted = json!({
            "runAsNonRoot": self.ids.run_as_user != Some(0),
            "privileged": false,
            "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]},
        });
        let container = &mut spec["containers"][0];
        container["volumeMounts"] = json!([]);
        overwrite(&mut container["securityContext"], &restricted);

        let brokers = pod_spec(self.manifest);
        helper_pod::add_other_images(spec, brokers);
        if node.is_none() {
            helper_pod::copy_placement(spec, brokers);
        }
        pod
    }
}

/// The user and groups in a security context.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Ids {
    run_as_user: Option<u64>,
    run_as_group: Option<u64>,
    fs_group: Option<u64>,
    supplemental_groups: Vec<u64>,
}

impl Ids {
    fn of(pod_or_container: &Value) -> Result<Self> {
        let ids: Option<Self> = objects::parse(&pod_or_container["securityContext"])?;
        Ok(ids.unwrap_or_default())
    }

    fn groups(&self) -> impl Iterator<Item = u64> {
        // A user that the image doesn't know is in the root group by default.
        let primary = self.run_as_group.unwrap_or(0);
        self.supplemental_groups.iter().copied().chain(self.fs_group).chain([primary])
    }
}

#[derive(Debug, PartialEq, Eq)]
enum ProbeOutcome {
    Pending,
    Passed,
    Obstacle(String),
    /// The helper pod ended before it proved anything, for example on a full node.
    Unknown(String),
}

/// Returns at the first obstacle. A helper pod that can't run doesn't end the wait, because another
/// one may still find that the image is gone.
fn wait_for_verdict(
    run: &Execution<'_>,
    brokers: &[BrokerPod],
    must_start: bool,
) -> Result<Option<String>> {
    let helpers = &run.plan.names.volume_readers[..brokers.len()];
    let subjects: Vec<_> = helpers.iter().map(|name| Kind::Pod.named(name).to_string()).collect();
    let get = kubectl::get(&run.plan.target, &subjects);

    let (mut obstacle, mut unknown, mut pending) = (None, None, None);
    wait::poll(run, run.plan.timeout, || {
        let Some(found) = wait::fetch_objects(run, &get)? else { return Ok(None) };

        pending = None;
        for (name, broker) in helpers.iter().zip(brokers) {
            let Some(object) = found.iter().find(|pod| objects::name(pod) == name) else {
                unknown = Some(format!("the helper pod `{name}` was deleted"));
                continue;
            };
            let helper = BrokerPod::read(object, helper_pod::CONTAINER)?;
            let state = wait::show_helper(run, &helper);

            match judge(&helper, &broker.name, must_start) {
                ProbeOutcome::Passed => {}
                ProbeOutcome::Pending => pending = Some((name, state)),
                ProbeOutcome::Unknown(reason) => {
                    unknown = Some(format!("the helper pod `{name}` did not run: {reason}"));
                }
                ProbeOutcome::Obstacle(clause) => {
                    obstacle = Some(clause);
                    return Ok(Some(true));
                }
            }
        }
        Ok(Some(pending.is_none()))
    })?;

    match (obstacle, unknown, pending) {
        (None, Some(message), _) => Err(Failure::new(ErrorKind::Failed, message).into()),
        (None, None, Some((name, state))) => {
            let limit = format_duration(run.plan.timeout);
            let message = format!("the helper pod `{name}` did not run within {limit}: {state}");
            Err(timed_out(message).into())
        }
        (obstacle, ..) => Ok(obstacle),
    }
}

/// With `must_start`, the broker's image also has to run as the template's user. Injected sidecars
/// are ignored.
fn judge(helper: &BrokerPod, broker: &str, must_start: bool) -> ProbeOutcome {
    let status = &helper.object.status;
    let mut own = helper.object.spec.containers.iter().filter(|it| {
        it.name == helper_pod::CONTAINER || it.name.starts_with(helper_pod::IMAGE_CONTAINER)
    });

    for container in own.clone() {
        if let Some(error) = status.container(&container.name).and_then(ContainerStatus::pull_error)
        {
            let image = container.image.as_deref().unwrap_or_default();
            return ProbeOutcome::Obstacle(format!("`{broker}` cannot pull `{image}`: {error}"));
        }
    }

    let has_images =
        own.all(|it| status.container(&it.name).is_some_and(ContainerStatus::has_image));
    let stage = Stage::of(status);
    if has_images && (!must_start || stage == Stage::Succeeded) {
        return ProbeOutcome::Passed;
    }

    // Only a pod that its node rejected or killed has a message.
    if status.phase == "Failed" && (!has_images || status.message.is_some()) {
        return ProbeOutcome::Unknown(
            status.message.as_deref().unwrap_or("no reason given").to_owned(),
        );
    }

    let reason = match (&helper.state, &helper.last_exit) {
        _ if !has_images => return ProbeOutcome::Pending,
        (_, Some(exit)) => format!("its shell exited with code {}", exit.exit_code),
        (PodState::Unstartable(message), _) if !helper.has_started() => message.clone(),
        _ => return ProbeOutcome::Pending,
    };
    let image = helper.image.as_deref().unwrap_or_default();
    ProbeOutcome::Obstacle(format!("`{broker}` cannot run `{image}`: {reason}"))
}
