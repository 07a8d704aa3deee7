//! Size-tiered compaction: which neighbours become one.
//!
//! A group is taken when it has eight pieces and none is more than a quarter of it. So a byte is
//! rewritten once each time that its piece grows fourfold, and the pieces stay few.

use std::ops::Range;

/// The fewest and the most pieces of a group.
const GROUP_MIN: usize = 8;
const GROUP_MAX: usize = 64;

/// With more small pieces than this, the cheapest group is taken however uneven it is.
const SMALL_MAX: usize = 48;

/// The group to compact among pieces of these sizes: the longest one that qualifies. A piece of
/// `full` bytes is final. `may_span` can rule a group out, and with it all longer ones.
pub(crate) fn next_group(sizes: &[u64], full: u64, may_span: impl Fn(Range<usize>) -> bool) -> Option<Range<usize>> {
    let (mut longest, mut cheapest) = (None::<Range<usize>>, None::<(u64, Range<usize>)>);
    for start in 0..sizes.len() {
        let (mut sum, mut largest) = (0u64, 0);
        for (at, size) in sizes.iter().copied().enumerate().skip(start).take(GROUP_MAX) {
            let group = start..at + 1;
            if size >= full || sum >= full || !may_span(group.clone()) {
                break;
            }
            (sum, largest) = (sum.saturating_add(size), size.max(largest));
            if group.len() == GROUP_MIN && cheapest.as_ref().is_none_or(|(least, _)| sum < *least) {
                cheapest = Some((sum, group.clone()));
            }
            let qualifies = sum >= full || (group.len() >= GROUP_MIN && largest <= sum / 4);
            if qualifies && longest.as_ref().is_none_or(|longest| group.len() > longest.len()) {
                longest = Some(group);
            }
        }
    }
    let are_many = sizes.iter().filter(|size| **size < full).count() > SMALL_MAX;
    longest.or_else(|| cheapest.filter(|_| are_many).map(|(_, group)| group))
}
