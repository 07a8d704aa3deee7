//! `range`: numbers that tasks generate as they are read.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions_table::generate_series::{GenSeriesArgs, GenerateSeriesTable};
use datafusion::logical_expr::{Expr, TableType, lit};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::memory::LazyMemoryExec;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use datafusion::physical_plan::union::UnionExec;
use shoal_arrow::batches::BATCH_ROWS;
use shoal_arrow::scan_method;
use shoal_engine::Arrangement;
use shoal_spark_functions::{FunctionCall, error};
use shoal_spark_plan::{Expression, SparkType};

use super::repartition::SHUFFLED_PARTITIONS_MAX;
use super::{illegal_argument, one_row};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

const PARTITION_ROWS_TARGET: i128 = 4 << 20;
const PARTITIONS_MAX: i128 = 64;

/// Up to so many numbers are shuffled, if a program asks for more partitions than are generated.
const SHUFFLED_ROWS_MAX: i128 = 100_000_000;

impl Resolver<'_> {
    pub(crate) fn range(
        &mut self,
        start: i64,
        end: i64,
        step: i64,
        partitions: Option<u32>,
    ) -> Result<ResolvedRelation> {
        if step == 0 {
            return Err(illegal_argument("requirement failed: step (0) cannot be 0"));
        }
        let (span, stride) = (i128::from(end) - i128::from(start), i128::from(step));
        let rows = ((span + stride - stride.signum()) / stride).max(0);
        let wanted = partitions.map(|count| (count as usize).clamp(1, SHUFFLED_PARTITIONS_MAX));
        let partitions = partitions.map_or(rows / PARTITION_ROWS_TARGET, i128::from).clamp(1, PARTITIONS_MAX).min(rows);
        let numbers = self.scan(Arc::new(Range { start, step, rows, partitions }), vec!["id".into()])?;
        match wanted {
            None | Some(1) => Ok(numbers),
            Some(count) if count as i128 == partitions || rows > SHUFFLED_ROWS_MAX || i64::try_from(span).is_err() => {
                Ok(self.arranged(numbers, Arrangement::Fixed))
            }
            Some(count) => {
                let row = (numbers.columns[0].expr() - lit(start)) / lit(step) + lit(1_i64);
                self.by_number(numbers, (row * lit(count as i64) - lit(1_i64)) / lit(rows.max(1) as i64), count)
            }
        }
    }

    pub(crate) fn table_function(&mut self, name: &str, arguments: &[Expression]) -> Result<ResolvedRelation> {
        if name != "range" {
            return self.generator_table(name, arguments);
        }
        let nothing = one_row();
        let arguments = arguments.iter().map(|argument| self.value(argument, &nothing)).collect::<Result<_>>()?;
        let call = FunctionCall::new(name, arguments, self.context(nothing.plan.schema()));
        call.expect(1..=4)?;
        let mut numbers = Vec::new();
        for index in 0..call.arguments.len() {
            match self.evaluate(call.argument(index, &SparkType::Long)?, &nothing)? {
                ScalarValue::Int64(Some(number)) => numbers.push(number),
                _ => return Err(error("NON_FOLDABLE_ARGUMENT", "The function `range` requires constant integers.")),
            }
        }
        match numbers[..] {
            [end] => self.range(0, end, 1, None),
            _ => {
                let partitions = numbers.get(3).map(|count| u32::try_from(*count).unwrap_or(1));
                self.range(numbers[0], numbers[1], numbers.get(2).copied().unwrap_or(1), partitions)
            }
        }
    }

    fn evaluate(&self, expr: Expr, nothing: &ResolvedRelation) -> Result<ScalarValue> {
        let expr = self.session.create_physical_expr(expr, nothing.plan.schema())?;
        let options = RecordBatchOptions::new().with_row_count(Some(1));
        let row = RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &options)?;
        ScalarValue::try_from_array(&expr.evaluate(&row)?.into_array(1)?, 0)
    }
}

/// Unlike DataFusion's series it declares no order, by which the partitions of a union would be interleaved.
#[derive(Debug)]
pub(super) struct Range {
    start: i64,
    step: i64,
    pub rows: i128,
    partitions: i128,
}

impl Range {
    fn partition(&self, index: i128) -> Result<Arc<dyn ExecutionPlan>> {
        let number = |row: i128| (i128::from(self.start) + row * i128::from(self.step)) as i64;
        let [first, next] = [index, index + 1].map(|index| index * self.rows / self.partitions);
        let (start, end) = (number(first), number(next - 1));
        let series =
            GenSeriesArgs::Int64Args { start, end, step: self.step, include_end: true, name: "generate_series" };
        let generator = GenerateSeriesTable::new(self.schema(), series).as_generator(BATCH_ROWS)?;
        Ok(Arc::new(LazyMemoryExec::try_new(self.schema(), vec![generator])?))
    }

    async fn plan_scan(
        &self,
        _: &dyn Session,
        projection: Option<&[usize]>,
        _: &[Expr],
        _: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let numbers = match self.partitions {
            0 => Arc::new(EmptyExec::new(self.schema())),
            count => UnionExec::try_new((0..count).map(|index| self.partition(index)).collect::<Result<_>>()?)?,
        };
        match projection {
            // The encoding of a series loses its own projection.
            Some([]) => Ok(Arc::new(ProjectionExec::try_new(Vec::<ProjectionExpr>::new(), numbers)?)),
            _ => Ok(numbers),
        }
    }
}

impl TableProvider for Range {
    fn schema(&self) -> SchemaRef {
        Arc::new(Schema::new(vec![Field::new("value", DataType::Int64, false)]))
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    scan_method!(Range::plan_scan);
}
