//! Schemas as bytes, in the encoding of DataFusion's plans.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::{DataFusionError, Result as DfResult, internal_datafusion_err};
use datafusion_proto::protobuf;
use prost::Message;

use crate::error::external;
use crate::type_limits::check_schema;

/// Fails if a type is too deep for [`decode_schema`].
pub fn encode_schema(schema: &Schema) -> DfResult<Vec<u8>> {
    check_schema(schema).map_err(external)?;
    let proto: protobuf::Schema = schema.try_into()?;
    Ok(proto.encode_to_vec())
}

pub fn decode_schema(bytes: &[u8]) -> DfResult<SchemaRef> {
    let proto = protobuf::Schema::decode(bytes).map_err(decode_error)?;
    Ok(Arc::new((&proto).try_into()?))
}

/// The error for bytes of a plan that do not decode.
pub fn decode_error(error: prost::DecodeError) -> DataFusionError {
    internal_datafusion_err!("a plan's bytes do not decode: {error}")
}
