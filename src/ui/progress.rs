//! Shows the progress of a run; no other module uses indicatif. In a terminal, each pod has a
//! progress bar. Elsewhere, each change of state is printed as a line.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use indicatif::{MultiProgress, ProgressBar, ProgressStyle};

use super::screen::Stream;
use super::{output, spinner};
use crate::text::printable::one_line;
use crate::text::{Style, text};

/// The columns that the mark and the time of a finished step take.
const MARK_AND_TIME: usize = 11;
/// The columns of a finished step's title in a wide terminal.
const TITLE_WIDTH: usize = 60;

pub(crate) struct Progress {
    started: Instant,
    /// The progress bars; `None` if mqctl runs non-interactively and prints lines instead.
    bars: Option<MultiProgress>,
    quiet: bool,
    pods: Mutex<BTreeMap<String, PodLine>>,
    spinner: Mutex<Option<ProgressBar>>,
    unreachable: AtomicBool,
    /// Whether slow calls showed a spinner before. It is off during a run, which shows its own
    /// progress.
    had_spinner: bool,
}

/// The displayed state of one pod.
struct PodLine {
    state: String,
    bar: Option<ProgressBar>,
}

impl Progress {
    #[expect(clippy::disallowed_methods, reason = "door: elapsed time is shown")]
    pub(crate) fn new(has_bars: bool, quiet: bool) -> Self {
        Self {
            started: Instant::now(),
            bars: has_bars.then(MultiProgress::new),
            quiet,
            pods: Mutex::default(),
            spinner: Mutex::default(),
            unreachable: AtomicBool::new(false),
            had_spinner: spinner::set_enabled(false),
        }
    }

    /// Shows a spinner until the step is finished.
    pub(crate) fn start_step(&self, title: &str) {
        let Some(bars) = &self.bars else { return };
        // A step that has failed leaves its spinner behind.
        self.clear_spinner();

        let spinner = bars.add(ProgressBar::new_spinner().with_message(one_line(title)));
        spinner.enable_steady_tick(Duration::from_millis(120));
        if let Ok(mut slot) = self.spinner.lock() {
            *slot = Some(spinner);
        }
    }

    /// Removes the spinner and prints that the step is finished.
    pub(crate) fn finish_step(&self, title: &str, seconds: f64) {
        if !self.clear_spinner() {
            self.print_line(title);
            return;
        }

        let width = Stream::Stderr.width().unwrap_or(usize::MAX);
        let room = width.saturating_sub(MARK_AND_TIME).min(TITLE_WIDTH);
        let took = format!("{seconds:.1} s");
        let line = format!(" {:<room$} {took:>8}", one_line(title));
        output::print_status(text![Style::Good.text("✓"), line]);
    }

    /// Returns whether a step had a spinner.
    fn clear_spinner(&self) -> bool {
        let spinner = self.spinner.lock().ok().and_then(|mut slot| slot.take());
        spinner.inspect(ProgressBar::finish_and_clear).is_some()
    }

    /// Prints the text after the time since the start of the run.
    fn print_line(&self, text: &str) {
        if !self.quiet {
            let elapsed = format!("{:.1}s", self.started.elapsed().as_secs_f64());
            output::print_status(format!("{elapsed:>7} {}", one_line(text)));
        }
    }

    /// Records whether the API server answers, and prints a message if this has changed.
    pub(crate) fn set_server_reachable(&self, answers: bool) {
        let was_unreachable = self.unreachable.swap(!answers, Ordering::SeqCst);
        match (was_unreachable, answers) {
            (true, true) => self.message("the API server answers again"),
            (false, false) => self.message("the API server does not answer; mqctl keeps waiting"),
            _ => {}
        }
    }

    pub(crate) fn is_server_unreachable(&self) -> bool {
        self.unreachable.load(Ordering::SeqCst)
    }

    /// Prints a message about the current step.
    pub(crate) fn message(&self, text: &str) {
        match &self.bars {
            // `println` of indicatif leaves the line without a line break, so that the next message
            // would continue on it.
            Some(bars) => bars.suspend(|| output::print_status(one_line(text))),
            None => self.print_line(text),
        }
    }

    /// Hides the spinners and bars while `work` prints or asks.
    pub(crate) fn suspend<T>(&self, work: impl FnOnce() -> T) -> T {
        match &self.bars {
            Some(bars) => bars.suspend(work),
            None => work(),
        }
    }

    /// Shows the state of a pod and its progress in tenths. Without progress bars, a line is
    /// printed only if the state changes.
    pub(crate) fn pod(&self, name: &str, state: &str, tenths: u64) {
        let Ok(mut pods) = self.pods.lock() else { return };
        let line = pods
            .entry(name.to_owned())
            .or_insert_with(|| PodLine { state: String::new(), bar: self.new_bar(name) });

        if let Some(bar) = &line.bar {
            bar.set_position(tenths);
            bar.set_message(one_line(state));
        } else if line.state != state {
            self.print_line(&format!("{name} {state}"));
        }
        state.clone_into(&mut line.state);
    }

    /// Shows how many of `total` bytes were read and the time left, until the reader is dropped.
    pub(crate) fn reading<R: Read>(&self, reader: R, total: u64) -> impl Read + use<R> {
        let template = "  {bar:20}  {bytes} of {total_bytes}  {bytes_per_sec}  {eta} left";
        let bar = match (&self.bars, ProgressStyle::with_template(template)) {
            (Some(bars), Ok(style)) => bars.add(ProgressBar::new(total).with_style(style)),
            _ => ProgressBar::hidden(),
        };
        bar.wrap_read(reader)
    }

    fn new_bar(&self, name: &str) -> Option<ProgressBar> {
        let bars = self.bars.as_ref()?;
        let style =
            ProgressStyle::with_template("  {prefix}   {bar:10.█░}  {wide_msg}  {elapsed}").ok()?;
        let bar = bars.add(ProgressBar::new(10).with_style(style).with_prefix(name.to_owned()));
        bar.tick();
        Some(bar)
    }

    /// Removes the progress bars of all pods.
    pub(crate) fn clear_pods(&self) {
        let Ok(mut pods) = self.pods.lock() else { return };
        for bar in std::mem::take(&mut *pods).into_values().filter_map(|line| line.bar) {
            bar.finish_and_clear();
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        spinner::set_enabled(self.had_spinner);
        self.clear_pods();
        self.clear_spinner();
    }
}
