//! `CONVERT TO DELTA`: gives a folder of Parquet files a log.

use serde_json::json;
use shoal_spark_plan::{
    ExternalTable, FormatOptions, Plan, Read, RelationKind, StoredDefinition, StructField, TableAddress, spark_error,
};
use shoal_types::{RequestId, Result};

use super::StoredEntry;
use super::json_rows::json_rows;
use crate::answer::LocalTable;
use crate::catalog::{not_found, quoted, type_name};
use crate::runner::PlanRunner;

impl PlanRunner {
    /// Answers with the name of the Delta table. One that is there already stays as it is.
    pub(super) async fn convert_to_delta(
        &self,
        table: &TableAddress,
        partition_by: Vec<StructField>,
        request: RequestId,
    ) -> Result<LocalTable> {
        let (folder, name) = (self.folder_of(table)?, table.to_name());
        match (self.entry(&folder).await?, table) {
            (StoredEntry::Delta(_), _) => {}
            (StoredEntry::Defined(StoredDefinition::External(it)), _) if it.is_delta() => {}
            (StoredEntry::Defined(StoredDefinition::External(it)), _) if it.format == "parquet" => {
                let columns = it.schema.unwrap_or_default();
                if !matches!(self.entry(&it.path).await?, StoredEntry::Delta(_)) {
                    self.adopt_files(&it.path, &columns, &it.partition_by, request).await?;
                }
                Box::pin(self.name_location(&folder, ExternalTable::delta(it.path), None, true)).await?;
            }
            (StoredEntry::Missing, TableAddress::Path(_)) => {
                let keys = Vec::from_iter(partition_by.iter().map(|field| field.name.clone()));
                let mut columns = self.columns_of_files(&folder).await?;
                columns.retain(|column| !keys.iter().any(|key| key.eq_ignore_ascii_case(&column.name)));
                self.adopt_files(&folder, &[columns, partition_by].concat(), &keys, request).await?;
            }
            (StoredEntry::Missing, _) => return Err(not_found(&name)),
            _ => return Err(spark_error("DELTA_CONVERT_NON_PARQUET_TABLE", "Only Parquet files can be converted.")),
        }
        let name = if let TableAddress::Path(_) = table { vec!["delta".into(), format!("{folder}/")] } else { name };
        let name = Vec::from_iter(name.iter().map(|part| format!("`{}`", part.replace('`', "``")))).join(".");
        json_rows("identifier string", &[json!({ "identifier": name })])
    }

    async fn columns_of_files(&self, folder: &str) -> Result<Vec<StructField>> {
        let (mut plan, options) = (Plan::default(), FormatOptions::from([("mergeschema".into(), "true".into())]));
        let read = Read { format: Some("parquet".into()), paths: vec![folder.to_owned()], schema: None, options };
        let root = plan.add(RelationKind::Read(read))?;
        self.fields(&self.query(plan, root, None).await?).await
    }

    async fn adopt_files(
        &self,
        folder: &str,
        columns: &[StructField],
        keys: &[String],
        request: RequestId,
    ) -> Result<()> {
        let columns = columns.iter().map(|column| format!("{} {}", quoted(&column.name), type_name(&column.data_type)));
        let mut clauses = format!("({})", Vec::from_iter(columns).join(", "));
        if !keys.is_empty() {
            clauses += &format!(" PARTITIONED BY ({})", Vec::from_iter(keys.iter().map(|key| quoted(key))).join(", "));
        }
        self.run_statement("CREATE TABLE", folder, &format!("{clauses} FROM FILES"), request).await.map(drop)
    }
}
