//! Progress reporting. In a terminal, each pod gets a progress bar. Otherwise its progress is
//! printed as a few lines.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use indicatif::{MultiProgress, ProgressBar, ProgressStyle};

use super::broker_log::{BrokerLog, BrokerUpdate};
use super::layout::Layout;
use super::page::Page;
use super::screen::Stream;
use super::{output, spinner};
use crate::text::printable::{one_line, without_workflow_commands};
use crate::text::{Style, Text, text};

/// The columns reserved for a finished step's check mark and duration.
const MARK_AND_TIME: usize = 11;
/// The width of a finished step's title in a wide terminal.
const TITLE_WIDTH: usize = 60;

const POD_TEMPLATE: &str = "  {prefix}   {bar:10.█░}  {elapsed:>3}  {msg}";
/// The columns before the message in [`POD_TEMPLATE`], not counting the pod name.
const POD_MARGIN: usize = 22;

/// The bars that are on the screen, for code that has to print without knowing about them.
static SHOWN_BARS: Mutex<Option<MultiProgress>> = Mutex::new(None);

/// Prints a status message, whether or not a plan is running.
pub(crate) fn notice(text: &str) {
    without_bars(|| output::print_status(one_line(text)));
}

/// Keeps all of mqctl's output off the terminal while another program uses it. `work` must not
/// print.
pub(crate) fn hide_while<T>(work: impl FnOnce() -> T) -> T {
    without_bars(|| spinner::suspend(work))
}

/// Hides the spinners and bars of a running plan while `work` prints or prompts.
pub(crate) fn without_bars<T>(work: impl FnOnce() -> T) -> T {
    let bars = SHOWN_BARS.lock().ok().and_then(|bars| bars.clone());
    match bars {
        Some(bars) => bars.suspend(work),
        None => work(),
    }
}

fn set_shown_bars(bars: Option<MultiProgress>) {
    if let Ok(mut shown) = SHOWN_BARS.lock() {
        *shown = bars;
    }
}

pub(crate) struct Progress {
    started: Instant,
    /// `None` when mqctl is running non-interactively and prints lines instead.
    bars: Option<MultiProgress>,
    quiet: bool,
    pods: Mutex<BTreeMap<String, PodLine>>,
    broker_log: Mutex<BrokerLog>,
    spinner: Mutex<Option<ProgressBar>>,
    /// Whether the spinner for slow calls was enabled. It's turned off during a run, which shows
    /// its own progress.
    had_spinner: bool,
}

/// The displayed state of one pod.
struct PodLine {
    state: String,
    bar: Option<ProgressBar>,
}

impl Progress {
    #[expect(clippy::disallowed_methods, reason = "I/O boundary: displays elapsed time")]
    pub(crate) fn new(has_bars: bool, quiet: bool) -> Self {
        let bars = has_bars.then(MultiProgress::new);
        set_shown_bars(bars.clone());
        Self {
            started: Instant::now(),
            bars,
            quiet,
            pods: Mutex::default(),
            broker_log: Mutex::default(),
            spinner: Mutex::default(),
            had_spinner: spinner::set_enabled(false),
        }
    }

    /// Shows a spinner until the step is finished.
    pub(crate) fn start_step(&self, title: &str) {
        let Some(bars) = &self.bars else { return };
        // A failed step leaves its spinner behind.
        self.clear_spinner();

        let spinner = bars.add(ProgressBar::new_spinner().with_message(one_line(title)));
        spinner.enable_steady_tick(Duration::from_millis(120));
        if let Ok(mut slot) = self.spinner.lock() {
            *slot = Some(spinner);
        }
    }

    /// Replaces the spinner with the step's result.
    pub(crate) fn finish_step(&self, title: &str, seconds: f64) {
        if !self.clear_spinner() {
            self.print_line(title);
            return;
        }

        output::print_status(finished_line(title, seconds, terminal_width()));
    }

    /// Ends a step with a line that doesn't claim success.
    pub(crate) fn finish_unchecked(&self, text: &str) {
        if self.clear_spinner() {
            output::print_status(format!("  {text}"));
        } else {
            self.print_line(text);
        }
    }

    /// Returns whether there was a spinner to clear.
    fn clear_spinner(&self) -> bool {
        let spinner = self.spinner.lock().ok().and_then(|mut slot| slot.take());
        spinner.inspect(ProgressBar::finish_and_clear).is_some()
    }

    /// Prints a line, prefixed with the time since the run started.
    fn print_line(&self, text: &str) {
        if !self.quiet {
            let elapsed = format!("{:.1}s", self.started.elapsed().as_secs_f64());
            output::print_status(format!("{elapsed:>7} {}", one_line(text)));
        }
    }

