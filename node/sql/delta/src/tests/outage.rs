//! Tables in a store whose listings all fail, and in which some names have no quorum.

use std::sync::atomic::Ordering::SeqCst;

use shoal_types::Error;

use super::upkeep::checkpoint_name;
use super::*;

const HINT: &str = "b/t/_delta_log/_last_checkpoint";

impl Table {
    fn lose(&self, names: &[&str]) {
        *self.store.outage.lock() = Some(names.iter().map(|name| name.to_string()).collect());
    }

    fn delete(&self, name: &str) {
        self.store.files.lock().remove(name).unwrap();
    }

    /// The version that a reader without a cache finds.
    async fn cold_version(&self) -> Result<Option<u64>> {
        Ok(self.log.latest_settled(&SnapshotCache::default()).await?.map(|snapshot| snapshot.version))
    }

    async fn lacks_quorum(&self) -> bool {
        matches!(self.cold_version().await, Err(Error::NoQuorum { .. }))
    }
}

#[tokio::test]
async fn a_table_is_read_written_and_checkpointed_without_a_listing() {
    let (table, _) = Table::with_versions(199).await;
    table.lose(&[]);
    let paths = Vec::from_iter((0..40).map(|n| format!("part-{n}")));
    let transaction = table.begin("many", Isolation::BlindAppend, &[]).await;
    assert_eq!(table.commit(&transaction, &Vec::from_iter(paths.iter().map(String::as_str))).await, Ok(200));
    assert!(table.store.names().contains(&checkpoint_name(200)));
    assert_eq!(table.paths().await.len(), 41);
    let latest = table.latest().await;
    assert_eq!(table.log.find_files(&latest, &latest.files).await.unwrap().iter().flatten().count(), 41);
    assert_eq!(table.files_at(3).await, Ok(1));
    assert_eq!(table.log.history(usize::MAX).await.unwrap().len(), 201);
}

#[tokio::test]
async fn a_reader_needs_the_entries_after_a_checkpoint_and_the_next_one_and_is_never_stale() {
    let (table, _) = Table::with_versions(203).await;
    for version in [0, 199, 200, 201, 202, 203, 204, 205] {
        table.lose(&[&table.log.entry_name(version), HINT]);
        match version {
            201..=204 => assert!(table.lacks_quorum().await, "{version}"),
            _ => assert_eq!(table.cold_version().await, Ok(Some(203)), "{version}"),
        }
    }
    table.lose(&[&checkpoint_name(200)]);
    assert_eq!(table.cold_version().await, Ok(Some(203)));
}

#[tokio::test]
async fn a_cleaned_log_is_read_with_a_stale_hint_or_none_and_beside_half_a_checkpoint() {
    let (table, first_ms) = Table::with_versions(203).await;
    table.clean(first_ms + 202).await;
    assert!(!table.store.names().contains(&table.log.entry_name(0)));
    table.lose(&[]);
    table.store.put(&checkpoint_name(202).replace(".parquet", ".0000000001.0000000002.parquet"), "");
    table.store.put(HINT, r#"{"version":100}"#);
    assert_eq!(table.cold_version().await, Ok(Some(203)));
    table.delete(HINT);
    assert_eq!(table.cold_version().await, Ok(Some(203)));
    table.lose(&[&checkpoint_name(200)]);
    assert!(table.lacks_quorum().await);
}

#[tokio::test]
async fn a_gap_is_not_taken_for_the_end_of_the_log() {
    let (table, _) = Table::with_versions(5).await;
    table.delete(&table.log.entry_name(3));
    table.lose(&[]);
    assert!(table.lacks_quorum().await);
}

#[tokio::test]
async fn a_hidden_log_is_not_taken_for_none_and_a_dropped_table_is_not_read() {
    let table = Table::with_files(&["a"]).await;
    let latest = table.latest().await;
    let prepared = table.log.prepare_drop(&latest, "drop", None).await.unwrap();
    table.lose(&[&table.log.entry_name(0)]);
    assert!(table.lacks_quorum().await);
    table.lose(&[]);
    assert!(table.log.drop_table(&latest, "refused").await.is_err());
    assert_eq!(table.cold_version().await, Ok(Some(0)));
    // The tombstone is committed, and the deletion of the files waits for a listing.
    assert!(table.log.commit_drop(&latest, &prepared, false).await.is_err());
    assert_eq!(table.cold_version().await, Ok(None));
    for version in [0, 1] {
        table.delete(&table.log.entry_name(version));
        assert_eq!(table.cold_version().await, Ok(None));
    }
}

#[tokio::test]
async fn a_longer_log_costs_no_more_calls() {
    let mut costs = Vec::new();
    for count in [2_003, 6_003] {
        let (table, _) = Table::with_versions(count).await;
        table.lose(&[]);
        let before = table.store.calls.load(SeqCst);
        assert_eq!(table.cold_version().await, Ok(Some(count)));
        costs.push(table.store.calls.load(SeqCst) - before);
    }
    assert_eq!(costs[0], costs[1]);
}
