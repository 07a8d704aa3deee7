//! The targets that parse statements, types, patterns and paths, and their seeds.

use shoal_spark_plan::Plan;
use shoal_spark_sql::SqlBindings;
use shoal_sql::{Parameters, SessionSettings, SqlDialect, quoted_text};

use crate::queries::{Folder, check_refusal};

/// Parses a text as each kind of statement, on a small stack, as a gateway does.
pub(super) fn sql(bytes: &[u8]) {
    let (text, parameters) = (&*String::from_utf8_lossy(bytes), &Parameters::default());
    shoal_sql::is_ended(text);
    for statement in shoal_sql::statements(text).iter().take(3) {
        _ = (statement.only_reads(), statement.changes_catalog(), statement.tables(), statement.analyzed());
        _ = statement.any_export().map_err(check_refusal);
        _ = statement.copied().map_err(check_refusal);
    }
    _ = shoal_sql::parse(text).map_err(check_refusal);
    _ = shoal_sql::parse_table_statement(text, parameters).map_err(check_refusal);
    _ = shoal_sql::parse_macro_statement(text, parameters).map_err(check_refusal);
    _ = shoal_sql::parse_transaction_control(text).map_err(check_refusal);
    if shoal_sql::setting_statement_tag(text).is_some() {
        _ = shoal_sql::parse_setting_statement(text, parameters).map_err(check_refusal);
    }
}

pub(super) fn sql_seeds() -> Vec<Vec<u8>> {
    lines_of(
        "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 9) FROM r SELECT * EXCLUDE (n)
        SELECT a[1].b, {'k': [1, 2]}, x::DECIMAL(10, 2)[], CASE WHEN a IS NULL THEN E'\\n' END FROM 'b/*.csv' t LIMIT 3
        SELECT sum(x) FILTER (WHERE y) OVER (ORDER BY z RANGE INTERVAL '1' DAY PRECEDING) FROM a ASOF JOIN b ON a.t >= b.t
        SELECT COLUMNS('a.*'), list_transform(l, x -> x + 1) FROM read_csv('a', types => {'a': 'INT'}) GROUP BY ALL
        PIVOT s.t ON a IN ('x', 'y') USING sum(b) GROUP BY c; DESCRIBE s.t; SHOW TABLES LIKE 'a%'; -- note
        FROM s.t VERSION AS OF 3 USING SAMPLE 10% WHERE a NOT IN (SELECT b FROM u) AND c BETWEEN $$a$$ AND 'b'
        CREATE TABLE s.t (a INT PRIMARY KEY, b STRUCT(c MAP(TEXT, INT[])) DEFAULT NULL, CHECK (a > 0)) PARTITIONED BY (a)
        ALTER TABLE s.t ADD COLUMN IF NOT EXISTS c BIGINT GENERATED ALWAYS AS (a + 1), RENAME COLUMN a TO b
        INSERT INTO s.t (a, b) VALUES (1, DEFAULT) ON CONFLICT (a) DO UPDATE SET b = excluded.b WHERE t.b < 2
        MERGE INTO s.t USING u ON t.a = u.a WHEN MATCHED AND u.b THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *
        UPDATE s.t SET (a, b) = (1, 2) FROM u WHERE t.a = u.a; DELETE FROM s.t USING u WHERE a = 1
        CREATE SOURCE live.s (at TIMESTAMP, WATERMARK FOR at AS at - INTERVAL '5' SECOND) WITH (retention = '1 day')
        CREATE MATERIALIZED VIEW live.v AS SELECT count(*) FROM TUMBLE(live.s, at, INTERVAL '1' MINUTE) EMIT ON WINDOW CLOSE
        CREATE OR REPLACE MACRO s.m(a, b := 2) AS TABLE SELECT a + b
        COPY (SELECT 1) TO 'b/out.csv' (FORMAT csv, HEADER, DELIMITER ';'); COPY s.t FROM 'b/in.csv'
        OPTIMIZE s.t WHERE a = 1 ZORDER BY (b); VACUUM s.t RETAIN 7 HOURS; RESTORE TABLE s.t TO VERSION AS OF 1
        SET TIME ZONE INTERVAL '+02:00' HOUR TO MINUTE
        BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY",
    )
}

/// Parses a query in PostgreSQL's dialect, whose literals of arrays, times and patterns are read while it is rewritten.
pub(super) fn postgres_sql(bytes: &[u8]) {
    let mut settings = SessionSettings::default();
    settings.dialect = SqlDialect::Postgres;
    let parameters = Parameters::without_values(Some(settings));
    let parse = || {
        let parsed = shoal_sql::parse_with(&String::from_utf8_lossy(bytes), &parameters);
        parsed.and_then(|mut parsed| parameters.apply_settings(&mut parsed.statement))
    };
    let outcome = std::thread::scope(|scope| {
        std::thread::Builder::new().stack_size(shoal_sql::STACK_BYTES).spawn_scoped(scope, parse).unwrap().join()
    });
    _ = outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).map_err(check_refusal);
}

