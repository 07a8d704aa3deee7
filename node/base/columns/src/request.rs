//! Asks the engine to write the rows that a pipeline has staged.

use serde::{Deserialize, Serialize};
use shoal_types::{QuerySource, Result, wire};

use crate::Column;

/// What becomes of the rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteTarget {
    AppendTable,
    /// The table keeps its definition.
    OverwriteTable,
    ReplaceTable,
    StoreParquet,
    OverwriteParquet,
}

/// A statement of the front end [`StagedWrite::FRONT_END`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StagedWrite {
    /// A table as SQL names it, or a folder.
    pub name: String,
    pub target: WriteTarget,
    /// A block without rows.
    pub columns: Column,
    /// The folder with the blocks. Without it, the write is only checked.
    pub staged: Option<String>,
}

impl StagedWrite {
    pub const FRONT_END: &str = "staged-rows";

    pub fn to_source(&self) -> Result<QuerySource> {
        Ok(QuerySource { front_end: Self::FRONT_END.into(), bytes: wire::encode(self)? })
    }
}
