//! Makes the batches of `unnest` by bytes.
//!
//! DataFusion copies a row's other columns once for each item, all in one batch. A list of 20,000 numbers beside another
//! is then 3 GB. Here those columns pass as dictionaries, and are copied some rows at a time.
//!
//! ```text
//! before        after
//! UnnestExec    MapBatchesExec: plain columns
//!   input         UnnestExec
//!                   MapBatchesExec: dictionaries
//!                     input
//! ```

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, DictionaryArray, RecordBatch, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef, UInt32Type};
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::unnest::UnnestExec;
use datafusion::physical_plan::{ExecutionPlan, Partitioning};
use shoal_arrow::batches::{BATCH_ROWS, DECODED_BYTES_TARGET};
use shoal_arrow::value_size::value_bytes;
use shoal_arrow::walk::Walk;

use super::map_batches::{Batches, MapBatchesExec};

pub fn with_bounded_unnests(plan: Arc<dyn ExecutionPlan>) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let bounded = node.downcast_ref::<UnnestExec>().map(bound).transpose()?.flatten();
        Ok(bounded.map_or(Transformed::no(node), Transformed::yes))
    })
    .data()
}

fn bound(unnest: &UnnestExec) -> DfResult<Option<Arc<dyn ExecutionPlan>>> {
    let (input, lists, structs) = (unnest.input(), unnest.list_column_indices(), unnest.struct_column_indices());
    let (given, made) = (input.schema(), unnest.schema());
    let is_unnested = |at: usize| structs.contains(&at) || lists.iter().any(|it| it.index_in_input_schema == at);
    let is_copied =
        |of: &DataType| of.is_nested() || matches!(of, DataType::Utf8 | DataType::LargeUtf8 | DataType::Binary);
    let copied =
        given.fields().iter().enumerate().filter(|(at, field)| !is_unnested(*at) && is_copied(field.data_type()));
    let names: Vec<&String> = copied.map(|(_, field)| field.name()).collect();
    let is_unique = |name: &&String| {
        [&given, &made].iter().all(|schema| schema.fields().iter().filter(|it| it.name() == *name).count() == 1)
    };
    if lists.is_empty() || names.is_empty() || !names.iter().all(is_unique) {
        return Ok(None);
    }
    let with_dictionaries = |schema: &Schema| {
        let field = |field: &Field| match names.contains(&field.name()) {
            true => Field::new_dictionary(field.name(), DataType::UInt32, field.data_type().clone(), true),
            false => field.clone(),
        };
        Arc::new(Schema::new(schema.fields().iter().map(|it| field(it)).collect::<Vec<_>>()))
    };
    let properties = input.properties().as_ref().clone();
    let partitions = Partitioning::UnknownPartitioning(properties.partitioning.partition_count());
    let properties = properties.with_eq_properties(EquivalenceProperties::new(with_dictionaries(&given)));
    let coded = MapBatchesExec {
        input: Arc::clone(input),
        properties: Arc::new(properties.with_partitioning(partitions)),
        map: Arc::new(|batch, schema| Box::new(std::iter::once(encode(&batch, schema)))),
    };
    let (schema, options) = (with_dictionaries(&made), unnest.options().clone());
    let input = Arc::new(UnnestExec::new(Arc::new(coded), lists.to_vec(), structs.to_vec(), schema, options)?);
    Ok(Some(Arc::new(MapBatchesExec { input, properties: Arc::clone(unnest.properties()), map: Arc::new(decode) })))
}

fn encode(batch: &RecordBatch, schema: SchemaRef) -> DfResult<RecordBatch> {
    let rows = UInt32Array::from_iter_values((0..).take(batch.num_rows()));
    let mut columns = batch.columns().to_vec();
    for (column, _) in columns.iter_mut().zip(schema.fields()).filter(|(it, to)| it.data_type() != to.data_type()) {
        *column = Arc::new(DictionaryArray::try_new(rows.clone(), Arc::clone(column))?);
    }
    Ok(RecordBatch::try_new(schema, columns)?)
}

fn decode(batch: RecordBatch, schema: SchemaRef) -> Batches {
    let mut start = 0;
    Box::new(std::iter::from_fn(move || {
        let rest = batch.slice(start, BATCH_ROWS.min(batch.num_rows() - start));
        let columns = || rest.columns().iter().zip(schema.fields());
        let coded = |column: &ArrayRef, to: &Field| {
            column.as_dictionary_opt::<UInt32Type>().filter(|_| column.data_type() != to.data_type()).cloned()
        };
        let rows = rows_that_fit(&columns().filter_map(|(column, to)| coded(column, to)).collect::<Vec<_>>())?;
        start += rows;
        let plain = columns().map(|(column, to)| match coded(column, to) {
            Some(coded) => take(coded.values(), &coded.keys().slice(0, rows), None),
            None => Ok(column.slice(0, rows)),
        });
        let columns = plain.collect::<Result<_, _>>();
        Some(columns.and_then(|columns| RecordBatch::try_new(Arc::clone(&schema), columns)).map_err(Into::into))
    }))
}

/// Returns how many of the first rows make a batch, unless there are none. All columns have the same keys.
fn rows_that_fit(columns: &[DictionaryArray<UInt32Type>]) -> Option<usize> {
    let (mut rows, mut room) = (0, DECODED_BYTES_TARGET as usize);
    for copies in columns.first()?.keys().values().chunk_by(PartialEq::eq) {
        let bytes =
            columns.iter().map(|it| value_bytes(&it.values().slice(copies[0] as usize, 1))).sum::<usize>().max(1);
        let fitting = copies.len().min(room / bytes);
        (rows, room) = (rows + fitting, room - fitting * bytes);
        if fitting < copies.len() {
            return Some(rows.max(1));
        }
    }
    (rows > 0).then_some(rows)
}

#[cfg(test)]
mod tests {
    use arrow::array::ListArray;
    use arrow::datatypes::Int64Type;

    use super::*;

    #[test]
    fn the_copies_of_a_long_list_come_in_several_batches() {
        let lists = ListArray::from_iter_primitive::<Int64Type, _, _>([Some(vec![Some(7); 1 << 20]), Some(vec![None])]);
        let schema = Arc::new(Schema::new(vec![Field::new("list", lists.data_type().clone(), true)]));
        let copies = DictionaryArray::new(UInt32Array::from(vec![0, 0, 0, 0, 0, 1, 1]), Arc::new(lists));
        let coded = RecordBatch::try_from_iter([("list", Arc::new(copies) as ArrayRef)]).unwrap();
        let lengths =
            |batch: DfResult<RecordBatch>| batch.unwrap().column(0).as_list::<i32>().offsets().lengths().collect();
        let batches: Vec<Vec<usize>> = decode(coded, schema).map(lengths).collect();
        assert_eq!(batches, [vec![1 << 20; 3], vec![1 << 20, 1 << 20, 1, 1]]);
    }
}
