//! Reads the whole answer of a query.

use std::time::Instant;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use shoal_cli::failure::Failure;
use shoal_engine::AnswerReader;
use shoal_gateway::view::JobView;
use shoal_gateway::{Client, Rows, SqlUpdate};
use shoal_types::{JobOptions, Query};

/// A query's rows, summary and duration.
pub(super) struct QueryRun {
    pub(super) batches: Vec<RecordBatch>,
    pub(super) job: JobView,
    pub(super) ms: u128,
}

impl QueryRun {
    pub(super) async fn of(client: &Client, sql: &str) -> Result<Self, Failure> {
        let started = Instant::now();
        Self::read(client.sql(&Query::new(sql), &JobOptions::default()).await?, started).await
    }

    pub(super) async fn read(mut rows: Rows, started: Instant) -> Result<Self, Failure> {
        let (mut reader, mut batches) = (AnswerReader::new(), Vec::new());
        while let Some(update) = rows.next().await? {
            match update {
                SqlUpdate::Event(_) => {}
                SqlUpdate::Frame(frame) => batches.extend(reader.push(frame)?),
                SqlUpdate::Summary(job) => return Ok(Self { batches, job: *job, ms: started.elapsed().as_millis() }),
            }
        }
        Err(Failure::mesh("the answer ended before it was whole", ""))
    }

    /// Whether the rows are the same, in the same order.
    pub(super) fn batches_equal(&self, other: &Self) -> bool {
        let whole = |told: &Self| {
            let schema = told.batches.first().map(RecordBatch::schema)?;
            concat_batches(&schema, &told.batches).ok()
        };
        whole(self) == whole(other)
    }
}
