use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use futures::FutureExt;
use shoal_types::Error;

use super::*;

/// The tables `b/t` and `b/u` of one store.
async fn two_tables() -> [Table; 2] {
    let first = Table::with_files(&["old"]).await;
    let log = DeltaLog::new(first.store.clone(), "b/u");
    let second = Table { store: first.store.clone(), log, cache: SnapshotCache::default() };
    second.commit(&creation("create u"), &["old"]).await.unwrap();
    [first, second]
}

async fn emptying(tables: &[Table; 2]) -> Vec<JointPart<'static>> {
    let mut parts = Vec::new();
    for table in tables {
        let transaction = table.begin(table.log.folder(), Isolation::ReadsTable, &["old"]).await;
        let commit = PreparedCommit { transaction, metrics: BTreeMap::new(), read_partitions: None };
        parts.push(JointPart { log: table.log.clone(), commit, was_read: Box::new(|_| true) });
    }
    parts
}

async fn is_empty(table: &Table) -> bool {
    table.log.latest_settled(&SnapshotCache::default()).await.unwrap().unwrap().files.is_empty()
}

#[tokio::test]
async fn a_commit_that_stops_at_any_call_is_in_both_tables_or_in_none() {
    for (calls, first_read) in (0..).flat_map(|calls| [(calls, 0), (calls, 1)]) {
        let tables = two_tables().await;
        let (parts, store) = (emptying(&tables).await, &tables[0].store);
        store.fail_after(calls);
        let outcome = commit_jointly(("joint", "first"), parts, Vec::new(), None).await;
        let has_failed = store.failing_call.swap(0, SeqCst) <= store.calls.load(SeqCst);

        let is_made = is_empty(&tables[first_read]).await;
        assert_eq!(is_empty(&tables[1 - first_read]).await, is_made, "{calls}");
        assert!(
            outcome.as_ref().map_or_else(|error| !is_made || error.is_in_doubt(), |()| is_made),
            "{calls}: {outcome:?}"
        );
        for table in &tables {
            table.append("new").await;
            assert_eq!(table.paths().await.len(), 2 - usize::from(is_made));
            let cold = table.log.latest(&SnapshotCache::default()).await.unwrap().unwrap();
            assert_eq!(cold.protocol, protocol::Protocol::BASIC, "{calls}");
        }
        if !has_failed {
            return assert!(is_made);
        }
    }
}

#[tokio::test]
async fn a_conflict_in_one_table_leaves_the_other_as_it_was_and_a_repeat_adds_nothing() {
    let tables = two_tables().await;
    let (parts, waiting) = (emptying(&tables).await, tables[0].begin("waiting", Isolation::BlindAppend, &[]).await);
    tables[1].commit(&tables[1].begin("rival", Isolation::ReadsTable, &["old"]).await, &["other"]).await.unwrap();
    assert!(matches!(commit_jointly(("lost", "first"), parts, Vec::new(), None).await, Err(Error::Conflict { .. })));
    assert_eq!(tables[0].paths().await, ["old"]);

    let (parts, again) = (emptying(&tables).await, emptying(&tables).await);
    commit_jointly(("made", "first"), parts, Vec::new(), None).await.unwrap();
    let version = tables[0].latest().await.version;
    commit_jointly(("made", "second"), again, Vec::new(), None).await.unwrap();
    // An append that began before all this conflicts with no fence.
    assert_eq!(tables[0].commit(&waiting, &["new"]).await.unwrap(), version + 1);
}

#[tokio::test]
async fn an_intent_keeps_out_writers_that_do_not_know_it() {
    let tables = two_tables().await;
    commit_jointly(("joint", "first"), emptying(&tables).await, Vec::new(), None).await.unwrap();
    let intent = tables[1].store.content(&tables[1].store.files.lock()[&tables[1].log.entry_name(1)]);
    let fence: serde_json::Value =
        serde_json::from_str(str::from_utf8(&intent).unwrap().lines().nth(1).unwrap()).unwrap();
    assert_eq!(fence["protocol"]["minReaderVersion"], 1);
    assert_eq!(fence["protocol"]["writerFeatures"], serde_json::json!(["appendOnly", "invariants", "heldByShoal"]));
}

/// Commits jointly, while another writer appends to the first table in each of the first `stalls` checks.
async fn commit_stalling(tables: &[Table; 2], stalls: usize, verdict: Result<()>) -> Result<()> {
    let checks = AtomicUsize::new(0);
    let check = || {
        let (nth, verdict) = (checks.fetch_add(1, SeqCst), verdict.clone());
        async move {
            if nth < stalls {
                tables[0].append(&format!("new-{nth}")).await;
            }
            verdict
        }
        .boxed()
    };
    commit_jointly(("joint", "first"), emptying(tables).await, Vec::new(), Some(&check)).await
}

#[tokio::test]
async fn a_commit_whose_intents_another_writer_releases_puts_them_again_a_bounded_number_of_times() {
    let tables = two_tables().await;
    commit_stalling(&tables, 2, Ok(())).await.unwrap();
    assert_eq!(tables[0].paths().await, ["new-0", "new-1"]);
    assert!(is_empty(&tables[1]).await);

    let tables = two_tables().await;
    assert!(matches!(commit_stalling(&tables, usize::MAX, Ok(())).await, Err(Error::Conflict { .. })));
    assert_eq!(tables[1].paths().await, ["old"]);
}

#[tokio::test]
async fn the_next_attempt_makes_a_commit_that_has_stopped_at_any_call_and_was_overtaken() {
    for calls in 0.. {
        let tables = two_tables().await;
        let (parts, again, store) = (emptying(&tables).await, emptying(&tables).await, &tables[0].store);
        store.fail_after(calls);
        let _ = commit_jointly(("joint", "first"), parts, Vec::new(), None).await;
        let has_failed = store.failing_call.swap(0, SeqCst) <= store.calls.load(SeqCst);
        tables[0].append("new").await;
        commit_jointly(("joint", "second"), again, Vec::new(), None).await.unwrap();
        assert_eq!(tables[0].paths().await, ["new"], "{calls}");
        assert!(is_empty(&tables[1]).await, "{calls}");
        if !has_failed {
            return;
        }
    }
}

#[tokio::test]
async fn no_attempt_makes_a_commit_whose_check_another_has_reported_as_failed() {
    for stalls in [0, 1] {
        let tables = two_tables().await;
        let (again, violation) = (emptying(&tables).await, Error::invalid("a key is violated", ""));
        assert_eq!(commit_stalling(&tables, stalls, Err(violation.clone())).await, Err(violation));
        let repeated = commit_jointly(("joint", "second"), again, Vec::new(), None).await;
        assert!(matches!(repeated, Err(Error::Conflict { .. })), "{repeated:?}");
        assert_eq!(tables[1].paths().await, ["old"]);
    }
}
