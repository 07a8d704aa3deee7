//! The details of a gRPC status, and `FetchErrorDetails`.

use std::collections::BTreeMap;

use prost::Message;

/// `google.rpc.Status`.
#[derive(Clone, Message)]
pub(crate) struct RpcStatus {
    #[prost(int32, tag = "1")]
    pub code: i32,
    #[prost(string, tag = "2")]
    pub message: String,
    #[prost(message, repeated, tag = "3")]
    pub details: Vec<Detail>,
}

/// `google.protobuf.Any`.
#[derive(Clone, Message)]
pub(crate) struct Detail {
    #[prost(string, tag = "1")]
    pub type_url: String,
    #[prost(message, optional, tag = "2")]
    pub value: Option<ErrorInfo>,
}

/// `google.rpc.ErrorInfo`.
#[derive(Clone, Message)]
pub(crate) struct ErrorInfo {
    #[prost(string, tag = "1")]
    pub reason: String,
    #[prost(string, tag = "2")]
    pub domain: String,
    #[prost(btree_map = "string, string", tag = "3")]
    pub metadata: BTreeMap<String, String>,
}

#[derive(Clone, Message)]
pub(crate) struct FetchErrorDetailsRequest {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(string, tag = "3")]
    pub error_id: String,
}

#[derive(Clone, Message)]
pub(crate) struct FetchErrorDetailsResponse {
    #[prost(string, tag = "4")]
    pub session_id: String,
    #[prost(int32, optional, tag = "1")]
    pub root_error_idx: Option<i32>,
    #[prost(message, repeated, tag = "2")]
    pub errors: Vec<ErrorDetails>,
}

#[derive(Clone, Message)]
pub(crate) struct ErrorDetails {
    #[prost(string, repeated, tag = "1")]
    pub error_type_hierarchy: Vec<String>,
    #[prost(string, tag = "2")]
    pub message: String,
}
