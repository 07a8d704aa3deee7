//! Where a query writes, with the writer's options checked.

use std::num::NonZeroU64;

use datafusion::common::Result;
use shoal_engine::{TableOptions, WriteCodec, WriteFormat, WriteMode, WriteRequest};
use shoal_spark_functions::{RecordFormat, error, refusal};
use shoal_spark_plan::{Query, RelationKind, SaveMode, Settings, Write, WriteTarget, spark_error, table_option};
use shoal_types::shown_url;

use super::change::change_shape;
use super::table_options::take_table_options;
use crate::read::{OptionList, StoredName, format_of, plain_path};

pub(super) struct WriteDestination {
    pub request: WriteRequest,
    pub layout: WriteLayout,
}

pub(super) enum WriteLayout {
    Table(TableLayout),
    Files(FileLayout),
}

pub(super) enum FileLayout {
    Parquet,
    Text,
    Records(Box<RecordFormat>),
}

pub(super) struct TableLayout {
    /// Whether the rows get the columns of the table, if there is one.
    pub keeps_columns: bool,
    /// Whether some of its rows are written again: those that a condition does not replace.
    pub keeps_rows: bool,
    pub replace_where: Option<String>,
    /// Whether it only searches the files that have rows to replace.
    pub searches_files: bool,
    pub adds_columns: bool,
    /// Whether the script asks for Delta, where columns may be left out and partition columns keep their places.
    pub is_delta: bool,
    /// Whether values are cast to the types of the table. Otherwise they must have them.
    pub casts: bool,
    pub options: Box<TableOptions>,
}

impl WriteDestination {
    /// Returns `None` if no files are written.
    pub(super) fn of(query: &Query) -> Result<Option<Self>> {
        let Some(write) = &query.write else { return Ok(None) };
        let (settings, mut options) = (&query.settings, OptionList(write.options.clone()));
        let format = format_of(write.format.as_deref(), settings)?;
        if format == crate::jdbc::FORMAT {
            return Ok(None);
        }
        if format != "csv" {
            options.without_effect(&["header"]);
        }
        options.without_effect(&["inferschema"]);
        let is_dynamic = match options.text("partitionoverwritemode").map(|mode| mode.to_lowercase()).as_deref() {
            None => settings.overwrites_partitions && !options.0.contains_key("replacewhere"),
            Some(mode @ ("static" | "dynamic")) => mode == "dynamic",
            Some(mode) => return Err(error("INVALID_OPTIONS", format!("There is no partitionOverwriteMode {mode}."))),
        };
        let invalid = |_| error("INVALID_OPTIONS", "maxRecordsPerFile is a whole number.");
        let rows = options.text("maxrecordsperfile").map_or(Ok(settings.file_rows_max), |rows| rows.trim().parse());
        let file_rows_max = u64::try_from(rows.map_err(invalid)?).ok().and_then(NonZeroU64::new);
        let (folder, name) = match (&write.target, options.text("path")) {
            (WriteTarget::Path(_) | WriteTarget::Unnamed, _) if format == "noop" => return Ok(None),
            (WriteTarget::Path(path), None) => (plain_path(path), None),
            (WriteTarget::Unnamed | WriteTarget::Change(_), Some(path)) => (plain_path(&path), None),
            (WriteTarget::Path(_) | WriteTarget::Unnamed | WriteTarget::Change(_), _) => {
                return Err(error("INVALID_OPTIONS", "Give one path: to save(), or as the option path."));
            }
            (WriteTarget::Table { name, .. } | WriteTarget::Insert { name, .. }, path) => {
                let name = StoredName::of(name, settings)?;
                (path.map_or_else(|| name.folder(), |path| Ok(plain_path(&path)))?, Some(name))
            }
        };
        let taken = match &name {
            Some(name) => name.error("TABLE_OR_VIEW_ALREADY_EXISTS", "already exists"),
            None => {
                let what =
                    format!("Path {} already exists. Set mode as \"overwrite\" to replace it.", shown_url(&folder));
                spark_error("PATH_ALREADY_EXISTS", what)
            }
        };
        let mut mode = match write.mode {
            SaveMode::ErrorIfExists => WriteMode::Fail(taken),
            SaveMode::Ignore => WriteMode::Skip,
            SaveMode::Append => WriteMode::Append,
            SaveMode::Overwrite if !is_dynamic => WriteMode::Overwrite,
            SaveMode::Overwrite | SaveMode::OverwritePartitions => WriteMode::OverwritePartitions,
        };
        let (format, layout) = match name.is_some() || format == "delta" {
            true => table_format((write, format == "delta"), name, &mut mode, options)?,
            false => file_format(&format, options, settings)?,
        };
        let (partition_by, is_gathered) = (write.partition_by.clone(), has_one_partition(query));
        let request = WriteRequest { folder, format, mode, partition_by, is_gathered, file_rows_max };
        Ok(Some(Self { request, layout }))
    }
}

