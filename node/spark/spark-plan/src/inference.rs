//! What the front end has inferred of a plan's data, and what it still asks. Clients set none of it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::StructField;

/// The relations that read or parse are numbered by the front end.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inference {
    pub schemas: BTreeMap<usize, Vec<StructField>>,
    /// If it is present, its answer takes the place of the query's.
    pub question: Option<(usize, Question)>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Question {
    FirstRecord,
    Types,
    /// The types of the records that differ from this header.
    TypesBelow(String),
}
