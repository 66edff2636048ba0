//! The tasks of a backup. They pass what they find to the one that writes the manifest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::chart::ResourceNames;
use crate::commands::backup::archive::{self, Mount};
use crate::commands::backup::counts::{Census, CountedQueue};
use crate::commands::backup::manifest::Manifest;
use crate::commands::backup::repository::{Backup, Entry, MANIFEST, Repository};
use crate::engine::Task;
use crate::engine::execution::Execution;
use crate::engine::report::Finding;
use crate::kube::kubectl;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::rabbitmq::broker::{self, Function};
use crate::rabbitmq::pod_of;
use crate::rabbitmq::queues::QueueType;
use crate::release::state::backup::BackupNote;
use crate::ui::output::format_bytes;

/// The longest usual time from a count until the broker has stopped, in seconds.
const STOPPING: u64 = 30;

#[derive(Default)]
struct Results {
    /// From just before the stop of each pod, in the order of the copies. A cold backup has one.
    counts: Vec<(String, Census)>,
    /// The size and the checksum of each archive, by ordinal.
    archives: BTreeMap<usize, (u64, String)>,
    note: Option<BackupNote>,
    warnings: Vec<String>,
}

impl Finding for Results {
    fn warnings(&self) -> Vec<String> {
        self.warnings.clone()
    }

    fn to_json(&self) -> Option<(&'static str, Value)> {
        Some(("backup", json!(self.note.as_ref()?)))
    }
}

impl Results {
    /// Replaces the expectations of the plan.
    fn complete(&self, manifest: &mut Manifest) {
        let Some((_, last)) = self.counts.last() else { return };
        let remaining: BTreeSet<&String> =
            last.member_folders.iter().flat_map(|(_, folders)| folders).collect();

        for (ordinal, (bytes, sha256)) in &self.archives {
            let copy = &mut manifest.copies[*ordinal];
            copy.bytes = *bytes;
            copy.sha256.clone_from(sha256);

            let seen = self.counts.iter().flat_map(|(_, census)| &census.member_folders);
            let own = seen.filter(|(broker, _)| pod_of(broker) == copy.pod);
            let own: BTreeSet<&String> = own.flat_map(|(_, folders)| folders).collect();
            copy.stale_folders = own.difference(&remaining).copied().cloned().collect();
        }

        manifest.queues = if manifest.is_cold { last.queues.clone() } else { self.as_copied(last) };
    }

    /// The last copy decides which queues exist. The messages of each are those of the last copy
    /// that has a member of it.
    fn as_copied(&self, last: &Census) -> Vec<CountedQueue> {
        let counts: Vec<_> =
            self.counts.iter().map(|(pod, census)| (pod, census.by_name())).collect();
        let rate = self.counts.iter().map(|(_, census)| census.delivered_per_second).max();

        let mut queues = Vec::new();
        for queue in &last.queues {
            let history: Vec<_> = counts
                .iter()
                .filter(|(pod, _)| queue.members.iter().any(|member| pod_of(member) == **pod))
                .map(|(_, queues)| queues.get(&queue.id).filter(|then| then.is_same(queue)))
                .collect();

            // Any majority of a stream's members may choose its writer.
            let copied =
                if queue.kind == QueueType::Stream { history.first() } else { history.last() };
            let Some(Some(then)) = copied else {
                queues.push(CountedQueue { messages: 0, transient: 0, ..queue.clone() });
                continue;
            };

            let has_shrunk = counts.windows(2).any(|pair| {
                let [before, after] = [&pair[0], &pair[1]].map(|(_, all)| all.get(&queue.id));
                before.map(|it| it.messages) > after.map(|it| it.messages)
            });
            let is_consumed = queue.kind != QueueType::Stream && (then.consumers > 0 || has_shrunk);
            let drained = if is_consumed { STOPPING * (rate.unwrap_or(0) + 2) } else { 0 };
            queues.push(CountedQueue { in_flight: then.unacked + drained, ..(**then).clone() });
        }
        queues
    }
}

