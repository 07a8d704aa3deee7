//! Runs a simulation and shows its progress on stderr.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::Interrupts;
use shoal_cli::units::{self, count};
use shoal_sim::{
    OperationFailure, Report, RunCosts, ShrinkStep, Simulation, SiteTraffic, SwarmProgress, Watch, on_own_stack,
};

use super::options::failure_of_run;

const TICK: Duration = Duration::from_millis(250);

/// The interval between progress lines if stderr is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(15);

pub(super) struct Progress(Option<ProgressBar>);

impl Progress {
    pub(super) fn new() -> Self {
        Self::unless(false)
    }

    /// Shows no spinner if `aloud`, since the run then prints its events on stderr.
    fn unless(aloud: bool) -> Self {
        let bar = (!aloud && std::io::stderr().is_terminal()).then(|| {
            let style =
                ProgressStyle::with_template("{spinner} {msg}").unwrap_or_else(|_| ProgressStyle::default_spinner());
            ProgressBar::new_spinner().with_style(style)
        });
        Self(bar)
    }

    fn say(&self, words: impl FnOnce() -> String) {
        if let Some(bar) = &self.0 {
            bar.set_message(words());
            bar.tick();
        }
    }

    pub(super) fn swarm(&self, progress: SwarmProgress) {
        self.say(|| {
            let SwarmProgress { runs, seeds, simulated, events, wall } = progress;
            let of = if seeds == u64::MAX { String::new() } else { format!(" of {}", count(seeds)) };
            let rate = simulated.as_secs_f64() / wall.as_secs_f64().max(1e-9);
            format!("{}{of} seeds, {} events, {rate:.0} simulated seconds per second", count(runs), count(events))
        });
    }

    /// Prints a permanent line above the spinner.
    pub(super) fn line(&self, line: &str) {
        match &self.0 {
            Some(bar) => bar.println(line),
            None => eprintln!("{line}"),
        }
    }

    pub(super) fn shrinking(&self, step: ShrinkStep) {
        self.say(|| format!("shrinking, run {}: {}", step.runs, step.size));
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(bar) = self.0.take() {
            bar.finish_and_clear();
        }
    }
}

/// The outcome of a run.
pub(super) struct RunOutcome {
    pub(super) report: Report,
    pub(super) sites: Vec<SiteTraffic>,
    pub(super) failures: Vec<OperationFailure>,
    pub(super) costs: RunCosts,
    /// The signal that ended it early.
    pub(super) signal: Option<i32>,
}

/// Runs a simulation on its own thread. A signal ends it early, with a report of the run so far.
pub(super) async fn run(simulation: &Simulation) -> Result<RunOutcome, Failure> {
    let (watch, started, scenario) = (Watch::default(), Instant::now(), &simulation.scenario);
    let progress = Progress::unless(simulation.aloud);
    let (seen, running) = (watch.clone(), simulation.clone());
    let mut report = std::pin::pin!(on_thread(move || running.run_watched(&watch)));
    let (mut ticks, mut told) = (tokio::time::interval(TICK), started);
    let (mut interrupts, mut signal) = (Some(Interrupts::listen()?), None);
    loop {
        let interrupted = async {
            match &mut interrupts {
                Some(interrupts) => interrupts.next().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            report = &mut report => {
                let report = report?.map_err(failure_of_run)?;
                let failures = seen.operation_failures();
                return Ok(RunOutcome { report, sites: seen.site_traffic(), failures, costs: seen.costs(), signal });
            }
            number = interrupted => {
                signal = Some(number);
                seen.stop();
                progress.line("interrupted: the report of the run so far follows; once more to end at once");
                if let Some(interrupts) = interrupts.take() {
                    interrupts.end_at_next(number);
                }
            }
            _ = ticks.tick() => {
                let words = || describe_progress(&seen, started.elapsed(), scenario.duration.0, scenario.heal.0);
                progress.say(words);
                if progress.0.is_none() && !simulation.aloud && told.elapsed() > LINE_EVERY {
                    told = Instant::now();
                    eprintln!("{}", words());
                }
            }
        }
    }
}

/// Describes a run's simulated time, phase and event rate.
pub fn describe_progress(seen: &Watch, wall: Duration, duration: Duration, heal: Duration) -> String {
    let time = |time: Duration| units::duration(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    let (now, events) = (seen.simulated(), seen.events());
    let doing = match seen.begun().map(|begun| now.saturating_sub(begun)) {
        None => "the mesh forms and takes its data in".into(),
        Some(_) if seen.is_checking_liveness() => "checking liveness".into(),
        Some(at) if at < duration => format!("at work, {} of {}", time(at), time(duration)),
        Some(at) => format!("healing, {} of {} at most", time(at - duration), time(heal)),
    };
    let rate = events as f64 / wall.as_secs_f64().max(1e-9);
    format!("{} simulated: {doing}; {} events, {} a second", time(now), count(events), count(rate as u64))
}

/// Runs `work` on a thread with a stack large enough for simulations. It cannot be cancelled.
pub(super) async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Failure> {
    let done = tokio::task::spawn_blocking(move || on_own_stack(work)).await;
    Ok(done.map_err(|error| Failure::request(format!("the simulation ended early: {error}"), ""))??)
}
