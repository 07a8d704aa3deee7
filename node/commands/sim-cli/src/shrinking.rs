//! Shrinks a run that violates an invariant to a smaller one.

use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use shoal_sim::{Report, Shrunk, Simulation, Span, shrink};

use super::progress::{Progress, on_thread};

#[derive(Debug, Args)]
pub(super) struct ShrinkArgs {
    /// How long to search for a smaller run with the same violation, in real time.
    #[arg(long, value_name = "TIME", default_value = "60s")]
    shrink: Span,

    /// Do not shrink a run that violates an invariant.
    #[arg(long, conflicts_with = "shrink")]
    no_shrink: bool,
}

/// The result of shrinking, printable as text or JSON.
pub(super) struct ShrinkReport(Shrunk);

impl ShrinkArgs {
    /// Shrinks a failed run. `None` if all invariants held, or with `--no-shrink`.
    pub(super) async fn shrink(
        &self,
        simulation: &Simulation,
        report: &Report,
    ) -> Result<Option<ShrinkReport>, Failure> {
        if report.holds() || self.no_shrink {
            return Ok(None);
        }
        let Span(budget) = self.shrink;
        eprintln!("shrinking for up to {} s; --no-shrink leaves it as it is", budget.as_secs());
        let (simulation, report) = (simulation.clone(), report.clone());
        let shrunk = on_thread(move || shrink_with_progress(&simulation, &report, budget)).await??;
        Ok(Some(ShrinkReport(shrunk)))
    }
}

fn shrink_with_progress(simulation: &Simulation, report: &Report, budget: Duration) -> shoal_types::Result<Shrunk> {
    let progress = Progress::new();
    let mut told = None;
    shrink(simulation, report, budget, |step| {
        progress.shrinking(step);
        if told.replace(step.size) != Some(step.size) {
            progress.line(&format!("  run {}: {}", step.runs, step.size));
        }
    })
}

impl ShrinkReport {
    pub(super) fn print(&self) -> Result<(), Failure> {
        let Shrunk { report, before, after, runs, out_of_time, nondeterministic, .. } = &self.0;
        if let Some(violation) = nondeterministic {
            return stdout::line(format!("\n{} VIOLATED: {}", violation.invariant, violation.what));
        }
        let end = if *out_of_time { ", then the time was over" } else { "" };
        stdout::line(format!("\nshrunk in {runs} runs{end}\n  before  {before}\n  after   {after}\n"))?;
        stdout::line(report.to_table().trim_end())
    }

    pub(super) fn json(&self) -> Value {
        let Shrunk { report, before, after, runs, out_of_time, nondeterministic, .. } = &self.0;
        json!({
            "runs": runs,
            "out_of_time": out_of_time,
            "nondeterministic": nondeterministic,
            "before": before,
            "after": after,
            "trace": report.trace,
            "violations": report.violations,
        })
    }
}