    /// Prints a message about the current step.
    pub(crate) fn message(&self, text: &str) {
        match &self.bars {
            // indicatif's `println` doesn't end the line, so the next message would run into it.
            Some(bars) => bars.suspend(|| output::print_status(one_line(text))),
            None => self.print_line(text),
        }
    }

    /// Shows a broker's state. Without progress bars, only milestones and new problems are printed.
    pub(crate) fn broker(&self, update: &BrokerUpdate<'_>) {
        if self.bars.is_some() {
            self.pod(update.name, &update.state, update.tenths);
        } else if let Some(line) = self.broker_log.lock().ok().and_then(|mut it| it.record(update))
        {
            self.print_line(&line);
        }
    }

    /// Shows a pod's state and its progress in tenths. Without progress bars, a line is printed
    /// only when the state changes.
    pub(crate) fn pod(&self, name: &str, state: &str, tenths: u64) {
        let Ok(mut pods) = self.pods.lock() else { return };
        let line = pods
            .entry(name.to_owned())
            .or_insert_with(|| PodLine { state: String::new(), bar: self.new_bar(name) });

        if let Some(bar) = &line.bar {
            bar.set_position(tenths);
            bar.set_message(pod_message(name, state, terminal_width()));
        } else if line.state != state {
            self.print_line(&format!("{name} {state}"));
        }
        state.clone_into(&mut line.state);
    }

    /// Shows the bytes read out of `total` and the time remaining, until the reader is dropped.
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
        let style = ProgressStyle::with_template(POD_TEMPLATE).ok()?;
        let bar = bars.add(ProgressBar::new(10).with_style(style).with_prefix(name.to_owned()));
        bar.tick();
        Some(bar)
    }

    pub(crate) fn clear_pods(&self) {
        let Ok(mut pods) = self.pods.lock() else { return };
        for bar in std::mem::take(&mut *pods).into_values().filter_map(|line| line.bar) {
            bar.finish_and_clear();
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        set_shown_bars(None);
        spinner::set_enabled(self.had_spinner);
        self.clear_pods();
        self.clear_spinner();
    }
}

fn terminal_width() -> usize {
    Stream::Stderr.width().unwrap_or(usize::MAX)
}

fn finished_line(title: &str, seconds: f64, width: usize) -> Page {
    let mark = text![Style::Good.text("✓"), " "];
    if seconds < 1.0 {
        return text![mark, title].into();
    }

    // The title wraps in its own column, so that the duration stays on the first line.
    let width = width.saturating_sub(MARK_AND_TIME);
    let wrapped = Layout { width, has_color: false }.render(&Page::from(Text::from(title)));
    let mut lines = wrapped.lines();
    let first = lines.next().unwrap_or_default();

    let room = width.min(TITLE_WIDTH);
    let took = output::format_age(Duration::from_secs_f64(seconds).as_secs()).replace(' ', "");
    let mut page = Page::from(text![mark, format!("{first:<room$} {took:>8}")]);
    page.lines(lines);
    page
}

/// Wraps a pod's state instead of truncating it, because the cause of a problem usually comes last.
fn pod_message(name: &str, state: &str, width: usize) -> String {
    let mut page = Page::new();
    page.fact(" ".repeat(name.len() + POD_MARGIN), state);
    let wrapped = Layout { width, has_color: false }.render(&page);
    without_workflow_commands(wrapped.trim_start())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_a_duration_only_from_one_second() {
        let line = |seconds| finished_line("Restarted mq-0", seconds, 25).to_string();
        assert_eq!(line(0.9), "✓ Restarted mq-0");
        assert_eq!(line(1.0), "✓ Restarted mq-0       1s");
        assert_eq!(line(12.4), "✓ Restarted mq-0      12s");
        assert_eq!(line(112.0), "✓ Restarted mq-0    1m52s");
    }

    #[test]
    fn keeps_the_duration_on_the_first_line() {
        let page = finished_line("Restarted mq-0 and mq-1", 2.0, 25);
        assert_eq!(page.to_string(), "✓ Restarted mq-0       2s\n  and mq-1");
    }

    #[test]
    fn wraps_a_long_pod_state() {
        let start = "0/3 nodes are available: 1 node(s) had taints, 2";
        let end = "Insufficient memory";
        assert_eq!(
            pod_message("prodmq-0", &format!("{start} {end}"), 80),
            format!("{start}\n{:30}{end}", "")
        );
    }
}
