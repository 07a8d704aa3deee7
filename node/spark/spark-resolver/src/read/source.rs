//! What a relation reads, with its options checked.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, StringViewArray};
use arrow::datatypes::TimestampMicrosecondType;
use datafusion::common::{DataFusionError, Result, internal_err};
use shoal_arrow::error::external;
use shoal_arrow::table_kind::TableKind;
use shoal_engine::{
    DatabaseUrl, Encoding, ReadOptions, RecordEnd, RecordSyntax, TableRequest, TableVersion, catalog_folder,
};
use shoal_spark_functions::{CastMode, RecordFormat, cast_array, error, refusal};
use shoal_spark_plan::{FormatOptions, Read, RelationId, RelationKind, Settings, SparkType, StructField, spark_error};

use super::listing::FileListing;
use super::{OptionList, plain_path};
use crate::jdbc;

const CATALOG: &str = "spark_catalog";

pub(super) enum ReadSource<'a> {
    Stored {
        name: StoredName,
        version: Option<TableVersion>,
    },
    /// A Delta or an Iceberg table, by its folder.
    Lake {
        folder: String,
        version: Option<TableVersion>,
        is_delta: bool,
    },
    Files(Box<SourceFiles<'a>>),
    Database(Box<DatabaseUrl>),
    /// Records in the one column of a relation.
    Column {
        input: RelationId,
        format: Box<RecordFormat>,
        schema: Option<&'a [StructField]>,
    },
}

pub(super) struct SourceFiles<'a> {
    pub format: SourceFormat,
    pub schema: Option<&'a [StructField]>,
    pub listing: FileListing,
    /// The option `timeZone`.
    pub zone: Option<&'a String>,
    options: ReadOptions,
}

pub(super) enum SourceFormat {
    /// The files have a schema.
    Typed(TableKind),
    Text,
    Records(Box<RecordFormat>),
}

/// The name of a table of the catalogue, in lower case.
pub(crate) struct StoredName {
    database: String,
    table: String,
}

impl StoredName {
    pub(crate) fn of(name: &[String], settings: &Settings) -> Result<Self> {
        let (database, table) = match name {
            [table] => (&settings.database, table),
            [database, table] => (database, table),
            [catalog, database, table] if catalog.eq_ignore_ascii_case(CATALOG) => (database, table),
            _ => {
                let what = format!("The name `{}` is not in {CATALOG}, which is the only catalog.", name.join("`.`"));
                return Err(error("REQUIRES_SINGLE_PART_NAMESPACE", what));
            }
        };
        Ok(Self { database: database.to_lowercase(), table: table.to_lowercase() })
    }

    pub(crate) fn folder(&self) -> Result<String> {
        catalog_folder(&self.database, &self.table).map_err(external)
    }

    pub(crate) fn qualifier(&self) -> Vec<String> {
        vec![CATALOG.into(), self.database.clone(), self.table.clone()]
    }

    pub(crate) fn error(&self, class: &str, what: &str) -> shoal_types::Error {
        spark_error(class, format!("The table or view `{}`.`{}` {what}.", self.database, self.table))
    }

    pub(crate) fn not_found(&self) -> DataFusionError {
        external(self.error("TABLE_OR_VIEW_NOT_FOUND", "cannot be found"))
    }
}

/// Returns the name of a format, and refuses one that Shoal lacks.
pub(crate) fn format_of(format: Option<&str>, settings: &Settings) -> Result<String> {
    let format = format.unwrap_or(&settings.default_format).to_lowercase();
    match format.as_str() {
        "com.databricks.spark.csv" | "org.apache.spark.sql.csv" => Ok("csv".into()),
        "org.apache.spark.sql.json" => Ok("json".into()),
        "org.apache.spark.sql.parquet" => Ok("parquet".into()),
        "parquet" | "csv" | "json" | "text" | "delta" | "avro" | "orc" | "iceberg" | "jdbc" | "noop" => Ok(format),
        "xml" | "binaryfile" | "image" | "libsvm" | "kafka" | "hive" => {
            Err(refusal(format!("the format {format}"), "it has parquet, csv, json, text and delta"))
        }
        _ => Err(error("DATA_SOURCE_NOT_FOUND", format!("Failed to find the data source: {format}."))),
    }
}

