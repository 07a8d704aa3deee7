//! Tests the rows of compact columns against one condition of a filter.
//!
//! A condition on one column with a dictionary is evaluated once for each entry, and each row only looks its key up.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, BooleanBufferBuilder, NullArray, RecordBatch, RecordBatchOptions,
    new_null_array,
};
use arrow::buffer::{BooleanBuffer, Buffer};
use arrow::compute::filter;
use arrow::datatypes::{ArrowNativeType, DataType, Field, Schema, SchemaRef, UInt8Type, UInt16Type, UInt32Type};
use datafusion::common::Result as DfResult;
use datafusion::common::cast::as_boolean_array;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::utils::collect_columns;

use super::compact::CompactArray;
use super::selection::SelectedRows;
use super::substring::RequiredSubstring;

/// A dictionary is evaluated if it has at most this many entries for each row that one batch needs tested. The later
/// batches of its row group make up for the rest.
const ENTRIES_PER_ROW_MAX: usize = 8;

/// A deterministic condition.
#[derive(Debug, Clone)]
pub(super) struct Condition {
    expr: Arc<dyn PhysicalExpr>,
    /// The columns that it reads, in order.
    columns: Vec<usize>,
    /// The scan's columns. Those that it does not read have the type NULL, so they need no values.
    schema: SchemaRef,
    /// The last dictionary, and whether each entry passes. `None` if an entry failed, which perhaps no row has.
    entries: Option<(ArrayRef, Option<Vec<bool>>)>,
    null_passes: Option<bool>,
    substring: Option<RequiredSubstring>,
}

impl Condition {
    pub(super) fn new(expr: &Arc<dyn PhysicalExpr>, schema: &Schema) -> Self {
        let mut columns: Vec<usize> = collect_columns(expr).iter().map(|column| column.index()).collect();
        columns.sort_unstable();
        columns.dedup();
        let field = |(at, field): (usize, &Arc<Field>)| match columns.binary_search(&at) {
            Ok(_) => Arc::clone(field),
            Err(_) => Arc::new(Field::new(field.name(), DataType::Null, true)),
        };
        let schema = Arc::new(Schema::new(schema.fields().iter().enumerate().map(field).collect::<Vec<_>>()));
        let substring = RequiredSubstring::of(expr.as_ref());
        Self { expr: Arc::clone(expr), columns, schema, entries: None, null_passes: None, substring }
    }

    pub(super) fn reads(&self, column: usize) -> bool {
        self.columns.binary_search(&column).is_ok()
    }

    /// Narrows a selection to the rows for which the condition is true.
    pub(super) fn narrow(&mut self, selection: SelectedRows, columns: &[CompactArray]) -> DfResult<SelectedRows> {
        let rows = selection.candidates();
        if rows == 0 {
            return Ok(selection);
        }
        let read = self.columns.iter().filter_map(|at| columns.get(*at)).map(|column| selection.gather(column));
        let read = read.collect::<Result<Vec<_>, _>>()?;
        if let [CompactArray::Dictionary { keys, values }] = &read[..]
            && let Some(passed) = self.look_up(keys, values)
        {
            return Ok(selection.keep(passed));
        }
        let values = read.iter().map(CompactArray::expand).collect::<Result<Vec<_>, _>>()?;
        Ok(selection.keep(self.evaluate(values, rows)?))
    }

    fn evaluate(&self, values: Vec<ArrayRef>, rows: usize) -> DfResult<BooleanBuffer> {
        let texts = values.first().and_then(|texts| texts.as_string_view_opt());
        let Some((substring, texts)) = self.substring.as_ref().zip(texts) else {
            return self.evaluate_expr(values, rows);
        };
        let mut matches = substring.find_in(texts);
        if !substring.is_sufficient && matches.count_set_bits() > 0 {
            let passed: BooleanBuffer = match &substring.sequence {
                Some(sequence) => matches
                    .set_indices()
                    .map(|row| sequence.matches(texts.value(row)) != substring.is_negated)
                    .collect(),
                None => self.evaluate_expr(
                    vec![filter(texts, &BooleanArray::new(matches.clone(), None))?],
                    matches.count_set_bits(),
                )?,
            };
            let mut narrowed = BooleanBufferBuilder::new(rows);
            narrowed.append_n(rows, false);
            matches.set_indices().zip(&passed).for_each(|(row, it)| narrowed.set_bit(row, it != substring.is_negated));
            matches = narrowed.finish();
        }
        let passed = if substring.is_negated { !&matches } else { matches };
        Ok(texts.nulls().map_or_else(|| passed.clone(), |nulls| &passed & nulls.inner()))
    }

    fn evaluate_expr(&self, values: Vec<ArrayRef>, rows: usize) -> DfResult<BooleanBuffer> {
        let mut columns = vec![Arc::new(NullArray::new(rows)) as ArrayRef; self.schema.fields().len()];
        for (at, values) in self.columns.iter().zip(values) {
            columns[*at] = values;
        }
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        let batch = RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?;
        let passed = self.expr.evaluate(&batch)?.into_array(rows)?;
        let passed = as_boolean_array(&passed)?;
        Ok(passed.nulls().map_or_else(|| passed.values().clone(), |nulls| passed.values() & nulls.inner()))
    }

    /// Tests rows by their keys. Returns `None` if they must be tested by their values.
    fn look_up(&mut self, keys: &ArrayRef, values: &ArrayRef) -> Option<BooleanBuffer> {
        if !self.entries.as_ref().is_some_and(|(known, _)| Arc::ptr_eq(known, values)) {
            if values.len() > keys.len() * ENTRIES_PER_ROW_MAX {
                return None;
            }
            let passed = self.evaluate(vec![Arc::clone(values)], values.len()).ok();
            self.entries = Some((Arc::clone(values), passed.map(|passed| passed.iter().collect())));
        }
        let entries = self.entries.as_ref()?.1.as_ref()?;
        let passed = match keys.data_type() {
            DataType::UInt8 => gather_bits(entries, keys.as_primitive::<UInt8Type>().values()),
            DataType::UInt16 => gather_bits(entries, keys.as_primitive::<UInt16Type>().values()),
            _ => gather_bits(entries, keys.as_primitive_opt::<UInt32Type>()?.values()),
        };
        let Some(nulls) = keys.nulls().filter(|nulls| nulls.null_count() > 0) else { return Some(passed) };
        if self.null_passes.is_none() {
            self.null_passes = Some(self.evaluate(vec![new_null_array(values.data_type(), 1)], 1).ok()?.value(0));
        }
        Some(if self.null_passes? { &passed | &!nulls.inner() } else { &passed & nulls.inner() })
    }
}

fn gather_bits<K: ArrowNativeType>(entries: &[bool], keys: &[K]) -> BooleanBuffer {
    // The key of a NULL may be any number.
    let bit = |key: &K| u8::from(entries.get(key.as_usize()).copied().unwrap_or(false));
    let byte = |keys: &[K]| keys.iter().rev().fold(0, |byte, key| byte << 1 | bit(key));
    let (whole, rest) = keys.as_chunks::<8>();
    let bytes: Vec<u8> = whole.iter().map(|keys| byte(keys)).chain([byte(rest)]).collect();
    BooleanBuffer::new(Buffer::from_vec(bytes), 0, keys.len())
}
