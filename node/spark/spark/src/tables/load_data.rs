//! `LOAD DATA LOCAL`: an `INSERT` of files that have the format which their table declares.

use shoal_spark_plan::{
    ExternalTable, FormatOptions, PartitionSpec, Plan, SaveMode, StoredDefinition, TableAddress, Write, WriteTarget,
    spark_error, unsupported,
};
use shoal_spark_resolver::external_rows;
use shoal_types::{RequestId, Result};

use super::{PROVIDER, StoredEntry};
use crate::answer::LocalTable;
use crate::runner::PlanRunner;

impl PlanRunner {
    /// `plan` is the statement's, to which the values of `partition` may refer.
    pub(super) async fn load_data(
        &self,
        mut plan: Plan,
        (table, partition): (&TableAddress, PartitionSpec),
        (path, mode): (String, SaveMode),
        request: RequestId,
    ) -> Result<LocalTable> {
        let mut columns = self.table_fields(&table.to_name()).await?;
        let is_of_hive = |it: &ExternalTable| [ExternalTable::HIVE, "parquet", "orc", "avro"].contains(&&*it.format);
        let Some(ExternalTable { format, partition_by, options, .. }) =
            self.declared_files(table).await?.filter(is_of_hive)
        else {
            return Err(unsupported(
                "LOAD DATA into other tables than Hive's",
                "read the files, and INSERT their rows",
            ));
        };
        let is_given = |key: &String| partition.iter().any(|(name, _)| name.eq_ignore_ascii_case(key));
        if partition.len() != partition_by.len() || !partition_by.iter().all(is_given) {
            let what = format!("LOAD DATA needs a value for each partition column: ({}).", partition_by.join(", "));
            return Err(spark_error("INVALID_PARTITION_OPERATION", what));
        }
        columns.retain(|column| !is_given(&column.name));
        let files = ExternalTable { format, path, schema: Some(columns), options, ..ExternalTable::default() };
        let input = external_rows(&files, &FormatOptions::new(), &mut plan)?;
        let target = WriteTarget::Insert { name: table.to_name(), columns: Vec::new(), partition };
        let write = Write { target, format: None, mode, partition_by: Vec::new(), options: FormatOptions::new() };
        Box::pin(self.write_rows(plan, input, write, request)).await.map(|_| LocalTable::default())
    }

    /// Returns the format, the options and the partition columns that a table was created with.
    async fn declared_files(&self, table: &TableAddress) -> Result<Option<ExternalTable>> {
        if let StoredEntry::Defined(StoredDefinition::External(files)) = self.entry(&self.folder_of(table)?).await? {
            return Ok(Some(files));
        }
        let Some(stored) = self.table_of_other_format(table).await? else { return Ok(None) };
        let keys = [ExternalTable::FIELD_DELIMITER, ExternalTable::NULL_TEXT].into_iter();
        Ok(Some(ExternalTable {
            format: stored.property(PROVIDER).unwrap_or_default().into(),
            options: keys.filter_map(|key| Some((key.into(), stored.property(key)?.into()))).collect(),
            partition_by: stored.partition_columns(),
            ..ExternalTable::default()
        }))
    }
}
