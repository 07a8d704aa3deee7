//! Python functions of whole partitions and groups: `mapInPandas`, `applyInPandas` and their kin.

use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, lit};
use serde_json::{Value as Json, json};
use shoal_engine::{PipeMode, pipe_through};
use shoal_spark_functions::{TypedExpr, error, refusal};
use shoal_spark_plan::{Expression, PythonFunction, RelationId, SparkType};

use super::worker;
use crate::column::reference;
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

/// The evaluation type of `writeStream.foreach`. Its input begins with the numbers of the partition and the batch.
pub const STREAM_WRITER: i32 = 0;

/// The evaluation types of functions of partitions, of groups, and of pairs of groups.
const OF_PARTITIONS: [i32; 3] = [205, 207, STREAM_WRITER];
const OF_GROUPS: [i32; 4] = [201, 209, 215, 216];
const OF_PAIRS: [i32; 2] = [206, 210];

/// One input of a function of groups.
struct Side {
    rows: ResolvedRelation,
    keys: Vec<TypedExpr>,
    columns: Vec<TypedExpr>,
}

impl Resolver<'_> {
    pub(crate) fn map_partitions(&mut self, input: RelationId, function: &PythonFunction) -> Result<ResolvedRelation> {
        check_kind(function, &OF_PARTITIONS)?;
        let input = self.relation(input).and_then(|input| self.in_sorted_partitions(input))?;
        let (sent, names): (_, Vec<_>) = input.visible().map(|column| (column.id.clone(), column.name.clone())).unzip();
        self.mapped(input.sorted().plan, function, json!({ "keys": 0, "names": [names] }), sent, PipeMode::Rows)
    }

    /// The sides of a `cogroup` become one relation, in which each row is NULL in the columns of the other side.
    ///
    /// ```text
    /// keys | columns of the left | columns of the right | side
    /// ```
    pub(crate) fn map_groups(
        &mut self,
        inputs: &[(RelationId, Vec<Expression>)],
        function: &PythonFunction,
    ) -> Result<ResolvedRelation> {
        check_kind(function, if inputs.len() == 1 { &OF_GROUPS } else { &OF_PAIRS })?;
        let mut sides = Vec::new();
        for (input, keys) in inputs {
            let rows = self.relation(*input)?;
            let keys = keys.iter().map(|key| self.value(key, &rows)).collect::<Result<_>>()?;
            sides.push(Side { keys, columns: rows.values()?, rows });
        }
        let keys = check_keys(&sides)?;
        let names: Vec<Vec<_>> = sides.iter().map(|side| side.columns.iter().map(|it| &it.name).collect()).collect();
        let width = keys + names.iter().map(Vec::len).sum::<usize>() + 1;
        let sent: Vec<_> = (0..width).map(|_| self.new_id("sent")).collect();
        let mut union: Option<LogicalPlanBuilder> = None;
        for (at, side) in sides.iter().enumerate() {
            let fields = sent.iter().cloned().zip(row_of(&sides, at)?).collect();
            let rows = LogicalPlanBuilder::from(self.extend(side.rows.clone(), fields)?.plan);
            let rows = rows.project(sent.iter().map(|id| reference(id)))?;
            union = Some(match union {
                Some(before) => before.union(rows.build()?)?,
                None => rows,
            });
        }
        let plan = union.ok_or_else(|| refusal("a function of groups without an input", ""))?.build()?;
        self.mapped(plan, function, json!({ "keys": keys, "names": names }), sent, PipeMode::Groups { keys })
    }

    fn mapped(
        &self,
        input: LogicalPlan,
        function: &PythonFunction,
        layout: Json,
        sent: Vec<String>,
        mode: PipeMode,
    ) -> Result<ResolvedRelation> {
        let SparkType::Struct(fields) = &function.returns else {
            return Err(error("INVALID_SCHEMA.NON_STRUCT_TYPE", "The schema of the function's rows is not a struct."));
        };
        let (mut columns, mut answer) = (Vec::new(), Vec::new());
        for field in fields {
            let mut column = self.new_column(&field.name);
            column.metadata.clone_from(&field.metadata);
            answer.push(arrow::datatypes::Field::new(&column.id, field.data_type.to_arrow(), field.is_nullable));
            columns.push(column);
        }
        let pipe = worker::pipe(vec![(function, layout)], sent, mode, self.settings);
        Ok(ResolvedRelation::new(pipe_through(input, pipe, Arc::new(Schema::new(answer)))?, columns))
    }
}

/// Returns what is sent for a row of one side.
fn row_of(sides: &[Side], own: usize) -> Result<Vec<Expr>> {
    let comparable = |key: &TypedExpr| shoal_functions::normalize().call(vec![key.expr.clone()]);
    let mut row: Vec<_> = sides[own].keys.iter().map(comparable).collect();
    for (at, side) in sides.iter().enumerate() {
        for column in &side.columns {
            let null = || ScalarValue::try_new_null(&column.data_type.to_arrow()).map(lit);
            row.push(if at == own { column.expr.clone() } else { null()? });
        }
    }
    row.push(lit(own as i8));
    Ok(row)
}

/// Returns the number of keys.
fn check_keys(sides: &[Side]) -> Result<usize> {
    let (Some(Side { keys: left, .. }), Some(Side { keys: right, .. })) = (sides.first(), sides.last()) else {
        return Ok(0);
    };
    let fits = |(left, right): (&TypedExpr, &TypedExpr)| {
        left.data_type == right.data_type || left.data_type.is_integral() && right.data_type.is_integral()
    };
    match left.len() == right.len() && left.iter().zip(right).all(fits) {
        true => Ok(left.len()),
        false => Err(refusal("a cogroup whose sides have keys of different number or types", "cast the keys")),
    }
}

fn check_kind(function: &PythonFunction, kinds: &[i32]) -> Result<()> {
    if kinds.contains(&function.eval_type) { Ok(()) } else { Err(super::unknown_kind(function)) }
}
