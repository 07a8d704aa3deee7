//! Rows that were computed earlier, and stand in the place of their plan: those of a cache or a checkpoint.

use std::any::Any;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::StructField;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct KeptRelation {
    /// The engine's description of the rows, encoded.
    pub rows: Bytes,
    pub columns: Vec<KeptColumn>,
    /// In the session, the rows are deleted when the last copy of this is dropped.
    #[serde(skip)]
    pub owner: Option<Arc<dyn Any + Send + Sync>>,
}

/// A column with all names by which later steps may find it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct KeptColumn {
    pub field: StructField,
    pub qualifier: Vec<String>,
    pub places: Vec<DataFramePlace>,
    pub is_visible: bool,
    /// The position of the first column that has the same origin, as in `select("a", "a")`.
    pub original: usize,
}

/// Where a DataFrame has a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataFramePlace {
    pub plan_id: i64,
    /// Tells the uses of one DataFrame apart, as on the two sides of a self-join.
    pub use_number: u32,
    /// Not less than `width`, for a hidden column.
    pub position: u32,
    /// The number of the DataFrame's visible columns.
    pub width: u32,
}

impl KeptRelation {
    /// Gives the DataFrames of its columns other ids. Those without one are forgotten.
    pub fn renumbered(mut self, new_id: impl Fn(i64) -> Option<i64>) -> Self {
        for column in &mut self.columns {
            column.places.retain_mut(|place| new_id(place.plan_id).map(|id| place.plan_id = id).is_some());
        }
        self
    }
}

impl PartialEq for KeptRelation {
    fn eq(&self, other: &Self) -> bool {
        (&self.rows, &self.columns) == (&other.rows, &other.columns)
    }
}
