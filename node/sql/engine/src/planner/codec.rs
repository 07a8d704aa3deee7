//! Encodes and decodes plans: DataFusion's encoding, extended for Shoal's own nodes.

pub(crate) mod decimal_constants;
mod encoder;
mod wide_union;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use arrow::datatypes::Schema;
use bytes::Bytes;
use datafusion::common::{Result as DfResult, Statistics, internal_datafusion_err, internal_err};
use datafusion::execution::{FunctionRegistry, TaskContext};
use datafusion::functions_window::all_default_window_functions;
use datafusion::logical_expr::{AggregateUDF, HigherOrderUDF, ScalarUDF, Volatility, WindowUDF};
use datafusion::physical_expr::{Partitioning, PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_plan::ExecutionPlan;
use datafusion_proto::bytes::physical_plan_from_bytes_with_proto_converter;
use datafusion_proto::physical_plan::{
    DeduplicatingProtoConverter, PhysicalExtensionCodec, PhysicalPlanDecodeContext, PhysicalProtoConverterExtension,
};
use datafusion_proto::protobuf;
use datafusion_proto::protobuf::physical_plan_node::PhysicalPlanType;
use prost::Message;
use serde::{Deserialize, Serialize};
use shoal_arrow::error::external;
use shoal_arrow::schema_codec::{decode_error, decode_schema, encode_schema};
use shoal_database::{DatabaseScan, DatabaseScanExec, DatabaseWriteExec, PlannedWrite};
use shoal_exec::exchange::{ExchangeReadExec, GatherOrder, TaskInputs};
use shoal_exec::operators::{ClearEquivalencesExec, GroupTop, GroupTopExec, OrderedCoalesceExec, RollupExec};
use shoal_exec::programs::{ArgumentList, ArgumentsExec, Pipe, PipeExec, ProgramExec, ProgramRunner, ProgramWork};
use shoal_optimizer::{ExplicitWindowFunction, FilteredAggregate, fail_on_overflow, volatile};
use shoal_tables::delta_scan::{DeltaScan, DeltaScanExec};
use shoal_tables::scan::{RecordScan, RecordScanExec};
use shoal_tables::snapshot::SnapshotStore;
use shoal_tables::table::with_sanitized_statistics;
use shoal_types::{StageId, TaskId, wire};

pub(super) use self::encoder::{encode_in_segments, encode_plan, encode_with_branches_apart};
pub(super) use self::wide_union::WideUnion;
use super::equivalences::{EncodedEquivalences, EncodedOrdering};
use super::stages::reusable;
use crate::front_end::FunctionTables;
use crate::operators::arrange::{ArrangeExec, Arrangement};
use crate::session;
use crate::state::Planner;
use crate::writer::{WriteExec, WriteStep};

/// The first byte of the reference to a function that wraps another for a window. The reference to that one ends it.
const WRAPPED: u8 = 3;

/// Encodes Shoal's nodes, and binds decoded ones to a task's store, inputs and seed.
#[derive(Debug)]
pub(crate) struct ShoalCodec {
    store: Arc<SnapshotStore>,
    inputs: Option<Arc<TaskInputs>>,
    runner: Option<Arc<ProgramRunner>>,
    seed: u64,
    partition: u32,
    /// The number of volatile function calls decoded so far. Each gets its own seed.
    calls: AtomicU64,
    /// Whether an encoded plan draws random values or has side effects.
    is_once: AtomicBool,
    /// Whether all calls that were decoded for planning give the same values on any day.
    is_timeless: AtomicBool,
    functions: Arc<FunctionTables>,
}

impl ShoalCodec {
    pub(super) fn for_planning(store: Arc<SnapshotStore>) -> Self {
        Self {
            store,
            inputs: None,
            runner: None,
            seed: volatile::UNSEEDED,
            partition: 0,
            calls: AtomicU64::new(0),
            is_once: AtomicBool::new(false),
            is_timeless: AtomicBool::new(true),
            functions: Arc::default(),
        }
    }

    pub(crate) fn for_task(
        store: Arc<SnapshotStore>,
        inputs: Arc<TaskInputs>,
        runner: Arc<ProgramRunner>,
        task: TaskId,
    ) -> Self {
        Self {
            store,
            inputs: Some(inputs),
            runner: Some(runner),
            seed: volatile::seed(task),
            partition: task.partition,
            calls: AtomicU64::new(0),
            is_once: AtomicBool::new(false),
            is_timeless: AtomicBool::new(true),
            functions: Arc::default(),
        }
    }

    /// Lets plans call the functions of the planner's front ends.
    pub(crate) fn with_functions_of(self, planner: &Planner) -> Self {
        Self { functions: Arc::clone(&planner.front_ends.functions), ..self }
    }
}

/// Decodes a plan, and binds its leaves to the resources of `codec`.
pub(crate) fn decode_plan(
    bytes: &[u8],
    union: Option<&WideUnion>,
    context: &TaskContext,
    codec: &ShoalCodec,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    let decoder = StageDecoder { union, codec };
    let plan = physical_plan_from_bytes_with_proto_converter(bytes, context, codec, &decoder)?;
    with_sanitized_statistics(plan, context)
}

/// Makes decoded arithmetic fail on overflow, since the encoding loses that flag. Skips the branches of other tasks.
struct StageDecoder<'a> {
    union: Option<&'a WideUnion>,
    codec: &'a ShoalCodec,
}

