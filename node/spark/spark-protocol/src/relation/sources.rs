//! Decodes the relations that read rows.

use shoal_spark_plan::{Read, RelationKind, spark_error, unsupported};
use shoal_spark_sql::{parse_name, parse_schema};
use shoal_types::Result;

use crate::decoder::{missing, options};
use crate::messages::relations::{self as messages, ReadKind};

pub(super) fn read(read: messages::Read) -> Result<RelationKind> {
    if read.is_streaming {
        let reader = self::read(messages::Read { is_streaming: false, ..read })?;
        return Ok(RelationKind::Stream(shoal_spark_plan::StreamStep::Source(reader.into())));
    }
    Ok(match read.kind.ok_or_else(|| missing("read"))? {
        ReadKind::NamedTable(table) => {
            RelationKind::Table { name: parse_name(&table.unparsed_identifier)?, options: options(table.options)? }
        }
        ReadKind::DataSource(source) if !source.predicates.is_empty() => {
            return Err(unsupported("JDBC with predicates", "use filter(); a table is split without them"));
        }
        ReadKind::DataSource(source) => RelationKind::Read(Read {
            format: Some(source.format.to_lowercase()).filter(|format| !format.is_empty()),
            paths: source.paths,
            schema: (!source.schema.is_empty()).then(|| parse_schema(&source.schema)).transpose()?,
            options: options(source.options)?,
        }),
    })
}

pub(super) fn local(local: messages::LocalRelation) -> Result<RelationKind> {
    let schema = local.schema.as_deref().map(parse_schema).transpose()?;
    Ok(RelationKind::Local { streams: local.data.into_iter().filter(|stream| !stream.is_empty()).collect(), schema })
}

pub(super) fn partitions(count: Option<i32>) -> Result<Option<u32>> {
    let positive = |count| {
        let what = || format!("The number of partitions must be positive, but got {count}.");
        u32::try_from(count)
            .ok()
            .filter(|count| *count > 0)
            .ok_or_else(|| spark_error("INVALID_PARAMETER_VALUE", what()))
    };
    count.map(positive).transpose()
}
