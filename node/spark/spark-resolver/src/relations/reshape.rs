//! `unpivot` and `transpose`: the cells of the new rows are gathered in arrays, and those are unnested side by side.

use datafusion::common::Result;
use shoal_spark_functions::{ExprContext, TypedExpr, error, extract};
use shoal_spark_plan::{Expression, Literal, RelationId, SparkType, Unpivot};

use super::{common_type_of, constant, convert, texts, unnest};
use crate::column::{OutputColumn, SparkColumn};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

impl Resolver<'_> {
    pub(crate) fn unpivot(&mut self, unpivot: &Unpivot) -> Result<ResolvedRelation> {
        let input = self.relation(unpivot.input)?;
        let mut resolve =
            |list: &Option<Vec<Expression>>| list.as_ref().map(|list| self.outputs(list, &input)).transpose();
        let (ids, values) = match (resolve(&unpivot.ids)?, resolve(&unpivot.values)?) {
            (Some(ids), Some(values)) => (ids, values),
            (Some(ids), None) => (ids.clone(), others(&input, &ids)),
            (None, values) => (others(&input, values.as_deref().unwrap_or_default()), values.unwrap_or_default()),
        };
        if values.is_empty() {
            let what = "At least one value column needs to be specified for UNPIVOT, all columns specified as ids.";
            return Err(error("UNPIVOT_REQUIRES_VALUE_COLUMNS", what));
        }
        let context = self.context(input.plan.schema());
        let [names, cells] = as_arrays(values, "UNPIVOT_VALUE_DATA_TYPE_MISMATCH", context)?;
        let arrays = [self.named(&unpivot.variable_name, names.expr), self.named(&unpivot.value_name, cells.expr)];
        let unnested = arrays.clone().map(|array| array.column);
        let mut rows = unnest(self.project(input, ids.into_iter().chain(arrays).collect())?, &unnested)?;
        if !unpivot.includes_nulls {
            rows = self.filter(rows, unnested[1].expr().is_not_null())?;
        }
        self.never_null(rows, &unnested[0])
    }

    /// Without `names`, it returns these: the index as text, in order.
    pub(crate) fn transpose(
        &mut self,
        input: RelationId,
        index: Option<&Expression>,
        names: Option<&[Literal]>,
    ) -> Result<ResolvedRelation> {
        let input = self.relation(input)?;
        let index = match index {
            Some(index) => self.outputs(std::slice::from_ref(index), &input)?.pop(),
            None => input.visible().next().map(SparkColumn::keep),
        };
        let invalid_index = |why| error("TRANSPOSE_INVALID_INDEX_COLUMN", format!("The index of transpose {why}."));
        let index = index.ok_or_else(|| invalid_index("is missing"))?;
        let values = others(&input, std::slice::from_ref(&index));
        let input = self.filter(input, index.expr.clone().is_not_null())?;
        let input = self.sort_by(input, vec![index.expr.clone().sort(true, true)])?;
        let context = self.context(input.plan.schema());
        let index = context.value(index.expr, "index")?;
        if matches!(index.data_type, SparkType::Array { .. } | SparkType::Map { .. } | SparkType::Struct(_)) {
            return Err(invalid_index("must have an atomic type"));
        }
        let Some(names) = names else {
            let output = self.output(convert(index, &SparkType::String, context)?);
            return self.project(input, vec![output]);
        };
        let [keys, cells] = as_arrays(values, "TRANSPOSE_NO_LEAST_COMMON_TYPE", context)?;
        let rows = context.call("collect_list", vec![cells])?;
        let mut outputs = vec![self.named("key", keys.expr)];
        for (at, name) in (0..).zip(names) {
            let cells = extract(rows.clone(), constant(Literal::Integer(at), context)?, context)?;
            outputs.push(self.named(constant(name.clone(), context)?.name, cells.expr));
        }
        let columns: Vec<SparkColumn> = outputs.iter().map(|output| output.column.clone()).collect();
        let rows = unnest(self.aggregate(input, Vec::new(), outputs)?, &columns)?;
        self.never_null(rows, &columns[0])
    }

    /// Declares that a column of names has no NULL. An unnest does not say so.
    fn never_null(&mut self, input: ResolvedRelation, names: &SparkColumn) -> Result<ResolvedRelation> {
        let context = self.context(input.plan.schema());
        let arguments = vec![input.value(names)?, constant(Literal::String(String::new()), context)?];
        let declared = OutputColumn { column: names.clone(), expr: context.call("coalesce", arguments)?.expr };
        let output = |column: &SparkColumn| if column.id == names.id { declared.clone() } else { column.keep() };
        let outputs = input.visible().map(output).collect();
        self.project(input, outputs)
    }
}

/// Returns the columns that are not among `listed`.
fn others(input: &ResolvedRelation, listed: &[OutputColumn]) -> Vec<OutputColumn> {
    let is_other = |column: &&SparkColumn| listed.iter().all(|output| output.expr != column.expr());
    input.visible().filter(is_other).map(SparkColumn::keep).collect()
}

/// Returns an array of the names of some columns, and one of their values. `class` is for those without a common type.
fn as_arrays(columns: Vec<OutputColumn>, class: &str, context: ExprContext<'_>) -> Result<[TypedExpr; 2]> {
    let values = columns.into_iter().map(|output| context.value(output.expr, output.column.name));
    let values = values.collect::<Result<Vec<_>>>()?;
    let names = texts(values.iter().map(|value| value.name.clone()), context)?;
    if values.is_empty() {
        return Ok([names.clone(), names]);
    }
    let Some(common) = common_type_of(&values, context) else {
        let types: Vec<_> =
            values.iter().map(|value| format!("\"{}\" (`{}`)", value.data_type.sql(), value.name)).collect();
        return Err(error(class, format!("The value columns must share a least common type: [{}].", types.join(", "))));
    };
    let cells = values.into_iter().map(|value| convert(value, &common, context)).collect::<Result<_>>()?;
    Ok([names, context.call("array", cells)?])
}
