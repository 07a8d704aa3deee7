//! The sizes between which chunks are cut.

/// Limits on the size of chunks, in bytes: `min_bytes <= target_bytes <= max_bytes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CutLimits {
    /// The preferred size: one task's worth of scanning.
    pub target_bytes: usize,
    /// No chunk is larger, even if the cut falls inside a record.
    pub max_bytes: usize,
    /// No chunk is smaller, except an object's only or last one.
    pub min_bytes: usize,
}

impl CutLimits {
    /// The nearest limits that are in order, and at least one byte.
    #[must_use]
    pub fn clamped(self) -> Self {
        let max_bytes = self.max_bytes.max(1);
        let target_bytes = self.target_bytes.clamp(1, max_bytes);
        Self { target_bytes, max_bytes, min_bytes: self.min_bytes.clamp(1, target_bytes) }
    }
}

impl Default for CutLimits {
    fn default() -> Self {
        Self { target_bytes: 16 << 20, max_bytes: 64 << 20, min_bytes: 1 << 20 }
    }
}
