//! Broadcasts a large model to three peers, and counts how often each decodes it for many jobs.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Instant;

use serde::{Deserialize, Deserializer, Serialize};
use shoal_mesh::{Broadcast, Dataset, Mesh, Pipeline, Sources, Tasks};

use crate::measurement::{Answer, Result};
use crate::on_shoal::{PeerOptions, Request};
use crate::side::{Side, two_cores};
use crate::workloads::fraction;

const MEGABYTES: u64 = 200;
const WEIGHTS: u64 = MEGABYTES * 1_000_000 / size_of::<f64>() as u64;
const JOBS: u64 = 20;
const PARTITIONS: u32 = 24;

/// A job reads one weight in so many.
const STRIDE: u64 = 25;

const CHECK_WEIGHTS: Pipeline<(Broadcast<Model>, u64), u64> = Pipeline::new("check-weights");

static DECODES: AtomicU32 = AtomicU32::new(0);

#[derive(Serialize)]
struct Model(Vec<f64>);

impl<'de> Deserialize<'de> for Model {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        DECODES.fetch_add(1, Relaxed);
        Vec::deserialize(deserializer).map(Self)
    }
}

pub(crate) fn report() -> Result<()> {
    let data = tempfile::tempdir()?;
    let cores = two_cores()?;
    let options = PeerOptions { memory_bytes: Some(1 << 30), replicas: Some(1), invite: None };
    let mut mesh = Side::mesh(&[&cores[..]; 3], options, data.path())?;
    let mut seconds = numbers(mesh.measure(Request::BroadcastModel)?.answer);
    let [broadcast, first, later @ ..] = &mut seconds[..] else { return Err("the jobs gave no times".into()) };
    later.sort_by(f64::total_cmp);
    let median = later[later.len() / 2];
    let counts = mesh.ask_all(Request::CountDecodes)?;
    let decodes: Vec<f64> = counts.into_iter().flat_map(|count| numbers(count.answer)).collect();
    println!(
        "\nA model of {MEGABYTES} MB for {JOBS} jobs of {PARTITIONS} tasks, on three peers (aim: decoded once each):"
    );
    println!("  broadcast {broadcast:.2} s, first job {first:.2} s, median of the later jobs {median:.3} s");
    println!("  decoded {decodes:.0?} times, peak RSS {:?} MiB", mesh.peak_resident_mib()?);
    Ok(())
}

pub(crate) fn register(tasks: Tasks) -> Tasks {
    tasks.pipeline(CHECK_WEIGHTS, count_right_weights)
}

/// Returns the seconds of the broadcast, and then of each job.
pub(crate) async fn run(mesh: &Mesh) -> Result<Answer> {
    let model = Model((0..WEIGHTS).map(fraction).collect());
    let start = Instant::now();
    let model = mesh.broadcast(&model).await?;
    let mut seconds = vec![start.elapsed().as_secs_f64()];
    for offset in 0..JOBS {
        let start = Instant::now();
        let count = mesh.run(CHECK_WEIGHTS, (model.clone(), offset)).await?;
        seconds.push(start.elapsed().as_secs_f64());
        if count != [WEIGHTS / STRIDE] {
            return Err(format!("job {offset} found {count:?} right weights").into());
        }
    }
    Ok(Answer::Numbers(seconds))
}

pub(crate) fn count_decodes() -> Answer {
    Answer::Numbers(vec![DECODES.load(Relaxed).into()])
}

fn count_right_weights(from: &Sources, (model, offset): (Broadcast<Model>, u64)) -> Dataset<u64> {
    from.partitions(PARTITIONS)
        .range(0..WEIGHTS / STRIDE)
        .map(move |number| number * STRIDE + offset)
        .filter(move |index| model.get().0[*index as usize] == fraction(*index))
        .count()
}

fn numbers(answer: Answer) -> Vec<f64> {
    if let Answer::Numbers(numbers) = answer { numbers } else { Vec::new() }
}
