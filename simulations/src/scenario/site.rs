use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Bytes, Span};

/// Hosts behind one line to the main site. Hosts that no site names are at the main site.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Site {
    /// The zones of its hosts, such as `zone-1` or `guests`.
    pub zones: Vec<String>,
    /// Of its line, one way.
    pub latency: Span,
    /// Per second, each way, for all of its hosts together.
    pub bandwidth: Bytes,
    /// The longest that a small message waits while the line is full.
    pub queue: Span,
}

impl Default for Site {
    fn default() -> Self {
        let ms = |ms| Span(Duration::from_millis(ms));
        Self { zones: Vec::new(), latency: ms(100), bandwidth: Bytes(12_500_000), queue: ms(100) }
    }
}
