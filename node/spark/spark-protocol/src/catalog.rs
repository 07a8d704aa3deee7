//! Decodes the methods of `spark.catalog`.

use bytes::Bytes;
use shoal_spark_plan::{
    CatalogOperation as Operation, Command, CreateTable, SaveMode, TableAddress, TableCommand, table_option,
    unsupported,
};
use shoal_spark_sql::parse_name;
use shoal_types::Result;

use crate::data_type::decode_schema;
use crate::decoder::{decode, missing, options};
use crate::messages::catalog::{self as messages, CatalogKind as Kind};

pub(crate) fn catalog_command(bytes: Bytes) -> Result<Command> {
    let database = |name: Option<String>| name.as_deref().map(parse_name).transpose();
    let about = |name: &str, command| Ok(Command::Table { table: TableAddress::of(parse_name(name)?), command });
    Ok(Command::Catalog(match decode::<messages::Catalog>(bytes)?.kind.ok_or_else(|| missing("catalog method"))? {
        Kind::CurrentCatalog(_) => Operation::CurrentCatalog,
        Kind::SetCurrentCatalog(it) => Operation::SetCurrentCatalog(it.catalog_name),
        Kind::ListCatalogs(it) => Operation::ListCatalogs { pattern: it.pattern },
        Kind::CurrentDatabase(_) => Operation::CurrentDatabase,
        Kind::SetCurrentDatabase(it) => Operation::SetCurrentDatabase(parse_name(&it.db_name)?),
        Kind::ListDatabases(it) => Operation::ListDatabases { pattern: it.pattern },
        Kind::GetDatabase(it) => Operation::GetDatabase(parse_name(&it.db_name)?),
        Kind::DatabaseExists(it) => Operation::DatabaseExists(parse_name(&it.db_name)?),
        Kind::CreateDatabase(it) if !it.properties.is_empty() => {
            return Err(unsupported("properties of databases", ""));
        }
        Kind::CreateDatabase(it) => {
            Operation::CreateDatabase { name: parse_name(&it.db_name)?, if_not_exists: it.if_not_exists }
        }
        Kind::DropDatabase(it) => {
            Operation::DropDatabase { name: parse_name(&it.db_name)?, if_exists: it.if_exists, cascades: it.cascade }
        }
        Kind::ListTables(it) => Operation::ListTables { database: database(it.db_name)?, pattern: it.pattern },
        Kind::ListViews(it) => Operation::ListViews { database: database(it.db_name)?, pattern: it.pattern },
        Kind::GetTable(it) => Operation::GetTable(qualified(it.db_name, it.table_name)?),
        Kind::TableExists(it) => Operation::TableExists(qualified(it.db_name, it.table_name)?),
        Kind::ListColumns(it) => Operation::ListColumns(qualified(it.db_name, it.table_name)?),
        Kind::CreateTable(it) => return create_table(it),
        Kind::CreateExternalTable(messages::CreateExternalTable { table_name, path, source, schema, options }) => {
            return create_table(messages::CreateTable {
                table_name,
                path,
                source,
                description: None,
                schema,
                options,
            });
        }
        Kind::DropTable(it) => {
            Operation::DropTable { name: parse_name(&it.table_name)?, if_exists: it.if_exists, purges: it.purge }
        }
        Kind::TruncateTable(it) => Operation::TruncateTable(parse_name(&it.table_name)?),
        Kind::DropView(it) => Operation::DropView { name: parse_name(&it.view_name)?, if_exists: it.if_exists },
        Kind::DropTempView(it) => Operation::DropTempView { name: it.view_name, is_global: false },
        Kind::DropGlobalTempView(it) => Operation::DropTempView { name: it.view_name, is_global: true },
        Kind::ListFunctions(it) => Operation::ListFunctions { pattern: it.pattern },
        Kind::GetFunction(it) => Operation::GetFunction(qualified(it.db_name, it.function_name)?),
        Kind::FunctionExists(it) => Operation::FunctionExists(qualified(it.db_name, it.function_name)?),
        Kind::IsCached(it) => Operation::IsCached(parse_name(&it.table_name)?),
        Kind::CacheTable(it) => Operation::CacheTable(parse_name(&it.table_name)?),
        Kind::UncacheTable(it) => Operation::UncacheTable { name: parse_name(&it.table_name)?, if_exists: false },
        Kind::ClearCache(_) => Operation::ClearCache,
        Kind::RefreshTable(it) | Kind::RecoverPartitions(it) => Operation::RefreshTable(parse_name(&it.table_name)?),
        Kind::AnalyzeTable(it) => Operation::AnalyzeTable(parse_name(&it.table_name)?),
        Kind::RefreshByPath(it) => Operation::RefreshPath(it.path),
        Kind::ListPartitions(it) => return about(&it.table_name, TableCommand::ShowPartitions),
        Kind::GetTableProperties(it) => return about(&it.table_name, TableCommand::ShowProperties { key: None }),
        Kind::GetCreateTableString(it) => return about(&it.table_name, TableCommand::ShowCreate),
    }))
}

/// Beside a database, a name has one part, whatever its characters.
fn qualified(database: Option<String>, name: String) -> Result<Vec<String>> {
    database.map_or_else(|| parse_name(&name), |database| Ok(vec![database, name.clone()]))
}

fn create_table(it: messages::CreateTable) -> Result<Command> {
    let comment = it.description.filter(|text| !text.is_empty()).map(|text| (table_option::COMMENT.into(), text));
    Ok(Command::CreateTable(CreateTable {
        name: parse_name(&it.table_name)?,
        schema: it.schema.map(decode_schema).transpose()?,
        format: it.source.map(|format| format.to_lowercase()),
        location: it.path,
        partition_by: Vec::new(),
        options: options(it.options)?.into_iter().chain(comment).collect(),
        must_exist: false,
        mode: SaveMode::ErrorIfExists,
    }))
}
