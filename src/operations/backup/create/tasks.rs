//! The tasks that make up a backup. They collect their results for the task that writes the
//! manifest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Result, ensure};
use schemars::JsonSchema;
use serde::Serialize;

use crate::chart::ResourceNames;
use crate::engine::execution::Execution;
use crate::engine::report::{ReportSection, Section, TaskOutput};
use crate::engine::{Action, Task};
use crate::kube::objects::pod::Pod;
use crate::kube::op::Op;
use crate::kube::target::Target;
use crate::live::state::backup::BackupRecord;
use crate::operations::backup::archive;
use crate::operations::backup::balance::STOPPING_SECONDS;
use crate::operations::backup::counts;
use crate::operations::backup::delays;
use crate::operations::backup::manifest::Manifest;
use crate::operations::backup::mount::{Mount, connection_lost};
use crate::operations::backup::repository::{Backup, Entry, MANIFEST, Repository};
use crate::rabbitmq::backup::renew_watchdog;
use crate::rabbitmq::delays::DelayFlow;
use crate::rabbitmq::message_counts::{CountedQueue, MessageCounts};
use crate::rabbitmq::queues::QueueType;
use crate::rabbitmq::{membership, pod_of};
use crate::ui::output::format_bytes;

/// The rate, in messages per second, allowed for a consumer that was idle every time mqctl checked.
const IDLE_RATE: u64 = 2;

#[derive(Default)]
struct Results {
    /// Taken just before each pod stops, in copy order. A cold backup has only one count.
    counts: Vec<(String, MessageCounts)>,
    /// Each archive's size and checksum, by index.
    archives: BTreeMap<usize, (u64, String)>,
    created: Option<CreatedBackup>,
    warnings: Vec<String>,
}

/// The backup that was created.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CreatedBackup {
    #[serde(flatten)]
    record: BackupRecord,
    /// The brokers that the backup lacks, because they had been given up.
    given_up: Vec<String>,
}

impl ReportSection for CreatedBackup {
    const KEY: &'static str = "backup";
}

impl TaskOutput for Results {
    fn warnings(&self) -> Vec<String> {
        self.warnings.clone()
    }

    fn section(&self) -> Option<Section> {
        self.created.as_ref().map(Section::new)
    }
}

impl Results {
    /// Replaces the plan's estimates with the actual results.
    fn complete(&self, manifest: &mut Manifest) {
        let Some((_, last)) = self.counts.last() else { return };
        let remaining: BTreeSet<&String> =
            last.member_dirs.iter().flat_map(|(_, dirs)| dirs).collect();

        for (index, (bytes, sha256)) in &self.archives {
            let copy = &mut manifest.copies[*index];
            copy.bytes = *bytes;
            copy.sha256.clone_from(sha256);

            let seen = self.counts.iter().flat_map(|(_, counts)| &counts.member_dirs);
            let own = seen.filter(|(broker, _)| pod_of(broker) == copy.pod);
            let own: BTreeSet<&String> = own.flat_map(|(_, dirs)| dirs).collect();
            copy.stale_dirs = own.difference(&remaining).map(|dir| copy.resolve(dir)).collect();
        }

        // The last copy decides which queues exist, and how they are bound.
        manifest.routes.clone_from(&last.routes);
        manifest.queues.clone_from(&last.queues);
        if !manifest.is_cold {
            self.rewind_to_copies(manifest);
        }

        let counts: Vec<_> = self.counts.iter().map(|(_, counts)| counts.by_name()).collect();
        for queue in &mut manifest.queues {
            let history = counts.iter().filter_map(|queues| queues.get(&queue.id).copied());
            let history: Vec<_> = history.filter(|then| then.is_same(queue)).collect();
            queue.in_flight = in_flight(queue, &history);
        }
    }

    /// Sets each queue's counts to what they were when its authoritative copy was made.
    fn rewind_to_copies(&self, manifest: &mut Manifest) {
        let counts: BTreeMap<_, _> =
            self.counts.iter().map(|(pod, counts)| (pod, counts.by_name())).collect();
        let at_copy = |queue: &CountedQueue, index: Option<usize>| {
            let then = *counts.get(&manifest.copies[index?].pod)?.get(&queue.id)?;
            then.is_same(queue).then_some(then)
        };

        let mut queues = BTreeMap::new();
        for queue in &manifest.queues {
            let empty = || CountedQueue { messages: 0, transient: 0, ..queue.clone() };
            let then = at_copy(queue, manifest.deciding_copy(queue)).cloned().unwrap_or_else(empty);
            queues.insert(queue.id.clone(), then);
        }

        // A message that left a delay queue after its target was copied is in neither copy. The
        // backup still counts it, so that a restore reports it.
        let first = self.counts.first().map(|(_, counts)| counts.queues.clone());
        let at_start = Manifest { queues: first.unwrap_or_default(), ..manifest.clone() };
        for DelayFlow { source, target } in delays::between_copies(&at_start) {
            let earlier = at_copy(source, manifest.deciding_copy(target));
            if manifest.deciding_copy(target) > manifest.deciding_copy(source)
                && let (Some(earlier), Some(copied)) = (earlier, queues.get_mut(&source.id))
                && earlier.is_same(copied)
                && earlier.persistent() > copied.persistent()
            {
                *copied = earlier.clone();
            }
        }
        manifest.queues = queues.into_values().collect();
    }
}

