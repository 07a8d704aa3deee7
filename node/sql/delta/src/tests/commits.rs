//! Commits, conflicts, drops and vacuum.

use futures::future::join_all;
use shoal_types::{Error, ErrorClass};

use super::*;
use crate::Isolation::*;

fn is_conflict(result: Result<u64>) -> bool {
    result.is_err_and(|error| matches!(error, Error::Conflict { .. }) && !error.is_in_doubt())
}

#[tokio::test]
async fn eight_appenders_with_two_attempts_each_commit_once_and_in_order() {
    let table = &Table::with_files(&[]).await;
    let writer = async |writer: usize| {
        let mut committed = Vec::new();
        for round in 0..3 {
            let path = format!("{writer}-{round}");
            let (transaction, paths) = (table.begin(&path, BlindAppend, &[]).await, [path.as_str()]);
            let (one, other) = futures::join!(table.commit(&transaction, &paths), table.commit(&transaction, &paths));
            assert_eq!(one, other);
            assert_eq!(table.log.find_commit(&transaction).await.unwrap(), one.clone().ok());
            committed.push((one.unwrap(), path));
        }
        committed
    };
    let mut committed = join_all((0..8).map(writer)).await.concat();
    committed.sort();
    assert_eq!(table.paths().await, committed.into_iter().map(|(_, path)| path).collect::<Vec<_>>());
    let history = table.log.history(usize::MAX).await.unwrap();
    assert_eq!(history.len(), 25);
    assert!(history.is_sorted_by(|newer, older| newer.timestamp_ms > older.timestamp_ms));
}

#[tokio::test]
async fn a_commit_that_fails_at_any_call_is_made_once_by_the_next_attempt() {
    for calls in 0..4 {
        let table = Table::with_files(&[]).await;
        let transaction = table.begin("id", BlindAppend, &[]).await;
        table.store.fail_after(calls);
        assert_eq!(table.commit(&transaction, &["a"]).await.unwrap_err().class(), ErrorClass::Retry);
        table.append("b").await;
        table.commit(&transaction, &["a"]).await.unwrap();
        assert_eq!((table.paths().await.len(), table.latest().await.version), (2, 2));
    }
}

#[tokio::test]
async fn conflicts_follow_the_isolation_of_the_loser() {
    type Write = (Isolation, &'static [&'static str]);
    let winners: [Write; 5] =
        [(BlindAppend, &[]), (ReadsTable, &["a"]), (ReadsTable, &["b"]), (Rearranges, &["a"]), (Rearranges, &["b"])];
    let losers: [(Write, [bool; 5]); 4] = [
        ((BlindAppend, &[]), [false; 5]),
        ((ReadsTable, &["a"]), [false, true, true, true, false]),
        ((Rearranges, &["a"]), [false, true, false, true, false]),
        ((Replaces, &["a", "b"]), [true; 5]),
    ];
    for (loser, expected) in losers {
        for (winner, expected) in winners.into_iter().zip(expected) {
            let table = Table::with_files(&["a", "b"]).await;
            let late = table.begin("loser", loser.0, loser.1).await;
            table.commit(&table.begin("winner", winner.0, winner.1).await, &["w"]).await.unwrap();
            assert_eq!(is_conflict(table.commit(&late, &["l"]).await), expected, "{loser:?} after {winner:?}");
            assert_eq!(table.paths().await.contains(&"l".into()), !expected);
        }
    }
}

#[tokio::test]
async fn new_columns_and_other_creators_conflict_with_everything() {
    let table = Table::with_files(&["a"]).await;
    assert_eq!(table.commit(&creation("create"), &["a"]).await, Ok(0));
    assert!(is_conflict(table.commit(&creation("other"), &[]).await));

    let (append, mut alter) = (table.begin("x", BlindAppend, &[]).await, table.begin("y", BlindAppend, &[]).await);
    let time = DataType::Timestamp(arrow::datatypes::TimeUnit::Microsecond, None);
    let schema = Schema::new(vec![Field::new("n", DataType::Int64, true), Field::new("at", time, true)]);
    alter.metadata = Some(table.latest().await.metadata.with_schema(&schema).unwrap());
    table.commit(&alter, &[]).await.unwrap();
    assert!(is_conflict(table.commit(&append, &["b"]).await));
    // The kernel refuses such a column unless the protocol was raised.
    assert_eq!(*table.latest().await.metadata.schema().unwrap(), schema);
    table.latest().await.check_writable(true).unwrap();
}

