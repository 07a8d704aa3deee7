//! Says where the kept rows of an earlier query are.

use std::fmt;

use arrow::array::{AsArray, RecordBatch};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result, wire};

/// Names the folder of some kept rows. It is made only if they need files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptId(pub(crate) String);

/// Says where kept rows are. It grants nothing: their files are read with the rights of each query.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptRows {
    pub(crate) id: KeptId,
    pub(crate) partitions: Vec<KeptPartition>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeptPartition {
    pub(crate) rows: u64,
    /// Their size in memory.
    pub(crate) bytes: u64,
    /// Whether the query has asked for this partition.
    pub(crate) is_fixed: bool,
    pub(crate) stream: KeptStream,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum KeptStream {
    Inline(Bytes),
    File(String),
}

impl KeptRows {
    /// Reads the answer of a query that [keeps](crate::ParsedQuery::keeps) its rows.
    pub fn of_answer(id: KeptId, answer: &[RecordBatch]) -> Result<Self> {
        let mut partitions = Vec::new();
        for batch in answer {
            let reports = batch.columns().first().and_then(|column| column.as_binary_opt::<i32>());
            for report in reports.ok_or_else(|| Error::bug("a query has kept no rows"))?.iter().flatten() {
                partitions.push(wire::decode(report)?);
            }
        }
        Ok(Self { id, partitions })
    }

    pub fn has_files(&self) -> bool {
        self.partitions.iter().any(|partition| matches!(partition.stream, KeptStream::File(_)))
    }
}

impl fmt::Debug for KeptRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} in {} partitions", self.id, self.partitions.len())
    }
}
