//! The messages of the service `spark.connect.SparkConnectService`, with the fields that Shoal uses.
//!
//! Plans, relations and types stay bytes here: `shoal-spark-protocol` decodes them a level at a time. The members of
//! a `oneof` are optional fields, which is the same on the wire.

pub(crate) mod analyze;
pub(crate) mod artifacts;
pub(crate) mod config;
pub(crate) mod errors;
pub(crate) mod execute;
pub(crate) mod streaming;

use prost::Message;

#[derive(Clone, Message)]
pub(crate) struct UserContext {
    #[prost(string, tag = "1")]
    pub user_id: String,
}

/// A member of a `oneof` whose fields do not matter.
#[derive(Clone, Message)]
pub(crate) struct Empty {}

#[derive(Clone, Message)]
pub(crate) struct Text {
    #[prost(string, tag = "1")]
    pub text: String,
}

/// A message whose first field is a plan, a relation or a type.
#[derive(Clone, Message)]
pub(crate) struct Encoded {
    #[prost(bytes = "bytes", tag = "1")]
    pub bytes: bytes::Bytes,
}

#[derive(Clone, Message)]
pub(crate) struct Texts {
    #[prost(string, repeated, tag = "1")]
    pub texts: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Flag {
    #[prost(bool, tag = "1")]
    pub is_set: bool,
}

#[derive(Clone, Message)]
pub(crate) struct ReleaseSessionRequest {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(message, optional, tag = "2")]
    pub user_context: Option<UserContext>,
}

#[derive(Clone, Message)]
pub(crate) struct ReleaseSessionResponse {
    #[prost(string, tag = "1")]
    pub session_id: String,
}
