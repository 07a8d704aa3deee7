//! The steps that only structured streaming has. The service replaces them in the plan of each micro-batch.

use serde::{Deserialize, Serialize};

use crate::{RelationId, RelationKind};

/// The metadata by which the service follows an event time through a plan. Its value is the delay in ms.
pub const EVENT_TIME_KEY: &str = "spark.watermarkDelayMs";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum StreamStep {
    /// `readStream`, of a [`RelationKind::Read`] or a [`RelationKind::Table`].
    Source(Box<RelationKind>),
    /// `withWatermark`. It means nothing outside a stream.
    Watermark {
        input: RelationId,
        column: String,
        delay: String,
    },
    /// Gives a column the metadata [`EVENT_TIME_KEY`], and takes that from all others.
    EventTime {
        input: RelationId,
        column: String,
        delay_ms: i64,
    },
    DeduplicateWithinWatermark {
        input: RelationId,
        columns: Option<Vec<String>>,
    },
}

impl StreamStep {
    /// The option by which the service narrows a Delta table to the files of one micro-batch. Its value is JSON.
    pub const DELTA_SLICE_OPTION: &str = "#slice";
}
