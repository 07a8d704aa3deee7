//! The rule that spreads a name's acceptors over zones. See "The placement rule" in `docs/design/layout.md`.

use std::fmt;

use serde::{Deserialize, Serialize};

/// How the acceptors of a name are spread when there are fewer zones than acceptors. It follows from the members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PlacementRule {
    /// Each zone has one acceptor, and the rest may be anywhere. That is for groups in which balancing protects no zone.
    Legacy,
    /// Zones are filled in turns, so five acceptors in three zones are spread as 2, 2 and 1.
    Balanced,
}

impl fmt::Display for PlacementRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Legacy => "legacy",
            Self::Balanced => "balanced",
        })
    }
}