impl PhysicalProtoConverterExtension for StageDecoder<'_> {
    fn proto_to_execution_plan(
        &self,
        proto: &protobuf::PhysicalPlanNode,
        context: &PhysicalPlanDecodeContext<'_>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let decode = |node: &_| self.default_proto_to_execution_plan(node, context);
        match (self.union, &proto.physical_plan_type) {
            (Some(union), Some(PhysicalPlanType::Union(node))) => {
                union.decode(self.codec.partition as usize, &node.inputs, decode)
            }
            _ => decode(proto),
        }
    }

    fn execution_plan_to_proto(
        &self,
        plan: &Arc<dyn ExecutionPlan>,
        codec: &dyn PhysicalExtensionCodec,
    ) -> DfResult<protobuf::PhysicalPlanNode> {
        DeduplicatingProtoConverter {}.execution_plan_to_proto(plan, codec)
    }

    fn proto_to_physical_expr(
        &self,
        proto: &protobuf::PhysicalExprNode,
        schema: &Schema,
        context: &PhysicalPlanDecodeContext<'_>,
    ) -> DfResult<Arc<dyn PhysicalExpr>> {
        let expr = self.default_proto_to_physical_expr(proto, schema, context)?;
        if self.codec.inputs.is_none()
            && let Some(call) = expr.downcast_ref::<ScalarFunctionExpr>()
        {
            let is_of_front_end = self.codec.functions.scalar.encode(call.fun(), &mut Vec::new());
            self.codec.is_timeless.fetch_and(reusable::is_timeless(call, schema, is_of_front_end), Ordering::Relaxed);
        }
        // Planning compares a decoded plan with its original.
        let scaled =
            self.codec.inputs.as_ref().and_then(|_| decimal_constants::with_scaled_constant(expr.as_ref(), schema));
        Ok(fail_on_overflow(scaled.unwrap_or(expr)))
    }

    fn physical_expr_to_proto(
        &self,
        expr: &Arc<dyn PhysicalExpr>,
        codec: &dyn PhysicalExtensionCodec,
    ) -> DfResult<protobuf::PhysicalExprNode> {
        DeduplicatingProtoConverter {}.physical_expr_to_proto(expr, codec)
    }
}

