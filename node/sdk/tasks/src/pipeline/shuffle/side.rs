//! One input of an operator that needs all pairs of a key in one task.
//!
//! The graph always has stages that shuffle the input. The planner leaves them out if it is a cached dataset that is
//! already partitioned by key, and the operator's tasks then read it in place.

use std::any::type_name;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result, wire};

use super::buckets::Buckets;
use super::key::{Key, bucket_of};
use crate::encoding::decode_prefix;
use crate::pipeline::context::TaskContext;
use crate::pipeline::dataset::Open;
use crate::pipeline::graph::Stage;
use crate::run::{Run, take_record};
use crate::{Dataset, Rows, Value};

/// A task checks the hashes of so many keys from each of so many producers. The tasks take different producers.
const CHECKED_KEYS_MAX: usize = 16;
const CHECKED_RUNS_MAX: usize = 32;

/// How one task gets its partition of a side. The task's part lists a route for each side.
#[derive(Serialize, Deserialize)]
pub(crate) enum Route {
    /// The task reads one of so many partitions of a shuffle.
    Shuffled { partitions: usize },
    /// The task reads this part of the side's source, which has about so many bytes and is one of `partitions`.
    InPlace { part: Bytes, bytes: u64, partitions: usize },
}

/// One task's partition of a side.
pub(crate) struct Input {
    route: Route,
    shuffled: Vec<Run>,
}

type Write<K, V> = dyn Fn(Rows<(K, V)>, &mut Buckets, &TaskContext) -> Result<()> + Send + Sync;

/// Reads the partitions of a side, by either route.
pub(crate) struct Side<K, V> {
    open: Arc<Open<(K, V)>>,
    write: Arc<Write<K, V>>,
}

impl Input {
    /// Takes the task's partition of each side.
    pub(crate) fn take<const N: usize>(task: &TaskContext) -> Result<[Self; N]> {
        let routes: Vec<Route> = wire::decode(&task.part)?;
        let inputs = routes.into_iter().zip(task.sides.take()).map(|(route, shuffled)| Self { route, shuffled });
        Vec::from_iter(inputs).try_into().map_err(|_| Error::bug("a task lacks a side of its shuffle"))
    }

    /// The serialized size, which is an estimate unless the side was shuffled.
    pub(crate) fn bytes(&self) -> u64 {
        match self.route {
            Route::Shuffled { .. } => self.shuffled.iter().map(Run::bytes).sum(),
            Route::InPlace { bytes, .. } => bytes,
        }
    }
}

impl<K: Key, V: Value> Side<K, V> {
    /// Also returns the stages that shuffle the pairs.
    pub(crate) fn new(pairs: Dataset<(K, V)>) -> (Self, Vec<Stage>) {
        Self::with_writer(pairs, Arc::new(|pairs, buckets, _| buckets.extend_by_key(pairs)))
    }

    /// Like [`Side::new`], with a function that may combine the pairs as it serializes them.
    pub(crate) fn with_writer(pairs: Dataset<(K, V)>, write: Arc<Write<K, V>>) -> (Self, Vec<Stage>) {
        let side = Self { open: pairs.first_branch(), write: write.clone() };
        let stages = pairs.into_stages(move |pairs, task| {
            let mut buckets = Buckets::of_task(task);
            write(pairs, &mut buckets, task)?;
            buckets.finish()
        });
        (side, stages)
    }

    pub(crate) fn read(&self, input: Input, task: &Rc<TaskContext>) -> Result<Rows<(K, V)>> {
        let Route::InPlace { part, partitions, .. } = input.route else {
            return Ok(Rows::of_run(task, self.read_serialized(input, task)?));
        };
        let task = task.clone();
        // Another build may have cached the rows. Failing the task also ends their source.
        Ok(Rows::new((self.open)(&task, &part)?.inspect(move |(key, _)| {
            if bucket_of(key, 0, partitions) != task.id.partition as usize {
                task.fail(misplaced_key(&task));
            }
        })))
    }

    pub(crate) fn read_serialized(&self, input: Input, task: &Rc<TaskContext>) -> Result<Run> {
        if let Route::Shuffled { partitions } = input.route {
            check_hashes::<K>(&input.shuffled, partitions, task)?;
            return Ok(input.shuffled.into_iter().collect());
        }
        let mut buckets = Buckets::new(&task.scratch, 1);
        (self.write)(self.read(input, task)?, &mut buckets, task)?;
        task.check()?;
        Ok(buckets.finish()?.0.into_iter().collect())
    }
}

/// Checks that the first keys from each producer hash to this partition here too. Otherwise groups would be split.
fn check_hashes<K: Key>(runs: &[Run], partitions: usize, task: &TaskContext) -> Result<()> {
    let (partition, stride) = (task.id.partition as usize, runs.len().div_ceil(CHECKED_RUNS_MAX).max(1));
    for run in runs.iter().skip(partition % stride).step_by(stride).filter(|_| partitions > 1) {
        let frame = run.first_frame()?;
        let mut rest = &frame[..];
        for record in std::iter::from_fn(|| take_record(&mut rest)).take(CHECKED_KEYS_MAX) {
            if bucket_of(&decode_prefix::<K>(record)?, 0, partitions) != partition {
                return Err(Error::invalid(
                    format!("equal keys of the type {} have different hashes in '{}'", type_name::<K>(), task.name),
                    "a key's Hash must depend only on its serialized content, and not on an address, a process or a platform",
                ));
            }
        }
    }
    Ok(())
}

#[cold]
fn misplaced_key(task: &TaskContext) -> Error {
    Error::invalid(
        format!("the keys of a cached dataset hash differently in '{}' than when they were cached", task.name),
        "cache the rows again with this build, or read them with from.partitions(n).cached(..), which shuffles them",
    )
}