#[tokio::test]
async fn a_drop_that_fails_at_any_call_is_finished_later_and_spares_other_files() {
    let others = ["b/t/export/part-0.parquet", "b/t/k=1/_delta_log/0", "b/t/k=1/part-0.parquet", "b/t/notes.txt"];
    for calls in 0.. {
        let table = Table::with_files(&["a", "b"]).await;
        table.commit(&table.begin("delete", ReadsTable, &["a"]).await, &[]).await.unwrap();
        others.iter().chain(&["b/t/k=2/part-9.parquet"]).for_each(|name| table.store.put(name, "x"));
        let (snapshot, slow) = (table.latest().await, table.begin("slow", BlindAppend, &[]).await);
        table.store.fail_after(calls);
        let is_done = table.log.drop_table(&snapshot, "drop").await.is_ok();
        table.store.fail_after(1_000_000);
        if table.log.latest(&table.cache).await.unwrap().is_some() {
            assert_eq!(table.paths().await, ["b"]);
            table.log.drop_table(&snapshot, "drop").await.unwrap();
        }
        assert!(is_conflict(table.commit(&slow, &[]).await));
        table.log.finish_drop().await.unwrap();
        assert_eq!(table.store.names(), others, "after {calls} calls");
        if is_done {
            break;
        }
    }
}

#[tokio::test]
async fn slow_writers_and_droppers_leave_a_recreated_table_alone() {
    let recreated = Table::absent();
    recreated.commit(&creation("again"), &["new"]).await.unwrap();
    let files = recreated.store.files.lock().clone();
    for drops in [false, true] {
        let table = Table::with_files(&["old"]).await;
        let (snapshot, slow) = (table.latest().await, table.begin("slow", BlindAppend, &[]).await);
        *table.store.before_create.lock() = Some(files.clone());
        // The first time, the table is replaced between the check and the put.
        for _ in 0..2 {
            match drops {
                true => table.log.drop_table(&snapshot, "drop").await.unwrap(),
                false => assert!(is_conflict(table.commit(&slow, &[]).await)),
            }
            assert_eq!(*table.store.files.lock(), files);
        }
        assert_eq!(table.paths().await, ["new"]);
    }
}

#[tokio::test]
async fn vacuum_finds_only_unused_files_that_are_old_enough() {
    let table = Table::with_files(&["a.parquet", "b.parquet"]).await;
    table.commit(&table.begin("delete", ReadsTable, &["a.parquet"]).await, &[]).await.unwrap();
    for name in ["failed.parquet", "notes.txt", "_hidden.parquet", "k=1/c.parquet", "k=1/_delta_log/0"] {
        table.store.put(&format!("b/t/{name}"), "x");
    }
    let snapshot = table.latest().await;
    table.append("later.parquet").await;
    let unused = async |retain_ms| {
        let files = table.log.unreferenced_files(&snapshot, retain_ms, snapshot.timestamp_ms as u64 + 50).await;
        files.unwrap().into_iter().map(|file| file.file.name).collect::<Vec<_>>()
    };
    assert_eq!(unused(51).await, ["b/t/failed.parquet"]);
    assert_eq!(unused(50).await, ["b/t/a.parquet", "b/t/failed.parquet"]);
}

#[tokio::test]
async fn the_life_of_a_table_runs_in_a_spawned_task() {
    let Table { store, log, cache } = Table::absent();
    let life = async move {
        log.commit(&creation("create"), &[], &[]).await?;
        assert_eq!((log.find_commit(&creation("create")).await?, log.history(usize::MAX).await?.len()), (Some(0), 1));
        let snapshot = log.as_of(&cache, AsOf::Version(0)).await?.unwrap();
        assert!(log.locate(&snapshot, &[]).await?.is_empty() && log.deleted_rows(&[]).await?.is_empty());
        assert!(log.unreferenced_files(&snapshot, 0, 0).await?.is_empty());
        log.drop_table(&snapshot, "drop").await
    };
    tokio::spawn(life).await.unwrap().unwrap();
    assert!(store.names().is_empty());
}

#[tokio::test]
async fn a_stream_is_written_by_one_at_a_time_and_its_progress_outlives_checkpoints() {
    let table = Table::with_files(&[]).await;
    let begin = async |id: &str, app_id: &str, version| Transaction {
        progress: Some(StreamProgress { app_id: app_id.into(), version }),
        ..table.begin(id, Isolation::BlindAppend, &[]).await
    };
    let (first, rival, other) =
        (begin("a", "sink", 7).await, begin("b", "sink", 9).await, begin("c", "other", 1).await);
    table.commit(&first, &["a"]).await.unwrap();
    assert!(table.commit(&rival, &["b"]).await.unwrap_err().to_string().contains("the same stream"));
    table.commit(&other, &["c"]).await.unwrap();
    assert_eq!(table.log.progress(&*table.latest().await, "sink").await.unwrap(), Some(7));
    let mut version = 0;
    for number in 0..5 {
        version = table.append(&number.to_string()).await;
    }
    let latest = table.latest().await;
    table.log.write_checkpoint(version, &latest.anchor).await.unwrap();
    assert_eq!(table.log.progress(&latest, "sink").await.unwrap(), Some(7));
    assert_eq!(table.log.progress(&latest, "nobody").await.unwrap(), None);
}
