//! The messages of Spark Connect, and the plans that they stand for.

use bytes::Bytes;
use shoal_spark_plan::{Plan, RelationId, SparkType, Statement, unsupported};
use shoal_types::Result;

/// Decodes a `spark.connect.Plan`: a relation or a command. SQL in it is parsed.
pub fn decode_plan(_bytes: Bytes, _plan: &mut Plan) -> Result<Statement> {
    Err(unsupported("this", ""))
}

/// Decodes a `spark.connect.Relation`.
pub fn decode_relation(_bytes: Bytes, _plan: &mut Plan) -> Result<RelationId> {
    Err(unsupported("this", ""))
}

/// Whether a `spark.connect.Plan` is a `sql_command`. Its answer is a relation, not rows.
pub fn is_sql_command(_bytes: Bytes) -> bool {
    false
}

/// Encodes a `spark.connect.DataType`.
pub fn encode_type(_: &SparkType) -> Bytes {
    Bytes::new()
}

/// Encodes a `spark.connect.Relation` of the rows in an Arrow IPC stream.
pub fn encode_local_relation(stream: Bytes) -> Bytes {
    stream
}
