//! `foreach`: each batch is a job whose tasks give their rows to a Python function, at least once.

use shoal_spark_plan::{Expression, Plan, PythonFunction, RelationId, RelationKind, SparkType, StructField};
use shoal_spark_resolver::STREAM_WRITER;
use shoal_types::Result;

use crate::messages::streaming::PickledFunction;
use crate::streaming::context::StreamContext;
use crate::streaming::plan_edits::{call, long};

pub(in crate::streaming) struct ForeachSink(Box<PythonFunction>);

impl ForeachSink {
    pub(super) fn new(PickledFunction { command, python_version }: PickledFunction) -> Self {
        Self(Box::new(PythonFunction {
            name: "foreach".into(),
            eval_type: STREAM_WRITER,
            command,
            returns: SparkType::Struct(vec![StructField::new("nothing", SparkType::Long)]),
            python_version,
            is_deterministic: false,
        }))
    }

    pub(super) async fn add_batch(
        &self,
        context: &StreamContext,
        batch: u64,
        mut plan: Plan,
        input: RelationId,
    ) -> Result<()> {
        let all = Expression::Star { target: Vec::new(), plan_id: None, except: Vec::new() };
        let expressions = vec![call("spark_partition_id", []), long(batch as i64), all];
        let input = plan.add(RelationKind::Project { input, expressions })?;
        let query = context.query_of(&plan, RelationKind::MapPartitions { input, function: self.0.clone() })?;
        context.runner.run(&query, None).await?.collect().await.map(drop)
    }
}
