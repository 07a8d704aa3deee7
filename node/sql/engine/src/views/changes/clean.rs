//! Rewrites the oldest segments of a log of changes, without the rows that are overwritten or deleted.

use arrow::array::AsArray;
use arrow::datatypes::UInt64Type;
use futures::TryStreamExt;
use shoal_ports::{Cleaning, StepIo};
use shoal_sql::APPEND_COLUMN;
use shoal_types::{Block, Error, Result};

use crate::planner::live::blocks::RowsWriter;
use crate::planner::live::snapshot::WantedRows;
use crate::task::WorkerContext;
use crate::views::step::Stepper;

pub(crate) async fn clean(worker: &WorkerContext, cleaning: &Cleaning, io: &dyn StepIo) -> Result<Vec<Option<Block>>> {
    let stepper = Stepper::new(worker, io, cleaning.name.as_str(), &cleaning.live)?;
    let mut log = stepper.own_log();
    log.segments.truncate(cleaning.segments);
    let mut batches =
        Box::pin(stepper.run(&log, WantedRows::Cleaned { deletes_after: cleaning.keeps_deletes_after })).await?;
    let (mut blocks, mut next) = (Vec::new(), batches.try_next().await?);
    // The rows come in the order of their appends, and each stays in its segment.
    for segment in cleaning.live.log.segments.iter().take(cleaning.segments) {
        let mut open = None;
        while let Some(batch) = next.take() {
            let appends = batch.column_by_name(APPEND_COLUMN).and_then(|it| it.as_primitive_opt::<UInt64Type>());
            let appends = appends.ok_or_else(|| Error::bug("cleaned rows do not tell their append"))?;
            let count = appends.values().partition_point(|append| *append <= segment.end.append);
            if count > 0 {
                let writer = open.take().map_or_else(|| RowsWriter::new(batch.schema_ref()), Ok)?;
                open.insert(writer).push(batch.slice(0, count))?;
            }
            if count < batch.num_rows() {
                next = Some(batch.slice(count, batch.num_rows() - count));
                break;
            }
            next = batches.try_next().await?;
        }
        blocks.push(match open {
            Some(writer) => Some(io.store(writer.finish()?).await?),
            None => None,
        });
    }
    Ok(blocks)
}
