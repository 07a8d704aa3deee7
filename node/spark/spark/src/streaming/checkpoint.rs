//! What a query remembers across restarts. Each entry of its log is all of that, as JSON.

use serde::{Deserialize, Serialize};
use shoal_engine::{STREAM_FOLDER, StreamRequest};
use shoal_spark_plan::spark_error;
use shoal_types::{Error, Result, shown_url};
use uuid::Uuid;

use super::context::StreamContext;
use super::source::{SourcePosition, SourceSlice};
use super::watermark::Watermarks;

const FORMAT: u32 = 1;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct CheckpointEntry {
    format: u32,
    pub query_id: String,
    pub run_id: String,
    /// The number of the pending batch, or else of the next.
    pub batch: u64,
    /// Where each source is after the pending batch.
    pub positions: Vec<SourcePosition>,
    pub pending: Option<PlannedBatch>,
    pub watermarks: Watermarks,
    pub states: Vec<StoredState>,
    /// The folder and the attempt of the last batch's files, which may not all be published.
    pub staged: Option<(String, String)>,
}

/// All that decides the rows of a micro-batch.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct PlannedBatch {
    pub time_ms: i64,
    pub seed: i64,
    pub slices: Vec<Option<SourceSlice>>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredState {
    /// What its columns mean, and their types.
    pub layout: String,
    /// The names of an aggregation's keys and calls, or of the columns of a join's side.
    pub names: Vec<String>,
    pub data: Option<String>,
    pub rows: i64,
}

pub(super) struct Checkpoint {
    /// Without it nothing is stored.
    pub folder: Option<String>,
    /// The number of the last entry; 0 if there is none.
    pub number: u64,
    pub entry: CheckpointEntry,
}

impl Checkpoint {
    /// Reads the last entry for a new run. The first [`Checkpoint::save`] fences earlier runs.
    pub(super) async fn open(context: &StreamContext, folder: Option<String>) -> Result<Self> {
        let entry = CheckpointEntry { format: FORMAT, query_id: Uuid::new_v4().to_string(), ..Default::default() };
        let mut checkpoint = Self { folder: folder.clone(), number: 0, entry };
        if let Some(folder) = folder
            && let Some((number, json)) =
                context.ask::<Option<(u64, bytes::Bytes)>>(StreamRequest::OpenCheckpoint { folder }).await?
        {
            let entry = serde_json::from_slice(&json).ok().filter(|entry: &CheckpointEntry| entry.format == FORMAT);
            checkpoint.entry = entry.ok_or_else(|| checkpoint.refusal("is damaged, or of a later release"))?;
            checkpoint.number = number;
        }
        checkpoint.entry.run_id = Uuid::new_v4().to_string();
        Ok(checkpoint)
    }

    pub(super) async fn save(&mut self, context: &StreamContext) -> Result<()> {
        let Some(folder) = self.folder.clone() else { return Ok(()) };
        let entry = serde_json::to_vec(&self.entry).map_err(|error| Error::bug(error.to_string()))?.into();
        let slices = self.entry.pending.iter().flat_map(|batch| &batch.slices).flatten();
        let states = self.entry.states.iter().filter_map(|state| state.data.clone());
        let kept = slices.filter_map(SourceSlice::data).chain(states).collect();
        self.number += 1;
        match context.ask(StreamRequest::AppendEntry { folder, number: self.number, entry, kept }).await? {
            true => Ok(()),
            false => Err(spark_error("CONCURRENT_STREAM_LOG_UPDATE", "Another run is using the checkpoint.")),
        }
    }

    /// Checks that the stored states are those that the query needs. Their columns may be renamed, but not moved.
    pub(super) fn adopt_states(&mut self, needed: Vec<StoredState>) -> Result<()> {
        if self.entry.batch == 0 {
            self.entry.states = needed;
            return Ok(());
        }
        let [before, now] = [&self.entry.states, &needed].map(|all| Vec::from_iter(all.iter().map(|it| &it.layout)));
        if before != now {
            return Err(self.refusal(&format!("has the state {before:?}, and the query needs {now:?}")));
        }
        for (at, StoredState { names: now, .. }) in needed.into_iter().enumerate() {
            let before = &self.entry.states[at].names;
            if before.iter().zip(&now).any(|(old, new)| old != new && before.contains(new)) {
                return Err(self.refusal(&format!("has the state {before:?}, and the query has the order {now:?}")));
            }
            self.entry.states[at].names = now;
        }
        Ok(())
    }

    /// Returns a name that no other run or batch uses, since only one run has written the last entry.
    pub(super) fn data_name(&self, purpose: &str, index: usize) -> String {
        format!("{:020}-{purpose}-{index}", self.number)
    }

    pub(super) fn data_path(&self, name: &str) -> Option<String> {
        self.folder.as_ref().map(|folder| format!("{folder}/{STREAM_FOLDER}/data/{name}"))
    }

    pub(super) fn refusal(&self, why: &str) -> Error {
        let folder = shown_url(self.folder.as_deref().unwrap_or_default());
        Error::invalid(format!("the checkpoint '{folder}' {why}"), "give this query a new checkpointLocation")
    }
}