fn table_format(
    (write, is_delta): (&Write, bool),
    name: Option<StoredName>,
    mode: &mut WriteMode,
    mut options: OptionList,
) -> Result<(WriteFormat, WriteLayout)> {
    if let Some(format) = write.format.as_deref().filter(|format| !matches!(*format, "delta" | "parquet")) {
        return Err(refusal(format!("tables of the format {format}"), "tables are Delta: leave the format out"));
    }
    let (mut table, replace_where) = (take_table_options(&mut options)?, options.text("replacewhere"));
    let searches_files = options.text(table_option::REPLACED_PART).is_some_and(|part| part == "files");
    let adds_columns = options.flag("mergeschema")? == Some(true);
    // Delta casts what is added to a table by its name, and nothing that is saved to a path.
    let casts = name.is_some() && write.mode != SaveMode::Overwrite;
    // `saveAsTable` replaces a table of Spark's own. Of a Delta table it replaces the rows.
    let is_named = matches!(write.target, WriteTarget::Table { .. });
    table.drops_keys = options.text(table_option::REPLACES).is_some();
    let is_saved = table.drops_keys || is_named && !is_delta && replace_where.is_none();
    if (is_saved || is_named) && write.mode == SaveMode::Overwrite && replace_where.is_none() {
        table.operation.get_or_insert_with(|| "CREATE OR REPLACE TABLE AS SELECT".into());
    }
    (table.keeps_properties, table.widens_columns) = (!is_saved, adds_columns);
    if let WriteTarget::Change(change) = &write.target {
        (table.change, table.widens_columns) = (Some(change_shape(change)), adds_columns && change.on.is_some());
    }
    let replaces_columns = options.flag("overwriteschema")?;
    if replaces_columns == Some(true) && *mode == WriteMode::OverwritePartitions {
        let what = "overwriteSchema cannot be true in a dynamic partition overwrite, which keeps the other partitions.";
        return Err(error("DELTA_OVERWRITE_SCHEMA_WITH_DYNAMIC_PARTITION_OVERWRITE", what));
    }
    if replaces_columns.unwrap_or(is_saved) && write.mode == SaveMode::Overwrite && replace_where.is_none() {
        *mode = WriteMode::Replace;
    }
    if replace_where.is_some() && *mode != WriteMode::Overwrite {
        return Err(error("INVALID_OPTIONS", "replaceWhere needs the mode overwrite, and no other way to overwrite."));
    }
    options.0.retain(|name, value| name != "compression" || !value.eq_ignore_ascii_case("snappy"));
    options.finish("a Delta table")?;
    let (must_exist, has_constants) = match &write.target {
        WriteTarget::Insert { partition, .. } => (true, !partition.is_empty()),
        target => (matches!(target, WriteTarget::Table { must_exist: true, .. }), false),
    };
    let if_missing = name.filter(|_| must_exist).map(|name| name.error("TABLE_OR_VIEW_NOT_FOUND", "cannot be found"));
    let keeps_columns = matches!(mode, WriteMode::Append | WriteMode::Overwrite | WriteMode::OverwritePartitions);
    let keeps_rows = *mode == WriteMode::Overwrite && (replace_where.is_some() || has_constants);
    let layout = TableLayout {
        keeps_columns,
        keeps_rows,
        replace_where,
        searches_files,
        adds_columns,
        is_delta,
        casts,
        options: table.into(),
    };
    Ok((WriteFormat::Table { if_missing, adds_columns }, WriteLayout::Table(layout)))
}

fn file_format(format: &str, mut options: OptionList, settings: &Settings) -> Result<(WriteFormat, WriteLayout)> {
    let (codec, compression) = (options.text("codec"), options.text("compression"));
    let codec = match (compression.or(codec).map(|name| name.to_lowercase()).as_deref(), format) {
        (None | Some("snappy"), "parquet") => WriteCodec::Snappy,
        (None | Some("none" | "uncompressed"), _) => WriteCodec::None,
        (Some("gzip"), _) => WriteCodec::Gzip,
        (Some("zstd"), _) => WriteCodec::Zstd,
        (Some("lz4" | "lz4_raw"), "parquet") => WriteCodec::Lz4,
        (Some("brotli"), "parquet") => WriteCodec::Brotli,
        (Some(other), _) => {
            return Err(refusal(format!("writing {format} with the compression {other}"), "take gzip or zstd"));
        }
    };
    options.without_effect(&["mergeschema", "overwriteschema"]);
    if format == "parquet" {
        return options.finish(format).map(|()| (WriteFormat::Parquet(codec), WriteLayout::Files(FileLayout::Parquet)));
    }
    let separator = options.text("linesep").unwrap_or_else(|| "\n".into());
    let is_utf_8 = |value: &str| matches!(value.to_lowercase().as_str(), "utf-8" | "utf8");
    options.0.retain(|name, value| !(matches!(name.as_str(), "encoding" | "charset") && is_utf_8(value)));
    let (ending, has_header, layout) = match format {
        "text" => options.finish(format).map(|()| ("txt", false, FileLayout::Text))?,
        "csv" | "json" => {
            options.0.extend((format == "csv").then(|| ("LINE END".into(), separator.clone())));
            let records = RecordFormat::new(format == "csv", &options.0, settings)?;
            (format, records.dialect().is_some_and(|dialect| dialect.has_header), FileLayout::Records(records.into()))
        }
        _ => {
            return Err(refusal(
                format!("writing the format {format}"),
                "it writes parquet, csv, json, text and delta",
            ));
        }
    };
    Ok((WriteFormat::Lines { ending: ending.into(), has_header, separator, codec }, WriteLayout::Files(layout)))
}

/// Whether the rows come from `coalesce(1)` or `repartition(1)`, by which scripts ask for one file.
fn has_one_partition(query: &Query) -> bool {
    use RelationKind::*;
    let mut relation = query.root;
    loop {
        relation = match &query.plan[relation].kind {
            Repartition { partitions, .. } => return *partitions == Some(1),
            Project { input, .. } | WithColumns { input, .. } | Filter { input, .. } | Sort { input, .. } => *input,
            Drop { input, .. } | Rename { input, .. } | ToDf { input, .. } | Alias { input, .. } => *input,
            _ => return false,
        };
    }
}