impl<'a> ReadSource<'a> {
    pub(super) fn of(kind: &'a RelationKind, settings: &Settings) -> Result<Self> {
        match kind {
            RelationKind::Table { name, options } => {
                let version = only_version(OptionList(options.clone()), settings)?;
                Ok(Self::Stored { name: StoredName::of(name, settings)?, version })
            }
            RelationKind::Read(read) => Self::of_read(read, settings),
            RelationKind::Parse { input, format, schema, options } if format == "csv" || format == "json" => {
                let format = Box::new(RecordFormat::new(format == "csv", options, settings)?);
                if format.dialect().is_some_and(|dialect| dialect.has_header || dialect.comment.is_some()) {
                    return Err(refusal("a header or comments in a DataFrame of CSV", "filter those rows out first"));
                }
                Ok(Self::Column { input: *input, format, schema: schema.as_deref() })
            }
            RelationKind::Parse { format, .. } => Err(refusal(format!("parsing a DataFrame as {format}"), "")),
            _ => internal_err!("a relation that reads nothing"),
        }
    }

    fn of_read(read: &'a Read, settings: &Settings) -> Result<Self> {
        let (name, mut options) = (format_of(read.format.as_deref(), settings)?, OptionList(read.options.clone()));
        if name == jdbc::FORMAT {
            return Ok(Self::Database(jdbc::read_url(read)?.into()));
        }
        let paths: Vec<String> = read.paths.iter().chain(&options.text("path")).map(|path| plain_path(path)).collect();
        if paths.iter().any(String::is_empty) {
            return Err(error("PATH_NOT_FOUND", "A path cannot be empty."));
        }
        if name != "csv" {
            options.without_effect(&["header", "inferschema"]);
        }
        if let "delta" | "iceberg" = name.as_str() {
            let ([folder], None) = (&paths[..], &read.schema) else {
                return Err(refusal(format!("reading {name} with a schema, or with other than one path"), ""));
            };
            options.without_effect(&["mergeschema"]);
            let version = only_version(options, settings)?;
            return Ok(Self::Lake { folder: folder.clone(), version, is_delta: name == "delta" });
        }
        let listing = FileListing::new(paths, &mut options)?;
        let mut reading = ReadOptions::default();
        reading.is_as_in_spark = true;
        reading.is_case_sensitive = settings.is_case_sensitive;
        let merges = options.flag("mergeschema")?.unwrap_or(settings.merges_schemas && name != "orc");
        reading.has_columns_of_first = !merges && read.schema.is_none();
        // The ending of a file tells its compression, and inference reads all records.
        options.without_effect(&["compression", "samplingratio"]);
        options.0.retain(|name, value| {
            !(matches!(name.as_str(), "ignorecorruptfiles" | "ignoremissingfiles")
                && value.eq_ignore_ascii_case("false"))
        });
        let format = match name.as_str() {
            "parquet" => options.finish(&name).map(|()| SourceFormat::Typed(TableKind::Parquet))?,
            "avro" => options.finish(&name).map(|()| SourceFormat::Typed(TableKind::Avro))?,
            "orc" => options.finish(&name).map(|()| SourceFormat::Typed(TableKind::Orc))?,
            "noop" => return Err(refusal("reading the format noop", "")),
            _ => text_format(&name, options, &mut reading, settings)?,
        };
        let (schema, zone) = (read.schema.as_deref(), read.options.get("timezone"));
        Ok(Self::Files(Box::new(SourceFiles { format, schema, listing, zone, options: reading })))
    }

