//! Computes `string_agg` with `ORDER BY` or `DISTINCT` from the lists of `array_agg`, whose partial state it has.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, LargeStringBuilder};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Schema};
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::functions_aggregate::array_agg::array_agg_udaf;
use datafusion::functions_aggregate::string_agg::StringAgg;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::Literal;

use super::ordered_values::OrderedValues;

pub(super) struct JoinedTexts {
    lists: Box<dyn GroupsAccumulator>,
    separator: String,
}

impl JoinedTexts {
    pub(super) fn of(call: &AggregateFunctionExpr) -> DfResult<Option<Self>> {
        let (arguments, states) = (call.expressions(), call.state_fields()?);
        let separator = arguments.get(1).filter(|_| call.fun().inner().is::<StringAgg>());
        let Some(separator) = separator.and_then(|argument| argument.downcast_ref::<Literal>()) else {
            return Ok(None);
        };
        let DataType::List(item) = states[0].data_type() else { return Ok(None) };
        let lists = match OrderedValues::of(call)? {
            Some(values) => Box::new(values),
            None if !call.is_distinct() => return Ok(None),
            None => array_agg_udaf().create_groups_accumulator(AccumulatorArgs {
                return_field: Arc::clone(&states[0]),
                schema: &Schema::empty(),
                ignore_nulls: true,
                order_bys: call.order_bys(),
                is_reversed: call.is_reversed(),
                name: call.name(),
                is_distinct: true,
                exprs: &arguments[..1],
                expr_fields: std::slice::from_ref(item),
            })?,
        };
        Ok(Some(Self { lists, separator: separator.value().try_as_str().flatten().unwrap_or("").to_owned() }))
    }
}

impl GroupsAccumulator for JoinedTexts {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        only: Option<&BooleanArray>,
        total: usize,
    ) -> DfResult<()> {
        self.lists.update_batch(&[&values[..1], &values[2..]].concat(), groups, only, total)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> DfResult<()> {
        self.lists.merge_batch(states, groups, total)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        let lists = self.lists.evaluate(emit_to)?;
        let lists = lists.as_list::<i32>();
        let texts = cast(lists.values(), &DataType::Utf8View)?;
        let (texts, mut joined, mut text) = (texts.as_string_view(), LargeStringBuilder::new(), String::new());
        for [start, end] in lists.offsets().array_windows() {
            text.clear();
            let rows = (*start as usize..*end as usize).filter(|row| texts.is_valid(*row));
            let count = rows.map(|row| text.extend([&self.separator, texts.value(row)])).count();
            joined.append_option((count > 0).then(|| &text[self.separator.len()..]));
        }
        Ok(Arc::new(joined.finish()))
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        self.lists.state(emit_to)
    }

    fn convert_to_state(&self, _: &[ArrayRef], _: Option<&BooleanArray>) -> DfResult<Vec<ArrayRef>> {
        internal_err!("the rows of this string_agg do not pass through")
    }

    fn size(&self) -> usize {
        self.lists.size()
    }
}
