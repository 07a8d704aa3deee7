//! Delivers the appends of a sink's input, and only then notes that in the sink's register.
//!
//! A peer that dies in between has delivered rows that the next one delivers again. A table knows
//! them by its own log, and other systems can by the rows' ids.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{self, Either, select};
use futures::{FutureExt, TryStreamExt};
use shoal_ports::{Endpoint, RowWriter, TableDelivery};
use shoal_types::{Error, Live, Mark, ObjectName, Result};

use super::{Pipe, PipeStop, REFRESH_EVERY, is_in_place};

/// One commit to a table takes about so many bytes of the log.
const COMMIT_BYTES_MAX: u64 = 256 << 20;

/// The memo of a sink whose table has existed. Such a sink never creates it.
const HAS_HAD_TABLE: &[u8] = b"table";

/// The note in a sink's position that counts the writers which have fenced the others.
const WRITERS: &str = "#writers";

impl Pipe {
    pub(super) async fn deliver(&mut self, endpoint: &Endpoint) -> Result<(), PipeStop> {
        let mut writer = self.streams.connector()?.write(endpoint).await?;
        if writer.fences() {
            // A fenced pipe must not move the mark either, past rows that this one overwrites with older ones.
            let claim = |sink: &mut Live| {
                *sink.position.offsets.entry(WRITERS.to_owned()).or_default() += 1;
                Ok(())
            };
            self.commit(&[], claim).await?;
        }
        loop {
            let input = self.wait_for_appends().await?;
            let Some(next) = self.streams.rows_after(&input, self.input()?.1.append).await? else { continue };
            if next.rows.count > 0 {
                let rows = self.streams.engine()?.with_columns(&self.live.definition, next.rows).await?;
                self.write_rows(writer.as_mut(), rows.bytes).await?;
            }
            // A new attempt would deliver these rows again.
            while let Err(stop) = self.advance(next.end).await {
                let PipeStop::Failed(error) = stop else { return Err(stop) };
                self.wait_to_go_on(error).await?;
            }
        }
    }

    /// Keeps a writer that fails for as long as it knows which rows are confirmed.
    async fn write_rows(&mut self, writer: &mut dyn RowWriter, rows: Bytes) -> Result<(), PipeStop> {
        let mut before = 0;
        loop {
            let error = match select(writer.deliver(rows.clone()), self.until_overtaken().boxed()).await {
                Either::Left((Ok(()), _)) => return Ok(()),
                Either::Left((Err(error), _)) => error,
                Either::Right(_) => return Err(PipeStop::Overtaken),
            };
            let Some(unconfirmed) = writer.unconfirmed_rows() else { return Err(error.into()) };
            if unconfirmed < before {
                self.failures = 0;
            }
            before = unconfirmed;
            self.wait_to_go_on(error).await?;
        }
    }

    /// Ends a long delivery that another peer has made meanwhile, as when this one was frozen.
    async fn until_overtaken(&self) {
        loop {
            self.streams.ports.clock.sleep(REFRESH_EVERY).await;
            if self.read().await.is_ok_and(|found| found.is_none_or(|found| !is_in_place(&found, &self.live))) {
                return;
            }
        }
    }

    /// Counts a failure, and pauses until the sink is seen to be where it was, with a valid owner.
    async fn wait_to_go_on(&mut self, mut error: Error) -> Result<(), PipeStop> {
        loop {
            self.fail(&error).await;
            self.streams.ports.clock.sleep(self.retry_pause()).await;
            let checked = match self.read().await {
                Ok(found) => {
                    self.live = found.filter(|found| is_in_place(found, &self.live)).ok_or(PipeStop::Overtaken)?;
                    self.read_at = self.now();
                    self.streams.check_owner(&self.live).await
                }
                Err(error) => Err(error),
            };
            let Err(next) = checked else { return Ok(()) };
            error = next;
        }
    }

    pub(super) async fn deliver_to_table(&mut self, folder: &str, interval: Duration) -> Result<(), PipeStop> {
        if self.live.memo.is_empty() {
            // The table is there before the first row is.
            self.write_table(folder, self.input()?.1.append).await?;
            let note = |sink: &mut Live| {
                sink.memo = Bytes::from_static(HAS_HAD_TABLE);
                Ok(())
            };
            self.commit(&[], note).await?;
        }
        loop {
            let input = self.wait_for_appends().await?;
            let (began, from) = (self.now(), self.input()?.1);
            // A query reads the part of a log that has lost its deletes only as a whole.
            let to = shoal_stream::read_until(&input.log, from.append.max(input.log.start.append), COMMIT_BYTES_MAX);
            let has_rows = to.rows > from.rows;
            if has_rows {
                self.write_table(folder, to.append).await?;
            }
            self.advance(to).await?;
            if has_rows && to == input.log.end {
                self.streams.ports.clock.sleep((began + interval).saturating_sub(self.now())).await;
            }
        }
    }

    async fn write_table(&self, folder: &str, until: u64) -> Result<()> {
        let (input, from) = self.input()?;
        let tables = self.streams.tables_for(format!("delivering '{}'", self.name), &self.live);
        let (table, sink) = (folder.to_owned(), format!("shoal-{:016x}", self.live.id));
        let delivery = TableDelivery { table, sink, input: input.to_string(), after: from.append, until };
        let compute = &self.streams.ports.compute;
        let plan = match compute.table_compute().filter(|_| !self.live.memo.is_empty()) {
            Some(engine) => engine.plan_later_delivery(delivery, tables.clone()).await?,
            None => compute.plan_delivery(delivery, tables.clone()).await?,
        };
        // The planner has read the input anew. If it still has these appends, it had them then.
        self.streams.read_input(&self.name, &self.live, 0).await?;
        tables.run(plan).try_for_each(|_| future::ok(())).await
    }

    /// The input, once it has appends that are not delivered.
    async fn wait_for_appends(&mut self) -> Result<Arc<Live>, PipeStop> {
        loop {
            let (name, read) = self.input()?;
            let input = self.streams.read_input(&self.name, &self.live, 0).await?;
            if input.log.end.append > read.append {
                // The input is read first, so no row that came after the key had ended gets past this.
                self.streams.check_owner(&self.live).await?;
                return Ok(input);
            }
            self.went_well().await?;
            self.streams.wait(&name, input.version).await;
        }
    }

    async fn advance(&mut self, to: Mark) -> Result<(), PipeStop> {
        let advance = |sink: &mut Live| {
            (sink.read, sink.error) = (vec![to], None);
            Ok(())
        };
        self.commit(&[], advance).await?;
        self.failures = 0;
        Ok(())
    }

    /// The name that the sink reads, and how far it is delivered.
    fn input(&self) -> Result<(ObjectName, Mark)> {
        match (self.live.definition.inputs.as_slice(), self.live.read.as_slice()) {
            ([input], [read]) => Ok((input.name.clone(), *read)),
            _ => Err(Error::bug(format!("the sink '{}' has not exactly one input", self.name))),
        }
    }
}
