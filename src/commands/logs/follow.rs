//! Reads logs from several pods concurrently, merging them by time or as lines arrive.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use anyhow::Result;

use super::file::FileLines;
use super::lines::{Cursor, Line, PodLine};
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::kube::api::ApiError;
use crate::kube::kubectl::{self, LogQuery};
use crate::system::clock::interruptible_sleep;
use crate::system::parallel;
use crate::system::process::{CommandOutput, CommandSpec};
use crate::ui::output;

/// kubectl blocks once this many lines are buffered, so mqctl never holds a long log in memory.
const BUFFERED_LINES: usize = 256;
/// The delay before rerunning kubectl. A container takes longer than this to restart.
const PAUSE: Duration = Duration::from_secs(1);
/// A log file is polled, because a `tail -f` in the container would outlive kubectl.
const FILE_INTERVAL: Duration = Duration::from_secs(2);

/// State shared by the reader threads.
pub(super) struct LogStreams<'a> {
    context: &'a Context,
    /// One query for each pod.
    queries: Vec<LogQuery<'a>>,
    /// Set once the output is closed, so the threads can stop.
    is_closed: AtomicBool,
    has_missing_pod: AtomicBool,
}

impl<'a> LogStreams<'a> {
    pub(super) fn new(context: &'a Context, queries: Vec<LogQuery<'a>>) -> Self {
        Self { context, queries, is_closed: false.into(), has_missing_pod: false.into() }
    }

    /// Whether a log couldn't be read because its pod doesn't exist.
    pub(super) fn has_missing_pod(&self) -> bool {
        self.has_missing_pod.load(Ordering::SeqCst)
    }

    fn should_stop(&self) -> bool {
        self.context.interrupted() || self.is_closed.load(Ordering::SeqCst)
    }

    /// Passes each line to `show` until the logs end, `show` returns `Break`, or the user presses
    /// Ctrl-C.
    ///
    /// # Errors
    /// None of the logs can be read. Partial failures are printed as warnings instead.
    pub(super) fn for_each_line(
        &self,
        follow: bool,
        mut show: impl FnMut(&str, &Line) -> ControlFlow<()>,
    ) -> Result<()> {
        std::thread::scope(|scope| {
            let mut readers = Vec::new();
            let ended = if follow {
                let (sender, receiver) = sync_channel(BUFFERED_LINES);
                for query in &self.queries {
                    let sender = sender.clone();
                    readers.push(scope.spawn(move || self.follow(query, &sender)));
                }
                drop(sender);
                self.show_as_received(&receiver, &mut show)
            } else {
                let mut receivers = Vec::new();
                for query in &self.queries {
                    let (sender, console) = sync_channel(BUFFERED_LINES);
                    readers.push(scope.spawn(move || self.read_once(query, &sender)));

                    let (sender, file) = sync_channel(BUFFERED_LINES);
                    scope.spawn(move || FileLines::new(self.context, query).send_new(&sender));
                    receivers.extend([console, file]);
                }
                show_in_order(&receivers, &mut show)
            };

            if ended.is_break() {
                self.is_closed.store(true, Ordering::SeqCst);
            }
            report_errors(readers.into_iter().filter_map(|reader| reader.join().ok()).collect())
        })
    }

