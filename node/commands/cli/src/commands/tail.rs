use std::time::Duration;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::UInt64Type;
use clap::Args;
use shoal_types::ObjectName;

use crate::answer::{OutputFormat, RowFormat, Sink};
use crate::failover::{Failover, RECOVERY_TIME_MAX, RETRY_AFTER};
use crate::failure::Failure;
use crate::interrupt::interruptible;
use crate::object_name;
use crate::target::Target;

/// Print the rows of a source or of an append-only view as JSON lines, in the order of their appends.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal tail live/bids                       all that is kept
  shoal tail live/bids --last 0 --follow     only what comes from now on
  shoal tail live/bids --after 17 --follow   go on behind append 17
  shoal tail live/orders.errors              what a connector has set aside

Each row has the number of its append as _append, and its time as _at. If the peer dies, another one goes on: \
no row is missed or printed twice.")]
pub struct TailArgs {
    #[arg(value_name = "NAME", value_parser = crate::object_name::argument)]
    name: String,

    /// Begin behind the append with this number.
    #[arg(long, value_name = "APPEND")]
    after: Option<u64>,

    /// Begin with the last so many appends.
    #[arg(short = 'n', long, value_name = "APPENDS", conflicts_with = "after")]
    last: Option<u64>,

    /// Wait for further rows, until Ctrl-C.
    #[arg(short, long)]
    follow: bool,

    #[command(flatten)]
    target: Target,
}

impl TailArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let name = object_name::parse_stream(&self.name)?;
        let client = self.target.client()?;
        let after = match self.last {
            None => self.after,
            Some(last) => {
                let stream = client.stream(&name).await?.stream;
                Some(stream.appends.saturating_sub(last).max(stream.dropped_appends))
            }
        };
        interruptible(print_log(&Failover::new(client), &name, after, self.follow), async || {}).await
    }
}

async fn print_log(
    failover: &Failover,
    name: &ObjectName,
    mut after: Option<u64>,
    follow: bool,
) -> Result<(), Failure> {
    let mut waited = Duration::ZERO;
    loop {
        let mut tail = failover.ask(async |client| client.tail(name, after, follow).await).await?;
        let error = loop {
            match tail.next().await {
                Ok(Some(batches)) => after = print_rows(batches)?.or(after),
                Ok(None) => return Ok(()),
                Err(error) => break error,
            }
            waited = Duration::ZERO;
        };
        waited += RETRY_AFTER;
        if !(error.is_peer_lost() || error.may_pass()) || waited > RECOVERY_TIME_MAX {
            return Err(error.into());
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

/// Prints whole appends, and returns the number of the last one.
fn print_rows(batches: Vec<RecordBatch>) -> Result<Option<u64>, Failure> {
    let mut last = None;
    for mut batch in batches {
        let appends = batch.column_by_name("_append").and_then(|column| column.as_primitive_opt::<UInt64Type>());
        last = appends.and_then(|appends| appends.values().last().copied()).or(last);
        if let Ok(column) = batch.schema().index_of("_watermark") {
            batch.remove_column(column);
        }
        let mut sink = Sink::new(OutputFormat::choose(Some(RowFormat::Json), None)?, None);
        sink.begin(&batch.schema())?;
        sink.write(&batch)?;
        sink.finish()?;
    }
    Ok(last)
}