/// An upper bound on the messages this queue's consumers can process before its broker stops.
/// `history` holds the queue's counts during the backup.
fn in_flight(queue: &CountedQueue, history: &[&CountedQueue]) -> u64 {
    if queue.kind == QueueType::Stream {
        return 0;
    }

    let rate = history.iter().map(|then| then.delivered_per_second).max().unwrap_or(0);
    let idle_rate = if queue.consumers > 0 { IDLE_RATE } else { 0 };

    // Without statistics, a shrinking queue is the only sign of consumption, but expiration shrinks
    // it too.
    let is_consumed = |then: &CountedQueue| then.consumers > 0 || !then.is_due_at(u64::MAX);
    let pairs = history.windows(2).filter(|pair| is_consumed(pair[0]));
    let shrinkage =
        pairs.map(|pair| pair[0].persistent().saturating_sub(pair[1].persistent())).max();

    let by_rate = STOPPING_SECONDS.saturating_mul(rate.saturating_add(idle_rate));
    by_rate.max(shrinkage.unwrap_or(0)).saturating_add(queue.unacked)
}

pub(super) fn prepare_repository(backup: Arc<Backup>, origin_file: String) -> Action {
    Action::call(move |_| {
        let Backup { repository, entry, .. } = &*backup;
        repository.prepare(entry)?;
        repository.put(entry, &origin_file, &mut |file| Ok(writeln!(file)?))
    })
}

/// Runs the count on the pod that's about to stop.
pub(super) fn count_messages(pod: String) -> Action {
    Action::call(move |run| {
        let counts = counts::fetch(run, &pod)?;
        run.report.output::<Results>().counts.push((pod.clone(), counts));
        Ok(())
    })
}

#[derive(Debug)]
pub(super) struct CopyVolume {
    pub(super) backup: Arc<Backup>,
    pub(super) index: usize,
    pub(super) mount: Mount,
}

impl Task for CopyVolume {
    fn ops(&self, target: &Target, _: &ResourceNames) -> Vec<Op> {
        vec![Op::in_pod(self.mount.pack(target, &self.backup.manifest.copies[self.index]))]
    }

    fn run(&self, run: &mut Execution<'_>) -> Result<()> {
        let Backup { repository, entry, manifest } = &*self.backup;
        let copy = &manifest.copies[self.index];
        let pack = self.mount.pack(&run.plan.target, copy);

        let tools = &run.context.tools;
        let archive = tools.retrying(&run.plan.target, &mut || {
            repository.put(entry, &copy.archive(), &mut |file| {
                tools.streaming(&run.plan.target)?.read_output(&pack, &mut |tar| {
                    archive::transfer(run, copy, tar, file, connection_lost)
                })
            })
        })?;
        ensure!(
            self.is_still_stopped(run, &copy.pod)?,
            "`{}` started while it was being copied",
            copy.pod
        );

        run.done_message =
            Some(format!("Copied {}'s data ({})", copy.pod, format_bytes(archive.0)));
        run.report.output::<Results>().archives.insert(self.index, archive);
        Ok(())
    }
}

impl CopyVolume {
    /// Kubernetes, Argo CD, a person or the watchdog may have started the broker.
    fn is_still_stopped(&self, run: &Execution<'_>, pod: &str) -> Result<bool> {
        let target = &run.plan.target;
        if self.mount.pod != pod {
            return Ok(run.context.tools.api(target).get::<Pod>(pod).require()?.is_none());
        }

        // Even a boot that failed has changed the files.
        let renew = renew_watchdog(self.backup.entry.id.as_str());
        if !renew.require(&run.context.tools, target, pod, "could not check the broker")? {
            return Ok(false);
        }

        let call = membership::evidence();
        let reply = run.require(&call.on(target, pod))?;
        Ok(call.read(&reply).is_ok_and(|vm| vm.stopped == Some(true)))
    }
}

/// Completes the backup, reads it back, and records it for `status` and `doctor`.
pub(super) fn complete_backup(backup: Arc<Backup>) -> Action {
    Action::call(move |run| {
        let Backup { repository, entry, manifest } = &*backup;
        let mut manifest = manifest.clone();
        run.report.output::<Results>().complete(&mut manifest);

        let json = serde_json::to_vec_pretty(&manifest)?;
        repository.put(entry, MANIFEST, &mut |file| Ok(file.write_all(&json)?))?;
        let note = repository.select(&run.plan.target, Some(entry.id.as_str()))?.note();

        let release = &run.plan.target.release;
        let recorded = run.record(release, &|journal| {
            journal.last_backup = Some(note.clone());
            journal.failed_backup = None;
        });

        let results = run.report.output::<Results>();
        results.created =
            Some(CreatedBackup { record: note.without_lineage(), given_up: manifest.given_up });
        if let Err(error) = recorded {
            let problem = "the backup is complete, but `status` and `doctor` won't know about it";
            results.warnings.push(format!("{problem}: {error:#}"));
        }
        Ok(())
    })
}

/// A failure is only a warning, since the new backup is complete and the next one can retry.
pub(super) fn delete_backups(repository: Repository, entries: Vec<Entry>) -> Action {
    Action::call(move |run| {
        if let Err(error) = repository.delete(&entries) {
            run.done_message = Some("Earlier backups were not deleted".to_owned());
            run.report
                .output::<Results>()
                .warnings
                .push(format!("could not delete earlier backups: {error:#}"));
        }
        Ok(())
    })
}
