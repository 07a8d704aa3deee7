//! `COPY … TO`: writes plain Parquet, CSV or JSON files where the peer keeps its tables, or at a URL.

use arrow::datatypes::{Field, Schema};
use shoal_arrow::error::planning_error;
use shoal_arrow::schema_codec::encode_schema;
use shoal_columns::ORDERED_FORMAT;
use shoal_delta::{FileTuning, storable_type};
use shoal_formats::write::{Compression, CopyTarget, FormatKind, WriteOptions, check_parquet_types};
use shoal_ports::{STAGING_FOLDER, StoredFile};
use shoal_sql::{CopyTo, QueryPart};
use shoal_types::{Error, Format, JobPlan, Result};

use super::request::{ColumnMapping, StatementRequest};
use crate::front_end::WriteCodec;
use crate::planner::Sink;
use crate::planner::output_guard::OutputChange;
use crate::writer::{FileFormat, FileLayout, FileNames, WriteDestination, WritePlan};

/// A task of a Rust pipeline reads a file of blocks whole.
const BLOCK_FILE_BYTES: u64 = 4 << 20;

pub(super) async fn plan(request: &StatementRequest<'_>, copy: &CopyTo) -> Result<JobPlan> {
    let (target, options) = (request.name.folder.as_str(), WriteOptions::default().with(&copy.options)?);
    let (parent, last) = target.rsplit_once('/').unwrap_or((".", target));
    let written = CopyTarget::of(&format!("{target}{}", if copy.is_folder { "/" } else { "" }), &options)?;
    let (is_one_file, format) = (written.is_one_file, file_format(&options, &written)?);
    let overwrites = options.overwrites == Some(true);
    let (folder, names) =
        if is_one_file { (parent, FileNames::One(last.to_owned())) } else { (target, FileNames::Parts) };
    let change = if is_one_file { OutputChange::WriteFile } else { OutputChange::of_folder(overwrites) };
    change.check(target, request.catalog.planning).await?;
    if !is_one_file && !overwrites && has_output(folder, &request.catalog.store()?.list(folder, None).await?) {
        let hint = "name another folder, or replace what is there: COPY … (OVERWRITE)";
        return Err(Error::invalid(format!("there is something in '{folder}' already"), hint));
    }
    if is_one_file && options.overwrites == Some(false) && request.catalog.store()?.find(target).await?.is_some() {
        return Err(WriteOptions::file_exists(target));
    }
    let query = request.prepare(QueryPart::Rows, None).await?;
    let given = request.schema_of(&query).await?;
    if written.format() == Format::Parquet {
        check_parquet_types(&given)?;
    }
    let partition_columns: Vec<usize> =
        options.partition_by.iter().map(|name| request.column(&given, name)).collect::<Result<_>>()?;
    if (0..given.fields().len()).all(|at| partition_columns.contains(&at)) {
        return Err(Error::invalid("PARTITION_BY leaves no column for the files", "select another column too"));
    }
    let field = |(at, field): (usize, &std::sync::Arc<Field>)| {
        // The values of folders are spelled as in a table.
        let stored = storable_type(field.data_type()).filter(|_| partition_columns.contains(&at));
        Field::new(field.name(), stored.unwrap_or_else(|| field.data_type().clone()), true)
    };
    let fields: Vec<_> = given.fields().iter().enumerate().map(field).collect();
    let schema = Schema::new_with_metadata(fields, given.metadata().clone());
    let ColumnMapping { sources, action } = ColumnMapping::in_order(schema.fields().len());
    let schema = encode_schema(&schema).map_err(planning_error)?;
    let tuning = FileTuning {
        bytes_target: (format == FileFormat::Columns).then_some(BLOCK_FILE_BYTES),
        ..FileTuning::default()
    };
    let files = FileLayout {
        folder: folder.to_owned(),
        schema,
        sources,
        action,
        partition_columns,
        format,
        names,
        rows_max: None,
        physical_schema: None,
        records_changes: false,
        returns_changes: false,
        padded_lengths: Vec::new(),
        is_exact: false,
        tuning,
    };
    let write = WritePlan::new(
        files,
        WriteDestination::Files { overwrites },
        is_one_file || written.format_name == ORDERED_FORMAT,
    );
    request.job(&query, Sink::Write(write.into())).await
}

/// Whether a folder's files are more than what writes have staged there.
pub(super) fn has_output(folder: &str, files: &[StoredFile]) -> bool {
    let staging = format!("{folder}/{STAGING_FOLDER}/");
    files.iter().any(|stored| !stored.file.name.starts_with(&staging))
}

fn file_format(options: &WriteOptions, target: &CopyTarget) -> Result<FileFormat> {
    let (name, separator) = (target.format_name.as_str(), target.separator);
    let (text, kind) = match target.format() {
        Format::Parquet if target.compression != Compression::None => {
            let what = "Parquet is compressed within, not as a whole";
            return Err(Error::invalid(what, "end the name in .parquet, .csv.gz or .jsonl.gz"));
        }
        Format::Parquet => {
            options.check(name, FormatKind::Other)?;
            return Ok(FileFormat::Parquet { compression: options.parquet_codec()?.unwrap_or("snappy").into() });
        }
        _ if [shoal_columns::FORMAT, ORDERED_FORMAT].contains(&name) => return Ok(FileFormat::Columns),
        Format::Json => (FileFormat::Json, FormatKind::Other),
        Format::Csv => {
            let csv = FileFormat::Csv { style: options.csv_style(separator), has_header: !options.omits_header };
            (csv, FormatKind::Separated(separator))
        }
        _ => {
            return Err(Error::invalid(
                format!("a peer does not write {name}"),
                "it writes parquet, csv, tsv and json",
            ));
        }
    };
    options.check(name, kind)?;
    Ok(match options.text_compression(name, target.compression)? {
        Compression::None => text,
        Compression::Gzip => FileFormat::Compressed(text.into(), WriteCodec::Gzip),
        Compression::Zstd => FileFormat::Compressed(text.into(), WriteCodec::Zstd),
    })
}
