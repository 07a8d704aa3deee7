//! Prunes row groups and pages by their statistics.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef, TimeUnit};
use datafusion::common::parquet_config::RowGroupRangeAssignment;
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::{
    Int96Coercer, PagePruningAccessPlanFilter, ParquetAccessPlan, ParquetFileMetrics, RowGroupAccessPlanFilter,
    apply_file_schema_type_coercions,
};
use datafusion::datasource::physical_plan::{FileSource, ParquetSource};
use datafusion::physical_expr::{PhysicalExpr, PhysicalExprSimplifier};
use datafusion::physical_expr_adapter::{
    DefaultPhysicalExprAdapterFactory, PhysicalExprAdapterFactory, replace_columns_with_literals,
};
use datafusion::physical_optimizer::pruning::PruningPredicateBuilder;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use parquet::arrow::parquet_to_arrow_schema;
use parquet::file::metadata::ParquetMetaData;

/// Selects the row groups and pages in a file's range that may match the scan's filter.
///
/// The result depends only on the file and the filters. The extra `filters` prune only whole row groups.
pub(super) fn select_row_groups(
    source: &ParquetSource,
    file: &PartitionedFile,
    metadata: &ParquetMetaData,
    filters: &[Arc<dyn PhysicalExpr>],
) -> DfResult<ParquetAccessPlan> {
    let groups = metadata.row_groups();
    let mut wanted = RowGroupAccessPlanFilter::new(ParquetAccessPlan::new_all(groups.len()));
    if let Some(range) = &file.range {
        wanted.prune_by_range(groups, range, RowGroupRangeAssignment::default());
    }
    if wanted.is_empty() || source.filter().is_none() && filters.is_empty() {
        return Ok(wanted.build());
    }
    let columns = file_columns(source, metadata)?;
    let metrics = ParquetFileMetrics::new(0, file.path().as_ref(), &ExecutionPlanMetricsSet::new());
    let parquet_columns = metadata.file_metadata().schema_descr();
    let mut prune = |filter: &Arc<dyn PhysicalExpr>| {
        let pruning = PruningPredicateBuilder::new().with_file_schema(Arc::clone(&columns)).build(Arc::clone(filter));
        if let Some(pruning) = pruning {
            wanted.prune_by_statistics(&columns, parquet_columns, groups, &pruning, &metrics);
        }
    };
    for filter in filters {
        prune(&on_file(Arc::clone(filter), source, file, &columns)?);
    }
    let Some(filter) = source.filter() else { return Ok(wanted.build()) };
    let filter = on_file(filter, source, file, &columns)?;
    prune(&filter);
    let pages = PagePruningAccessPlanFilter::new(&filter, Arc::clone(&columns));
    Ok(pages.prune_plan_with_page_index(wanted.build(), &columns, parquet_columns, metadata, &metrics))
}

/// Returns a file's schema as the reader produces it.
pub(super) fn file_columns(source: &ParquetSource, metadata: &ParquetMetaData) -> DfResult<SchemaRef> {
    let file = metadata.file_metadata();
    let mut columns = parquet_to_arrow_schema(file.schema_descr(), file.key_value_metadata())?;
    if let Some(coerced) = apply_file_schema_type_coercions(source.table_schema().file_schema(), &columns) {
        columns = coerced;
    }
    let far = Int96Coercer::new(file.schema_descr(), &columns, &TimeUnit::Microsecond).coerce();
    Ok(Arc::new(far.unwrap_or(columns)))
}

/// Rewrites a filter on the table's columns as one on the file's columns.
fn on_file(
    filter: Arc<dyn PhysicalExpr>,
    source: &ParquetSource,
    file: &PartitionedFile,
    columns: &Arc<Schema>,
) -> DfResult<Arc<dyn PhysicalExpr>> {
    let table = source.table_schema();
    let names = table.table_partition_cols().iter().map(|field| field.name().as_str());
    let by_path: HashMap<&str, &ScalarValue> = names.zip(&file.partition_values).collect();
    let filter = replace_columns_with_literals(filter, &by_path)?;
    let adapter = DefaultPhysicalExprAdapterFactory.create(Arc::clone(table.file_schema()), Arc::clone(columns))?;
    PhysicalExprSimplifier::new(columns).simplify(adapter.rewrite(filter)?)
}