    fn show_as_received(
        &self,
        receiver: &Receiver<PodLine>,
        show: &mut dyn FnMut(&str, &Line) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        while !self.should_stop() {
            match receiver.recv_timeout(Duration::from_millis(50)) {
                Ok((pod, line)) => show(&pod, &line)?,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        ControlFlow::Continue(())
    }

    fn read_once(&self, query: &LogQuery<'_>, sender: &SyncSender<PodLine>) -> Result<()> {
        let mut cursor = Cursor::default();
        self.context.tools.retrying(query.target, &mut || {
            cursor.start_again();
            let call = kubectl::log(query, cursor.since());
            let reply = self.stream(&call, query, sender, &mut cursor, None)?;
            if reply.success() || self.should_stop() {
                Ok(())
            } else {
                self.has_missing_pod.fetch_or(is_pod_missing(&reply), Ordering::SeqCst);
                Err(read_error(query.pod, &reply).into())
            }
        })
    }

    fn follow(&self, query: &LogQuery<'_>, sender: &SyncSender<PodLine>) -> Result<()> {
        let file = FileLines::new(self.context, query);
        let follow_console = || self.follow_console(query, sender, &file);
        parallel::every(FILE_INTERVAL, || file.send_new(sender), follow_console)
    }

    /// kubectl exits when the container does, so this reruns it to pick up the next container.
    fn follow_console(
        &self,
        query: &LogQuery<'_>,
        sender: &SyncSender<PodLine>,
        file: &FileLines<'_>,
    ) -> Result<()> {
        let mut cursor = Cursor::default();
        let mut last_message = String::new();
        while !self.should_stop() {
            cursor.start_again();
            let since = cursor.since().map(str::to_owned);
            let call = kubectl::log(query, since.as_deref());
            let reply = self.stream(&call, query, sender, &mut cursor, Some(file))?;

            if !reply.success() && !self.should_stop() {
                let failure = read_error(query.pod, &reply);
                let is_fatal = match failure.kind {
                    ErrorKind::PermissionDenied | ErrorKind::Mismatch => true,
                    // If the API server responded earlier, it may just be restarting.
                    ErrorKind::Unreachable => since.is_none(),
                    _ => false,
                };
                if is_fatal {
                    return Err(failure.into());
                }

                if last_message != failure.message {
                    output::print_status(format!("{}; retrying", failure.message));
                }
                last_message = failure.message;
            }

            interruptible_sleep(PAUSE, &|| self.should_stop());
        }
        Ok(())
    }

    fn stream(
        &self,
        call: &CommandSpec,
        query: &LogQuery<'_>,
        sender: &SyncSender<PodLine>,
        cursor: &mut Cursor,
        file: Option<&FileLines<'_>>,
    ) -> Result<CommandOutput> {
        self.context.tools.streaming(query.target)?.stream(
            call,
            &|| self.should_stop(),
            &mut |text| {
                if let Some(file) = file {
                    file.note_console_line(text);
                }

                let line = Line::read(text);
                let is_new = line.time.is_empty() || cursor.is_new(&line);
                if is_new && sender.send((query.pod.to_owned(), line)).is_err() {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            },
        )
    }
}

/// Merges the logs oldest line first, preserving the order within each pod.
fn show_in_order(
    receivers: &[Receiver<PodLine>],
    show: &mut dyn FnMut(&str, &Line) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let mut next: Vec<Option<PodLine>> =
        receivers.iter().map(|receiver| receiver.recv().ok()).collect();
    loop {
        let times = next.iter().enumerate().filter_map(|(index, line)| {
            let (_, line) = line.as_ref()?;
            Some((&line.time, index))
        });
        let Some((_, oldest)) = times.min() else { return ControlFlow::Continue(()) };

        let following = receivers[oldest].recv().ok();
        if let Some((pod, line)) = std::mem::replace(&mut next[oldest], following) {
            show(&pod, &line)?;
        }
    }
}

fn is_pod_missing(reply: &CommandOutput) -> bool {
    let errors = kubectl::errors(reply);
    errors.iter().any(|error| matches!(error, ApiError::NotFound(_) | ApiError::NoNamespace(_)))
}

fn read_error(pod: &str, reply: &CommandOutput) -> Failure {
    kubectl::from_output(&format!("kubectl logs {pod}"), reply)
}

/// Prints a warning for each log that could not be read. Fails if no log could be read.
fn report_errors(results: Vec<Result<()>>) -> Result<()> {
    let log_count = results.len();
    let mut errors: Vec<anyhow::Error> = results.into_iter().filter_map(Result::err).collect();
    if errors.len() == log_count {
        return errors.pop().map_or(Ok(()), Err);
    }

    for error in &errors {
        output::print_error_as_warning(error);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tells_a_missing_pod_from_other_errors() {
        for (stderr, is_missing) in [
            (r#"Error from server (NotFound): pods "q-0" not found"#, true),
            (r#"Error from server (NotFound): namespaces "shop" not found"#, true),
            (r#"error: error from server (NotFound): pods "q-0" not found in namespace "a""#, true),
            (r#"Error from server (Forbidden): pods "q-0" is forbidden: User "a" cannot"#, false),
            ("Unable to connect to the server: dial tcp: i/o timeout", false),
        ] {
            assert_eq!(is_pod_missing(&CommandOutput::failed(stderr)), is_missing, "{stderr}");
        }
    }
}
