//! Gives a query the relations of the catalogue as constant rows. Only the columns that it reads are made.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{ListArray, RecordBatch, RecordBatchOptions, StringArray, new_null_array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Int16Type, Schema, SchemaRef, TimeUnit};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::{Result as DfResult, TableReference};
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Expr, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::parser::Statement;
use shoal_arrow::scan_method;
use shoal_sql::ColumnsByTable;
use shoal_sql::postgres::{PG_CATALOG, SystemColumn, SystemRelation, TYPE_KEY, bind_lookups};

use super::CatalogFacts;
use crate::session::pool::register;

impl CatalogFacts {
    /// Registers relations in a session and adds their columns, and gives the statement's look-ups their answers.
    pub(crate) fn bind(
        self: &Arc<Self>,
        relations: &[&'static SystemRelation],
        session: &SessionState,
        statement: &mut Statement,
        columns: &mut ColumnsByTable,
    ) -> DfResult<()> {
        bind_lookups(statement, &mut |lookup| self.answers(lookup));
        for &relation in relations {
            let name = TableReference::partial(PG_CATALOG, relation.key);
            let schema = Arc::new(Schema::new(relation.columns.iter().map(field).collect::<Vec<_>>()));
            columns.insert(name.to_vec(), Arc::clone(&schema));
            // A query may be planned several times in one session.
            if !session.schema_for_ref(name.clone()).is_ok_and(|tables| tables.table_exist(relation.key)) {
                register(session, name, Arc::new(SystemTable { facts: Arc::clone(self), relation, schema }))?;
            }
        }
        Ok(())
    }
}

fn field(SystemColumn { name, column_type, .. }: &SystemColumn) -> Field {
    let data_type = match column_type.without_vector().base.name {
        "bool" => DataType::Boolean,
        "int2" => DataType::Int16,
        "int4" => DataType::Int32,
        "int8" | "oid" => DataType::Int64,
        "float4" => DataType::Float32,
        "bytea" => DataType::Binary,
        "timestamptz" => DataType::Timestamp(TimeUnit::Microsecond, Some(shoal_optimizer::UTC.into())),
        _ => DataType::Utf8,
    };
    let is_list = column_type.without_vector().is_array;
    let field = Field::new(*name, if is_list { DataType::new_list(data_type, true) } else { data_type }, true);
    match column_type.base.name {
        own @ ("oid" | "char" | "int2vector" | "oidvector") if !column_type.is_array => {
            field.with_metadata(HashMap::from([(TYPE_KEY.to_owned(), own.to_owned())]))
        }
        _ => field,
    }
}

#[derive(Debug)]
struct SystemTable {
    facts: Arc<CatalogFacts>,
    relation: &'static SystemRelation,
    schema: SchemaRef,
}

impl TableProvider for SystemTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::View
    }

    scan_method!(SystemTable::plan_scan);
}

impl SystemTable {
    async fn plan_scan(
        &self,
        _: &dyn Session,
        projection: Option<&[usize]>,
        _: &[Expr],
        _: Option<usize>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let chosen = projection.map_or_else(|| (0..self.relation.columns.len()).collect(), <[usize]>::to_vec);
        let (rows, schema) = (self.facts.rows(self.relation), Arc::new(self.schema.project(&chosen)?));
        let keys = self.facts.key_rows(self.relation.schema_and_name().1);
        let count = keys.as_ref().map_or(rows.len(), Vec::len);
        let values = |at: usize| {
            let (SystemColumn { name, default, column_type }, to) =
                (&self.relation.columns[at], self.schema.field(at).data_type());
            if let Some(keys) = &keys {
                let texts = keys.iter().map(|row| row.get(name));
                return match column_type.without_vector().is_array {
                    true => {
                        let numbers = texts.map(|text| Some(text?.split(' ').map(|number| number.parse().ok())));
                        cast(&ListArray::from_iter_primitive::<Int16Type, _, _>(numbers), to)
                    }
                    false => cast(&texts.collect::<StringArray>(), to),
                };
            }
            if column_type.is_array {
                return Ok(new_null_array(to, rows.len()));
            }
            let texts = rows.iter().map(|row| self.facts.value(row, name).or_else(|| default.map(str::to_owned)));
            cast(&texts.collect::<StringArray>(), to)
        };
        let columns = chosen.into_iter().map(values).collect::<Result<_, _>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(count));
        let batch = RecordBatch::try_new_with_options(Arc::clone(&schema), columns, &options)?;
        Ok(MemorySourceConfig::try_new_exec(&[vec![batch]], schema, None)?)
    }
}
