//! Long logs, their cleanup, and the choice of files to compact and to delete.

use std::sync::atomic::Ordering::SeqCst;

use serde_json::json;

use super::*;
use crate::Isolation::*;
use crate::settings::DAY_MS;

impl Table {
    /// A table with the file `a` and so many versions, one a millisecond. Each 100th has a checkpoint.
    pub(super) async fn with_versions(count: u64) -> (Self, i64) {
        let table = Self::with_files(&["a"]).await;
        let first = table.latest().await;
        table.log.write_checkpoint(0, &first.anchor).await.unwrap();
        let checkpoint = table.store.files.lock().remove(&checkpoint_name(0)).unwrap();
        for version in 1..=count {
            table.put_entry(version, first.timestamp_ms + version.cast_signed());
            if version.is_multiple_of(100) {
                table.store.files.lock().insert(checkpoint_name(version), checkpoint.clone());
            }
        }
        table.store.put("b/t/_delta_log/_last_checkpoint", json!({ "version": count / 100 * 100 }).to_string());
        (table, first.timestamp_ms)
    }

    fn put_entry(&self, version: u64, timestamp_ms: i64) {
        let entry = json!({ "commitInfo": { "timestamp": timestamp_ms } });
        self.store.put(&self.log.entry_name(version), entry.to_string());
    }

    pub(super) async fn clean(&self, since_ms: i64) {
        while !self.log.clean_log(&*self.latest().await, since_ms).await.unwrap() {}
    }

    /// The first entry, and the versions that have checkpoints.
    async fn log_shape(&self) -> (u64, Vec<u64>) {
        let listing = self.log.list().await.unwrap();
        let first = listing.entries().next().unwrap().0;
        (first, listing.checkpoints().map(|(version, _)| version).collect())
    }

    pub(super) async fn files_at(&self, version: u64) -> Result<usize> {
        Ok(self.log.as_of(&SnapshotCache::default(), AsOf::Version(version)).await?.unwrap().files.len())
    }
}

pub(super) fn checkpoint_name(version: u64) -> String {
    format!("b/t/_delta_log/{version:020}.checkpoint.parquet")
}

#[tokio::test]
async fn a_long_history_adds_no_call_and_no_listed_name() {
    let mut costs = Vec::new();
    for count in [2_099, 20_099] {
        let (table, _) = Table::with_versions(count).await;
        let (log, cache) = (&table.log, SnapshotCache::default());
        let before = table.store.calls.load(SeqCst) + table.store.listed.load(SeqCst);
        let latest = log.latest(&cache).await.unwrap().unwrap();
        assert_eq!(log.progress(&latest, "sink").await, Ok(None));
        assert_eq!(log.history(3).await.unwrap()[2].version, count - 2);
        assert_eq!(log.as_of(&cache, AsOf::Version(1_234)).await.unwrap().unwrap().files.len(), 1);
        assert_eq!(log.lost_files(&latest).await.unwrap().len(), 0);
        assert_eq!(log.expired_files(&latest, DAY_MS, 0, u64::MAX).await.unwrap().len(), 0);
        let transaction = Transaction::new("id".into(), "WRITE", Some(&latest), BlindAppend);
        assert_eq!(table.commit(&transaction, &["b"]).await, Ok(count + 1));
        costs.push(table.store.calls.load(SeqCst) + table.store.listed.load(SeqCst) - before);
        assert!(table.store.names().contains(&checkpoint_name(count + 1)));
    }
    assert_eq!(costs[0], costs[1]);
}

#[tokio::test]
async fn a_hint_that_is_stale_or_broken_changes_no_answer() {
    let (table, _) = Table::with_versions(350).await;
    for hint in [r#"{"version":100}"#, r#"{"version":150}"#, r#"{"version":9000}"#, "{", ""] {
        table.store.put("b/t/_delta_log/_last_checkpoint", hint);
        assert_eq!(table.log.latest(&SnapshotCache::default()).await.unwrap().unwrap().version, 350, "{hint}");
    }
}

#[tokio::test]
async fn a_cleanup_leaves_every_version_of_the_retention_and_the_last_checkpoint() {
    let (table, born_ms) = Table::with_versions(650).await;
    table.clean(born_ms + 99).await;
    assert_eq!(table.log_shape().await.0, 0);
    table.clean(born_ms + 499).await;
    assert_eq!(table.log_shape().await, (400, vec![400, 500, 600]));
    assert_eq!(table.files_at(499).await, Ok(1));

    // What another writer has left of a checkpoint in parts is no version to offer.
    table.store.put(&checkpoint_name(10).replace(".parquet", ".0000000001.0000000002.parquet"), "");
    assert!(table.files_at(399).await.unwrap_err().to_string().contains("the earliest is 400"));
    table.clean(i64::MAX).await;
    assert_eq!(table.log_shape().await, (600, vec![10, 600]));
    assert_eq!(table.append("b").await, 651);
    assert_eq!(table.paths().await, ["a", "b"]);
}

