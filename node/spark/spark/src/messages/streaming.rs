//! The commands of structured streaming, and their results.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use super::{Empty, Flag, Text};

/// A `Plan`, as far as it is a command of structured streaming.
#[derive(Clone, Message)]
pub(crate) struct StreamPlan {
    #[prost(message, optional, tag = "2")]
    pub command: Option<StreamCommand>,
}

#[derive(Clone, Message)]
pub(crate) struct StreamCommand {
    #[prost(message, optional, tag = "6")]
    pub start: Option<StreamStart>,
    #[prost(message, optional, tag = "7")]
    pub query: Option<QueryCommand>,
    #[prost(message, optional, tag = "9")]
    pub manager: Option<ManagerCommand>,
    #[prost(message, optional, tag = "11")]
    pub listener: Option<ListenerCommand>,
}

/// `WriteStreamOperationStart`.
#[derive(Clone, Message)]
pub(crate) struct StreamStart {
    #[prost(bytes = "bytes", tag = "1")]
    pub input: Bytes,
    #[prost(string, tag = "2")]
    pub format: String,
    #[prost(btree_map = "string, string", tag = "3")]
    pub options: BTreeMap<String, String>,
    #[prost(string, repeated, tag = "4")]
    pub partition_by: Vec<String>,
    #[prost(string, optional, tag = "5")]
    pub interval: Option<String>,
    #[prost(bool, tag = "6")]
    pub available_now: bool,
    #[prost(bool, tag = "7")]
    pub once: bool,
    #[prost(string, optional, tag = "8")]
    pub continuous: Option<String>,
    #[prost(string, optional, tag = "100")]
    pub real_time: Option<String>,
    #[prost(string, tag = "9")]
    pub output_mode: String,
    #[prost(string, tag = "10")]
    pub query_name: String,
    #[prost(string, optional, tag = "11")]
    pub path: Option<String>,
    #[prost(string, optional, tag = "12")]
    pub table_name: Option<String>,
    #[prost(message, optional, tag = "13")]
    pub foreach: Option<ForeachFunction>,
    #[prost(message, optional, tag = "14")]
    pub foreach_batch: Option<ForeachFunction>,
    #[prost(string, repeated, tag = "15")]
    pub cluster_by: Vec<String>,
}

#[derive(Clone, Message)]
pub(crate) struct ForeachFunction {
    #[prost(message, optional, tag = "1")]
    pub python: Option<PickledFunction>,
}

#[derive(Clone, Message)]
pub(crate) struct PickledFunction {
    #[prost(bytes = "bytes", tag = "3")]
    pub command: Bytes,
    #[prost(string, tag = "4")]
    pub python_version: String,
}

#[derive(Clone, Message)]
pub(crate) struct QueryId {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(string, tag = "2")]
    pub run_id: String,
}

/// With `started_event` it is the result of a start.
#[derive(Clone, Message)]
pub(crate) struct QueryInstance {
    #[prost(message, optional, tag = "1")]
    pub id: Option<QueryId>,
    #[prost(string, optional, tag = "2")]
    pub name: Option<String>,
    #[prost(string, optional, tag = "3")]
    pub started_event: Option<String>,
}

#[derive(Clone, Message)]
pub(crate) struct QueryCommand {
    #[prost(message, optional, tag = "1")]
    pub id: Option<QueryId>,
    #[prost(bool, tag = "2")]
    pub status: bool,
    #[prost(bool, tag = "3")]
    pub last_progress: bool,
    #[prost(bool, tag = "4")]
    pub recent_progress: bool,
    #[prost(bool, tag = "5")]
    pub stop: bool,
    #[prost(bool, tag = "6")]
    pub process_all_available: bool,
    #[prost(message, optional, tag = "7")]
    pub explain: Option<Empty>,
    #[prost(bool, tag = "8")]
    pub exception: bool,
    #[prost(message, optional, tag = "9")]
    pub await_termination: Option<AwaitTermination>,
    #[prost(message, optional, tag = "1000")]
    pub next_batch: Option<NextBatch>,
}

