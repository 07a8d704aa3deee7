//! The format `jdbc`: turns its options into the URL of a PostgreSQL table.

mod passwords;

use datafusion::common::Result;
use shoal_arrow::error::external;
use shoal_engine::{DatabaseUrl, DatabaseWrite, IfTableExists};
use shoal_spark_functions::{SparkTimeZone, error, refusal};
use shoal_spark_plan::{Query, Read, SaveMode, WriteTarget, spark_error};

pub use self::passwords::source_with_sealed_passwords;
use crate::read::{OptionList, format_of};

pub(crate) const FORMAT: &str = "jdbc";

/// These say how Spark moves the rows, and not which. The engine splits and batches by itself.
const TUNING: [&str; 7] =
    ["driver", "rewritebatchedinserts", "fetchsize", "batchsize", "partitioncolumn", "lowerbound", "upperbound"];

pub(crate) fn read_url(read: &Read) -> Result<DatabaseUrl> {
    if read.schema.is_some() || !read.paths.is_empty() {
        return Err(refusal("reading jdbc with a schema or a path", "cast the columns after reading"));
    }
    url_of(OptionList(read.options.clone()))
}

/// Returns the write to a database that a query asks for, if it does.
pub(crate) fn database_write(query: &Query) -> Result<Option<DatabaseWrite>> {
    let Some(write) = &query.write else { return Ok(None) };
    if format_of(write.format.as_deref(), &query.settings)? != FORMAT {
        return Ok(None);
    }
    if !matches!(write.target, WriteTarget::Unnamed) || !write.partition_by.is_empty() {
        return Err(refusal("writing jdbc with a path, a table's name or partitions", "give dbtable, and call save()"));
    }
    let mut options = OptionList(write.options.clone());
    let (keeps_table, url) = (options.flag("truncate")? == Some(true), url_of(options)?);
    let if_exists = match write.mode {
        SaveMode::ErrorIfExists => {
            IfTableExists::Fail(spark_error("TABLE_OR_VIEW_ALREADY_EXISTS", format!("The table {url} already exists.")))
        }
        SaveMode::Ignore => IfTableExists::Skip,
        SaveMode::Append => IfTableExists::Append,
        SaveMode::Overwrite if keeps_table => IfTableExists::Overwrite,
        SaveMode::Overwrite => IfTableExists::Replace,
        SaveMode::OverwritePartitions => return Err(refusal("overwriting partitions by jdbc", "")),
    };
    let mut write = DatabaseWrite::new(url, if_exists);
    write.zone = match SparkTimeZone::named(&query.settings.time_zone)? {
        SparkTimeZone::Fixed(0) => None,
        SparkTimeZone::Fixed(east) => {
            Some(format!("{}{:02}:{:02}", if east < 0 { '-' } else { '+' }, east.abs() / 3600, east.abs() / 60 % 60))
        }
        SparkTimeZone::Region(region) => Some(region.name().into()),
    };
    Ok(Some(write))
}

fn url_of(mut options: OptionList) -> Result<DatabaseUrl> {
    let url = options.text("url").ok_or_else(|| error("INVALID_OPTIONS", "The format jdbc needs the option url."))?;
    let Some(url) = url.strip_prefix("jdbc:").filter(|url| url.starts_with("postgresql://")) else {
        return Err(refusal("this JDBC URL", "it reaches PostgreSQL: jdbc:postgresql://HOST:PORT/DATABASE"));
    };
    let mut parameters = vec![match (options.text("dbtable"), options.text("query")) {
        (Some(from), None) if from.trim_start().starts_with('(') => ("query", format!("SELECT * FROM {from}")),
        (Some(table), None) => ("table", table),
        (None, Some(query)) => ("query", query),
        _ => return Err(error("INVALID_OPTIONS", "Give one of the options dbtable and query.")),
    }];
    for name in ["user", "password", "ssl", "sslmode", "stringtype"] {
        parameters.extend(options.text(name).map(|value| (name, value)));
    }
    parameters.extend(options.text("numpartitions").map(|count| ("connections", count)));
    options.without_effect(&TUNING);
    options.finish(FORMAT)?;
    DatabaseUrl::of_spark(url, &parameters).map_err(external)
}
