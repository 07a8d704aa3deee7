//! Fuzzes the parsers of files, SQL and patterns. `fuzz/README.md` says how to run them for longer.
//!
//! No input may cause a panic, an internal error or a stack overflow, or reach the memory cap of `shoal-fuzz`. These
//! tests have a binary of their own because that cap is the allocator's.

#[path = "fuzz/files.rs"]
mod files;
#[path = "fuzz/lakes.rs"]
mod lakes;
#[allow(dead_code, reason = "these tests need a part of it")]
mod mesh;
#[path = "fuzz/queries.rs"]
mod queries;
#[path = "fuzz/texts.rs"]
mod texts;

use shoal_fuzz::InputKind::{Bytes, Text};
use shoal_fuzz::Target;

/// Declares a test for each target: its function, its seeds, the kind of its inputs and their number in a short run.
macro_rules! targets {
    ($($(#[$condition:meta])* $name:ident: $run:expr, $seeds:expr, $kind:expr, $inputs:expr;)*) => {
        $(
            $(#[$condition])*
            #[test]
            fn $name() {
                Target { name: stringify!($name), run: $run, seeds: $seeds }.fuzz($kind, $inputs);
            }
        )*
    };
}

targets! {
    csv: files::csv, files::csv_seeds, Text, 30;
    json: files::json, files::json_seeds, Text, 30;
    parquet: files::parquet, files::parquet_seeds, Bytes, 60;
    arrow_ipc: files::arrow_ipc, files::arrow_seeds, Bytes, 60;
    orc: files::orc, files::orc_seeds, Bytes, 30;
    #[cfg(feature = "avro")]
    avro: files::avro, files::avro_seeds, Bytes, 60;
    workbook: files::workbook, files::sheet_seeds, Text, 30;
    archive: files::archive, files::archive_seeds, Bytes, 60;
    appended_rows: files::appended_rows, files::appended_seeds, Bytes, 500;
    delta_log: lakes::delta_log, lakes::delta_seeds, Text, 30;
    iceberg_metadata: lakes::iceberg_metadata, lakes::metadata_seeds, Text, 30;
    iceberg_manifest: lakes::iceberg_manifest, lakes::manifest_seeds, Bytes, 60;
    sql: texts::sql, texts::sql_seeds, Text, 300;
    postgres_sql: texts::postgres_sql, texts::postgres_seeds, Text, 300;
    spark_sql: texts::spark_sql, texts::spark_seeds, Text, 500;
    patterns: texts::patterns, texts::pattern_seeds, Text, 20;
}

/// Long runs have found these inputs. The `parquet` crate or DataFusion took each for a bug of its own.
#[test]
fn damaged_parquet_pages_are_blamed_on_the_file() {
    files::parquet(include_bytes!("fuzz/found/long-levels.parquet"));
    files::parquet(include_bytes!("fuzz/found/index-past-rows.parquet"));
    files::appended_rows(include_bytes!("fuzz/found/short-page.append"));
}