#[derive(Clone, Message)]
pub(crate) struct AwaitTermination {
    #[prost(int64, optional, tag = "2")]
    pub timeout_ms: Option<i64>,
}

/// Shoal's own: reports on the batch `done`, and waits for another. It has the fields of a `QueryId`, so that
/// PySpark can encode it. The answer is JSON, in the place of an explanation.
#[derive(Clone, Message)]
pub(crate) struct NextBatch {
    #[prost(string, tag = "1")]
    pub done: String,
    #[prost(string, tag = "2")]
    pub error: String,
}

#[derive(Clone, Message)]
pub(crate) struct QueryResult {
    #[prost(message, optional, tag = "1")]
    pub id: Option<QueryId>,
    #[prost(message, optional, tag = "2")]
    pub status: Option<QueryStatus>,
    #[prost(message, optional, tag = "3")]
    pub progress: Option<RecentProgress>,
    #[prost(message, optional, tag = "4")]
    pub explain: Option<Text>,
    #[prost(message, optional, tag = "5")]
    pub exception: Option<QueryException>,
    #[prost(message, optional, tag = "6")]
    pub terminated: Option<Flag>,
}

#[derive(Clone, Message)]
pub(crate) struct QueryStatus {
    #[prost(string, tag = "1")]
    pub message: String,
    #[prost(bool, tag = "2")]
    pub is_data_available: bool,
    #[prost(bool, tag = "3")]
    pub is_trigger_active: bool,
    #[prost(bool, tag = "4")]
    pub is_active: bool,
}

#[derive(Clone, Message)]
pub(crate) struct RecentProgress {
    #[prost(string, repeated, tag = "5")]
    pub json: Vec<String>,
}

#[derive(Clone, Message)]
pub(crate) struct QueryException {
    #[prost(string, optional, tag = "1")]
    pub message: Option<String>,
    #[prost(string, optional, tag = "2")]
    pub class: Option<String>,
}

#[derive(Clone, Message)]
pub(crate) struct ManagerCommand {
    #[prost(bool, tag = "1")]
    pub active: bool,
    #[prost(string, optional, tag = "2")]
    pub get_query: Option<String>,
    #[prost(message, optional, tag = "3")]
    pub await_any: Option<AwaitAny>,
    #[prost(bool, tag = "4")]
    pub reset_terminated: bool,
}

#[derive(Clone, Message)]
pub(crate) struct AwaitAny {
    #[prost(int64, optional, tag = "1")]
    pub timeout_ms: Option<i64>,
}

#[derive(Clone, Message)]
pub(crate) struct ManagerResult {
    #[prost(message, optional, tag = "1")]
    pub active: Option<ActiveQueries>,
    #[prost(message, optional, tag = "2")]
    pub query: Option<QueryInstance>,
    #[prost(message, optional, tag = "3")]
    pub terminated: Option<Flag>,
    #[prost(bool, tag = "4")]
    pub reset_terminated: bool,
}

#[derive(Clone, Message)]
pub(crate) struct ActiveQueries {
    #[prost(message, repeated, tag = "1")]
    pub queries: Vec<QueryInstance>,
}

/// If it does not add the client's listener, it removes it.
#[derive(Clone, Message)]
pub(crate) struct ListenerCommand {
    #[prost(bool, tag = "1")]
    pub adds: bool,
}

#[derive(Clone, Message)]
pub(crate) struct ListenerEvents {
    #[prost(message, repeated, tag = "1")]
    pub events: Vec<ListenerEvent>,
    #[prost(bool, optional, tag = "2")]
    pub is_added: Option<bool>,
}

#[derive(Clone, Message)]
pub(crate) struct ListenerEvent {
    #[prost(string, tag = "1")]
    pub json: String,
    #[prost(int32, tag = "2")]
    pub kind: i32,
}
