use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use super::*;
use crate::parameters::Parameters;
use crate::statement_tables::tables_of;

fn parse(sql: &str) -> Result<Option<TableStatement>> {
    parse_table_statement(sql, &Parameters::default())
}

const STATEMENTS: [&str; 32] = [
    "CREATE OR REPLACE TABLE s.t ( a INT NOT NULL COMMENT 'x' , b TEXT ) USING DELTA PARTITIONED BY ( b ) AS FROM u",
    "CREATE VIEW IF NOT EXISTS s.t ( a ) COMMENT 'x' AS SELECT 1",
    "CREATE EXTERNAL TABLE s.t ( a INT ) STORED AS CSV LOCATION 'x/*.csv' OPTIONS ( delim => ';' )",
    "WITH u AS ( SELECT 1 ) , v ( a ) AS ( SELECT 2 ) INSERT INTO s.t ( a ) SELECT * FROM u ;",
    "INSERT OVERWRITE TABLE s.t BY NAME ( SELECT 1 AS a )",
    "DELETE FROM s.t x USING u WHERE x.a = u.a",
    "TRUNCATE TABLE S.T",
    "UPDATE s.t SET ( a , b ) = ( 1 , DEFAULT ) FROM u WHERE t.a = u.a",
    "MERGE INTO s.t USING u ON t.a = u.a WHEN MATCHED AND u.b THEN DELETE WHEN NOT MATCHED THEN INSERT *",
    "ALTER TABLE s.t ADD COLUMN IF NOT EXISTS c DECIMAL ( 9 , 2 )",
    "COMMENT ON COLUMN s.t.a IS NULL",
    "DROP TABLE IF EXISTS shoal.s.t",
    "VACUUM s.t RETAIN 2 DAYS DRY RUN",
    "DESCRIBE HISTORY 's/t/' LIMIT 3",
    "SHOW CREATE TABLE s.t",
    "CREATE SOURCE IF NOT EXISTS 's/t' ( a INT , at TIMESTAMP , WATERMARK FOR at AS at - INTERVAL '4' SECOND ) WITH ( idle = 0 )",
    "CREATE MATERIALIZED VIEW s.t ( a ) WITH ( retention = '1 day' ) AS FROM HOP ( s.u , at , '1 s' , '2 s' ) EMIT ON WINDOW CLOSE ;",
    "CREATE MATERIALIZED VIEW s.t AS SELECT a FROM SESSION ( 's/u' , at , INTERVAL '1 hour' , a ) GROUP BY a , window_end",
    "CREATE SINK s.t FROM s.u WITH ( connector = 'http' , 'a.b' = true )",
    "DROP MATERIALIZED VIEW IF EXISTS s.t CASCADE",
    "COPY ( FROM u WHERE a ) TO 'shoal://s/t/' ( FORMAT csv , HEADER , PARTITION_BY ( a , b ) )",
    "ALTER VIEW IF EXISTS s.t RENAME TO u",
    "ALTER TABLE s.t SET SCHEMA u",
    "ALTER TABLE s.t RENAME a TO b , DROP COLUMN IF EXISTS c , ALTER d TYPE INT USING d + 1 , ALTER e SET NOT NULL",
    "DROP VIEW s.t , s.u CASCADE",
    "TRUNCATE s.t CASCADE",
    "CREATE TABLE s.t SHALLOW CLONE s.u VERSION AS OF 3",
    "CREATE TABLE s.t LIKE s.u",
    "CREATE TABLE s.t ( LIKE s.u INCLUDING ALL )",
    "INSERT OVERWRITE s.t PARTITION ( a = 1 , b ) ( c , b ) VALUES ( 1 , 2 )",
    "INSERT WITH SCHEMA EVOLUTION INTO s.t BY NAME REPLACE WHERE a = 1 FROM u",
    "MERGE WITH SCHEMA EVOLUTION INTO s.t USING u ON true WHEN MATCHED THEN DELETE",
];

