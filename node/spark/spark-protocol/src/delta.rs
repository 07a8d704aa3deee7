//! Decodes the methods of `DeltaTable`, which are extensions of Spark Connect.

use bytes::Bytes;
use prost::Message;
use shoal_spark_plan::{
    CatalogOperation, Command, CreateTable, FormatOptions, Read, RelationKind, SaveMode, Statement, StructField,
    TableAddress, TableChange, TableCommand, TableReport, table_option, unsupported,
};
use shoal_spark_sql::{comment_metadata, parse_expression, parse_name};
use shoal_types::Result;

use crate::data_type::decode_type;
use crate::decoder::{PlanDecoder, decode, invalid, missing, text_pairs};
use crate::messages::Any;
use crate::messages::extensions::delta::{self as messages, CommandKind, RelationKind as Kind, TableKind};

impl PlanDecoder<'_> {
    /// Those that change a table are commands.
    pub(crate) fn delta_relation(&mut self, bytes: Bytes) -> Result<Statement> {
        let command = |table, command| Ok(Statement::Command(Command::Table { table: address(table)?, command }));
        let kind = match relation_kind(bytes)? {
            Kind::Scan(it) => match address(it.table)? {
                TableAddress::Name(name) => RelationKind::Table { name, options: FormatOptions::new() },
                TableAddress::Path(path) => {
                    let (format, options) = (Some("delta".into()), FormatOptions::new());
                    RelationKind::Read(Read { format, paths: vec![path], schema: None, options })
                }
            },
            Kind::DescribeHistory(it) => TableReport::History.relation(&address(it.table)?),
            Kind::DescribeDetail(it) => TableReport::Detail.relation(&address(it.table)?),
            Kind::IsDeltaTable(it) => TableReport::IsDelta.relation(&TableAddress::Path(it.path)),
            Kind::DeleteFromTable(it) => return self.delete_or_update(it, false).map(Statement::Command),
            Kind::UpdateTable(it) => return self.delete_or_update(it, true).map(Statement::Command),
            Kind::MergeIntoTable(it) => return self.delta_merge(it).map(Statement::Command),
            Kind::RestoreTable(it) => {
                return command(it.table, TableCommand::Restore { version: version(it.version, it.timestamp) });
            }
            Kind::OptimizeTable(it) => {
                let conditions = it.partition_filters.iter().map(|text| parse_expression(text, self.plan));
                let conditions = conditions.collect::<Result<_>>()?;
                let z_order = it.zorder_columns.iter().map(|name| parse_name(name)).collect::<Result<_>>()?;
                return command(it.table, TableCommand::Optimize { conditions, z_order });
            }
            Kind::ConvertToDelta(it) => {
                let partition_by = match (it.partition_schema_string, it.partition_schema_struct) {
                    (Some(text), _) => shoal_spark_sql::parse_schema(&text)?,
                    (None, Some(fields)) => crate::data_type::decode_schema(fields)?,
                    (None, None) => Vec::new(),
                };
                let table = TableAddress::of_parquet(parse_name(&it.identifier)?);
                return Ok(Statement::Command(Command::Table {
                    table,
                    command: TableCommand::Convert { partition_by },
                }));
            }
        };
        self.plan.add(kind).map(Statement::Query)
    }
}

pub(crate) fn delta_command(bytes: Bytes) -> Result<Command> {
    match unpack::<messages::DeltaCommand>(bytes, "DeltaCommand")?.kind.ok_or_else(|| missing("command of Delta"))? {
        CommandKind::CreateDeltaTable(it) => create_table(it),
        CommandKind::VacuumTable(it) => {
            let command = TableCommand::Vacuum { retain_hours: it.retention_hours, is_dry_run: false };
            Ok(Command::Table { table: address(it.table)?, command })
        }
        CommandKind::CloneTable(it) if !it.properties.is_empty() => {
            Err(unsupported("the properties of a clone", "set them afterwards, by ALTER TABLE"))
        }
        CommandKind::CloneTable(it) => {
            let (source, version) = (address(it.table)?, version(it.version.map(Into::into), it.timestamp));
            let mode = if it.replace { SaveMode::Overwrite } else { SaveMode::ErrorIfExists };
            let command = TableCommand::Clone { source, version, mode, has_rows: true };
            Ok(Command::Table { table: name_or_path(it.target)?, command })
        }
        CommandKind::Generate(_) => Err(unsupported("generating manifests", "let the other engine read the log")),
        CommandKind::UpgradeTableProtocol(it) => {
            let versions =
                [("delta.minReaderVersion", it.reader_version), ("delta.minWriterVersion", it.writer_version)];
            set_properties(it.table, versions.map(|(key, version)| (key.into(), version.to_string())).into())
        }
        CommandKind::AddFeatureSupport(it) => {
            set_properties(it.table, [(format!("delta.feature.{}", it.feature_name), "supported".into())].into())
        }
        CommandKind::DropFeatureSupport(_) => Err(unsupported("dropping a feature", "copy the rows to a new table")),
    }
}

