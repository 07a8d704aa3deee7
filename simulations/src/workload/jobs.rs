//! The jobs of a scenario, and what each must give.

use std::sync::Arc;
use std::time::Duration;

use super::job_client::JobClient;
use crate::compute::JobSpec;
use crate::ledger::Work;
use crate::world::World;

/// What a job costs that reads so many real bytes.
fn work(spec: &JobSpec, bytes: usize, world: &World) -> Work {
    let (config, map, reduce) = (world.config(), spec.map, spec.reduce);
    let gb = |bytes: usize| bytes as f64 * config.bytes_scale as f64 / 1e9;
    let (all, chunk) = (gb(bytes), gb(bytes.min(config.chunk_bytes)));
    Work {
        slot_seconds: all * (map.seconds_per_gb + reduce.seconds_per_gb),
        longest_seconds: spec.planning_seconds
            + chunk * map.seconds_per_gb
            + all * reduce.seconds_per_gb / f64::from(reduce.tasks),
    }
}

/// Enters a scenario's jobs into the world's future.
pub(crate) fn schedule(
    world: &World,
    jobs: &[crate::scenario::JobEntry],
    data: &[(String, bytes::Bytes)],
    duration: Duration,
) {
    for entry in jobs {
        let spec = Arc::new(entry.spec.clone());
        let inputs = || data.iter().filter(|(name, _)| spec.reads(name)).map(|(_, bytes)| bytes.as_ref());
        let expected = crate::compute::fingerprint(&crate::compute::expected(&spec, inputs()));
        let work = work(&spec, inputs().map(<[u8]>::len).sum(), world);
        let mut at = entry.at.0;
        loop {
            let spec = spec.clone();
            world.after(at, "job", move |world| JobClient::start(world, spec, expected, work));
            match entry.every {
                Some(every) if !every.0.is_zero() && at + every.0 < duration => at += every.0,
                Some(_) | None => break,
            }
        }
    }
}
