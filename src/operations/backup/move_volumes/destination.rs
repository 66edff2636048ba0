//! Makes sure that a broker's node can reach its new volume, while the broker is still running. The
//! copy runs on that node, and would otherwise keep the broker down until it timed out.
//!
//! Nodes, volumes and classes are cluster-scoped. Whatever the user can't read goes unchecked.

use anyhow::Result;

use super::swap;
use crate::context::Context;
use crate::engine::execution::Execution;
use crate::engine::wait;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::kube::objects::node::Node;
use crate::kube::objects::persistent_volume::PersistentVolume;
use crate::kube::objects::storage_class::StorageClass;
use crate::live::Live;
use crate::live::refusals::refusal;
use crate::live::state::VolumeClaim;
use crate::profile::Release;
use crate::system::parallel;
use crate::text::printable::one_line;

/// Where one broker's data is going.
#[derive(Clone, Debug)]
pub(super) struct Destination {
    pub(super) pod: String,
    node: String,
    /// The name of the new claim.
    claim: String,
    class: StorageClass,
}

impl Destination {
    /// Returns one for each of these claims, unless its new class is unknown.
    ///
    /// # Errors
    /// The class has no volumes for a broker's node (exit code 78).
    pub(super) fn check_all(
        context: &Context,
        live: &Live,
        claims: &[&VolumeClaim],
    ) -> Result<Vec<Self>> {
        let moving = live.pods.iter().filter_map(|pod| {
            let name = live.names().claims.get(pod.ordinal()?)?;
            let claim = claims.iter().find(|claim| claim.metadata.name == *name)?;
            Some((&pod.name, pod.node.as_ref()?, *claim))
        });
        let moving: Vec<_> = moving.collect();

        let checked = parallel::map(&moving, moving.len(), |(pod, node, claim)| {
            Self::check(context, live.release(), pod, node, claim)
        });
        checked.into_iter().filter_map(Result::transpose).collect()
    }

    fn check(
        context: &Context,
        release: &Release,
        pod: &str,
        node: &str,
        old: &VolumeClaim,
    ) -> Result<Option<Self>> {
        let api = context.tools.api(&release.target);
        let name = swap::new_class(release, old);
        if name.is_empty() {
            return Ok(None);
        }

        let (class, found) = parallel::both(
            || api.get::<StorageClass>(name).visible(),
            || api.get::<Node>(node).visible(),
        );
        let Some(class) = class else { return Ok(None) };
        let claim = swap::new_name(&old.metadata.name);
        let destination = Self { pod: pod.to_owned(), node: node.to_owned(), claim, class };
        let Some(node) = found else { return Ok(Some(destination)) };

        if destination.class.is_static() {
            if let Ok(volumes) = api.list::<PersistentVolume>().require()
                && !volumes.iter().any(|volume| destination.could_use(volume, &node))
            {
                let remedy = "create a PersistentVolume of that class on the node";
                return Err(destination.refusal("has no available volume on", remedy).into());
            }
        } else if !destination.class.allows(&node) {
            let remedy = "set `storage.class` to one whose `allowedTopologies` include the node";
            return Err(destination.refusal("can't create a volume for", remedy).into());
        }
        Ok(Some(destination))
    }

    /// The node to name on the new claim. The scheduler only does that for a class that waits for it,
    /// and any other would pick a zone by itself.
    pub(super) fn node_to_select(&self) -> Option<&str> {
        self.class.binds_immediately().then_some(&self.node)
    }

    /// Checks the volume that the new claim gets, unless the scheduler will choose it.
    ///
    /// # Errors
    /// It gets none, or one that the node can't reach.
    pub(super) fn require_reachable(&self, run: &Execution<'_>) -> Result<()> {
        if !self.class.binds_immediately() {
            return Ok(());
        }

        let name = self.wait_for_volume(run)?;
        let api = run.context.tools.api(&run.plan.target);
        let (volume, node) = parallel::both(
            || api.get::<PersistentVolume>(&name).visible(),
            || api.get::<Node>(&self.node).visible(),
        );
        if volume.zip(node).is_none_or(|(volume, node)| volume.is_reachable_from(&node)) {
            return Ok(());
        }

        let message = self.describe("provided a volume that can't be reached from");
        let hint = "set `storage.class` to one with `volumeBindingMode: WaitForFirstConsumer`, \
                    then run the same command again";
        Err(Failure::new(ErrorKind::Mismatch, message)
            .hint(hint)
            .code(ErrorCode::StorageClass)
            .into())
    }

    /// Returns the name of the volume that the new claim is bound to.
    fn wait_for_volume(&self, run: &Execution<'_>) -> Result<String> {
        let target = &run.plan.target;
        run.progress.start_step(&format!("Waiting for the new volume of {}", self.pod));

        let mut volume = String::new();
        let is_bound = wait::poll(run, run.plan.timeout, || {
            let claim = run.context.tools.api(target).get::<VolumeClaim>(&self.claim).require()?;
            volume = claim.unwrap_or_default().spec.volume_name;
            Ok(Some(!volume.is_empty()))
        })?;
        if is_bound {
            run.progress.start_step(&format!("Stopping {}", self.pod));
            return Ok(volume);
        }

        // The cleanup deletes the claim, but its events remain.
        let selector = format!("involvedObject.name={}", self.claim);
        let events = target.kubectl(&["get", "events", "--field-selector", &selector]);
        let message = self.describe("didn't provide a volume in time for");
        let failure = Failure::new(ErrorKind::TimedOut, message).hint(events.comment("shows why"));
        Err(failure.code(ErrorCode::StorageClass).into())
    }

    fn could_use(&self, volume: &PersistentVolume, node: &Node) -> bool {
        let holder = &volume.spec.claim_ref.name;
        volume.spec.storage_class_name == self.class.metadata.name
            && (holder.is_empty() || *holder == self.claim)
            && volume.is_reachable_from(node)
    }

    fn refusal(&self, problem: &str, remedy: &str) -> Failure {
        let hint = format!("{remedy}, then run the same command again");
        refusal(ErrorCode::StorageClass, &self.describe(problem)).hint(hint)
    }

    /// `problem` goes between the class and the node.
    fn describe(&self, problem: &str) -> String {
        let Self { pod, node, class, .. } = self;
        let class = &class.metadata.name;
        one_line(&format!("StorageClass `{class}` {problem} node `{node}`, where `{pod}` runs"))
    }
}
