//! Drops into the trash, undrops and purges: interrupted at each call, and racing.

use std::sync::atomic::Ordering::SeqCst;

use super::*;

const HOUR_MS: u64 = 3_600_000;

/// A table of the files `b` and `c`, with `a` in its first version, and the names in its store.
pub(super) async fn table_with_history() -> (Table, Vec<String>) {
    let table = Table::with_files(&["a", "b"]).await;
    table.commit(&table.begin("update", Isolation::ReadsTable, &["a"]).await, &["c"]).await.unwrap();
    table.store.put("b/t/notes.txt", "not the table's");
    let names = table.store.names();
    (table, names)
}

impl Table {
    async fn drop_for(&self, retain_ms: u64) -> Result<()> {
        let Some(snapshot) = self.log.latest(&self.cache).await? else { return self.log.finish_drop().await.map(drop) };
        self.log.drop_to_trash(&snapshot, "drop", retain_ms).await
    }

    async fn undrop(&self) -> Result<()> {
        match self.log.dropped_tables().await?.first() {
            Some(dropped) if self.log.latest(&self.cache).await?.is_none() => self.log.undrop(dropped, "undrop").await,
            _ => Ok(()),
        }
    }

    /// Runs `work` with a store that fails one of its calls. Returns whether it got that far.
    async fn interrupt(&self, calls: usize, work: impl Future<Output = Result<()>>) -> bool {
        self.store.fail_after(calls);
        let result = work.await;
        let has_failed = self.store.failing_call.swap(0, SeqCst) <= self.store.calls.load(SeqCst);
        assert!(has_failed || result.is_ok(), "{result:?}");
        has_failed
    }

    pub(super) async fn assert_whole(&self, names: &[String]) {
        assert_eq!(self.paths().await, ["b", "c"]);
        let now = self.store.names();
        assert!(names.iter().all(|name| now.contains(name)), "{now:?}");
        assert_eq!(self.log.as_of(&self.cache, AsOf::Version(0)).await.unwrap().unwrap().files.len(), 2);
    }
}

pub(super) async fn after_turns<T>(turns: usize, work: impl Future<Output = T>) -> T {
    for _ in 0..turns {
        tokio::task::yield_now().await;
    }
    work.await
}

#[tokio::test]
async fn a_drop_that_fails_at_any_call_can_be_finished_or_undropped() {
    for calls in 0.. {
        let (table, names) = table_with_history().await;
        if !table.interrupt(calls, table.drop_for(HOUR_MS)).await {
            break;
        }
        if calls % 2 == 0 {
            table.drop_for(HOUR_MS).await.unwrap();
            let left: Vec<_> = table.store.names().into_iter().filter(|name| name.starts_with("b/t/")).collect();
            assert_eq!(left, ["b/t/notes.txt"], "after {calls} calls");
        }
        table.undrop().await.unwrap();
        table.assert_whole(&names).await;
    }
}

#[tokio::test]
async fn an_undrop_that_fails_at_any_call_shows_all_or_nothing_and_can_be_finished() {
    for calls in 0.. {
        let (table, names) = table_with_history().await;
        let slow = table.begin("slow", Isolation::BlindAppend, &[]).await;
        table.drop_for(HOUR_MS).await.unwrap();
        let has_failed = table.interrupt(calls, table.undrop()).await;
        table.undrop().await.unwrap();
        table.assert_whole(&names).await;
        assert!(table.commit(&slow, &[]).await.is_err());
        assert_eq!(table.append("d").await, 4);
        if !has_failed {
            assert!(table.store.names().iter().all(|name| name.starts_with("b/t/")), "the trash is empty");
            break;
        }
    }
}

#[tokio::test]
async fn an_undrop_beside_a_drop_or_a_purge_gives_the_whole_table_or_none() {
    for turns in 0..40 {
        let (table, names) = table_with_history().await;
        let (dropped, _) = futures::join!(table.drop_for(HOUR_MS), async {
            while table.log.latest(&table.cache).await.unwrap().is_some() {}
            after_turns(turns * 20, table.undrop()).await
        });
        dropped.unwrap();
        table.undrop().await.unwrap();
        table.assert_whole(&names).await;

        table.drop_for(HOUR_MS).await.unwrap();
        let (undropped, purged) = futures::join!(table.undrop(), after_turns(turns, table.log.purge_dropped()));
        purged.unwrap();
        match table.log.latest(&table.cache).await.unwrap() {
            Some(_) => table.assert_whole(&names).await,
            None => assert!(table.store.names().iter().all(|name| !name.contains("_delta_log")), "{undropped:?}"),
        }
    }
}

#[tokio::test]
async fn an_undrop_leaves_a_table_alone_that_was_created_just_before_it() {
    let (table, _) = table_with_history().await;
    table.drop_for(HOUR_MS).await.unwrap();
    let before = table.store.files.lock().clone();
    table.commit(&creation("again"), &["new"]).await.unwrap();
    let recreated = std::mem::replace(&mut *table.store.files.lock(), before);
    *table.store.before_create.lock() = Some(recreated.clone());
    assert!(table.undrop().await.is_err());
    assert_eq!(*table.store.files.lock(), recreated);
}

#[tokio::test]
async fn only_expired_tables_are_deleted_from_the_trash() {
    let (table, _) = table_with_history().await;
    table.drop_for(0).await.unwrap();
    assert!(table.log.dropped_tables().await.unwrap().is_empty());
    table.commit(&creation("again"), &["new"]).await.unwrap();
    table.drop_for(HOUR_MS).await.unwrap();
    Trash::new(table.store.clone(), "b").delete_expired().await.unwrap();
    table.undrop().await.unwrap();
    assert_eq!(table.paths().await, ["new"]);
    assert!(table.store.names().iter().all(|name| name.starts_with("b/t/")), "{:?}", table.store.names());
}
