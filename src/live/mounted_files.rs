//! The files that a pod gets from ConfigMaps and Secrets.

use std::collections::BTreeSet;

use super::failed_read::FailedRead;
use super::ownership;
use crate::kube::kubectl;
use crate::kube::objects::pod::{PodSpec, Volume};
use crate::kube::objects::{self, ConfigMap, Kind, SecretObject};
use crate::kube::target::Target;
use crate::kube::tools::Tools;

pub(crate) struct MountedFile {
    /// Such as `configmap/mq`.
    pub(crate) object: String,
    pub(crate) is_secret: bool,
    pub(crate) is_from_helm: bool,
    pub(crate) key: String,
    pub(crate) text: String,
}

/// Skips the objects that the user may not read, and reports any other failure.
pub(crate) fn fetch(
    tools: &Tools,
    target: &Target,
    pod: &PodSpec,
) -> (Vec<MountedFile>, Vec<FailedRead>) {
    let mut names = BTreeSet::new();
    for source in pod.volumes.iter().flat_map(Volume::sources) {
        names.extend(
            source.config_map.iter().map(|it| Kind::ConfigMap.named(it.name()).to_string()),
        );
        names.extend(source.secret.iter().map(|it| Kind::Secret.named(it.name()).to_string()));
    }

    // The contents of these Secrets must stay out of a bundle.
    let query = kubectl::get(target, &Vec::from_iter(names));
    let found = tools.read_unrecorded(&query);
    let failed = FailedRead::among_optional(&found);

    let mut files = Vec::new();
    for object in found.visible() {
        let kind = objects::kind(&object).to_lowercase();
        let file = |key: &str, text: &str| MountedFile {
            object: format!("{kind}/{}", objects::name(&object)),
            is_secret: kind == "secret",
            is_from_helm: ownership::release_of(&object).is_some(),
            key: key.to_owned(),
            text: text.to_owned(),
        };

        if kind == "secret" {
            let texts = objects::read::<SecretObject>(&object).unwrap_or_default().texts();
            files.extend(texts.reveal_all().map(|(key, text)| file(key, text)));
        } else if let Ok(map) = objects::read::<ConfigMap>(&object) {
            files.extend(map.data.iter().map(|(key, text)| file(key, text)));
        }
    }
    (files, failed)
}