#[tokio::test]
async fn a_cleanup_that_fails_at_any_call_leaves_the_table_whole_and_is_finished_later() {
    let (table, _) = Table::with_versions(110).await;
    let (latest, whole) = (table.latest().await, table.store.files.lock().clone());
    for calls in (0..450).step_by(37) {
        table.store.files.lock().clone_from(&whole);
        table.store.fail_after(calls);
        let _ = table.log.clean_log(&latest, i64::MAX).await;
        table.store.failing_call.store(0, SeqCst);
        assert_eq!(table.paths().await, ["a"]);
        table.clean(i64::MAX).await;
        assert_eq!(table.log_shape().await, (100, vec![100]));
        assert_eq!(table.log.is_created_by_name(&latest).await, Ok(Some(true)));
    }
}

#[tokio::test]
async fn a_former_name_outlasts_the_entry_of_its_rename() {
    let (table, start_ms) = Table::with_versions(110).await;
    let info =
        json!({ "timestamp": start_ms + 7, "operation": "RENAME TABLE", "operationParameters": { "from": "b/s" } });
    table.store.put(&table.log.entry_name(7), json!({ "commitInfo": info }).to_string());
    let former = [crate::FormerName { folder: "b/s".into(), leftover: crate::Leftover::Nothing }].into();
    assert_eq!(table.log.former_names().await.as_ref(), Ok(&former));
    table.clean(i64::MAX).await;
    assert_eq!((table.log_shape().await.0, table.log.former_names().await), (100, Ok(former)));
}

#[tokio::test]
async fn one_entry_with_a_wrong_time_expires_no_other() {
    let (table, born_ms) = Table::with_versions(400).await;
    table.put_entry(200, 5);
    table.clean(born_ms - 1).await;
    assert_eq!(table.log_shape().await.0, 0);
}

#[tokio::test]
async fn nine_of_ten_old_checkpoints_go_and_their_versions_stay() {
    let (table, born_ms) = Table::with_versions(3_250).await;
    table.clean(0).await;
    let recent = || (2_000..=3_200).step_by(100);
    assert_eq!(table.log_shape().await, (0, [1_000].into_iter().chain(recent()).collect()));
    assert_eq!(table.files_at(130).await, Ok(1));
    table.clean(born_ms + 1_550).await;
    assert_eq!(table.log_shape().await, (1_000, [1_000].into_iter().chain(recent()).collect()));
    assert_eq!(table.files_at(1_550).await, Ok(1));
}

/// It took the cleanup for a drop, and deleted the only checkpoint.
#[tokio::test]
async fn the_writer_of_a_checkpoint_leaves_it_if_a_cleanup_has_used_it_already() {
    let table = Table::with_files(&["a"]).await;
    let read = table.latest().await;
    table.append("b").await;
    table.log.write_checkpoint(1, &read.anchor).await.unwrap();
    table.store.files.lock().remove(&table.log.entry_name(0));
    let _ = table.log.write_checkpoint(1, &read.anchor).await;
    assert_eq!(table.paths().await, ["a", "b"]);
}

#[tokio::test]
async fn a_drop_that_a_cleanup_overtakes_still_drops_the_table() {
    let (table, _) = Table::with_versions(120).await;
    let read = table.log.as_of(&table.cache, AsOf::Version(50)).await.unwrap().unwrap();
    table.clean(i64::MAX).await;
    table.log.drop_table(&read, "drop").await.unwrap();
    assert_eq!(table.store.names(), [""; 0]);
}

#[tokio::test]
async fn a_vacuum_that_nobody_has_asked_for_spares_writes_under_way_and_strange_files() {
    for count in [1, 1_010] {
        let (table, _) = Table::with_versions(count).await;
        table.commit(&table.begin("replace", ReadsTable, &["a"]).await, &["part-new.parquet"]).await.unwrap();
        for path in ["part-unlisted.parquet", "mine.parquet", "notes.txt"] {
            table.store.put(&format!("b/t/{path}"), "rows");
        }
        let latest = table.latest().await;
        let expired = async |retain_ms, now_ms| -> Vec<String> {
            let files = table.log.expired_files(&latest, retain_ms, 0, now_ms).await.unwrap();
            files.into_iter().map(|file| file.file.name).collect()
        };
        let removed_ms = latest.timestamp_ms.unsigned_abs();
        assert_eq!(expired(1, DAY_MS).await, [""; 0]);
        assert_eq!(expired(DAY_MS, removed_ms + DAY_MS - 1).await, ["b/t/part-unlisted.parquet"]);
        assert_eq!(expired(DAY_MS, removed_ms + DAY_MS).await, ["b/t/a", "b/t/part-unlisted.parquet"]);
    }
}

