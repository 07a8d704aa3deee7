//! The format `console`: the first rows of each batch, printed by the program or else by the service.

use std::io::Write;

use bytes::Bytes;
use serde_json::json;
use shoal_spark_plan::{Plan, RelationId, RelationKind};
use shoal_types::{Error, Result};

use crate::show::ShowFormat;
use crate::streaming::context::StreamContext;
use crate::streaming::handle::QueryHandle;
use crate::streaming::options::StreamOptions;

const RULE: &str = "-------------------------------------------";

pub(in crate::streaming) struct ConsoleSink {
    format: ShowFormat,
    pub(super) is_in_client: bool,
}

impl ConsoleSink {
    /// Other options mean nothing to this sink, in Spark too.
    pub(super) fn new(mut options: StreamOptions, is_in_client: bool) -> Result<Self> {
        let rows = options.parsed::<u32>("numRows")?.unwrap_or(20) as usize;
        let truncate = if options.parsed("truncate")?.unwrap_or(true) { 20 } else { 0 };
        Ok(Self { format: ShowFormat { rows, truncate, is_vertical: false, is_html: false }, is_in_client })
    }

    pub(super) async fn add_batch(
        &self,
        context: &StreamContext,
        query: &QueryHandle,
        batch: u64,
        mut plan: Plan,
        input: RelationId,
    ) -> Result<()> {
        let input = plan.add(RelationKind::Limit { input, rows: self.format.rows as u64 + 1 })?;
        let mut rows = context.runner.run(&context.query_of(&plan, RelationKind::AsText { input })?, None).await?;
        let table = self.format.draw_batches(&rows.collect().await?, &rows.fields()?)?;
        let text = format!("{RULE}\nBatch: {batch}\n{RULE}\n{table}\n");
        if self.is_in_client {
            return query.hand_over(json!({ "id": batch.to_string(), "text": text })).await;
        }
        print(text.into()).await
    }
}

/// Writes to the peer's standard output.
pub(super) async fn print(text: Bytes) -> Result<()> {
    let printed = tokio::task::spawn_blocking(move || std::io::stdout().write_all(&text)).await;
    printed.map_err(|_| Error::Cancelled)?.map_err(|error| Error::invalid(format!("cannot print a batch: {error}"), ""))
}