#[derive(Debug)]
pub(super) struct PrepareRepository {
    pub(super) backup: Arc<Backup>,
    pub(super) origin_file: String,
}

impl Task for PrepareRepository {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, _: &mut Execution<'_>) -> Result<()> {
        let Backup { repository, entry, .. } = &*self.backup;
        repository.prepare()?;
        repository.put(entry, &self.origin_file, &mut |file| Ok(writeln!(file)?))
    }
}

/// Counts through the pod that stops next.
#[derive(Debug)]
pub(super) struct CountMessages(pub(super) String);

impl Task for CountMessages {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let census = Census::fetch(run, &self.0)?;
        run.report.finding::<Results>().counts.push((self.0.clone(), census));
        Ok(())
    }
}

#[derive(Debug)]
pub(super) struct CopyVolume {
    pub(super) backup: Arc<Backup>,
    pub(super) ordinal: usize,
    pub(super) mount: Mount,
}

impl Task for CopyVolume {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![Op::in_pod(self.mount.pack(target, &self.backup.manifest.copies[self.ordinal]))]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Backup { repository, entry, manifest } = &*self.backup;
        let copy = &manifest.copies[self.ordinal];
        let pack = self.mount.pack(&run.plan.target, copy);

        let archive = repository.put(entry, &copy.archive(), &mut |file| {
            run.context.tools.read_output(&pack, &mut |tar| archive::transfer(run, copy, tar, file))
        })?;
        ensure!(
            self.is_still_stopped(run, &copy.pod)?,
            "`{}` has started during its copy",
            copy.pod
        );

        run.done_message = Some(format!("{} copied ({})", copy.pod, format_bytes(archive.0)));
        run.report.finding::<Results>().archives.insert(self.ordinal, archive);
        Ok(())
    }
}

impl CopyVolume {
    /// Kubernetes, Argo CD or a person may have started the broker.
    fn is_still_stopped(&self, run: &Execution<'_>, pod: &str) -> Result<bool> {
        let target = &run.plan.target;
        if self.mount.pod != pod {
            let reply = run.require(&kubectl::get(target, &[format!("pod/{pod}")]))?;
            return Ok(kubectl::items(&reply).is_empty());
        }

        let reply = run.require(&Function::ReadEvidence.without_input().on(target, pod))?;
        Ok(broker::read::<Value>(&reply).is_ok_and(|evidence| evidence["stopped"] == true))
    }
}

/// Completes the backup, reads it back, and notes it for `status` and `doctor`.
#[derive(Debug)]
pub(super) struct WriteManifest(pub(super) Arc<Backup>);

impl Task for WriteManifest {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Backup { repository, entry, manifest } = &*self.0;
        let mut manifest = manifest.clone();
        run.report.finding::<Results>().complete(&mut manifest);

        let json = serde_json::to_vec_pretty(&manifest)?;
        repository.put(entry, MANIFEST, &mut |file| Ok(file.write_all(&json)?))?;
        let note = repository.select(&run.plan.target, Some(entry.id.as_str()))?.note();

        let release = &run.plan.target.release;
        let recorded = run.record(release, &|journal| {
            journal.last_backup = Some(note.clone());
            journal.failed_backup = None;
        });

        let results = run.report.finding::<Results>();
        results.note = Some(note.without_lineage());
        if let Err(error) = recorded {
            let problem = "the backup is complete, but `status` and `doctor` won't know of it";
            results.warnings.push(format!("{problem}: {error:#}"));
        }
        Ok(())
    }
}

#[derive(Debug)]
pub(super) struct DeleteBackups {
    pub(super) repository: Repository,
    pub(super) entries: Vec<Entry>,
}

impl Task for DeleteBackups {
    fn ops(&self, _: &Target, _: &ResourceNames) -> Vec<Op> {
        Vec::new()
    }

    /// The new backup is complete, and a later one can try again.
    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        if let Err(error) = self.repository.delete(&self.entries) {
            run.done_message = Some("earlier backups stay".to_owned());
            run.report
                .finding::<Results>()
                .warnings
                .push(format!("earlier backups were not deleted: {error:#}"));
        }
        Ok(())
    }
}
