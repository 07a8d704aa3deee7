//! Schemas as bytes, in the encoding of DataFusion's plans.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::{DataFusionError, Result as DfResult, internal_datafusion_err};
use datafusion_proto::protobuf;
use prost::Message;

pub fn schema_bytes(schema: &Schema) -> DfResult<Vec<u8>> {
    let proto: protobuf::Schema = schema.try_into()?;
    Ok(proto.encode_to_vec())
}

pub fn schema_of(bytes: &[u8]) -> DfResult<SchemaRef> {
    let proto = protobuf::Schema::decode(bytes).map_err(undecodable)?;
    Ok(Arc::new((&proto).try_into()?))
}

/// The error for bytes of a plan that do not decode.
pub fn undecodable(error: prost::DecodeError) -> DataFusionError {
    internal_datafusion_err!("a plan's bytes do not decode: {error}")
}
