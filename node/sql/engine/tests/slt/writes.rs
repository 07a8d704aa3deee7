//! Scripts whose statements the engine runs itself, in one partition and in many.
//!
//! `connection NAME` runs the next statement in a session. If the name begins with `pg`, it is one of PostgreSQL's clients.

use std::collections::BTreeMap;
use std::path::Path;

use shoal_sql::{Session, SqlDialect};
use sqllogictest::{Connection, DefaultColumnType, Record, SortMode, StatementExpect};

use super::check;
use super::compare::cells;
use crate::mesh::Mesh;
use shoal_engine::EngineConfig;

fn new_session(name: &str) -> Session {
    let mut session = Session::default();
    if name.starts_with("pg") {
        (session.settings.dialect, session.settings.search_path) = (SqlDialect::Postgres, vec!["public".into()]);
    }
    session
}

async fn run(file: &str) {
    let path = Path::new("tests/tables").join(file);
    let mut wrong = String::new();
    for target in [1 << 30, 512] {
        let mesh =
            Mesh::with(2, |config| EngineConfig { scan_bytes_target: target, shuffle_bytes_target: target, ..config });
        mesh.put("raw/people.csv", "id;name\n1;Ada\n2;Ivo\n");
        mesh.put("raw/spelled.csv", "day,amount\n15/01/2026,\"1,250.50\"\n27/03/2026,1.50\n");
        mesh.put("more/codes.csv", "id;flag;code;at;sum\n1;TRUE;1,50;2026-01-15T08:30;123456789012345,678\n");
        mesh.put("raw/y=1/codes.jsonl", r#"{"id": 2, "flag": false, "code": 1e3, "at": {"a": 1}, "sum": 2.5e-1}"#);
        let mut sessions = BTreeMap::new();
        for record in sqllogictest::parse_file::<DefaultColumnType>(&path).unwrap() {
            let connection = match &record {
                Record::Query { connection, .. } | Record::Statement { connection, .. } => connection.clone(),
                _ => continue,
            };
            let mut rows = async |sql: &str| {
                let answer = match &connection {
                    Connection::Default => mesh.sql(sql).await,
                    Connection::Named(name) => {
                        mesh.sql_in(sessions.entry(name.clone()).or_insert_with(|| new_session(name)), sql).await
                    }
                };
                answer.map(|answer| cells(&answer.batches)).map_err(|error| error.to_string())
            };
            let (outcome, place, sql) = match record {
                Record::Query { sql, expected, loc, .. } => {
                    (check(rows(&sql).await, &expected, SortMode::NoSort), loc, sql)
                }
                Record::Statement { sql, expected, loc, .. } => match (rows(&sql).await, expected) {
                    (Err(error), StatementExpect::Error(wanted)) if wanted.is_match(&error, None) => continue,
                    (Ok(_), StatementExpect::Ok) => continue,
                    (got, _) => (Err(format!("{got:?}")), loc, sql),
                },
                _ => continue,
            };
            if let Err(got) = outcome {
                wrong += &format!("{file}:{} (partitions of {target} bytes): {sql}\n    {got}\n", place.line());
            }
        }
    }
    assert!(wrong.is_empty(), "\n{wrong}");
}

#[tokio::test]
async fn tables_are_created_and_filled() {
    run("create_insert.slt").await;
}

#[tokio::test]
async fn rows_are_deleted_updated_and_merged() {
    run("change_rows.slt").await;
}

#[tokio::test]
async fn each_row_is_matched_once_and_by_clear_names() {
    run("matches.slt").await;
}

#[tokio::test]
async fn values_are_assigned_as_cast_reads_them_at_any_depth() {
    run("assign.slt").await;
}

#[tokio::test]
async fn the_catalogue_knows_tables_views_and_comments() {
    run("catalog.slt").await;
}

#[tokio::test]
async fn dropped_tables_and_earlier_versions_come_back() {
    run("undrop_restore.slt").await;
}

#[tokio::test]
async fn a_transaction_changes_several_tables_or_none() {
    run("several_tables.slt").await;
}

#[tokio::test]
async fn transactions_read_one_snapshot_and_commit_all_or_nothing() {
    run("transactions.slt").await;
}

#[tokio::test]
async fn every_write_obeys_the_rules_of_its_table() {
    run("constraints.slt").await;
}

#[tokio::test]
async fn no_write_adds_a_duplicate_key() {
    run("keys.slt").await;
}

#[tokio::test]
async fn keys_are_matched_as_stored_and_outlast_a_replacement() {
    run("stored_keys.slt").await;
}

#[tokio::test]
async fn no_write_leaves_a_row_without_its_parent() {
    run("foreign_keys.slt").await;
}

#[tokio::test]
async fn tables_with_column_mapping_or_a_feed_are_changed() {
    run("mapped_columns.slt").await;
}

#[tokio::test]
async fn every_write_obeys_the_types_that_a_postgres_client_declares() {
    run("declared_types.slt").await;
}

#[tokio::test]
async fn read_committed_sees_the_latest_version_with_its_own_changes() {
    run("read_committed.slt").await;
}

#[tokio::test]
async fn files_are_copied_into_tables() {
    run("copy_from.slt").await;
}

#[tokio::test]
async fn sessions_keep_settings_and_variables() {
    run("settings.slt").await;
}

#[tokio::test]
async fn times_follow_the_zone_of_the_session() {
    run("time_zones.slt").await;
}

#[tokio::test]
async fn macros_expand_without_mixing_up_names() {
    run("macros.slt").await;
}

#[tokio::test]
async fn samples_have_their_size_and_follow_their_seed() {
    run("samples.slt").await;
}

#[tokio::test]
async fn tables_are_renamed_cloned_and_dropped_with_their_views() {
    run("rename_drop.slt").await;
}

#[tokio::test]
async fn columns_change_in_one_version() {
    run("alter_columns.slt").await;
}

#[tokio::test]
async fn an_overwrite_of_partitions_leaves_the_others() {
    run("overwrite_partitions.slt").await;
}
