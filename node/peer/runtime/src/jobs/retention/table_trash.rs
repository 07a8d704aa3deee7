//! Deletes dropped tables when they expire.
//!
//! A table may lie in any folder or store, so each drop leaves a reminder in the mesh's own bucket:
//! `.shoal/trash/DUE_MS-JOB`, whose content is the table's folder.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use shoal_cluster::common::background;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_objects::objects::request::ContentOptions;
use shoal_ports::TableCompute;
use shoal_types::{Caller, Format, JobId, ObjectEntry, ObjectName, Reach, Result};

use crate::jobs::Jobs;

/// The folder of the reminders.
const REMINDERS: &str = SystemRecord::TrashReminder.prefix();

/// A purge that still fails so long after it was due is left to the next `DROP` or `VACUUM`.
const RETRY_MS_MAX: u64 = 7 * 86_400_000;

impl Jobs {
    pub(crate) async fn schedule_purge(&self, job: JobId, table: String, after_ms: u64) -> Result<()> {
        if !self.records.keeps_records() {
            return Ok(());
        }
        let due_ms = self.ports.clock.wall_ms().saturating_add(after_ms);
        let name = ObjectName::system(&format!("{REMINDERS}{due_ms}-{job}"))?;
        let (options, body) = (ContentOptions::from(Format::Bytes), stream::iter([Ok(Bytes::from(table))]).boxed());
        self.objects.put(name, options, PutCondition::Always.into(), body).await.map(drop)
    }

    /// Goes through the reminders as often as repair goes through the chunks, while this peer is the sweeper.
    pub(crate) async fn run_table_purges(self: Arc<Self>) {
        let Some(engine) = self.ports.compute.table_compute().filter(|_| self.records.keeps_records()) else { return };
        loop {
            self.ports.clock.sleep(self.config.timing.repair_interval).await;
            if self.is_sweeper()
                && let Err(error) = background::record_round(self.purge_due_tables(engine).await)
            {
                tracing::debug!(%error, "the reminders of dropped tables could not be swept");
            }
        }
    }

    async fn purge_due_tables(self: &Arc<Self>, engine: &dyn TableCompute) -> Result<()> {
        self.require_layout()?;
        for reminder in self.records.list_system(REMINDERS).await? {
            let now_ms = self.time.expiry_ms();
            let Some(late_ms) = due_ms(&reminder).and_then(|due_ms| now_ms.checked_sub(due_ms)) else { continue };
            let table: BytesMut = self.objects.read(&reminder.manifest, None).try_collect().await?;
            let table = String::from_utf8_lossy(&table).into_owned();
            // The keys of the table's bucket can write its trash, so the purge must not leave that bucket.
            let tables = self.step_tables("deleting dropped tables".into(), Caller::Owner, Reach::of([&table]));
            if let Err(error) = engine.purge_expired(table, tables).await {
                tracing::warn!(%error, "cannot delete a dropped table that has expired");
                if late_ms < RETRY_MS_MAX {
                    continue;
                }
            }
            self.metadata.remove_listed(&reminder).await?;
        }
        Ok(())
    }
}

fn due_ms(reminder: &ObjectEntry) -> Option<u64> {
    reminder.name.key().strip_prefix(REMINDERS)?.split('-').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use futures::FutureExt;
    use shoal_ports::{BoxFuture, Planning, TableDelivery};
    use shoal_types::{Error, JobPlan};

    use super::*;

    /// Notes the tables that it is to purge, and fails the first time.
    #[derive(Default)]
    struct Purger(Mutex<Vec<String>>);

    impl TableCompute for Purger {
        fn plan_later_delivery(&self, _: TableDelivery, _: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
            futures::future::err(Error::Cancelled).boxed()
        }

        fn purge_expired(&self, table: String, _: Arc<dyn Planning>) -> BoxFuture<'static, Result<()>> {
            let mut tables = self.0.lock();
            tables.push(table);
            futures::future::ready(if tables.len() == 1 { Err(Error::Cancelled) } else { Ok(()) }).boxed()
        }
    }

    #[tokio::test]
    async fn a_reminder_is_followed_when_it_is_due_and_until_its_table_is_purged() {
        let (peer, _tasks, _) = crate::tests::peer().await;
        let (jobs, engine) = (&peer.services.jobs, Purger::default());
        jobs.schedule_purge(JobId::from_bytes([1; 10]), "s3://lake/due".into(), 0).await.unwrap();
        jobs.schedule_purge(JobId::from_bytes([2; 10]), "b/later".into(), 86_400_000).await.unwrap();
        for _ in 0..3 {
            jobs.purge_due_tables(&engine).await.unwrap();
        }
        assert_eq!(*engine.0.lock(), ["s3://lake/due"; 2]);
        assert_eq!(jobs.records.list_system(REMINDERS).await.unwrap().len(), 1);
    }
}
