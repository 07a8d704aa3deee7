//! Outcomes of commits when the store fails or another engine cleans up the log.

use shoal_types::Error;

use super::*;
use crate::Isolation::*;

impl Table {
    /// Writes a checkpoint, and deletes all entries before it.
    async fn clean_up(&self) {
        let latest = self.latest().await;
        self.log.write_checkpoint(latest.version, &latest.anchor).await.unwrap();
        let mut files = self.store.files.lock();
        (0..latest.version).for_each(|version| drop(files.remove(&self.log.entry_name(version))));
    }
}

#[tokio::test]
async fn a_refusal_of_the_store_is_an_unknown_outcome_from_the_put_on() {
    for calls in 0..4 {
        let table = Table::with_files(&[]).await;
        let transaction = table.begin("id", BlindAppend, &[]).await;
        *table.store.failure.lock() = Some(Error::invalid("the token has expired", ""));
        table.store.fail_after(calls);
        let error = table.commit(&transaction, &["a"]).await.unwrap_err();
        assert_eq!(error.is_unknown_outcome(), table.paths().await == ["a"], "after {calls} calls: {error}");
    }
}

#[tokio::test]
async fn a_cleanup_is_not_taken_for_a_drop() {
    let table = Table::with_files(&["a"]).await;
    let (first, second) = (table.begin("first", BlindAppend, &[]).await, table.begin("second", BlindAppend, &[]).await);
    let late = table.begin("late", BlindAppend, &[]).await;
    table.commit(&first, &["b"]).await.unwrap();
    table.clean_up().await;
    assert_eq!(table.commit(&first, &["b"]).await, Ok(1));
    assert_eq!(table.commit(&second, &["c"]).await, Ok(2));

    // The entries that it would have to judge are gone. A conflict would have its files deleted.
    table.clean_up().await;
    for transaction in [first, late] {
        assert!(matches!(table.commit(&transaction, &["b"]).await, Err(Error::Invalid { .. })));
    }
    assert_eq!(table.paths().await, ["a", "b", "c"]);
}

#[tokio::test]
async fn an_entry_in_a_gap_that_a_cleanup_has_left_is_not_reported_as_committed() {
    let table = Table::with_files(&["a"]).await;
    let (slow, before) = (table.begin("slow", BlindAppend, &[]).await, table.store.files.lock().clone());
    table.append("b").await;
    table.append("c").await;
    table.clean_up().await;
    let after = std::mem::replace(&mut *table.store.files.lock(), before);
    *table.store.before_create.lock() = Some(after);
    assert!(table.commit(&slow, &["lost"]).await.unwrap_err().is_unknown_outcome());
    assert_eq!(table.paths().await, ["a", "b", "c"]);
}

#[tokio::test]
async fn the_log_tells_of_a_transaction_as_long_as_it_has_the_entries_of_its_time() {
    let table = Table::absent();
    let status = async |id, since_ms| table.log.transaction_status(id, since_ms).await.unwrap();
    assert_eq!(status("create", 0).await, TransactionStatus::NotCommitted);
    table.commit(&creation("create"), &[]).await.unwrap();
    table.append("a").await;
    table.append("b").await;
    assert!(matches!(status("a", 0).await, TransactionStatus::Committed(entry) if entry.version == 1));
    assert_eq!(status("never", 0).await, TransactionStatus::NotCommitted);
    table.clean_up().await;
    assert_eq!(status("a", 0).await, TransactionStatus::CleanedUp);
    assert_eq!(status("later", i64::MAX).await, TransactionStatus::NotCommitted);
}
