//! A Job.

use serde::Deserialize;

use super::{Kind, Metadata, Resource};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Job {
    pub(crate) metadata: Metadata,
}

impl Resource for Job {
    const KIND: Kind = Kind::Job;
}