/// The encoding of one of Shoal's own nodes.
#[derive(Serialize, Deserialize)]
enum EncodedNode {
    Read(EncodedRead),
    Scan { scan: RecordScan, table: Vec<u8> },
    ClearEquivalences,
    Work(ProgramWork),
    Arguments(ArgumentList),
    Rollup,
    DeltaScan(DeltaScan),
    Write(Box<WriteStep>),
    Pipe { pipe: Pipe, answer: Vec<u8> },
    GroupTop { groups: Vec<Vec<u8>>, order: EncodedOrdering, ranks: u32, is_dense: bool },
    DatabaseScan(Arc<DatabaseScan>),
    DatabaseWrite(Arc<PlannedWrite>),
    OrderedCoalesce { fetch: Option<usize> },
    FixedPartitions,
    Segment(Bytes),
    ClearOrderings,
}

#[derive(Serialize, Deserialize)]
struct EncodedRead {
    producer: StageId,
    input: u32,
    offset: u32,
    broadcast: bool,
    share: Option<u32>,
    fetch: Option<u64>,
    schema: Vec<u8>,
    partitions: u32,
    /// The keys of the hash partitioning, if there is one.
    hash: Option<Vec<Vec<u8>>>,
    equivalences: EncodedEquivalences,
    merge: Option<EncodedOrdering>,
}

impl PhysicalExtensionCodec for ShoalCodec {
    fn try_encode(
        &self,
        node: Arc<dyn ExecutionPlan>,
        buf: &mut Vec<u8>,
        proto: &dyn PhysicalProtoConverterExtension,
    ) -> DfResult<()> {
        let node = if let Some(scan) = node.downcast_ref::<RecordScanExec>() {
            EncodedNode::Scan { scan: RecordScan::clone(&scan.scan), table: encode_schema(&scan.table)? }
        } else if let Some(exec) = node.downcast_ref::<DeltaScanExec>() {
            EncodedNode::DeltaScan(DeltaScan::clone(&exec.scan))
        } else if let Some(coalesce) = node.downcast_ref::<OrderedCoalesceExec>() {
            EncodedNode::OrderedCoalesce { fetch: coalesce.fetch }
        } else if let Some(read) = node.downcast_ref::<ExchangeReadExec>() {
            EncodedNode::Read(self.encode_read(read, proto)?)
        } else if let Some(clear) = node.downcast_ref::<ClearEquivalencesExec>() {
            if clear.clears_only_orderings() { EncodedNode::ClearOrderings } else { EncodedNode::ClearEquivalences }
        } else if node.is::<ArrangeExec>() {
            EncodedNode::FixedPartitions
        } else if node.downcast_ref::<RollupExec>().is_some() {
            EncodedNode::Rollup
        } else if let Some(GroupTopExec { top, .. }) = node.downcast_ref() {
            let expr = |expr: &_| Ok(proto.physical_expr_to_proto(expr, self)?.encode_to_vec());
            let groups = top.groups.iter().map(expr).collect::<DfResult<_>>()?;
            let order = EncodedOrdering::encode(&[top.order.clone()].into(), &expr)?;
            EncodedNode::GroupTop { groups, order, ranks: top.ranks as u32, is_dense: top.is_dense }
        } else if let Some(exec) = node.downcast_ref::<ProgramExec>() {
            self.is_once.store(true, Ordering::Relaxed);
            EncodedNode::Work(ProgramWork::clone(&exec.work))
        } else if let Some(exec) = node.downcast_ref::<WriteExec>() {
            self.is_once.store(true, Ordering::Relaxed);
            EncodedNode::Write(Box::new(WriteStep::clone(&exec.step)))
        } else if let Some(exec) = node.downcast_ref::<PipeExec>() {
            self.is_once.store(true, Ordering::Relaxed);
            EncodedNode::Pipe { pipe: Pipe::clone(&exec.pipe), answer: encode_schema(&exec.answer)? }
        } else if let Some(exec) = node.downcast_ref::<DatabaseScanExec>() {
            EncodedNode::DatabaseScan(Arc::clone(&exec.scan))
        } else if let Some(exec) = node.downcast_ref::<DatabaseWriteExec>() {
            self.is_once.store(true, Ordering::Relaxed);
            EncodedNode::DatabaseWrite(Arc::clone(&exec.write))
        } else if let Some(exec) = node.downcast_ref::<ArgumentsExec>() {
            EncodedNode::Arguments(exec.list.clone())
        } else {
            return internal_err!("{} has no encoding", node.name());
        };
        buf.extend_from_slice(&wire::encode(&node).map_err(external)?);
        Ok(())
    }