    /// Returns the request for the session's table `name`, if it needs one. `with_names` adds the names of files.
    pub(super) fn request(self, name: String, with_names: bool) -> Result<Option<TableRequest>> {
        Ok(Some(match self {
            Self::Stored { name: stored, version: None } => TableRequest::stored(name, stored.folder()?),
            Self::Stored { name: stored, version } => TableRequest::delta(name, stored.folder()?, version),
            Self::Lake { folder, version, is_delta: true } => TableRequest::delta(name, folder, version),
            Self::Lake { folder, version, .. } => TableRequest::iceberg(name, folder, version).map_err(external)?,
            Self::Files(mut files) => {
                files.options.with_names = with_names;
                let kind = if let SourceFormat::Typed(kind) = files.format { kind } else { TableKind::Text };
                TableRequest::files(name, files.listing.paths.clone(), (kind, files.options), Arc::new(files.listing))
            }
            Self::Database(url) => TableRequest::database(name, *url),
            Self::Column { .. } => return Ok(None),
        }))
    }
}

/// Reads the options of CSV, JSON or text, and tells `reading` where records end.
fn text_format(
    name: &str,
    mut options: OptionList,
    reading: &mut ReadOptions,
    settings: &Settings,
) -> Result<SourceFormat> {
    let (charset, encoding) = (options.text("charset"), options.text("encoding"));
    reading.encoding = Some(Encoding::named(encoding.or(charset).as_deref().unwrap_or("utf-8")).map_err(external)?);
    let mut end = match options.text("linesep").as_deref().map(str::as_bytes) {
        None => RecordEnd::Line,
        Some(b"\r\n") => RecordEnd::ReturnAndFeed,
        Some([end]) => RecordEnd::Byte(*end),
        Some(_) => return Err(refusal("a lineSep that is not one ASCII character", "")),
    };
    if name == "text" {
        end = if options.flag("wholetext")? == Some(true) { RecordEnd::File } else { end };
        reading.records = Some(RecordSyntax { end, comment: None, skips_blanks: false });
        return options.finish(name).map(|()| SourceFormat::Text);
    }
    let rest: FormatOptions = options.0.clone();
    let format = RecordFormat::new(name == "csv", &rest, settings)?;
    if options.flag("multiline")? == Some(true) {
        end = match format.dialect() {
            None => RecordEnd::File,
            Some(_) if matches!(end, RecordEnd::Byte(end) if end != b'\n' && end != b'\r') => {
                return Err(refusal("multiLine together with this lineSep", ""));
            }
            Some(csv) => {
                RecordEnd::LineOutsideQuotes { delimiter: csv.delimiter, quote: csv.quote, escape: csv.escape }
            }
        };
    }
    reading.records =
        Some(RecordSyntax { end, comment: format.dialect().and_then(|csv| csv.comment), skips_blanks: true });
    Ok(SourceFormat::Records(Box::new(format)))
}

/// Returns the version that the options of a reader choose.
pub fn table_version(options: FormatOptions, settings: &Settings) -> shoal_types::Result<Option<TableVersion>> {
    only_version(OptionList(options), settings).map_err(shoal_arrow::error::planning_error)
}

/// Reads the options of a table, which can only choose a version.
fn only_version(mut options: OptionList, settings: &Settings) -> Result<Option<TableVersion>> {
    options.text(shoal_spark_plan::StreamStep::DELTA_SLICE_OPTION);
    let number = options.text("versionasof").or_else(|| options.text("snapshot-id"));
    let version = match (number, options.text("timestampasof")) {
        (None, None) => None,
        (Some(number), None) if let Ok(number) = number.parse() => Some(TableVersion::Number(number)),
        (None, Some(time)) => {
            let time: ArrayRef = Arc::new(StringViewArray::from(vec![time]));
            let time = cast_array(&time, &SparkType::Timestamp.to_arrow(), CastMode::Ansi, &settings.time_zone)?;
            Some(TableVersion::Time(time.as_primitive::<TimestampMicrosecondType>().value(0).div_euclid(1000)))
        }
        _ => return Err(error("INVALID_TIME_TRAVEL_SPEC", "Give either a version's number or a timestamp.")),
    };
    options.finish("a table").map(|()| version)
}
