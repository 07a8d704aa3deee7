//! The messages of Spark Connect, and the plans that they stand for.
//!
//! A message inside another is declared as bytes, and decoded when its turn comes. So the depth of a plan is
//! bounded by [`shoal_spark_plan::PLAN_DEPTH_MAX`] and not by the protobuf library, whose limit is some fifty calls
//! of a DataFrame. A kind of message that Shoal lacks is refused by its name.
//!
//! This crate is internal to Shoal: any release may change its items.

mod catalog;
mod command;
mod data_type;
mod decoder;
mod delta;
mod expression;
mod literal;
mod literal_encoding;
mod messages;
mod relation;
mod row_change;
mod table_function;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use prost::Message;
use shoal_spark_plan::{Plan, RelationId, Statement, unsupported};
use shoal_spark_sql::VariableLookup;
use shoal_types::Result;

pub use data_type::encode_type;
pub use literal_encoding::encode_literal;

use crate::decoder::{PlanDecoder, decode, missing};
use crate::messages::{commands, relations};

/// Decodes a `spark.connect.Plan`: a relation or a command. SQL in it is parsed.
pub fn decode_plan(bytes: Bytes, variables: VariableLookup<'_>, plan: &mut Plan) -> Result<Statement> {
    match decode::<commands::Plan>(bytes)?.kind.ok_or_else(|| missing("plan"))? {
        commands::PlanKind::Root(relation) => PlanDecoder::new(plan, variables).statement(relation),
        commands::PlanKind::Command(command) => PlanDecoder::new(plan, variables).command(command),
        commands::PlanKind::CompressedOperation(_) => Err(unsupported("compressed plans", "")),
    }
}

/// Decodes a `spark.connect.Relation`, as for a session without settings.
pub fn decode_relation(bytes: Bytes, plan: &mut Plan) -> Result<RelationId> {
    PlanDecoder::new(plan, &|_| None).relation(bytes)
}

/// Whether a `spark.connect.Plan` is a `sql_command`. Its answer is a relation, not rows.
pub fn is_sql_command(bytes: Bytes) -> bool {
    let Ok(commands::Plan { kind: Some(commands::PlanKind::Command(command)) }) = decode(bytes) else { return false };
    matches!(decode(command), Ok(commands::Command { kind: Some(commands::CommandKind::SqlCommand(_)) }))
}

/// Encodes a `spark.connect.Relation` of the rows in an Arrow IPC stream.
pub fn encode_local_relation(stream: Bytes) -> Bytes {
    let local = relations::LocalRelation { data: Some(stream), schema: None };
    let kind = Some(relations::RelationKind::LocalRelation(local));
    relations::Relation { common: Bytes::new(), kind }.encode_to_vec().into()
}
