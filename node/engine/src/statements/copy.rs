//! `COPY … TO`: writes plain Parquet, CSV or JSON files where the peer keeps its tables, or at a URL.

use arrow::datatypes::{Field, Schema};
use shoal_arrow::error::planning_error;
use shoal_arrow::schema_codec::encode_schema;
use shoal_delta::storable_type;
use shoal_ports::{STAGING_FOLDER, StoredFile};
use shoal_sql::{CopyTo, QueryPart};
use shoal_types::{Error, Format, JobPlan, Result};

use super::OutputChange;
use super::request::{ColumnMapping, StatementRequest};
use crate::planner::Sink;
use crate::writer::{FileFormat, FileLayout, FileNames, WriteDestination, WritePlan};

const OPTIONS: &str = "it takes FORMAT (parquet, csv or json), PARTITION_BY and OVERWRITE; HEADER and DELIMITER for CSV; \
                       COMPRESSION for Parquet";

pub(super) async fn plan(request: &StatementRequest<'_>, copy: &CopyTo) -> Result<JobPlan> {
    let (target, mut options) = (request.name.folder.as_str(), UnusedOptions(copy.options.clone()));
    let (parent, last) = target.rsplit_once('/').unwrap_or((".", target));
    let partition_by = options.0.remove("partition_by").unwrap_or_default();
    let is_bucket = parent.ends_with(":/");
    let is_one_file = !copy.is_folder && !is_bucket && last.contains('.') && partition_by.is_empty();
    let format = options.format(is_one_file.then_some(last))?;
    let overwrites = options.flag("overwrite")?.unwrap_or(false);
    if let Some(option) = options.0.keys().next() {
        return Err(Error::invalid(format!("this COPY has no option {}", option.to_uppercase()), OPTIONS));
    }
    let (folder, names) =
        if is_one_file { (parent, FileNames::One(last.to_owned())) } else { (target, FileNames::Parts) };
    let change = if is_one_file { OutputChange::WriteFile } else { OutputChange::of_folder(overwrites) };
    change.check(target, request.catalog.planning).await?;
    if !is_one_file && !overwrites && has_output(folder, &request.catalog.store()?.list(folder, None).await?) {
        let hint = "name another folder, or replace what is there: COPY … (OVERWRITE)";
        return Err(Error::invalid(format!("there is something in '{folder}' already"), hint));
    }
    let query = request.prepare(QueryPart::Rows, None).await?;
    let given = request.schema_of(&query).await?;
    let partition_columns: Vec<usize> =
        partition_by.iter().map(|name| request.column(&given, name)).collect::<Result<_>>()?;
    if (0..given.fields().len()).all(|at| partition_columns.contains(&at)) {
        return Err(Error::invalid("PARTITION_BY leaves no column for the files", "select another column too"));
    }
    let field = |(at, field): (usize, &std::sync::Arc<Field>)| {
        // The values of folders are spelled as in a table.
        let stored = storable_type(field.data_type()).filter(|_| partition_columns.contains(&at));
        Field::new(field.name(), stored.unwrap_or_else(|| field.data_type().clone()), true)
    };
    let schema = Schema::new(given.fields().iter().enumerate().map(field).collect::<Vec<_>>());
    let ColumnMapping { sources, action } = ColumnMapping::in_order(schema.fields().len());
    let schema = encode_schema(&schema).map_err(planning_error)?;
    let files = FileLayout {
        folder: folder.to_owned(),
        schema,
        sources,
        action,
        partition_columns,
        format,
        names,
        rows_max: None,
    };
    let write = WritePlan { files, destination: WriteDestination::Files { overwrites }, is_gathered: is_one_file };
    request.job(&query, Sink::Write(write.into())).await
}

/// Whether a folder's files are more than what writes have staged there.
pub(super) fn has_output(folder: &str, files: &[StoredFile]) -> bool {
    let staging = format!("{folder}/{STAGING_FOLDER}/");
    files.iter().any(|stored| !stored.file.name.starts_with(&staging))
}

/// The options that have not been used yet.
struct UnusedOptions(std::collections::BTreeMap<String, Vec<String>>);

impl UnusedOptions {
    fn format(&mut self, file: Option<&str>) -> Result<FileFormat> {
        let ending = file.and_then(|file| file.rsplit('.').next()).map(str::to_ascii_lowercase);
        let said = self.text("format").map(|format| format.to_ascii_lowercase());
        let format = said.or_else(|| ending.clone()).unwrap_or_else(|| "parquet".into());
        let of_name = |ending: &str| Format::of_name(&format!("file.{ending}"));
        if let Some(ending) = ending.as_deref().filter(|ending| ["gz", "zst", "bz2", "xz"].contains(ending)) {
            return Err(Error::invalid(format!("a peer writes no .{ending} files"), "Parquet is compressed by itself"));
        }
        match of_name(&format) {
            Format::Parquet => Ok(FileFormat::Parquet { compression: self.codec()? }),
            Format::Json => Ok(FileFormat::Json),
            Format::Csv => {
                let said = ["delimiter", "delim", "sep"].into_iter().find_map(|name| self.text(name));
                let delimiter = match said.as_deref().map(str::as_bytes) {
                    None if format == "tsv" || ending.as_deref() == Some("tsv") => b'\t',
                    None => b',',
                    Some(b"\\t") => b'\t',
                    Some([one]) if !b"\"\r\n".contains(one) => *one,
                    Some(_) => return Err(Error::invalid("DELIMITER is one character", "for example DELIMITER ';'")),
                };
                Ok(FileFormat::Csv { delimiter, has_header: self.flag("header")?.unwrap_or(true) })
            }
            _ => Err(Error::invalid(format!("a peer does not write {format}"), OPTIONS)),
        }
    }

    fn codec(&mut self) -> Result<String> {
        let said = self.text("compression").map(|codec| codec.to_ascii_lowercase());
        Ok(match said.as_deref() {
            None | Some("snappy") => "snappy",
            Some("zstd") => "zstd(3)",
            Some("gzip") => "gzip(6)",
            Some("lz4" | "lz4_raw") => "lz4_raw",
            Some("none" | "uncompressed") => "uncompressed",
            Some(other) => {
                return Err(Error::invalid(
                    format!("there is no COMPRESSION {other}"),
                    "there are snappy, zstd, gzip, lz4 and none",
                ));
            }
        }
        .to_owned())
    }

    fn text(&mut self, name: &str) -> Option<String> {
        self.0.remove(name).map(|values| values.concat())
    }

    fn flag(&mut self, name: &str) -> Result<Option<bool>> {
        match self.text(name).map(|value| value.to_ascii_lowercase()).as_deref() {
            None => Ok(None),
            Some("" | "true" | "1" | "on") => Ok(Some(true)),
            Some("false" | "0" | "off") => Ok(Some(false)),
            Some(other) => {
                Err(Error::invalid(format!("{} is true or false, not {other}", name.to_uppercase()), OPTIONS))
            }
        }
    }
}
