use std::fmt::Write;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{HumanDuration, ProgressBar, ProgressState, ProgressStyle};
use shoal_gateway::view::EventView;

/// A query shorter than this shows nothing of its way.
const SHOWN_AFTER: Duration = Duration::from_millis(400);

/// The length of the bar while nobody knows how many tasks there will be: it stays empty.
const UNPLANNED: u64 = u64::MAX;

/// How far a query is: a line on stderr, on a terminal only.
pub struct Progress {
    bar: Option<ProgressBar>,
    started: Instant,
    on_terminal: bool,
    /// Whether rows have come.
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

    /// Waits for what comes next, and shows the line meanwhile if that takes long.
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

    /// Takes what happened.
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
            EventView::Started { .. } | EventView::Ended { .. } => {}
        }
        if let Some(bar) = self.bar.as_ref().filter(|_| self.tasks > 0) {
            bar.set_length(self.tasks);
            bar.set_position(self.done);
        }
    }

    /// Takes the line away: rows come.
    pub fn clear(&mut self) {
        self.is_over = true;
        if let Some(bar) = self.bar.take() {
            bar.finish_and_clear();
        }
    }

    fn say(&self, line: &str) {
        match &self.bar {
            Some(bar) => bar.println(line),
            None if self.on_terminal => eprintln!("{line}"),
            None => {}
        }
    }
}

fn bar() -> ProgressBar {
    // The template is a constant of ours; should it ever be wrong, the default will do.
    let style = ProgressStyle::with_template("{spinner} {tasks} {wide_bar} {elapsed}{left}")
        .unwrap_or_else(|_| ProgressStyle::default_bar())
        .with_key("tasks", |state: &ProgressState, out: &mut dyn Write| {
            // A line that cannot be written is drawn again in a moment.
            let _ = match state.len() {
                None | Some(UNPLANNED) => write!(out, "planning"),
                Some(tasks) => write!(out, "{}/{tasks} tasks", state.pos()),
            };
        })
        .with_key("left", |state: &ProgressState, out: &mut dyn Write| {
            // By the tasks that are done; before the first one is, nothing can be told.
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
