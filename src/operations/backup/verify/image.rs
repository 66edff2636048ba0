//! Checks whether the copies would boot with code that the release already runs.
//!
//! The manifest specifies both the image and the path where the backup's files are mounted over it.
//! Either one lets a backup's author choose what runs.

use anyhow::Result;

use crate::context::Context;
use crate::helm::privileges::repository_of;
use crate::kube::objects::stateful_set::StatefulSet;
use crate::operations::backup::manifest::Manifest;
use crate::profile::Release;

/// Whether the profile or the running brokers have the same image repository and the same mount.
/// The tag may differ, because the release may have been upgraded since.
pub(crate) fn is_familiar(context: &Context, live: &Release, manifest: &Manifest) -> Result<bool> {
    let Release { profile, target, names } = live;
    let saved = repository_of(&manifest.image);
    if repository_of(&profile.image.repository) == saved && names.volume == manifest.mount {
        return Ok(true);
    }

    let set = context.tools.api(target).get::<StatefulSet>(&names.stateful_set).permitted()?;

    Ok(set.as_ref().and_then(StatefulSet::broker_container).is_some_and(|broker| {
        broker.image.as_deref().map(repository_of) == Some(saved)
            && broker.volume_mounts.iter().any(|mount| mount.path() == manifest.mount)
    }))
}
