//! `AnalyzePlan`.

use bytes::Bytes;
use prost::Message;

use super::{Empty, Encoded, Flag, Text, Texts, UserContext};

#[derive(Clone, Message)]
pub(crate) struct AnalyzePlanRequest {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(message, optional, tag = "2")]
    pub user_context: Option<UserContext>,
    #[prost(string, optional, tag = "17")]
    pub observed_session_id: Option<String>,
    #[prost(message, optional, tag = "4")]
    pub schema: Option<Encoded>,
    #[prost(message, optional, tag = "5")]
    pub explain: Option<Explain>,
    #[prost(message, optional, tag = "6")]
    pub tree_string: Option<TreeString>,
    #[prost(message, optional, tag = "7")]
    pub is_local: Option<Encoded>,
    #[prost(message, optional, tag = "8")]
    pub is_streaming: Option<Encoded>,
    #[prost(message, optional, tag = "9")]
    pub input_files: Option<Encoded>,
    #[prost(message, optional, tag = "10")]
    pub spark_version: Option<Empty>,
    #[prost(message, optional, tag = "11")]
    pub ddl_parse: Option<Text>,
    #[prost(message, optional, tag = "12")]
    pub same_semantics: Option<SameSemantics>,
    #[prost(message, optional, tag = "13")]
    pub semantic_hash: Option<Encoded>,
    #[prost(message, optional, tag = "14")]
    pub persist: Option<Persist>,
    #[prost(message, optional, tag = "15")]
    pub unpersist: Option<Encoded>,
    #[prost(message, optional, tag = "16")]
    pub get_storage_level: Option<Encoded>,
    #[prost(message, optional, tag = "18")]
    pub json_to_ddl: Option<Text>,
}

#[derive(Clone, Message)]
pub(crate) struct Explain {
    #[prost(bytes = "bytes", tag = "1")]
    pub plan: Bytes,
    #[prost(int32, tag = "2")]
    pub explain_mode: i32,
}

#[derive(Clone, Message)]
pub(crate) struct TreeString {
    #[prost(bytes = "bytes", tag = "1")]
    pub plan: Bytes,
    #[prost(int32, optional, tag = "2")]
    pub level: Option<i32>,
}

#[derive(Clone, Message)]
pub(crate) struct SameSemantics {
    #[prost(bytes = "bytes", tag = "1")]
    pub target_plan: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub other_plan: Bytes,
}

#[derive(Clone, Message)]
pub(crate) struct Persist {
    #[prost(bytes = "bytes", tag = "1")]
    pub relation: Bytes,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub storage_level: Option<Bytes>,
}

#[derive(Clone, Message)]
pub(crate) struct AnalyzePlanResponse {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(string, tag = "15")]
    pub server_side_session_id: String,
    #[prost(message, optional, tag = "2")]
    pub schema: Option<Encoded>,
    #[prost(message, optional, tag = "3")]
    pub explain: Option<Text>,
    #[prost(message, optional, tag = "4")]
    pub tree_string: Option<Text>,
    #[prost(message, optional, tag = "5")]
    pub is_local: Option<Flag>,
    #[prost(message, optional, tag = "6")]
    pub is_streaming: Option<Flag>,
    #[prost(message, optional, tag = "7")]
    pub input_files: Option<Texts>,
    #[prost(message, optional, tag = "8")]
    pub spark_version: Option<Text>,
    #[prost(message, optional, tag = "9")]
    pub ddl_parse: Option<Encoded>,
    #[prost(message, optional, tag = "10")]
    pub same_semantics: Option<Flag>,
    #[prost(message, optional, tag = "11")]
    pub semantic_hash: Option<SemanticHash>,
    #[prost(message, optional, tag = "12")]
    pub persist: Option<Empty>,
    #[prost(message, optional, tag = "13")]
    pub unpersist: Option<Empty>,
    #[prost(message, optional, tag = "14")]
    pub get_storage_level: Option<Encoded>,
    #[prost(message, optional, tag = "16")]
    pub json_to_ddl: Option<Text>,
}

#[derive(Clone, Message)]
pub(crate) struct SemanticHash {
    #[prost(int32, tag = "1")]
    pub result: i32,
}

#[derive(Clone, Message)]
pub(crate) struct StorageLevel {
    #[prost(bool, tag = "1")]
    pub use_disk: bool,
    #[prost(bool, tag = "2")]
    pub use_memory: bool,
    #[prost(bool, tag = "4")]
    pub deserialized: bool,
    #[prost(int32, tag = "5")]
    pub replication: i32,
}
