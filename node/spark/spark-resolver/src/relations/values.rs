//! Rows that the text of a query lists: `VALUES`.

use std::sync::Arc;

use arrow::datatypes::{Field, Schema};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{EmptyRelation, LogicalPlan, Values};
use shoal_spark_functions::error;
use shoal_spark_plan::Expression;

use super::{common_type_of, convert};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

pub(crate) fn one_row() -> ResolvedRelation {
    let row = EmptyRelation { produce_one_row: true, schema: Arc::new(DFSchema::empty()) };
    ResolvedRelation::new(LogicalPlan::EmptyRelation(row), Vec::new())
}

impl Resolver<'_> {
    pub(crate) fn values(&mut self, rows: &[Vec<Expression>]) -> Result<ResolvedRelation> {
        let width = rows.first().map_or(0, Vec::len);
        if let Some(at) = rows.iter().position(|row| row.len() != width) {
            let what = format!("Inline table expected {width} columns but found {} in row {at}.", rows[at].len());
            return Err(error("INVALID_INLINE_TABLE.NUM_COLUMNS_MISMATCH", what));
        }
        let nothing = one_row();
        let (mut columns, mut fields, mut values) = (Vec::new(), Vec::new(), vec![Vec::new(); rows.len()]);
        for at in 0..width {
            let column = self.new_column(format!("col{}", at + 1));
            let cells = rows.iter().map(|row| self.value(&row[at], &nothing)).collect::<Result<Vec<_>>>()?;
            if let Some(cell) = cells.iter().find(|cell| cell.expr.is_volatile()) {
                let what = format!("Cannot evaluate the expression \"{}\" in an inline table.", cell.name);
                return Err(error("INVALID_INLINE_TABLE.CANNOT_EVALUATE_EXPRESSION_IN_INLINE_TABLE", what));
            }
            let context = self.context(nothing.plan.schema());
            let Some(common) = common_type_of(&cells, context) else {
                let what = format!("Found incompatible types in the column `{}` of an inline table.", column.name);
                return Err(error("INVALID_INLINE_TABLE.INCOMPATIBLE_TYPES_IN_INLINE_TABLE", what));
            };
            fields.push(Field::new(&column.id, common.to_arrow(), cells.iter().any(|cell| cell.is_nullable)));
            for (row, cell) in values.iter_mut().zip(cells) {
                row.push(convert(cell, &common, context)?.expr);
            }
            columns.push(column);
        }
        let schema = Arc::new(DFSchema::try_from(Schema::new(fields))?);
        Ok(ResolvedRelation::new(LogicalPlan::Values(Values { schema, values }), columns))
    }
}
