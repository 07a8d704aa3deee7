//! `ExecutePlan`, and the calls about an operation that runs.

use bytes::Bytes;
use prost::Message;

use super::streaming::{ListenerEvents, ManagerResult, QueryInstance, QueryResult};
use super::{Empty, Encoded, Text, UserContext};

#[derive(Clone, Message)]
pub(crate) struct ExecutePlanRequest {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(message, optional, tag = "2")]
    pub user_context: Option<UserContext>,
    #[prost(string, optional, tag = "8")]
    pub observed_session_id: Option<String>,
    #[prost(bytes = "bytes", tag = "3")]
    pub plan: Bytes,
    #[prost(string, optional, tag = "6")]
    pub operation_id: Option<String>,
    #[prost(string, repeated, tag = "7")]
    pub tags: Vec<String>,
}

#[derive(Clone, Message)]
pub(crate) struct ExecutePlanResponse {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(string, tag = "15")]
    pub server_side_session_id: String,
    #[prost(string, tag = "12")]
    pub operation_id: String,
    #[prost(string, tag = "13")]
    pub response_id: String,
    #[prost(message, optional, tag = "2")]
    pub arrow_batch: Option<ArrowBatch>,
    #[prost(message, optional, tag = "5")]
    pub sql_command_result: Option<Encoded>,
    #[prost(message, repeated, tag = "6")]
    pub observed_metrics: Vec<ObservedMetrics>,
    #[prost(bytes = "bytes", optional, tag = "7")]
    pub schema: Option<Bytes>,
    #[prost(message, optional, tag = "8")]
    pub stream_start_result: Option<QueryInstance>,
    #[prost(message, optional, tag = "9")]
    pub stream_query_result: Option<QueryResult>,
    #[prost(message, optional, tag = "11")]
    pub stream_manager_result: Option<ManagerResult>,
    #[prost(message, optional, tag = "16")]
    pub stream_events: Option<ListenerEvents>,
    #[prost(message, optional, tag = "14")]
    pub result_complete: Option<Empty>,
    #[prost(message, optional, tag = "19")]
    pub checkpoint_command_result: Option<CheckpointCommandResult>,
}

/// Each value is a `Literal`.
#[derive(Clone, Message)]
pub(crate) struct ObservedMetrics {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub values: Vec<Bytes>,
    #[prost(string, repeated, tag = "3")]
    pub keys: Vec<String>,
    #[prost(int64, tag = "4")]
    pub plan_id: i64,
}

/// `data` is a whole IPC stream.
#[derive(Clone, Message)]
pub(crate) struct ArrowBatch {
    #[prost(int64, tag = "1")]
    pub row_count: i64,
    #[prost(bytes = "bytes", tag = "2")]
    pub data: Bytes,
    #[prost(int64, optional, tag = "3")]
    pub start_offset: Option<i64>,
}

#[derive(Clone, Message)]
pub(crate) struct CheckpointCommandResult {
    #[prost(message, optional, tag = "1")]
    pub relation: Option<Text>,
}

/// A `Plan`, as far as the way to the relation of a `sql_command` goes.
#[derive(Clone, Message)]
pub(crate) struct CommandPlan {
    #[prost(message, optional, tag = "2")]
    pub command: Option<Command>,
}

#[derive(Clone, Message)]
pub(crate) struct Command {
    #[prost(bytes = "bytes", tag = "5")]
    pub sql_command: Bytes,
}

#[derive(Clone, Message)]
pub(crate) struct SqlCommand {
    #[prost(bytes = "bytes", optional, tag = "6")]
    pub input: Option<Bytes>,
}

/// A `Relation`. Its `SQL` has the first fields of a `SqlCommand`.
#[derive(Clone, Message)]
pub(crate) struct SqlRelation {
    #[prost(bytes = "bytes", tag = "10")]
    pub sql: Bytes,
}

#[derive(Clone, Message)]
pub(crate) struct ReattachExecuteRequest {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(message, optional, tag = "2")]
    pub user_context: Option<UserContext>,
    #[prost(string, optional, tag = "6")]
    pub observed_session_id: Option<String>,
    #[prost(string, tag = "3")]
    pub operation_id: String,
    #[prost(string, optional, tag = "5")]
    pub last_response_id: Option<String>,
}

/// Without `release_until` it releases all.
#[derive(Clone, Message)]
pub(crate) struct ReleaseExecuteRequest {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(message, optional, tag = "2")]
    pub user_context: Option<UserContext>,
    #[prost(string, tag = "3")]
    pub operation_id: String,
    #[prost(message, optional, tag = "6")]
    pub release_until: Option<Text>,
}

#[derive(Clone, Message)]
pub(crate) struct ReleaseExecuteResponse {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(string, tag = "3")]
    pub server_side_session_id: String,
    #[prost(string, optional, tag = "2")]
    pub operation_id: Option<String>,
}

/// Without a tag or an id it interrupts all.
#[derive(Clone, Message)]
pub(crate) struct InterruptRequest {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(message, optional, tag = "2")]
    pub user_context: Option<UserContext>,
    #[prost(string, optional, tag = "7")]
    pub observed_session_id: Option<String>,
    #[prost(string, optional, tag = "5")]
    pub operation_tag: Option<String>,
    #[prost(string, optional, tag = "6")]
    pub operation_id: Option<String>,
}

#[derive(Clone, Message)]
pub(crate) struct InterruptResponse {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(string, tag = "3")]
    pub server_side_session_id: String,
    #[prost(string, repeated, tag = "2")]
    pub interrupted_ids: Vec<String>,
}
