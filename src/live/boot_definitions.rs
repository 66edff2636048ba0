//! The definitions that the brokers import on every boot, which overwrite any change made since.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde_json::Value;

use super::failed_read::FailedRead;
use super::mounted_files::{self, MountedFile};
use crate::kube::objects::pod::PodSpec;
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::text::printable::one_line;

/// One file, without its secrets. Displays as its location.
pub(crate) struct BootDefinitions {
    /// Such as `configmap/mq-definitions`.
    pub(crate) object: String,
    key: String,
    pub(crate) is_from_helm: bool,
    /// Each user that the file defines, and whether it gives that user a password.
    pub(crate) users: BTreeMap<String, bool>,
    /// The file gives a virtual host a `max-connections` limit of 0.
    pub(crate) closes_vhost: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Content {
    users: Vec<User>,
    parameters: Vec<Parameter>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct User {
    name: String,
    password: Option<String>,
    password_hash: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Parameter {
    component: String,
    value: Value,
}

impl BootDefinitions {
    /// Only call this for brokers that import definitions. Charts move the file around before the
    /// broker starts, so it's recognized by its content.
    pub(crate) fn fetch(
        tools: &Tools,
        target: &Target,
        pod: &PodSpec,
    ) -> (Vec<Self>, Vec<FailedRead>) {
        let (files, failed) = mounted_files::fetch(tools, target, pod);
        (files.into_iter().filter_map(Self::parse).collect(), failed)
    }

    /// Returns `None` if the text isn't a definitions file.
    pub(crate) fn users_in(text: &str) -> Option<Vec<String>> {
        let Content { users, .. } = serde_json::from_str(text).ok()?;
        Some(users.into_iter().map(|user| user.name).collect())
    }

    fn parse(file: MountedFile) -> Option<Self> {
        let Content { users, parameters } = serde_json::from_str(&file.text).ok()?;

        let users = users.into_iter().map(|User { name, password, password_hash }| {
            (name, password.iter().chain(&password_hash).any(|text| !text.is_empty()))
        });
        let closes_vhost = parameters
            .iter()
            .any(|it| it.component == "vhost-limits" && it.value["max-connections"] == 0);

        let MountedFile { object, key, is_from_helm, .. } = file;
        Some(Self { object, key, is_from_helm, users: users.collect(), closes_vhost })
    }
}

impl fmt::Display for BootDefinitions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} in {}", one_line(&self.key), self.object)
    }
}