    fn try_decode(
        &self,
        buf: &[u8],
        inputs: &[Arc<dyn ExecutionPlan>],
        context: &TaskContext,
        proto: &dyn PhysicalProtoConverterExtension,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        match wire::decode(buf).map_err(external)? {
            EncodedNode::Scan { scan, table } => {
                let table = decode_schema(&table)?;
                let statistics = Statistics::new_unknown(&table.project(&scan.projection)?);
                Ok(Arc::new(RecordScanExec::new(scan, table, statistics, Arc::clone(&self.store))?))
            }
            EncodedNode::DeltaScan(scan) => Ok(Arc::new(DeltaScanExec::new(scan, None, Arc::clone(&self.store))?)),
            EncodedNode::Read(read) => self.decode_read(&read, context, proto),
            EncodedNode::ClearEquivalences => match inputs {
                [input] => Ok(Arc::new(ClearEquivalencesExec::new(Arc::clone(input)))),
                _ => internal_err!("ClearEquivalencesExec has one input"),
            },
            EncodedNode::ClearOrderings => match inputs {
                [input] => Ok(Arc::new(ClearEquivalencesExec::of_orderings(Arc::clone(input)))),
                _ => internal_err!("ClearEquivalencesExec has one input"),
            },
            EncodedNode::OrderedCoalesce { fetch } => match inputs {
                [input] => Ok(Arc::new(OrderedCoalesceExec::new(Arc::clone(input), fetch))),
                _ => internal_err!("OrderedCoalesceExec has one input"),
            },
            EncodedNode::FixedPartitions => match inputs {
                [input] => Ok(ArrangeExec::over(Arc::clone(input), Arrangement::Fixed)),
                _ => internal_err!("ArrangeExec has one input"),
            },
            EncodedNode::Segment(plan) => physical_plan_from_bytes_with_proto_converter(&plan, context, self, proto),
            EncodedNode::Rollup => match inputs.first().and_then(RollupExec::over) {
                Some(rollup) => Ok(Arc::new(rollup)),
                None => internal_err!("RollupExec has one input, an aggregate of grouping sets"),
            },
            EncodedNode::GroupTop { groups, order, ranks, is_dense } => {
                let [input] = inputs else { return internal_err!("GroupTopExec has one input") };
                let (schema, decode) = (input.schema(), PhysicalPlanDecodeContext::new(context, self));
                let expr = |bytes: &[u8]| {
                    let node = protobuf::PhysicalExprNode::decode(bytes).map_err(decode_error)?;
                    proto.proto_to_physical_expr(&node, &schema, &decode)
                };
                let groups = groups.iter().map(|bytes| expr(bytes)).collect::<DfResult<_>>()?;
                let top =
                    GroupTop { groups, order: order.decode(&expr)?.first().clone(), ranks: ranks as usize, is_dense };
                match GroupTopExec::over(Arc::clone(input), top) {
                    Some(exec) => Ok(Arc::new(exec)),
                    None => internal_err!("GroupTopExec cannot compare its keys"),
                }
            }
            EncodedNode::DatabaseScan(scan) => Ok(Arc::new(DatabaseScanExec::new(Arc::unwrap_or_clone(scan)))),
            EncodedNode::DatabaseWrite(write) => match inputs {
                [input] => Ok(Arc::new(DatabaseWriteExec::new(write, Arc::clone(input)))),
                _ => internal_err!("a write has one input"),
            },
            EncodedNode::Arguments(list) => Ok(Arc::new(ArgumentsExec::new(list))),
            EncodedNode::Write(step) => match inputs {
                [input] => Ok(Arc::new(WriteExec::try_new(step.into(), Arc::clone(input), self.runner.clone())?)),
                _ => internal_err!("a write has one input"),
            },
            EncodedNode::Pipe { pipe, answer } => match inputs {
                [input] => Ok(Arc::new(PipeExec::try_new(
                    pipe.into(),
                    decode_schema(&answer)?,
                    Arc::clone(input),
                    self.runner.clone(),
                )?)),
                _ => internal_err!("a pipe has one input"),
            },
            EncodedNode::Work(work) => match inputs {
                [input] => Ok(Arc::new(ProgramExec::new(Arc::new(work), Arc::clone(input), self.runner.clone()))),
                _ => internal_err!("a program has one input"),
            },
        }
    }

