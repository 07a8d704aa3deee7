//! The loop of a measured process: it reads a request, runs it, and prints the times and the answer as JSON.

use std::time::Instant;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The unit of the times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

pub(crate) type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The result of a workload. Pairs may come in any order.
#[derive(Serialize, Deserialize)]
pub(crate) enum Answer {
    Totals(Vec<(String, u64)>),
    Ranks(Vec<(u64, f64)>),
    Labels(Vec<(u64, u64)>),
    Numbers(Vec<f64>),
    Nothing,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Measurement {
    pub seconds: f64,
    pub processor_seconds: f64,
    pub answer: Answer,
}

/// Answers one request for each line of the input, until that ends.
pub(crate) fn serve<R: DeserializeOwned>(mut run: impl FnMut(R) -> Result<Answer>) -> Result<()> {
    for line in std::io::stdin().lines() {
        let request = serde_json::from_str(&line?)?;
        let used_before = processor_seconds(std::process::id())?;
        let start = Instant::now();
        let answer = run(request)?;
        let seconds = start.elapsed().as_secs_f64();
        let processor_seconds = processor_seconds(std::process::id())? - used_before;
        println!("{}", serde_json::to_string(&Measurement { seconds, processor_seconds, answer })?);
    }
    Ok(())
}

/// The user and system time of all threads of a process.
pub(crate) fn processor_seconds(process: u32) -> Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat"))?;
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    after_name.split_whitespace().skip(11).take(2).map(|ticks| Ok(ticks.parse::<f64>()? / TICKS_PER_SECOND)).sum()
}
