//! Decides whether the copies boot with the code that the release runs anyway.
//!
//! The manifest names the image, and the path at which its own files cover those of the image.
//! Either one lets the author of a backup choose the program.

use anyhow::Result;

use crate::commands::backup::manifest::Manifest;
use crate::context::Context;
use crate::kube::kubectl;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::profile::Release;
use crate::system::secret::SecretStore;

/// Whether the profile or the running brokers have the same image repository and the same mount.
/// The tag may differ, because the release may have been upgraded since.
pub(super) fn is_familiar(context: &Context, live: &Release, manifest: &Manifest) -> Result<bool> {
    let Release { profile, target, names } = live;
    let saved = repository(&manifest.image);
    if repository(&profile.image.repository) == saved && names.volume == manifest.mount {
        return Ok(true);
    }

    let get = kubectl::get(target, &[format!("statefulset/{}", names.stateful_set)]);
    let objects = kubectl::items(&context.tools.run(&get, &SecretStore::default())?);
    let set = StatefulSet::find(&objects, &names.stateful_set)?;

    Ok(set.as_ref().and_then(StatefulSet::broker_container).is_some_and(|broker| {
        broker.image.as_deref().map(repository) == Some(saved)
            && broker.volume_mounts.iter().any(|mount| mount.path() == manifest.mount)
    }))
}

/// The image without its tag, its digest and the default registry.
fn repository(image: &str) -> &str {
    let name = image.split('@').next().unwrap_or(image);
    let name = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |it| it.0);
    let name = name.strip_prefix("docker.io/").unwrap_or(name);
    name.strip_prefix("library/").unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compares_images_without_their_tags() {
        assert_eq!(repository("docker.io/library/rabbitmq:4@sha256:00"), "rabbitmq");
        assert_eq!(repository("rabbitmq:5000/other"), "rabbitmq:5000/other");
        assert_eq!(repository("hub.example:5000/rabbitmq:4"), "hub.example:5000/rabbitmq");
    }
}
