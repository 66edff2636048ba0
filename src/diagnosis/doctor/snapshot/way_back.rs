//! Whether a release can safely go back to an earlier workload.

use super::Snapshot;
use crate::kube::objects;
use crate::kube::objects::pod::{PodSpec, Volume};
use crate::kube::objects::stateful_set::{StatefulSet, StatefulSetSpec};
use crate::live::data_location::Separation;
use crate::live::state::PodState;
use crate::live::state::pod::image_parts;
use crate::rabbitmq::versions::{Series, Version};

impl Snapshot {
    /// Whether the brokers would keep their number, their volumes and a version that can read them.
    pub(crate) fn can_return_to(&self, old: &StatefulSetSpec) -> bool {
        self.keeps_storage_with(old) && self.keeps_version_with(old)
    }

    pub(crate) fn keeps_storage_with(&self, old: &StatefulSetSpec) -> bool {
        let Ok(current) = objects::read::<StatefulSet>(&self.raw_set) else { return false };
        let mut restored = current.clone();
        restored.spec.clone_from(old);
        if Separation::between(&current, &restored, &self.release()).is_some() {
            return false;
        }

        let live = &current.spec;
        old.replicas.unwrap_or(1) == live.replicas.unwrap_or(1)
            && old.claim_names() == live.claim_names()
            && lasting_volumes(&old.template.spec) == lasting_volumes(&live.template.spec)
            && ["whenDeleted", "whenScaled"]
                .iter()
                .all(|event| old.deletes_claims(event) == live.deletes_claims(event))
    }

    fn keeps_version_with(&self, old: &StatefulSetSpec) -> bool {
        let Ok(current) = objects::read::<StatefulSet>(&self.raw_set) else { return false };
        let pods = [old, &current.spec].map(|spec| &spec.template.spec);

        // Even a failed boot may have migrated the data, so only an image that never arrived is safe.
        // An earlier pod may still have run it, which rules out another series.
        let images = pods.map(|pod| pod.container(&self.names.container)?.image.as_deref());
        let [old_version, version] = images.map(|image| Version::parse(image_parts(image?)?.1));
        let mut updated =
            self.cluster.pods.iter().filter(|pod| pod.image.as_deref() != images[0]).peekable();
        let [old_series, series] = images.map(|image| Series::parse(image_parts(image?)?.1));
        let never_ran = old_series == series
            && updated.peek().is_some()
            && updated
                .all(|pod| matches!(pod.state, PodState::ImagePullFailed(_)) && pod.restarts == 0);

        images[0] == images[1] || (version.is_some() && version == old_version) || never_ran
    }
}

fn lasting_volumes(pod: &PodSpec) -> Vec<&Volume> {
    pod.volumes.iter().filter(|volume| !volume.is_temporary()).collect()
}
