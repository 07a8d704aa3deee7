//! The labels and GPUs that a program's own peer offers to its tasks.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use shoal_ports::Clock;
use shoal_types::{Error, Fitness, ProgramNeeds};

/// One GPU, in the unit of shares.
const WHOLE_GPU: u32 = 1_000;

/// How often a task that waits for another job's GPU looks for room.
const LOOK_EVERY: Duration = Duration::from_millis(20);

thread_local! {
    static CURRENT: RefCell<Option<Arc<GpuShare>>> = const { RefCell::new(None) };
}

/// What a peer has for the tasks that run in its own process.
#[derive(Debug, Clone, Default)]
pub struct TaskOffer {
    pub labels: BTreeMap<String, String>,
    pub gpus: u32,
}

/// An offer, and the free share of each of its GPUs.
#[derive(Default)]
pub(crate) struct OfferedResources {
    offer: TaskOffer,
    free: Arc<Mutex<Vec<u32>>>,
}

/// The GPUs of one task. Dropping it gives them back.
#[derive(Debug)]
pub(crate) struct GpuShare {
    devices: Vec<usize>,
    share: u32,
    free: Arc<Mutex<Vec<u32>>>,
}

/// The GPUs that are set aside for the task on this thread, numbered as this process sees them.
///
/// It is empty unless the job asks for them with [`Submission::gpus`](crate::Submission::gpus).
pub fn gpus() -> Vec<usize> {
    CURRENT.with_borrow(|share| share.as_ref().map(|share| share.devices.clone()).unwrap_or_default())
}

/// Runs a task's work with its GPUs. The work must not unwind.
pub(crate) fn run_with_gpus<T>(share: Option<Arc<GpuShare>>, work: impl FnOnce() -> T) -> T {
    CURRENT.set(share);
    let value = work();
    CURRENT.set(None);
    value
}

impl OfferedResources {
    pub(crate) fn new(offer: TaskOffer) -> Self {
        Self { free: Arc::new(Mutex::new(vec![WHOLE_GPU; offer.gpus as usize])), offer }
    }

    pub(crate) fn fitness(&self, needs: &ProgramNeeds) -> Fitness {
        let (TaskOffer { labels, gpus }, wanted) = (&self.offer, needs.milli_gpus.div_ceil(WHOLE_GPU));
        let lacks =
            |what, option| Fitness::Unfit(Error::invalid(what, format!("start a peer with MeshBuilder::{option}")));
        match needs.labels.iter().find(|(name, value)| labels.get(*name) != Some(*value)) {
            Some((name, value)) => {
                lacks(format!("it lacks the label {name}={value}"), format!("label({name:?}, {value:?})"))
            }
            None if *gpus < wanted => {
                lacks(format!("it offers {gpus} GPUs, and a task needs {wanted}"), format!("gpus({wanted})"))
            }
            None => Fitness::Ready {
                processes: gpus.checked_div(wanted).map(|sets| sets * (WHOLE_GPU / needs.milli_gpus).max(1)),
            },
        }
    }

    /// Waits for a task's GPUs. A part of one goes to the GPU with the most room.
    pub(crate) async fn claim(&self, milli_gpus: u32, clock: &Arc<dyn Clock>) -> GpuShare {
        let (count, share) = (milli_gpus.div_ceil(WHOLE_GPU) as usize, milli_gpus.min(WHOLE_GPU));
        let try_claim = || {
            let mut free = self.free.lock();
            let mut devices: Vec<usize> = (0..free.len()).filter(|device| free[*device] >= share).collect();
            devices.sort_by_key(|device| std::cmp::Reverse(free[*device]));
            let devices = devices.get(..count)?.to_vec();
            devices.iter().for_each(|device| free[*device] -= share);
            Some(GpuShare { devices, share, free: self.free.clone() })
        };
        loop {
            match try_claim() {
                Some(claimed) => return claimed,
                None => clock.sleep(LOOK_EVERY).await,
            }
        }
    }
}

impl GpuShare {
    /// The GPUs of a worker process, which sees only its own.
    pub(crate) fn of_worker(milli_gpus: u32) -> Self {
        Self { devices: (0..milli_gpus.div_ceil(WHOLE_GPU) as usize).collect(), share: 0, free: Arc::default() }
    }
}

impl Drop for GpuShare {
    fn drop(&mut self) {
        let mut free = self.free.lock();
        self.devices.iter().for_each(|device| free.get_mut(*device).into_iter().for_each(|free| *free += self.share));
    }
}