    fn try_encode_udf(&self, function: &ScalarUDF, buf: &mut Vec<u8>) -> DfResult<()> {
        if self.functions.scalar.encode(function, buf) {
            self.is_once.fetch_or(function.signature().volatility == Volatility::Volatile, Ordering::Relaxed);
        } else if volatile::is_volatile(function.name()) {
            // This marker makes the decoder ask the codec instead of its function registry.
            buf.push(1);
            self.is_once.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    fn try_encode_udaf(&self, function: &AggregateUDF, buf: &mut Vec<u8>) -> DfResult<()> {
        let filtered = FilteredAggregate::of(function).inspect(|_| buf.push(WRAPPED));
        self.functions.aggregate.encode(filtered.map_or(function, |filtered| &filtered.plain), buf);
        Ok(())
    }

    fn try_decode_udaf(&self, name: &str, buf: &[u8]) -> DfResult<Arc<AggregateUDF>> {
        match buf {
            [WRAPPED] => session::functions().udaf(name).map(FilteredAggregate::over),
            [WRAPPED, plain @ ..] => self.functions.aggregate.decode(name, plain).map(FilteredAggregate::over),
            _ => self.functions.aggregate.decode(name, buf),
        }
    }

    fn try_encode_udwf(&self, function: &WindowUDF, buf: &mut Vec<u8>) -> DfResult<()> {
        let explicit = ExplicitWindowFunction::of(function);
        buf.extend(explicit.iter().flat_map(|explicit| [WRAPPED, explicit.ignores_nulls.into()]));
        self.functions.window.encode(explicit.map_or(function, |explicit| &explicit.plain), buf);
        Ok(())
    }

    fn try_decode_udwf(&self, name: &str, buf: &[u8]) -> DfResult<Arc<WindowUDF>> {
        if buf.is_empty() {
            return session::functions().udwf(name);
        }
        let [WRAPPED, ignores_nulls, plain @ ..] = buf else { return self.functions.window.decode(name, buf) };
        let plain = match all_default_window_functions().into_iter().find(|function| function.name() == name) {
            Some(function) if plain.is_empty() => function,
            _ => self.functions.window.decode(name, plain)?,
        };
        Ok(ExplicitWindowFunction::over(plain, *ignores_nulls != 0))
    }

    fn try_encode_higher_order_function(&self, function: &HigherOrderUDF, buf: &mut Vec<u8>) -> DfResult<()> {
        self.functions.higher_order.encode(function, buf);
        Ok(())
    }

    fn try_decode_higher_order_function(&self, name: &str, buf: &[u8]) -> DfResult<Arc<HigherOrderUDF>> {
        match buf {
            [] => session::functions().higher_order_function(name),
            _ => self.functions.higher_order.decode(name, buf),
        }
    }

    fn try_decode_udf(&self, name: &str, buf: &[u8]) -> DfResult<Arc<ScalarUDF>> {
        if let ([], Some(function)) = (buf, session::functions().scalar_functions().get(name)) {
            return Ok(Arc::clone(function));
        }
        if self.functions.scalar.is_reference(buf) {
            return self.functions.scalar.decode(name, buf);
        }
        let seed =
            self.seed.wrapping_add(self.calls.fetch_add(1, Ordering::Relaxed).wrapping_mul(0x9E37_79B9_7F4A_7C15));
        volatile::function_of_task(name, seed, self.partition)
            .ok_or_else(|| internal_datafusion_err!("there is no function {name}"))
    }
}

impl ShoalCodec {
    /// Whether all encoded plans give the same rows each time and have no side effects.
    pub(super) fn is_repeatable(&self) -> bool {
        !self.is_once.load(Ordering::Relaxed)
    }

    pub(super) fn is_timeless(&self) -> bool {
        self.is_timeless.load(Ordering::Relaxed)
    }

    /// Whether a decoded plan draws random values.
    pub(crate) fn has_drawn(&self) -> bool {
        self.calls.load(Ordering::Relaxed) > 0
    }

    fn encode_read(
        &self,
        read: &ExchangeReadExec,
        proto: &dyn PhysicalProtoConverterExtension,
    ) -> DfResult<EncodedRead> {
        let expr = |expr: &Arc<dyn PhysicalExpr>| -> DfResult<Vec<u8>> {
            Ok(proto.physical_expr_to_proto(expr, self)?.encode_to_vec())
        };
        let hash = match read.properties.output_partitioning() {
            Partitioning::Hash(exprs, _) => Some(exprs.iter().map(expr).collect::<DfResult<_>>()?),
            _ => None,
        };
        Ok(EncodedRead {
            producer: read.producer,
            input: read.input as u32,
            offset: read.offset as u32,
            broadcast: read.broadcast,
            share: read.share.map(|share| share as u32),
            fetch: read.fetch.map(|fetch| fetch as u64),
            schema: encode_schema(&read.schema())?,
            partitions: read.partitions() as u32,
            hash,
            equivalences: EncodedEquivalences::encode(&read.properties.eq_properties, &expr)?,
            merge: match &read.gather {
                GatherOrder::InOrder => None,
                GatherOrder::Merge(ordering) => Some(EncodedOrdering::encode(ordering, &expr)?),
            },
        })
    }

    fn decode_read(
        &self,
        read: &EncodedRead,
        context: &TaskContext,
        proto: &dyn PhysicalProtoConverterExtension,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let schema = decode_schema(&read.schema)?;
        let decode = PhysicalPlanDecodeContext::new(context, self);
        let expr = |bytes: &[u8]| -> DfResult<Arc<dyn PhysicalExpr>> {
            let node = protobuf::PhysicalExprNode::decode(bytes).map_err(decode_error)?;
            proto.proto_to_physical_expr(&node, &schema, &decode)
        };
        let partitions = read.partitions as usize;
        let partitioning = match &read.hash {
            Some(exprs) => {
                let exprs = exprs.iter().map(|bytes| expr(bytes)).collect::<DfResult<_>>()?;
                Partitioning::Hash(exprs, partitions)
            }
            None => Partitioning::UnknownPartitioning(partitions),
        };
        let equivalences = read.equivalences.decode(Arc::clone(&schema), &expr)?;
        let gather = match &read.merge {
            Some(ordering) => GatherOrder::Merge(ordering.decode(&expr)?),
            None => GatherOrder::InOrder,
        };
        Ok(Arc::new(ExchangeReadExec {
            producer: read.producer,
            input: read.input as usize,
            offset: read.offset as usize,
            broadcast: read.broadcast,
            share: read.share.map(|share| share as usize),
            gather,
            fetch: read.fetch.map(|fetch| usize::try_from(fetch).unwrap_or(usize::MAX)),
            properties: ExchangeReadExec::properties_of(equivalences, partitioning),
            inputs: self.inputs.clone(),
        }))
    }
}
