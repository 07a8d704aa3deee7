//! Keeps the rows of each partition as the output of its task, for later stages that read them in place.

use std::iter::once;
use std::sync::Arc;

use shoal_types::Error;

use crate::pipeline::graph::{Origin, Partitioning, Stage};
use crate::pipeline::shuffle::Buckets;
use crate::run::{Run, RunReader};
use crate::{Dataset, Rows, Value};

impl<T: Value> Dataset<T> {
    /// Computes the rows once, for all clones of the result. They keep their partitions and their order.
    ///
    /// The rows are serialized, and spill to disk like a shuffle. To use them in several jobs, see `Mesh::cache`.
    #[track_caller]
    pub fn shared(self) -> Self {
        Self::new("shared", same_partitions(vec![self.into_outputs()]), |task| {
            Ok(Rows::of_run(task, task.take_input()))
        })
    }

    /// Pairs each row with its position in the dataset, from 0. Earlier operators run once, as with [`Dataset::shared`].
    #[track_caller]
    pub fn zip_with_index(self) -> Dataset<(T, u64)> {
        let outputs = self.into_outputs();
        let counts = Dataset::new("count", same_partitions(vec![outputs.clone()]), |task| {
            let (mut reader, mut count) = (RunReader::new(task.take_input()), 0_u64);
            while reader.next(|_| Ok(()))?.is_some() {
                count += 1;
            }
            Ok(Rows::new(once(count)))
        });
        let counts = counts.summarize("counts", |counts| counts).into_outputs();
        Dataset::new("zip_with_index", same_partitions(vec![outputs, counts]), |task| {
            let sides = task.sides.take().into_iter().map(Run::from_iter).collect::<Vec<_>>();
            let [rows, counts] = sides.try_into().map_err(|_| Error::bug("a task lacks the counts of partitions"))?;
            let first = Rows::<u64>::of_run(task, counts).take(task.id.partition as usize).sum::<u64>();
            Ok(Rows::new(Rows::of_run(task, rows).zip(first..)))
        })
    }

    fn into_outputs(self) -> Vec<Arc<Stage>> {
        self.into_stages(|rows, task| Buckets::write_all(task, rows)).into_iter().map(Arc::new).collect()
    }
}

fn same_partitions(sides: Vec<Vec<Arc<Stage>>>) -> Origin<Arc<Stage>> {
    Origin::Shuffle { sides, partitioning: Partitioning::Same }
}
