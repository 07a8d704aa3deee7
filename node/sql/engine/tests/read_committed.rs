//! Transactions at `READ COMMITTED` that change rows of the same files.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use shoal_sql::Session;
use shoal_types::{Error, ErrorCode};

use super::mesh::Mesh;

const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";
const IDS: i64 = 8;

/// The number of a table, and the id of a row.
type Key = (usize, i64);
type Rows = BTreeMap<Key, i64>;
/// For each row that a transaction has written: the committed value that it found, and its own.
type Writes = BTreeMap<Key, [Option<i64>; 2]>;

#[derive(Default)]
struct Client {
    session: Session,
    writes: Writes,
    savepoint: Option<Writes>,
    /// Whether another commit has written a key that was absent when this transaction wrote it.
    has_raced: bool,
}

fn apply(writes: &Writes, rows: &mut Rows) {
    for (key, [_, value]) in writes {
        match value {
            Some(value) => rows.insert(*key, *value),
            None => rows.remove(key),
        };
    }
}

async fn check_rows(mesh: &Arc<Mesh>, session: &mut Session, rows: &Rows) {
    let sql = "SELECT 0 AS t, id, n FROM s.t0 UNION ALL SELECT 1, id, n FROM s.t1 ORDER BY t, id";
    let expected: Vec<_> = rows.iter().map(|((table, id), n)| format!("{table},{id},{n}")).collect();
    assert_eq!(mesh.sql_in(session, sql).await.unwrap().lines(), expected);
}

async fn mesh_with_rows() -> (Arc<Mesh>, Rows) {
    let mesh = Mesh::new(2);
    for (table, clause) in [(0, ""), (1, "PARTITIONED BY (p)")] {
        mesh.lines(&format!("CREATE TABLE s.t{table} (id BIGINT PRIMARY KEY, n BIGINT, p BIGINT) {clause}")).await;
        mesh.lines(&format!("INSERT INTO s.t{table} SELECT id, 0, id % 2 FROM range({IDS}) r(id)")).await;
    }
    (mesh, (0..2).flat_map(|table| (0..IDS).map(move |id| ((table, id), 0))).collect())
}

#[tokio::test]
async fn interleaved_transactions_conflict_exactly_if_they_change_the_same_row() {
    let (mut commits, mut conflicts, mut merged_files) = (0, 0, 0);
    for seed in 0..2 {
        let ((mesh, mut committed), mut random) = (mesh_with_rows().await, StdRng::seed_from_u64(seed));
        let mut clients: [Client; 3] = Default::default();
        for step in 1..=150_i64 {
            let at = random.random_range(0..clients.len());
            let client = &mut clients[at];
            let run = async |session: &mut Session, sql: &str| {
                println!("seed {seed}, client {at}: {sql}");
                mesh.sql_in(session, sql).await.err()
            };
            if client.session.transaction.is_none() {
                assert_eq!(run(&mut client.session, BEGIN).await, None);
            }
            let is_lost = |(key, [found, own]): (&Key, &[Option<i64>; 2])| {
                found.or(*own).is_some() && *found != committed.get(key).copied()
            };
            let has_lost = client.writes.iter().any(is_lost);
            if has_lost {
                let error = run(&mut client.session, "COMMIT").await.unwrap();
                assert!(matches!(error, Error::Conflict { .. }) || error.is(ErrorCode::UniqueViolation), "{error}");
                conflicts += 1;
            }
            if has_lost || client.has_raced {
                assert_eq!(run(&mut client.session, "ROLLBACK").await, None);
                *client = Client::default();
                continue;
            }
            let mut seen = committed.clone();
            apply(&client.writes, &mut seen);
            let key @ (table, id): Key = (random.random_range(0..2), random.random_range(0..IDS));
            let (old, by) = (seen.get(&key).copied(), step * step);
            let (sql, new) = match random.random_range(0..16) {
                0..4 => (format!("UPDATE s.t{table} SET n = n + {by} WHERE id = {id}"), old.map(|n| n + by)),
                4 => (format!("UPDATE s.t{table} SET n = n WHERE id = {id}"), old),
                5 => (format!("DELETE FROM s.t{table} WHERE id = {id}"), None),
                6..9 => {
                    let insert = format!("INSERT INTO s.t{table} VALUES ({id}, {by}, {})", id % 2);
                    (format!("{insert} ON CONFLICT (id) DO UPDATE SET n = excluded.n"), Some(by))
                }
                9 => {
                    let sql = if client.savepoint.is_some() { "ROLLBACK TO here" } else { "SAVEPOINT here" };
                    assert_eq!(run(&mut client.session, sql).await, None);
                    match client.savepoint.take() {
                        Some(writes) => client.writes = writes,
                        None => client.savepoint = Some(client.writes.clone()),
                    }
                    continue;
                }
                10 => {
                    assert_eq!(run(&mut Session::default(), &format!("OPTIMIZE s.t{table}")).await, None);
                    continue;
                }
                11 => {
                    check_rows(&mesh, &mut client.session, &seen).await;
                    continue;
                }
                _ => {
                    assert_eq!(run(&mut client.session, "COMMIT").await, None);
                    let writes = std::mem::take(client).writes;
                    apply(&writes, &mut committed);
                    for other in &mut clients {
                        other.has_raced |= writes.keys().any(|key| matches!(other.writes.get(key), Some([None, _])));
                    }
                    commits += usize::from(!writes.is_empty());
                    continue;
                }
            };
            assert_eq!(run(&mut client.session, &sql).await, None);
            if old.or(new).is_some() {
                client.writes.entry(key).or_insert([old, None])[1] = new;
            }
        }
        check_rows(&mesh, &mut Session::default(), &committed).await;
        merged_files += mesh.names().iter().filter(|name| name.contains("part-merged")).count();
    }
    assert!(commits >= 20 && conflicts >= 2 && merged_files >= 10, "{commits} {conflicts} {merged_files}");
}

#[tokio::test]
async fn a_commit_that_merges_is_made_once_wherever_it_stops() {
    for calls in (0..).step_by(11) {
        let ((mesh, mut rows), mut session) = (mesh_with_rows().await, Session::default());
        for sql in [BEGIN, "UPDATE s.t0 SET n = n + 1 WHERE id = 1", "INSERT INTO s.t0 VALUES (100, 1, 0)"] {
            mesh.sql_in(&mut session, sql).await.unwrap();
        }
        mesh.lines("UPDATE s.t0 SET n = n + 1 WHERE id = 2").await;
        mesh.fail_after(calls);
        let _ = mesh.sql_in(&mut session.clone(), "COMMIT").await;
        let has_failed = mesh.end_failure();
        mesh.lines("UPDATE s.t0 SET n = n + 1 WHERE id = 3").await;
        mesh.sql_in(&mut session, "COMMIT").await.unwrap();
        rows.extend([1, 2, 3, 100].map(|id| ((0, id), 1)));
        check_rows(&mesh, &mut session, &rows).await;
        if !has_failed {
            break;
        }
    }
}