#[test]
fn each_statement_names_its_table() {
    for sql in STATEMENTS {
        let statement = parse(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        assert_eq!(statement.map(|statement| statement.name.folder).as_deref(), Some("s/t"), "{sql}");
    }
}

#[test]
fn queries_are_left_alone() {
    for sql in ["SELECT 1", "WITH update AS (SELECT 1) FROM update", "DESCRIBE history", "DESC history;", "SHOW TABLES"]
    {
        assert_eq!(parse(sql), Ok(None), "{sql}");
    }
}

#[test]
fn a_clause_without_effect_is_refused_by_name() {
    for (sql, named) in [
        ("CREATE TABLE s.t (a INT REFERENCES s.u ON DELETE CASCADE)", "ON DELETE CASCADE"),
        ("CREATE TABLE s.t (a INT, UNIQUE NULLS NOT DISTINCT (a))", "NULLS NOT DISTINCT"),
        ("CREATE SOURCE s.t (a INT DEFAULT 3)", "DEFAULT"),
        ("CREATE TABLE s.t (a INT) CLUSTER BY (a)", "CLUSTER"),
        ("CREATE SOURCE s.t (a TIMESTAMP, WATERMARK FOR a AS b)", "minus a constant delay"),
        ("CREATE SOURCE s.t (a TIMESTAMP, WATERMARK FOR a AS a - INTERVAL '1 month')", "no fixed length"),
        ("CREATE SOURCE s.t (a TIMESTAMP, WATERMARK FOR a AS a - INTERVAL '-1 seconds')", "must be positive"),
        ("CREATE SOURCE s.t (a TIMESTAMP, WATERMARK FOR a AS a - INTERVAL '40000 days')", "out of range"),
        ("CREATE SOURCE s.t (a INT) WITH (idle = 0, IDLE = 0)", "given twice"),
        ("CREATE SINK s.t AS SELECT 1", "FROM a source"),
        ("CREATE VIEW s.t AS SELECT 1 EMIT ON WINDOW CLOSE", "ON"),
        ("CREATE VIEW s.t AS FROM TABLE(TUMBLE(TABLE u, DESCRIPTOR(at), INTERVAL '1' HOUR))", "FROM TUMBLE(live.bids"),
        ("INSERT INTO s.t VALUES (1) ON CONFLICT (a) WHERE a > 0 DO NOTHING", "ON CONFLICT"),
        ("DELETE FROM s.t WHERE a LIMIT 1", "LIMIT"),
        ("UPDATE s.t SET a = 1 RETURNING a", "RETURNING"),
        ("OPTIMIZE s.t FULL", "FULL"),
        ("INSERT INTO t VALUES (1)", "no schema"),
        ("DROP TABLE \"..\".t", "cannot be written"),
        ("DROP TABLE 's/*'", "cannot be written"),
    ] {
        let error = parse(sql).expect_err(sql).to_string();
        assert!(error.contains(named), "{sql}: {error}");
    }
}

#[test]
fn only_a_bare_name_is_for_the_script() {
    assert!(is_for_script("CREATE OR REPLACE TEMP VIEW t AS SELECT 1") && is_for_script("DROP TABLE IF EXISTS \"T\""));
    assert!(!is_for_script("CREATE TABLE s.t AS SELECT 1") && !is_for_script("DROP TABLE 't'"));
    assert!(!is_for_script("CREATE SCHEMA s"));
}

#[test]
fn the_tables_that_a_write_reads_are_known() {
    assert_eq!(tables_of("INSERT INTO s.t FROM stdin"), ["stdin"]);
    assert_eq!(tables_of("UPDATE s.t SET a = (SELECT 1 FROM u) WHERE b IN (FROM v)"), ["u", "v"]);
    assert_eq!(tables_of("FROM s.t VERSION AS OF 3 a JOIN s.u AT (TIMESTAMP => '2026-01-01') ON true"), ["s.t", "s.u"]);
}

#[test]
fn shuffled_words_never_panic_the_parser_or_its_queries() {
    let words: Vec<&str> = STATEMENTS.iter().flat_map(|sql| sql.split(' ')).collect();
    let edits =
        prop::collection::vec((any::<prop::sample::Index>(), prop::option::of(prop::sample::select(words))), 0..4);
    let config = Config { cases: 2_000, failure_persistence: None, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let outcome = runner.run(&(prop::sample::select(&STATEMENTS[..]), edits), |(sql, edits)| {
        let mut words: Vec<&str> = sql.split(' ').collect();
        for (at, word) in edits {
            let at = at.index(words.len());
            words[at] = word.unwrap_or_default();
        }
        match parse(&words.join(" ")) {
            Ok(Some(statement)) if matches!(statement.action, TableAction::ChangeRows(_)) => {
                for part in [QueryPart::TouchedFiles, QueryPart::ChangedRows(vec!["a".into(), "b".into()])] {
                    let is_bug = matches!(statement.query(&part), Err(Error::Bug { .. }));
                    prop_assert!(!is_bug);
                }
            }
            Ok(Some(ref statement @ TableStatement { action: TableAction::CreateLive(ref create), .. })) => {
                let part = match create.body {
                    LiveBody::Source { .. } => QueryPart::Columns,
                    LiveBody::View { .. } => QueryPart::Rows,
                    LiveBody::Sink { .. } => return Ok(()),
                };
                let is_bug = matches!(statement.query(&part), Err(Error::Bug { .. }));
                prop_assert!(!is_bug);
            }
            Ok(_) | Err(Error::Invalid { .. }) => {}
            Err(error) => prop_assert!(false, "{error}"),
        }
        Ok(())
    });
    outcome.unwrap();
}
