//! Measures pipelines beside rayon and Renoir. The script `run` beside this file builds and starts it.
//!
//! This process only directs: every side runs in pinned processes of its own. The method is described in
//! `docs/reference/benchmarks.md`.

mod comparison;
mod inputs;
mod large_join;
mod measurement;
mod model;
mod on_rayon;
mod on_shoal;
mod rounds;
mod side;
mod tables;
mod workloads;

use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::measurement::Result;
use crate::workloads::Workload;

const USAGE: &str = "\
usage: pipelines-benchmark [--renoir PROGRAM] [--shoal PROGRAM] [--join-mb MB] [PART]...

  PART              word-count, join, k-means, page-rank, components, dense-page-rank, or compare for these six;
                    rounds; model; large-join; tables. The default is all of them.
  --renoir PROGRAM  Renoir's side, which examples/pipelines/benchmark/run builds
  --shoal PROGRAM   a release build of shoal, without which the part tables is left out
  --join-mb MB      the size of the large join, 4000 by default. TMPDIR needs three times as much room.

example: pipelines-benchmark compare rounds";

const WORKLOADS: [(&str, Workload); 6] = [
    ("word-count", Workload::WordCount),
    ("join", Workload::Join),
    ("k-means", Workload::KMeans),
    ("page-rank", Workload::PageRank),
    ("components", Workload::Components),
    ("dense-page-rank", Workload::DensePageRank),
];

fn main() -> ExitCode {
    let Err(error) = run() else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

fn run() -> Result<()> {
    let shipped = shoal_mesh::ship(tables::tasks);
    let mut renoir = None;
    let mut shoal = None;
    let mut join_mb = 4_000;
    let mut parts = Vec::new();
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().ok_or_else(|| format!("{argument} needs a value"));
        match argument.as_str() {
            "--be-peer" => return on_shoal::serve(Path::new(&value()?)),
            "--be-rayon" => {
                let data = PathBuf::from(value()?);
                return measurement::serve(|workload| Ok(on_rayon::run(workload, &data)));
            }
            "--help" | "-h" => {
                println!("{USAGE}");
                return Ok(());
            }
            "--renoir" => renoir = Some(PathBuf::from(value()?)),
            "--shoal" => shoal = Some(PathBuf::from(value()?)),
            "--join-mb" => {
                join_mb = value()?.parse().map(NonZeroU32::get).map_err(|_| "--join-mb needs a positive integer")?;
            }
            "compare" | "rounds" | "model" | "large-join" | "tables" => parts.push(argument),
            part if WORKLOADS.iter().any(|(name, _)| *name == part) => parts.push(argument),
            _ => return Err(format!("unknown argument '{argument}'\n{USAGE}").into()),
        }
    }
    if cfg!(debug_assertions) {
        eprintln!("warning: the times of a debug build mean nothing; build with --release");
    }
    let wants = |name: &str| parts.is_empty() || parts.iter().any(|part| part == name);
    let workloads: Vec<_> = WORKLOADS.into_iter().filter(|(name, _)| wants(name) || wants("compare")).collect();
    if !workloads.is_empty() {
        comparison::report(&workloads, renoir.as_deref())?;
    }
    if wants("rounds") {
        rounds::report()?;
    }
    if wants("model") {
        model::report()?;
    }
    if wants("large-join") {
        large_join::report(join_mb.into())?;
    }
    match shoal {
        Some(shoal) if wants("tables") => tables::report(&shoal, shipped),
        None if parts.iter().any(|part| part == "tables") => Err("the part tables needs --shoal".into()),
        _ => Ok(()),
    }
}
