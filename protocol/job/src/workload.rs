//! Predicts whether a job is faster on one peer than on all, whose links must carry its exchanges.
//!
//! Times are in seconds. `docs/design/execution.md` explains the model.

use shoal_types::{JobPlan, StageId, StageInput, StageTraits};

use crate::Job;

/// Until a stage has been measured, a slot scans so many stored bytes a second, and reads so many of an exchange.
const SCAN_RATE: f64 = 100e6;
const EXCHANGE_RATE: f64 = 200e6;

/// Until then, a scan that feeds a shuffle is taken to give so many bytes for each stored one.
const SHUFFLED_SHARE: f64 = 4.0;

/// Compression leaves this share of an exchange's bytes.
const WIRE_SHARE: f64 = 0.5;

/// The processor time of both ends for a byte on the wire.
const BYTE_SECONDS: f64 = 4e-9;

/// A job that exchanges more stays on all peers, since it might fill the disk of one.
const ALONE_BYTES_MAX: f64 = 16e9;

/// The work of a job's stages, as far as it is known.
#[derive(Debug, Clone, PartialEq)]
pub struct Workload(Vec<StageWork>);

#[derive(Debug, Clone, PartialEq)]
struct StageWork {
    inputs: Vec<StageInput>,
    is_shuffled: bool,
    scanned_bytes: f64,
    /// The sums over all its tasks, once one has finished.
    seconds: Option<f64>,
    output_bytes: Option<f64>,
}

/// The peers that could run a job, beside the one that would run it alone.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct MeshCapacity {
    pub peers: u32,
    pub slots: u32,
    /// The rate of the slowest link, in bytes per second.
    pub link_rate: f64,
    pub slots_alone: u32,
    /// The share of the scanned chunks that the one peer would have to fetch.
    pub missing_share: f64,
}

impl Workload {
    pub fn of(plan: &JobPlan, traits: &[StageTraits]) -> Self {
        let stages = plan.stages.iter().zip(traits).map(|(stage, traits)| StageWork {
            inputs: stage.inputs.clone(),
            is_shuffled: stage.buckets > 1,
            scanned_bytes: traits.scanned_bytes as f64,
            seconds: None,
            output_bytes: None,
        });
        Self(stages.collect())
    }

    /// Takes over what the finished tasks of a job show. Unless it runs alone, the time of a task with inputs includes
    /// their transfer, and does not count.
    pub fn learn(&mut self, job: &Job, is_alone: bool) {
        for (work, stage) in self.0.iter_mut().zip(0..) {
            let (seconds, output_bytes) = job.extrapolated_costs(StageId(stage));
            work.seconds = seconds.filter(|_| is_alone || work.inputs.is_empty()).or(work.seconds);
            work.output_bytes = output_bytes.or(work.output_bytes);
        }
    }

    pub fn is_faster_alone(&self, mesh: &MeshCapacity) -> bool {
        let (seconds, exchanged_bytes) = self.totals();
        let scanned_bytes: f64 = self.0.iter().map(|stage| stage.scanned_bytes).sum();
        let alone = seconds / f64::from(mesh.slots_alone) + scanned_bytes * mesh.missing_share / mesh.link_rate;
        let peers = f64::from(mesh.peers);
        let crossing_bytes = exchanged_bytes * WIRE_SHARE * (peers - 1.0) / peers;
        let computing = (seconds + crossing_bytes * BYTE_SECONDS) / f64::from(mesh.slots);
        let sending = crossing_bytes / peers / mesh.link_rate;
        // Prefetching hides about half of the shorter one.
        let spread = computing.max(sending) + computing.min(sending) / 2.0;
        alone < spread && exchanged_bytes <= ALONE_BYTES_MAX
    }

    /// The processor time of all tasks, and the bytes that pass between stages.
    fn totals(&self) -> (f64, f64) {
        let (mut seconds, mut outputs) = (0.0, Vec::<f64>::new());
        for stage in &self.0 {
            let input_bytes: f64 = stage.inputs.iter().filter_map(|input| outputs.get(input.stage().0 as usize)).sum();
            seconds += stage.seconds.unwrap_or(stage.scanned_bytes / SCAN_RATE + input_bytes / EXCHANGE_RATE);
            let unreduced = stage.scanned_bytes * SHUFFLED_SHARE + input_bytes;
            outputs.push(stage.output_bytes.unwrap_or(if stage.is_shuffled { unreduced } else { 0.0 }));
        }
        (seconds, outputs.iter().rev().skip(1).sum())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAST_ETHERNET: f64 = 12e6;
    const GIGABIT: f64 = 117e6;

    /// A scan of 100 MB that feeds a shuffle.
    fn shuffle(measured: Option<(f64, f64)>) -> Workload {
        let (seconds, output_bytes) = measured.unzip();
        let scan = StageWork { inputs: Vec::new(), is_shuffled: true, scanned_bytes: 100e6, seconds, output_bytes };
        let inputs = vec![StageInput::Partitioned(StageId(0))];
        let last = StageWork { inputs, is_shuffled: false, scanned_bytes: 0.0, seconds: None, output_bytes: None };
        Workload(vec![scan, last])
    }

    fn mesh(peers: u32, slots_alone: u32, link_rate: f64) -> MeshCapacity {
        let missing_share = (1.0 - 3.0 / f64::from(peers)).max(0.0);
        MeshCapacity { peers, slots: peers * slots_alone, link_rate, slots_alone, missing_share }
    }

    #[test]
    fn a_shuffle_stays_on_one_peer_if_the_link_is_slow_for_its_cores() {
        for workload in [shuffle(None), shuffle(Some((0.4, 200e6)))] {
            assert!(workload.is_faster_alone(&mesh(2, 1, FAST_ETHERNET)));
            assert!(workload.is_faster_alone(&mesh(3, 16, GIGABIT)));
            assert!(!workload.is_faster_alone(&mesh(2, 1, GIGABIT)));
            assert!(!workload.is_faster_alone(&mesh(8, 8, GIGABIT)), "one peer lacks most chunks");
        }
    }

    #[test]
    fn a_job_is_spread_if_its_tasks_prove_slow_or_their_outputs_small_or_huge() {
        for measured in [(60.0, 200e6), (0.4, 1e6), (100.0, 50e9)] {
            assert!(!shuffle(Some(measured)).is_faster_alone(&mesh(2, 1, FAST_ETHERNET)), "{measured:?}");
        }
    }
}
