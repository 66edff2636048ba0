//! The lines that a broker writes to a file instead of its console.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::SyncSender;

use super::lines::{Cursor, Line, PodLine};
use crate::context::Context;
use crate::kube::kubectl::LogQuery;
use crate::live::logs::{LogReader, file};
use crate::rabbitmq::log::stamp;
use crate::system::parallel::lock;
use crate::ui::output;

/// How far back the first read of a file goes.
const MAX_LINES: u32 = 100_000;
/// How many lines may arrive between two reads.
const MAX_NEW_LINES: u32 = 2000;

pub(super) struct FileLines<'a> {
    context: &'a Context,
    query: &'a LogQuery<'a>,
    may_exist: AtomicBool,
    /// `None` before the first read.
    cursor: Mutex<Option<Cursor>>,
    has_warned: AtomicBool,
}

impl<'a> FileLines<'a> {
    pub(super) fn new(context: &'a Context, query: &'a LogQuery<'a>) -> Self {
        let (may_exist, has_warned) = (true.into(), false.into());
        Self { context, query, may_exist, cursor: Mutex::default(), has_warned }
    }

    /// A later container may log to a file even if this one doesn't.
    pub(super) fn note_console_line(&self, line: &str) {
        self.may_exist.fetch_or(file::is_announced_by(line), Ordering::SeqCst);
    }

    pub(super) fn send_new(&self, sender: &SyncSender<PodLine>) {
        let mut cursor = lock(&self.cursor);
        let is_first = cursor.is_none();
        let Some(log) = self.read(if is_first { MAX_LINES } else { MAX_NEW_LINES }) else { return };

        let cursor = cursor.get_or_insert_default();
        cursor.start_again();
        let mut lines = with_times(&log);
        lines.retain(|line| cursor.is_new(line));

        let since = self.query.since.and_then(|since| self.context.now().checked_sub(since).ok());
        let since = since.map(|time| format!("{time:.9}")).unwrap_or_default();
        lines.retain(|line| line.time.is_empty() || line.time >= since);

        let tail = self.query.tail.filter(|_| is_first).map_or(usize::MAX, |tail| tail as usize);
        for line in lines.split_off(lines.len().saturating_sub(tail)) {
            sender.send((self.query.pod.to_owned(), line)).ok();
        }
    }

    fn read(&self, lines: u32) -> Option<String> {
        let LogQuery { target, pod, previous, .. } = *self.query;
        if !self.may_exist.swap(false, Ordering::SeqCst) {
            return None;
        }

        let reader = LogReader::new(&self.context.tools, target).with_lines(lines);
        let read = reader.read_beyond_console(pod)?;
        self.may_exist.store(true, Ordering::SeqCst);

        if let Err(failed) = &read
            && !self.has_warned.swap(true, Ordering::SeqCst)
        {
            output::print_warning(format!("could not read {pod}'s log file: {}", failed.reason));
        }
        read.ok().map(|logs| if previous { logs.previous } else { logs.current })
    }
}

/// Gives each line a time in the kubelet's format. The times never go back.
fn with_times(log: &str) -> Vec<Line> {
    let mut latest = None;
    let with_time = |text: &str| {
        latest = latest.max(stamp::precise_time(text));
        let time = latest.map(|time| format!("{time:.9}")).unwrap_or_default();
        Line { time, text: text.to_owned() }
    };
    log.lines().map(with_time).collect()
}
