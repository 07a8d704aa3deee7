//! The splits of a table, and how they are grouped into scan partitions.

/// A table has at most this many partitions. A larger table gets larger partitions.
const SCAN_PARTITIONS_MAX: u64 = 4096;

/// A table gets about this many partitions, until they have [`SCAN_BYTES_SMALL`].
const SCAN_PARTITIONS_FEW: u64 = 8;
const SCAN_BYTES_SMALL: u64 = 16 << 20;

/// They stay that small until there are this many, which keep a large machine busy. Then they grow to the target size.
const SCAN_PARTITIONS_WANTED: u64 = 64;

/// Partitions are not made smaller than this just to have more of them.
const SCAN_BYTES_MIN: u64 = 2 << 20;

/// A part of a file that can be scanned alone: a row group, or a range of records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Split {
    pub file: usize,
    pub start: u64,
    pub end: u64,
}

impl Split {
    pub fn bytes(&self) -> u64 {
        self.end - self.start
    }
}

/// Returns the partition size for a table of `total` bytes.
pub(crate) fn scan_bytes(total: u64, target: u64) -> u64 {
    let small = (total / SCAN_PARTITIONS_FEW).clamp(SCAN_BYTES_MIN, SCAN_BYTES_SMALL);
    let wanted = small.max(total / SCAN_PARTITIONS_WANTED).min(target);
    wanted.max(total / SCAN_PARTITIONS_MAX).max(1)
}

/// Groups adjacent splits into partitions of up to `target` bytes. Contiguous splits of a file are merged.
///
/// The last one may be a quarter larger: a task for a small rest would spoil an even share among peers.
pub(crate) fn partitions(splits: &[Split], target: u64) -> Vec<Vec<Split>> {
    let mut partitions: Vec<Vec<Split>> = Vec::new();
    let (mut filled, mut rest) = (0, splits.iter().map(Split::bytes).sum::<u64>());
    for split in splits {
        match partitions.last_mut() {
            Some(partition)
                if filled + split.bytes() <= target || filled + rest <= target.saturating_add(target / 4) =>
            {
                filled += split.bytes();
                match partition.last_mut() {
                    Some(last) if last.file == split.file && last.end == split.start => last.end = split.end,
                    _ => partition.push(*split),
                }
            }
            _ => {
                filled = split.bytes();
                partitions.push(vec![*split]);
            }
        }
        rest -= split.bytes();
    }
    partitions
}

/// Gives each split a partition, as far as their number allows, and merges none.
pub(crate) fn stable_partitions(splits: &[Split]) -> Vec<Vec<Split>> {
    splits.chunks(splits.len().div_ceil(SCAN_PARTITIONS_MAX as usize).max(1)).map(<[Split]>::to_vec).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_units_are_scanned_together_and_large_ones_alone() {
        let split = |file, start, end| Split { file, start, end };
        let splits = [split(0, 0, 4), split(0, 4, 8), split(1, 0, 2), split(1, 2, 22), split(2, 0, 1)];
        assert_eq!(
            partitions(&splits, 10),
            [vec![split(0, 0, 8), split(1, 0, 2)], vec![split(1, 2, 22)], vec![split(2, 0, 1)]]
        );
        assert_eq!(partitions(&splits[..3], 8), [vec![split(0, 0, 8), split(1, 0, 2)]]);
        assert_eq!(partitions(&[], 10), Vec::<Vec<Split>>::new());
    }

    #[test]
    fn some_hundred_megabytes_give_work_to_many_cores() {
        let count = |megabytes: u64| {
            let splits =
                Vec::from_iter((0..megabytes).map(|at| Split { file: 0, start: at << 20, end: (at + 1) << 20 }));
            partitions(&splits, scan_bytes(megabytes << 20, 64 << 20)).len()
        };
        assert_eq!([96, 300, 1024, 4096, 8192].map(count), [8, 19, 64, 64, 128]);
    }

    #[test]
    fn partitions_grow_with_the_table_and_stay_bounded_in_number() {
        let target = 16 << 20;
        assert_eq!(scan_bytes(1 << 20, target), 2 << 20);
        assert_eq!(scan_bytes(64 << 20, target), 8 << 20);
        assert_eq!(scan_bytes(1 << 30, target), target);
        assert_eq!(scan_bytes(1 << 40, target), (1 << 40) / 4096);
    }
}