pub(super) fn postgres_seeds() -> Vec<Vec<u8>> {
    lines_of(
        r#"SELECT '{{1,2},{NULL,"3"}}'::int[], a = ANY ('{a,b}'), 'int4[]'::regtype, 's.t'::regclass, '\x00ff'::bytea FROM t
        SELECT '1 year -02:03:04.5'::interval, 'P1Y2M'::interval, '2026-01-02 03:04+05'::timestamptz, 1.5::numeric(5, 2)
        SELECT a ~* '^a\mb', substring(a from '(b)'), a SIMILAR TO 'x%', to_char(at, 'FMMonth DD, "of" YYYY') FROM t
        SELECT j #>> '{a,0}', j -> 'a', json_build_object('a', ARRAY[1]), a OPERATOR(pg_catalog.~) 'b' FROM pg_class c"#,
    )
}

pub(super) fn spark_sql(bytes: &[u8]) {
    let text = &*String::from_utf8_lossy(bytes);
    _ = shoal_spark_sql::parse_statement(text, &SqlBindings::default(), &mut Plan::default()).map_err(check_refusal);
    _ = shoal_spark_sql::parse_expression(text, &mut Plan::default()).map_err(check_refusal);
    _ = shoal_spark_sql::parse_schema(text).map_err(check_refusal);
    _ = shoal_spark_sql::parse_name(text).map_err(check_refusal);
}

pub(super) fn spark_seeds() -> Vec<Vec<u8>> {
    lines_of(
        r#"WITH c AS (SELECT 1L AS `a b`) SELECT /*+ BROADCAST(c) */ * FROM c LATERAL VIEW explode(array(1.5BD)) t AS x
        SELECT a, sum(b) OVER w FROM t GROUP BY ROLLUP (a, b) WINDOW w AS (ORDER BY a ROWS 2 PRECEDING) LIMIT 1
        SELECT * FROM t TABLESAMPLE (10 PERCENT) PIVOT (max(a) FOR b IN (1 AS x)) LEFT ANTI JOIN u USING (a) EXCEPT TABLE v
        CASE WHEN a[0].b RLIKE r'\d' THEN INTERVAL '1 02:03:04.5' DAY TO SECOND ELSE INTERVAL -3 MONTHS 2 YEARS END
        transform(a, (x, i) -> CAST(x AS DECIMAL(10, 2)) + X'1F' || '\u00e9\101' || TIMESTAMP '2026-01-02 03:04:05') AS b
        CREATE TABLE IF NOT EXISTS s.t (a INT NOT NULL COMMENT 'c') USING delta PARTITIONED BY (a) TBLPROPERTIES ('k' = 1)
        MERGE INTO t USING u ON t.a = u.a WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT (a) VALUES (1e3)
        ALTER TABLE t ADD COLUMNS (b ARRAY<INT> AFTER a)
        a ARRAY<STRUCT<b: MAP<STRING, VARCHAR(3)>, c: INTERVAL YEAR TO MONTH>>, d TIMESTAMP_NTZ
        {"type":"struct","fields":[{"name":"a","type":{"type":"array","elementType":"decimal(5,2)","containsNull":true}}]}"#,
    )
}

/// Takes a text as each kind of pattern, path and type that a query has in a string.
pub(super) fn patterns(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    _ = shoal_glob::Glob::new(&text).map(|glob| glob.is_match("b/a.csv")).map_err(check_refusal);
    _ = shoal_sql::duration_us(&text, "a duration").map_err(check_refusal);
    let (folder, literal) = (Folder::new(), quoted_text(&text));
    for call in ["s LIKE ?", "s SIMILAR TO ?", "regexp_extract(s, ?)", "json_extract(s, ?)", "arrow_cast(NULL, ?)"] {
        folder.query(&format!(r#"SELECT {} FROM (VALUES ('{{"a": [1]}}')) t(s)"#, call.replace('?', &literal)));
    }
}

pub(super) fn pattern_seeds() -> Vec<Vec<u8>> {
    lines_of(
        r#"b/**/{a,[!x-z]?\*}.csv
        %(a|b{1,2})+_\%[[:alpha:]]
        $.a[0]."b c"[#-1]
        Struct("a": List(Decimal128(10, 2)), "b": FixedSizeList(2 x Timestamp(ns, "UTC")))
        1 day 2.5 hours"#,
    )
}

fn lines_of(text: &str) -> Vec<Vec<u8>> {
    text.lines().map(|line| line.trim().into()).collect()
}