fn set_properties(table: Bytes, properties: FormatOptions) -> Result<Command> {
    let (name, change) = (address(table)?.to_name(), TableChange::SetProperties(properties));
    Ok(Command::CatalogStatement(CatalogOperation::AlterTable { name, change }))
}

pub(crate) fn relation_kind(bytes: Bytes) -> Result<Kind> {
    unpack::<messages::DeltaRelation>(bytes, "DeltaRelation")?.kind.ok_or_else(|| missing("relation of Delta"))
}

pub(crate) fn address(bytes: Bytes) -> Result<TableAddress> {
    match decode::<messages::DeltaTable>(bytes)?.kind.ok_or_else(|| missing("table"))? {
        TableKind::Path(it) => Ok(TableAddress::Path(it.path)),
        TableKind::TableOrViewName(name) => name_or_path(name),
    }
}

/// Decodes the properties of a table, as options of its write.
pub(crate) fn property_options(entries: Vec<Bytes>) -> Result<FormatOptions> {
    let option = |(key, value)| (format!("{}{key}", table_option::PROPERTY), value);
    Ok(text_pairs(entries)?.into_iter().map(option).collect())
}

fn name_or_path(text: String) -> Result<TableAddress> {
    let is_path = text.contains('/') && !text.contains('`');
    if is_path { Ok(TableAddress::Path(text)) } else { parse_name(&text).map(TableAddress::of) }
}

fn unpack<T: Message + Default>(bytes: Bytes, name: &str) -> Result<T> {
    let Any { type_url, value } = decode(bytes)?;
    match type_url.ends_with(&format!("/delta.connect.{name}")) {
        true => decode(value),
        false => Err(unsupported(format!("the extension {type_url:.120} of Spark Connect"), "")),
    }
}

fn version(number: Option<i64>, time: Option<String>) -> FormatOptions {
    let number = number.map(|number| ("versionasof".into(), number.to_string()));
    number.into_iter().chain(time.map(|time| ("timestampasof".into(), time))).collect()
}

fn create_table(it: messages::CreateDeltaTable) -> Result<Command> {
    if !it.clustering_columns.is_empty() {
        return Err(unsupported("clusterBy", "leave it out, or use partitionedBy"));
    }
    let (mut options, mut columns) = (property_options(it.properties)?, Vec::new());
    options.extend(it.comment.map(|text| (table_option::COMMENT.into(), text)));
    for column in it.columns {
        let messages::Column { name, data_type, nullable, generated_always_as, comment, identity_info } =
            decode(column)?;
        if identity_info.is_some() {
            return Err(unsupported("identity columns", "write uuid() or row_number() into the column"));
        }
        options.extend(generated_always_as.map(|text| (format!("{}{name}", table_option::GENERATED), text)));
        let metadata = comment.as_deref().map(comment_metadata);
        columns.push(StructField { name, data_type: decode_type(data_type)?, is_nullable: nullable, metadata });
    }
    let mode = match it.mode {
        1 => SaveMode::ErrorIfExists,
        2 => SaveMode::Ignore,
        3 | 4 => SaveMode::Overwrite,
        _ => return Err(missing("mode")),
    };
    let (name, location) = match (it.table_name, it.location) {
        (Some(name), location) => (parse_name(&name)?, location),
        (None, Some(path)) => (TableAddress::Path(path).to_name(), None),
        (None, None) => return Err(invalid("a table needs a name or a location")),
    };
    let (schema, format) = ((!columns.is_empty()).then_some(columns), Some("delta".into()));
    let (partition_by, must_exist) = (it.partitioning_columns, it.mode == 3);
    Ok(Command::CreateTable(CreateTable { name, schema, format, location, partition_by, options, mode, must_exist }))
}
