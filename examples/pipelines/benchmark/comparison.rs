//! Runs the workloads on all sides in turn, checks their answers, and prints times and ratios.

use std::path::Path;

use crate::inputs;
use crate::measurement::{Answer, Measurement, Result};
use crate::on_shoal::{PeerOptions, Request};
use crate::side::{Side, two_cores};
use crate::workloads::Workload;

/// How often each side runs each workload. The run with the median time counts.
const RUNS: usize = 3;

/// The relative difference allowed between libraries, which add floats in different orders.
const TOLERANCE: f64 = 1e-9;

const SIDES: [&str; 5] = ["rayon", "1 peer, 2 cores", "1 peer, 1 core", "2 peers, 1 each", "Renoir"];
const RAYON: usize = 0;
const TWO_CORES: usize = 1;
const ONE_CORE: usize = 2;
const TWO_PEERS: usize = 3;
const RENOIR: usize = 4;

pub(crate) fn report(workloads: &[(&str, Workload)], renoir: Option<&Path>) -> Result<()> {
    let data = tempfile::tempdir()?;
    let reads_files = workloads.iter().any(|(_, workload)| matches!(workload, Workload::WordCount | Workload::Join));
    let mut sides = start_sides(data.path(), renoir)?;
    if reads_files {
        inputs::generate(data.path())?;
        for mesh in &mut sides[TWO_CORES..=TWO_PEERS] {
            mesh.measure(Request::PutInputs)?;
        }
    }
    println!("Seconds (processor seconds) of the median of {RUNS} runs. Every answer is checked.");
    println!("Cached: the bytes of input files, by the system and the peers. Every run parses them again.");
    println!("The times of the loops include generating and caching their data.\n");
    print_row("", SIDES[..sides.len()].iter().copied().map(String::from));
    let mut times = Vec::new();
    for &(name, workload) in workloads {
        let medians = measure(&mut sides, workload).map_err(|error| format!("{name}: {error}"))?;
        print_row(name, medians.iter().map(|run| format!("{:.3} ({:.2})", run.seconds, run.processor_seconds)));
        times.push(medians.iter().map(|run| run.seconds).collect());
    }
    print_ratios(workloads, &times);
    Ok(())
}

/// Starts the sides in the order of [`SIDES`].
fn start_sides(data: &Path, renoir: Option<&Path>) -> Result<Vec<Side>> {
    let both = two_cores()?;
    let (first, second) = both.split_at(1);
    let mut sides = vec![
        Side::program(&std::env::current_exe()?, &["--be-rayon"], &both, data)?,
        Side::mesh(&[&both], PeerOptions::default(), data)?,
        Side::mesh(&[first], PeerOptions::default(), data)?,
        Side::mesh(&[first, second], PeerOptions::default(), data)?,
    ];
    sides.extend(renoir.map(|program| Side::program(program, &[], &both, data)).transpose()?);
    Ok(sides)
}

/// Returns the median run of each side.
fn measure(sides: &mut [Side], workload: Workload) -> Result<Vec<Measurement>> {
    let mut runs: Vec<Vec<Measurement>> = sides.iter().map(|_| Vec::new()).collect();
    for _ in 0..RUNS {
        for (side, runs) in sides.iter_mut().zip(&mut runs) {
            let mut run = side.measure(workload)?;
            sort(&mut run.answer);
            runs.push(run);
        }
    }
    let check = |side: usize, reference: usize, tolerance| {
        let is_same = runs[side].iter().all(|run| agree(&run.answer, &runs[reference][0].answer, tolerance));
        is_same.then_some(()).ok_or_else(|| format!("'{}' and '{}' disagree", SIDES[side], SIDES[reference]))
    };
    (0..sides.len()).try_for_each(|side| check(side, RAYON, TOLERANCE))?;
    (TWO_CORES..=TWO_PEERS).try_for_each(|side| check(side, ONE_CORE, 0.0))?;
    let median = |mut runs: Vec<Measurement>| {
        runs.sort_by(|a, b| a.seconds.total_cmp(&b.seconds));
        runs.swap_remove(RUNS / 2)
    };
    Ok(runs.into_iter().map(median).collect())
}

fn sort(answer: &mut Answer) {
    match answer {
        Answer::Totals(totals) => totals.sort(),
        Answer::Ranks(ranks) => ranks.sort_by_key(|(page, _)| *page),
        Answer::Labels(labels) => labels.sort_unstable(),
        Answer::Numbers(_) | Answer::Nothing => {}
    }
}

fn agree(a: &Answer, b: &Answer, tolerance: f64) -> bool {
    let is_close = |a: f64, b: f64| (a - b).abs() <= tolerance * b.abs();
    match (a, b) {
        (Answer::Totals(a), Answer::Totals(b)) => a == b,
        (Answer::Labels(a), Answer::Labels(b)) => a == b,
        (Answer::Ranks(a), Answer::Ranks(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.0 == b.0 && is_close(a.1, b.1))
        }
        (Answer::Numbers(a), Answer::Numbers(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_close(*a, *b))
        }
        _ => false,
    }
}

fn print_ratios(workloads: &[(&str, Workload)], times: &[Vec<f64>]) {
    let cell = |ratio: f64| format!("{ratio:.2}");
    let mut averaged = Vec::new();
    println!();
    print_row("", ["1 peer / rayon", "speedup of 2", "2 peers / Renoir"].map(String::from));
    for (&(name, workload), seconds) in workloads.iter().zip(times) {
        let over_rayon = seconds[TWO_CORES] / seconds[RAYON];
        let speedup = seconds[ONE_CORE] / seconds[TWO_PEERS];
        let over_renoir = seconds.get(RENOIR).map(|renoir| seconds[TWO_PEERS] / renoir);
        print_row(name, [cell(over_rayon), cell(speedup), over_renoir.map_or("not run".into(), cell)]);
        averaged.extend(over_renoir.filter(|_| workload != Workload::DensePageRank));
    }
    if averaged.len() > 1 {
        let mean = averaged.iter().product::<f64>().powf(1.0 / averaged.len() as f64);
        println!("\nGeometric mean of the times over Renoir's, without dense-page-rank: {mean:.2}");
    }
}

fn print_row(name: &str, cells: impl IntoIterator<Item = String>) {
    print!("{name:16}");
    cells.into_iter().for_each(|cell| print!("{cell:>20}"));
    println!();
}
