//! What the streaming queries of a front end need of the store: new files, new versions and checkpoints.
//!
//! A query polls several times a second, so these requests are no jobs.

mod checkpoint;
mod sources;
mod staged_files;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_delta::{BatchLimit, DeltaSlice};
use shoal_ports::ComputeRequest;
use shoal_types::{QuerySource, Result, wire};

pub use self::sources::{DeltaHead, NewFileInfo};
use crate::catalog::Catalog;

/// The hidden folder that holds a checkpoint's files, and a sink's until they are published.
pub const STREAM_FOLDER: &str = "_shoal-stream";

/// A `reader` is a query of one table. Each comment ends with the type that the answer encodes.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StreamRequest {
    /// The names of its files: `Vec<String>`.
    ListFiles { reader: QuerySource },
    /// Those of these files that exist: `Vec<NewFileInfo>`.
    FindFiles { names: Vec<String> },
    /// Its latest version, or the last before a time: `DeltaHead`.
    FindVersion { reader: QuerySource, before_ms: Option<i64> },
    /// Where the first micro-batch of a slice ends: `DeltaPosition`.
    CutSlice { reader: QuerySource, slice: DeltaSlice, limit: BatchLimit, checks_columns: bool },
    /// The last entry of a checkpoint's log, with its number: `Option<(u64, Bytes)>`.
    OpenCheckpoint { folder: String },
    /// Adds an entry unless another run has, and removes the earlier data that is not `kept`: `bool`.
    AppendEntry { folder: String, number: u64, entry: Bytes, kept: Vec<String> },
    /// Stores data, whose name begins with the number of the last entry: `()`.
    PutData { folder: String, name: String, content: Bytes },
    /// `Bytes`.
    GetData { folder: String, name: String },
    /// Checks that a stream may add files to a folder, and makes it exist: `()`.
    OpenFolder { folder: String },
    /// Moves the files of `STREAM_FOLDER/query/attempt` into the folder. It may be repeated: `()`.
    PublishFiles { folder: String, query: String, attempt: String },
    /// The last batch that a query has committed to a Delta table: `Option<i64>`.
    FindProgress { reader: QuerySource, query: String },
}

impl ComputeRequest for StreamRequest {
    type Answer = Bytes;
}

impl StreamRequest {
    pub(crate) const FRONT_END: &str = "stream-request";

    /// A query whose description has the answer as its `schema`. `Peer::ask` needs none.
    pub fn to_source(&self) -> Result<QuerySource> {
        Ok(QuerySource { front_end: Self::FRONT_END.into(), bytes: wire::encode(self)? })
    }
}

/// Whether a place is a stream's own. No table counts such files, so a checkpoint may lie in a table's folder.
pub(crate) fn is_in_stream_folder(name: &str) -> bool {
    name.split('/').any(|part| part == STREAM_FOLDER)
        && !name.split('/').any(|part| matches!(part, ".." | "_delta_log" | ".hoodie"))
}

impl Catalog<'_> {
    pub(super) async fn answer_stream_request(&self, request: StreamRequest) -> Result<Bytes> {
        use StreamRequest::*;
        match request {
            ListFiles { reader } => wire::encode(&self.source_files(&reader).await?),
            FindFiles { names } => wire::encode(&self.find_new_files(names).await?),
            FindVersion { reader, before_ms } => wire::encode(&self.delta_head(&reader, before_ms).await?),
            CutSlice { reader, slice, limit, checks_columns } => {
                wire::encode(&self.cut_slice(&reader, slice, limit, checks_columns).await?)
            }
            FindProgress { reader, query } => wire::encode(&self.last_batch(&reader, &query).await?),
            OpenCheckpoint { folder } => wire::encode(&self.checkpoint(&folder)?.open(self.planning).await?),
            AppendEntry { folder, number, entry, kept } => {
                wire::encode(&self.checkpoint(&folder)?.append(number, entry, &kept).await?)
            }
            PutData { folder, name, content } => {
                self.checkpoint(&folder)?.put(&name, content).await.and(wire::encode(&()))
            }
            GetData { folder, name } => wire::encode(&self.checkpoint(&folder)?.get(&name).await?),
            OpenFolder { folder } => self.open_sink_folder(&folder).await.and(wire::encode(&())),
            PublishFiles { folder, query, attempt } => {
                self.publish_staged(&folder, &query, &attempt).await.and(wire::encode(&()))
            }
        }
    }
}
