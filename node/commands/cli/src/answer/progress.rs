use std::fmt::Write;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{HumanDuration, ProgressBar, ProgressState, ProgressStyle};
use shoal_gateway::view::EventView;

/// A query that takes less time than this shows no progress bar.
const SHOWN_AFTER: Duration = Duration::from_millis(400);

/// The bar's length before the number of tasks is known. It keeps the bar empty.
const UNPLANNED: u64 = u64::MAX;

/// Shows a query's progress on stderr, if that is a terminal.
pub struct Progress {
    bar: Option<ProgressBar>,
    started: Instant,
    on_terminal: bool,
    /// Whether rows have arrived, after which the bar stays hidden.
    is_over: bool,
    tasks: u64,
    done: u64,
}

impl Default for Progress {
    fn default() -> Self {
        Self::new()
    }
}

impl Progress {
    pub fn new() -> Self {
        let on_terminal = std::io::stderr().is_terminal();
        Self { bar: None, started: Instant::now(), on_terminal, is_over: false, tasks: 0, done: 0 }
    }

    /// Awaits `next`, and shows the bar if the wait is long.
    pub async fn while_waiting<T>(&mut self, next: impl Future<Output = T>) -> T {
        let mut next = std::pin::pin!(next);
        if self.on_terminal && self.bar.is_none() && !self.is_over {
            let quiet = SHOWN_AFTER.saturating_sub(self.started.elapsed());
            match tokio::time::timeout(quiet, &mut next).await {
                Ok(came) => return came,
                Err(_) => self.show(),
            }
        }
        next.await
    }

    fn show(&mut self) {
        let bar = bar();
        bar.set_length(if self.tasks == 0 { UNPLANNED } else { self.tasks });
        bar.set_position(self.done);
        self.bar = Some(bar);
    }

    /// Updates the bar from a job event.
    pub fn event(&mut self, event: &EventView) {
        match event {
            EventView::Planned { tasks, .. } => (self.tasks, self.done) = (u64::from(*tasks), 0),
            EventView::Finished { .. } => self.done = (self.done + 1).min(self.tasks),
            EventView::PeerLost { peer, running, outputs } => self.say(&format!(
                "peer {} was lost; {} tasks run again elsewhere",
                short(peer),
                running.len() + outputs.len()
            )),
            EventView::AttemptFailed { attempt, peer, error } => {
                self.say(&format!("task {attempt} failed on {}: {}", short(peer), error.message));
            }
            EventView::Started { .. } | EventView::Ended { .. } | EventView::Confined { .. } | EventView::Spread => {}
        }
        if let Some(bar) = self.bar.as_ref().filter(|_| self.tasks > 0) {
            bar.set_length(self.tasks);
            bar.set_position(self.done);
        }
    }

    /// Removes the bar before rows are printed.
    pub fn clear(&mut self) {
        self.is_over = true;
        if let Some(bar) = self.bar.take() {
            bar.finish_and_clear();
        }
    }

    fn say(&self, line: &str) {
        let line = crate::terminal::printable(line);
        match &self.bar {
            Some(bar) => bar.println(line),
            None if self.on_terminal => eprintln!("{line}"),
            None => {}
        }
    }
}

fn bar() -> ProgressBar {
    // The template is a constant. If it is ever invalid, the default style will do.
    let style = ProgressStyle::with_template("{spinner} {tasks} {wide_bar} {elapsed}{left}")
        .unwrap_or_else(|_| ProgressStyle::default_bar())
        .with_key("tasks", |state: &ProgressState, out: &mut dyn Write| {
            // Ignore a failed write: the line is redrawn in a moment.
            let _ = match state.len() {
                None | Some(UNPLANNED) => write!(out, "planning"),
                Some(tasks) => write!(out, "{}/{tasks} tasks", state.pos()),
            };
        })
        .with_key("left", |state: &ProgressState, out: &mut dyn Write| {
            // The estimate needs at least one finished task.
            let is_known = state.pos() > 0 && state.len().is_some_and(|tasks| state.pos() < tasks);
            let _ = if is_known { write!(out, ", about {} left", HumanDuration(state.eta())) } else { Ok(()) };
        });
    let bar = ProgressBar::new(UNPLANNED).with_style(style);
    bar.enable_steady_tick(Duration::from_millis(120));
    bar
}

fn short(peer: &str) -> &str {
    peer.get(..8).unwrap_or(peer)
}
