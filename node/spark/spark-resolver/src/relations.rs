//! The relations that are neither a table nor a clause of `SELECT`, and what they share.

mod arrow_rows;
mod deduplicate;
mod join;
mod limit;
mod long_unions;
mod missing;
mod range;
mod rename;
mod repartition;
mod reshape;
mod sample;
mod set_operation;
mod statistic;
mod summary;
mod to_schema;
mod values;

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::{DataFusionError, Result, TableReference, UnnestOptions};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::builder::unnest_with_options;
use datafusion::logical_expr::{Expr, LogicalPlanBuilder};
use shoal_arrow::error::external;
use shoal_spark_functions::{
    ExprContext, FunctionCall, TypedExpr, cast, common_type, error, function, literal, shown_text,
};
use shoal_spark_plan::{Expression, Literal, RelationId, SparkType};

pub(crate) use self::sample::SampleShare;
pub(crate) use self::statistic::crosstab_label;
pub(crate) use self::values::one_row;
use crate::column::{OutputColumn, SparkColumn};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

/// The scans of rows that the plan itself has or computes have names that begin so.
pub(crate) const OWN_ROWS: &str = "own_rows";

impl Resolver<'_> {
    pub(crate) fn texts_to_show(&mut self, input: RelationId) -> Result<ResolvedRelation> {
        let input = self.relation(input)?;
        let context = self.context(input.plan.schema());
        let texts = input.values()?.into_iter().map(|value| Ok(self.output(shown_text(value, context)?)));
        let outputs = texts.collect::<Result<_>>()?;
        self.project(input, outputs)
    }

    fn scan(&mut self, rows: Arc<dyn TableProvider>, names: Vec<String>) -> Result<ResolvedRelation> {
        // DataFusion takes two scans of one name for the same.
        let name = TableReference::bare(self.new_id(OWN_ROWS));
        self.adopt(LogicalPlanBuilder::scan(name, provider_as_source(rows), None)?.build()?, names)
    }

    fn named(&self, name: impl Into<String>, expr: Expr) -> OutputColumn {
        OutputColumn { column: self.new_column(name), expr }
    }
}

/// Gives a row for each position of the arrays in `columns`, which have the same length.
fn unnest(input: ResolvedRelation, columns: &[SparkColumn]) -> Result<ResolvedRelation> {
    let fields = columns.iter().map(|column| datafusion::common::Column::new_unqualified(&column.id)).collect();
    let plan = unnest_with_options(input.plan, fields, UnnestOptions::new().with_preserve_nulls(false))?;
    Ok(ResolvedRelation { plan, ..input })
}

/// Returns the column or the field of a name that may have dots and backticks.
fn attribute(name: &str) -> shoal_types::Result<Expression> {
    Ok(Expression::Attribute { name: shoal_spark_sql::parse_name(name)?, plan_id: None })
}

fn attributes(resolver: &mut Resolver<'_>, names: &[String], input: &ResolvedRelation) -> Result<Vec<TypedExpr>> {
    let expressions = names.iter().map(|name| match name.as_str() {
        "*" => Ok(Expression::Star { target: Vec::new(), plan_id: None, except: Vec::new() }),
        name => attribute(name).map_err(external),
    });
    let outputs = resolver.outputs(&expressions.collect::<Result<Vec<_>>>()?, input)?;
    let context = resolver.context(input.plan.schema());
    outputs.into_iter().map(|output| context.value(output.expr, output.column.name)).collect()
}

fn convert(value: TypedExpr, to: &SparkType, context: ExprContext<'_>) -> Result<TypedExpr> {
    cast(value, to, context.cast_mode(), context)
}

fn constant(value: Literal, context: ExprContext<'_>) -> Result<TypedExpr> {
    literal(&value, context)
}

fn texts(texts: impl IntoIterator<Item = String>, context: ExprContext<'_>) -> Result<TypedExpr> {
    let elements = texts.into_iter().map(Literal::String).collect();
    constant(Literal::Array { element: SparkType::String, elements }, context)
}

fn call_distinct(name: &str, argument: TypedExpr, context: ExprContext<'_>) -> Result<TypedExpr> {
    let mut call = FunctionCall::new(name, vec![argument], context);
    call.modifiers.is_distinct = true;
    function(name).ok_or_else(|| illegal_argument(format!("There is no function {name}.")))?.call(call)
}

/// Returns the type to which all values are widened. Text is not parsed for it.
fn common_type_of(values: &[TypedExpr], context: ExprContext<'_>) -> Option<SparkType> {
    values.iter().try_fold(SparkType::Null, |common, value| {
        let is_text =
            [&common, &value.data_type].map(|of| (*of != SparkType::Null).then_some(*of == SparkType::String));
        let parses = matches!(is_text, [Some(one), Some(other)] if one != other);
        common_type(&common, &value.data_type, context).filter(|_| !parses)
    })
}

/// Returns the error that Spark raises as an `IllegalArgumentException`, without a class.
fn illegal_argument(what: impl std::fmt::Display) -> DataFusionError {
    error("ILLEGAL_ARGUMENT", what)
}

/// Returns the error for a name that none of these columns has.
fn not_among<'c>(name: &str, columns: impl Iterator<Item = &'c SparkColumn>) -> DataFusionError {
    let names: Vec<&str> = columns.map(|column| column.name.as_str()).collect();
    let what = format!("Cannot resolve column name \"{name}\" among ({}).", names.join(", "));
    error("UNRESOLVED_COLUMN_AMONG_FIELD_NAMES", what)
}

/// Refuses to tell rows apart by maps.
fn check_comparable(keys: &[TypedExpr]) -> Result<()> {
    let Some(key) = keys.iter().find(|key| key.data_type.has_map()) else { return Ok(()) };
    let (name, of) = (&key.name, key.data_type.sql());
    let what = format!("Cannot have MAP type columns in a set operation, but the type of `{name}` is \"{of}\".");
    Err(error("UNSUPPORTED_FEATURE.SET_OPERATION_ON_MAP_TYPE", what))
}