#[tokio::test]
async fn a_removal_that_a_checkpoint_has_forgotten_since_the_last_vacuum_is_not_lost() {
    let (table, born_ms) = Table::with_versions(1_000).await;
    let removal = json!({ "remove": { "path": "a", "deletionTimestamp": 5, "dataChange": true } });
    let info = json!({ "commitInfo": { "timestamp": born_ms + 1_001 } });
    table.store.put(&table.log.entry_name(1_001), format!("{info}\n{removal}\n"));
    table.put_entry(1_002, born_ms + 1_002);
    let latest = table.latest().await;
    table.log.write_checkpoint(1_002, &latest.anchor).await.unwrap();
    let expired = async |last_ms| table.log.expired_files(&latest, 1, last_ms, DAY_MS).await.unwrap().len();
    assert_eq!((expired(0).await, expired(born_ms.unsigned_abs() + 900).await), (0, 1));
}

#[tokio::test]
async fn compaction_keeps_few_files_and_rewrites_a_row_a_few_times() {
    let mut table = Snapshot::clone(&*Table::with_files(&["a"]).await.latest().await);
    let (small, mut rewritten) = (table.files[0].clone(), 0);
    for _ in 0..20_000 {
        table.files.push(small.clone());
        let due = table.files_due_for_compaction(small.modified_ms);
        if let Some(largest) = due.iter().map(|file| file.bytes).max() {
            let bytes = due.iter().map(|file| file.bytes).sum();
            table.files.retain(|file| file.bytes > largest);
            table.files.push(DataFile { bytes, ..small.clone() });
            rewritten += bytes;
        }
        assert!(table.files.len() < 70);
    }
    assert!(rewritten < 15 * 20_000 * small.bytes, "{rewritten}");
}

#[test]
fn a_sink_does_all_upkeep_that_is_not_turned_off_and_others_what_is_turned_on() {
    let upkeep = |properties: &[(&str, &str)], is_sink| {
        let mut metadata = creation("create").metadata.unwrap();
        metadata.properties = properties.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        let Upkeep { compacts, file_retention_ms, log_retention_ms } = metadata.upkeep(is_sink);
        (compacts, file_retention_ms.map(|ms| ms / DAY_MS), log_retention_ms.map(|ms| ms / DAY_MS))
    };
    assert_eq!((upkeep(&[], true), upkeep(&[], false)), ((true, Some(7), Some(30)), (false, None, None)));
    let switches = ["delta.autoOptimize.autoCompact", "shoal.autoVacuum", "delta.enableExpiredLogCleanup"];
    assert_eq!(upkeep(&switches.map(|key| (key, "FALSE")), true), (false, None, None));
    assert_eq!(upkeep(&switches.map(|key| (key, "true")), false), (true, Some(7), Some(30)));
    assert_eq!(upkeep(&[("delta.logRetentionDuration", "interval 2 days")], false), (false, None, Some(2)));
    let unknown = [("delta.logRetentionDuration", "long"), (FILE_RETENTION, "long")];
    assert_eq!(upkeep(&unknown, true), (true, None, None));
}

#[tokio::test]
async fn a_purge_leaves_one_version_and_no_trace_of_a_removed_file() {
    let table = Table::with_files(&["kept", "k=secret/gone"]).await;
    table.commit(&table.begin("delete", ReadsTable, &["k=secret/gone"]).await, &[]).await.unwrap();
    let (overtaken, deleted) = (table.begin("overtaken", BlindAppend, &[]).await, table.latest().await);
    table.log.write_checkpoint(1, &deleted.anchor).await.unwrap();
    let fence = Transaction { metadata: Some(deleted.metadata.clone()), ..table.begin("fence", Rearranges, &[]).await };
    let version = table.commit(&fence, &[]).await.unwrap();
    for _ in 0..2 {
        table.log.purge_before(version).await.unwrap();
    }

    let listing = table.log.list().await.unwrap();
    assert_eq!(Vec::from_iter(listing.versioned(|_| true).map(|(at, _)| at)), [2, 2]);
    assert_eq!(Vec::from_iter(table.log.mentioned_files(&listing, version).await.unwrap().into_keys()), ["kept"]);
    assert!(table.commit(&overtaken, &["late"]).await.is_err());
    assert_eq!(table.append("new").await, 3);
    assert_eq!(table.paths().await.len(), 2);
}

#[tokio::test]
async fn a_table_with_a_constraint_gets_checkpoints_with_its_recent_removals() {
    let table = Table::with_files(&["kept", "gone"]).await;
    let mut metadata = table.latest().await.metadata.clone();
    metadata.properties.insert("delta.constraints.always".into(), "1 = 1".into());
    let delete = Transaction { metadata: Some(metadata), ..table.begin("delete", ReadsTable, &["gone"]).await };
    let version = table.commit(&delete, &[]).await.unwrap();
    table.log.write_checkpoint(version, &table.latest().await.anchor).await.unwrap();
    table.log.remove_named(&table.log.entry_name(0)).await.unwrap();

    assert_eq!(table.paths().await, ["kept"]);
    let mentioned = table.log.mentioned_files(&table.log.list().await.unwrap(), version).await.unwrap();
    assert!(mentioned.len() == 2 && mentioned.contains_key("gone"));
}
