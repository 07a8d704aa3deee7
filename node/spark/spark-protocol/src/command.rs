//! Decodes commands.

use bytes::Bytes;
use shoal_spark_plan::{
    Command, CreateView, Expression, Literal, SaveMode, Statement, Write, WriteTarget, spark_error, table_option,
    unsupported,
};
use shoal_spark_sql::parse_name;
use shoal_types::Result;

use crate::decoder::{PlanDecoder, decode, missing, no_jvm, options};
use crate::delta::{delta_command, property_options};
use crate::expression::python_function;
use crate::messages::commands::{self as messages, CommandKind as Kind, SaveKind};
use crate::messages::relations::{CachedRemoteRelation, Sql};
use crate::table_function::table_function;

impl PlanDecoder<'_> {
    pub(crate) fn command(&mut self, bytes: Bytes) -> Result<Statement> {
        Ok(Statement::Command(match decode::<messages::Command>(bytes)?.kind.ok_or_else(|| missing("command"))? {
            Kind::SqlCommand(messages::SqlCommand { input: Some(input), .. }) => return self.statement(input),
            Kind::SqlCommand(messages::SqlCommand { sql, args, pos_args, named_arguments, pos_arguments, .. }) => {
                return self.sql(Sql { query: sql, args, pos_args, named_arguments, pos_arguments }, Vec::new());
            }
            Kind::WriteOperation(write) => self.write(write)?,
            Kind::WriteOperationV2(write) => self.write_to(write)?,
            Kind::CreateDataframeView(view) => {
                let Ok([name]) = <[String; 1]>::try_from(parse_name(&view.name)?) else {
                    let what = format!("The name of a temporary view has one part, but got {}.", view.name);
                    return Err(spark_error("TEMP_VIEW_NAME_TOO_MANY_NAME_PARTS", what));
                };
                let input = self.relation(view.input)?;
                Command::CreateView(CreateView { input, name, is_global: view.is_global, replaces: view.replace })
            }
            Kind::RegisterFunction(function) => Command::RegisterFunction(python_function(function)?.0),
            Kind::CheckpointCommand(it) => Command::Checkpoint { input: self.relation(it.relation)? },
            Kind::RemoveCachedRemoteRelationCommand(it) => {
                Command::RemoveCheckpoint { id: decode::<CachedRemoteRelation>(it.relation)?.relation_id }
            }
            Kind::WriteStreamOperationStart(_)
            | Kind::StreamingQueryCommand(_)
            | Kind::StreamingQueryManagerCommand(_)
            | Kind::StreamingQueryListenerBusCommand(_) => {
                return Err(crate::decoder::invalid("a command of streaming is malformed"));
            }
            Kind::GetResourcesCommand(_) | Kind::CreateResourceProfileCommand(_) => {
                return Err(unsupported("resource profiles", ""));
            }
            Kind::RegisterTableFunction(function) => Command::RegisterFunction(table_function(function)?.0),
            Kind::RegisterDataSource(_) => return Err(unsupported("data sources of Python", "")),
            Kind::MergeIntoTableCommand(it) => self.merge_into(it)?,
            Kind::MlCommand(_) => return Err(no_jvm("MLlib")),
            Kind::ExecuteExternalCommand(_) => return Err(no_jvm("external commands")),
            Kind::PipelineCommand(_) => return Err(unsupported("declarative pipelines", "")),
            Kind::Extension(it) => delta_command(it)?,
        }))
    }

    /// `df.write`.
    fn write(&mut self, it: messages::WriteOperation) -> Result<Command> {
        if it.bucket_by.is_some() || !it.sort_column_names.is_empty() {
            return Err(unsupported("bucketBy and sortBy", "leave them out, or use partitionBy"));
        }
        refuse_layouts(&it.clustering_columns, it.with_schema_evolution)?;
        let mut mode = match it.mode {
            1 => SaveMode::Append,
            2 => SaveMode::Overwrite,
            4 => SaveMode::Ignore,
            _ => SaveMode::ErrorIfExists,
        };
        let target = match it.kind {
            None => WriteTarget::Unnamed,
            Some(SaveKind::Path(path)) => WriteTarget::Path(path),
            Some(SaveKind::Table(table)) if table.save_method == 2 => {
                mode = if mode == SaveMode::Overwrite { mode } else { SaveMode::Append };
                WriteTarget::Insert { name: parse_name(&table.table_name)?, columns: Vec::new(), partition: Vec::new() }
            }
            Some(SaveKind::Table(table)) => {
                WriteTarget::Table { name: parse_name(&table.table_name)?, must_exist: false }
            }
        };
        let (format, partition_by) = (it.source.map(|format| format.to_lowercase()), it.partitioning_columns);
        let write = Write { target, format, mode, partition_by, options: options(it.options)? };
        Ok(Command::Write { input: self.relation(it.input)?, write })
    }

    /// `df.writeTo`.
    fn write_to(&mut self, it: messages::WriteOperationV2) -> Result<Command> {
        refuse_layouts(&it.clustering_columns, it.with_schema_evolution)?;
        let (mode, must_exist) = match it.mode {
            1 => (SaveMode::ErrorIfExists, false),
            2 if self.expression(it.overwrite_condition)? != Literal::Boolean(true).into() => {
                return Err(unsupported(
                    "overwrite with a condition",
                    "use df.write.mode(\"overwrite\") with the option replaceWhere",
                ));
            }
            2 | 5 => (SaveMode::Overwrite, true),
            3 => (SaveMode::OverwritePartitions, true),
            4 => (SaveMode::Append, true),
            6 => (SaveMode::Overwrite, false),
            _ => return Err(missing("mode")),
        };
        let partition_by = self.each(it.partitioning_columns, |decoder, bytes| match decoder.expression(bytes)? {
            Expression::Attribute { name, .. } => Ok(name.join(".")),
            _ => Err(unsupported("partition transforms", "compute a column, and partition by that")),
        })?;
        let target = WriteTarget::Table { name: parse_name(&it.table_name)?, must_exist };
        let format = it.provider.map(|format| format.to_lowercase());
        let mut options = options(it.options)?;
        options.extend(property_options(it.table_properties)?);
        if matches!(it.mode, 5 | 6) {
            options.insert(table_option::REPLACES.into(), String::new());
        }
        if it.mode == 2 {
            // Unlike `replace`, `overwrite` keeps the table's definition.
            options.entry("overwriteschema".into()).or_insert_with(|| "false".into());
        }
        let write = Write { target, format, mode, partition_by, options };
        Ok(Command::Write { input: self.relation(it.input)?, write })
    }
}

fn refuse_layouts(clustering_columns: &[String], with_schema_evolution: bool) -> Result<()> {
    if !clustering_columns.is_empty() {
        return Err(unsupported("clusterBy", "leave it out, or use partitionBy"));
    }
    if with_schema_evolution {
        return Err(unsupported("withSchemaEvolution", "give the option mergeSchema"));
    }
    Ok(())
}
