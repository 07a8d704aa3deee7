//! Encodes plans. Equal plans must give equal bytes, since answers are found by those.

use std::sync::Arc;

use arrow::datatypes::Schema;
use bytes::Bytes;
use datafusion::common::{Result as DfResult, plan_err};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion_proto::physical_plan::{
    DeduplicatingProtoConverter, PhysicalExtensionCodec, PhysicalPlanDecodeContext, PhysicalPlanNodeExt,
    PhysicalProtoConverterExtension,
};
use datafusion_proto::protobuf::physical_plan_node::PhysicalPlanType;
use datafusion_proto::protobuf::{PhysicalExprNode, PhysicalExtensionNode, PhysicalPlanNode};
use prost::Message;
use shoal_arrow::error::external;
use shoal_types::wire;

use super::{EncodedNode, ShoalCodec};

/// This leaves most levels to the expressions of a segment's last node.
const SEGMENT_DEPTH: usize = 8;

/// Each task decodes all nodes, recursively.
const DEPTH_MAX: usize = 256;

pub(in crate::planner) fn encode_plan(plan: &Arc<dyn ExecutionPlan>, codec: &ShoalCodec) -> DfResult<Bytes> {
    Ok(StageEncoder::default().execution_plan_to_proto(plan, codec)?.encode_to_vec().into())
}

/// Encodes a deep plan. Protobuf's decoder follows 100 levels of messages, and a node takes two.
pub(in crate::planner) fn encode_in_segments(plan: &Arc<dyn ExecutionPlan>, codec: &ShoalCodec) -> DfResult<Bytes> {
    Ok(StageEncoder { depth: Some(1), sets_branches_apart: false }
        .execution_plan_to_proto(plan, codec)?
        .encode_to_vec()
        .into())
}

/// Encodes a stage with a [`WideUnion`](super::WideUnion). Each branch is a segment, which only its own tasks decode.
pub(in crate::planner) fn encode_with_branches_apart(
    plan: &Arc<dyn ExecutionPlan>,
    codec: &ShoalCodec,
) -> DfResult<Bytes> {
    let encoder = StageEncoder { depth: None, sets_branches_apart: true };
    Ok(encoder.execution_plan_to_proto(plan, codec)?.encode_to_vec().into())
}

fn as_segment(node: &PhysicalPlanNode) -> DfResult<PhysicalPlanNode> {
    let node = wire::encode(&EncodedNode::Segment(node.encode_to_vec().into())).map_err(external)?.into();
    let segment = PhysicalExtensionNode { node, ..Default::default() };
    Ok(PhysicalPlanNode { physical_plan_type: Some(PhysicalPlanType::Extension(segment)) })
}

#[derive(Default)]
struct StageEncoder {
    /// The depth of the next node, if the plan is cut into segments.
    depth: Option<usize>,
    sets_branches_apart: bool,
}

impl PhysicalProtoConverterExtension for StageEncoder {
    fn execution_plan_to_proto(
        &self,
        plan: &Arc<dyn ExecutionPlan>,
        codec: &dyn PhysicalExtensionCodec,
    ) -> DfResult<PhysicalPlanNode> {
        if self.depth.is_some_and(|depth| depth > DEPTH_MAX) {
            return plan_err!("a stage has a chain of more than {DEPTH_MAX} operators");
        }
        let below = Self { depth: self.depth.map(|depth| depth + 1), ..*self };
        let mut node = PhysicalPlanNode::try_from_physical_plan_with_converter(Arc::clone(plan), codec, &below)?;
        if let Some(PhysicalPlanType::Sort(sort)) = &mut node.physical_plan_type {
            // Its id is new in each plan. No scan shares this filter, and a decoded sort makes its own.
            sort.dynamic_filter = None;
        }
        if let (true, Some(PhysicalPlanType::Union(union))) = (self.sets_branches_apart, &mut node.physical_plan_type) {
            union.inputs = union.inputs.iter().map(as_segment).collect::<DfResult<_>>()?;
        }
        if self.depth.is_some_and(|depth| depth.is_multiple_of(SEGMENT_DEPTH)) { as_segment(&node) } else { Ok(node) }
    }

    fn physical_expr_to_proto(
        &self,
        expr: &Arc<dyn PhysicalExpr>,
        codec: &dyn PhysicalExtensionCodec,
    ) -> DfResult<PhysicalExprNode> {
        DeduplicatingProtoConverter {}.physical_expr_to_proto(expr, codec)
    }

    fn proto_to_execution_plan(
        &self,
        proto: &PhysicalPlanNode,
        context: &PhysicalPlanDecodeContext<'_>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        self.default_proto_to_execution_plan(proto, context)
    }

    fn proto_to_physical_expr(
        &self,
        proto: &PhysicalExprNode,
        schema: &Schema,
        context: &PhysicalPlanDecodeContext<'_>,
    ) -> DfResult<Arc<dyn PhysicalExpr>> {
        self.default_proto_to_physical_expr(proto, schema, context)
    }
}
