//! The threads that compute MD5 for all uploads of a peer.
//!
//! An upload has a thread to itself while there are cores to spare. Beyond that, up to four share one, which is slower
//! for each and takes less than half the processor time.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use futures::channel::oneshot;
use parking_lot::Mutex;
use shoal_cluster::common::node::Node;

use super::digest::{LANES, Md5, update_together};

/// A thread looks for waiting turns after so many bytes of each.
const STEP_BYTES: usize = 128 << 10;

#[derive(Clone, Default)]
pub(in crate::objects) struct Md5Threads(Arc<Mutex<Schedule>>);

#[derive(Default)]
struct Schedule {
    threads: usize,
    /// Turns that wait or are being hashed.
    turns: usize,
    waiting: Vec<HashingTurn>,
}

/// Some bytes of one upload.
struct HashingTurn {
    md5: Md5,
    /// What is left of the current piece.
    piece: Bytes,
    pieces: VecDeque<Bytes>,
    done: oneshot::Sender<Md5>,
}

impl Md5Threads {
    /// Starts to hash pieces. The result is cancelled if the peer stops.
    pub(super) fn update(&self, node: &Node, md5: Md5, pieces: VecDeque<Bytes>) -> oneshot::Receiver<Md5> {
        let (done, hashed) = oneshot::channel();
        // A peer has a slot for each core. Half of them receive, cut and write.
        let spare_cores = node.config.info.slots as usize / 2;
        if let Some(turn) = self.join(HashingTurn { md5, piece: Bytes::new(), pieces, done }, spare_cores) {
            let threads = self.clone();
            node.ports.spawner.blocking(Box::new(move || threads.work(turn)));
        }
        hashed
    }

    /// Leaves a turn to the running threads, or returns it for a new one.
    fn join(&self, turn: HashingTurn, spare_cores: usize) -> Option<HashingTurn> {
        let mut schedule = self.0.lock();
        schedule.turns += 1;
        if schedule.threads < spare_cores || schedule.turns > schedule.threads * LANES {
            schedule.threads += 1;
            return Some(turn);
        }
        schedule.waiting.push(turn);
        None
    }

    /// Hashes until no turn is left for this thread.
    fn work(&self, first: HashingTurn) {
        let mut turns = vec![first];
        loop {
            let finished: Vec<HashingTurn> = turns.extract_if(.., |turn| !turn.reach_block()).collect();
            let has_joined = self.refill(&mut turns, finished.len());
            for HashingTurn { md5, done, .. } in finished {
                // The put may have been given up meanwhile.
                let _ = done.send(md5);
            }
            if turns.is_empty() {
                return;
            }
            if !has_joined {
                let mut streams: Vec<_> = turns.iter_mut().map(|turn| (&mut turn.md5, &mut turn.piece)).collect();
                update_together(&mut streams, STEP_BYTES);
            }
        }
    }

    /// Fills a thread's free lanes, and returns whether it got a turn. A thread without any is counted out.
    fn refill(&self, turns: &mut Vec<HashingTurn>, finished: usize) -> bool {
        let mut schedule = self.0.lock();
        let joining = schedule.waiting.len().min(LANES - turns.len());
        turns.extend(schedule.waiting.drain(..joining));
        schedule.turns -= finished;
        schedule.threads -= usize::from(turns.is_empty());
        joining > 0
    }
}

impl HashingTurn {
    /// Hashes up to the next block that lies within one piece. Returns whether there is one.
    fn reach_block(&mut self) -> bool {
        loop {
            self.md5.update_to_block(&mut self.piece);
            if !self.piece.is_empty() {
                return true;
            }
            let Some(next) = self.pieces.pop_front() else { return false };
            self.piece = next;
        }
    }
}

#[cfg(test)]
mod tests {
    use md5::Digest;

    use super::*;

    #[test]
    fn uploads_that_share_threads_each_get_their_own_digest() {
        let mut random = vec![0; 3 * STEP_BYTES];
        blake3::Hasher::new().finalize_xof().fill(&mut random);
        for (uploads, spare_cores, thread_count) in [(1, 0, 1), (2, 1, 1), (3, 2, 2), (4, 1, 1), (9, 1, 3)] {
            let (threads, mut firsts, mut results) = (Md5Threads::default(), Vec::new(), Vec::new());
            for upload in 0..uploads {
                let content = &random[upload * 40_001..];
                let piece_bytes = [usize::MAX, 1000, 64, 63, 70_001][upload % 5];
                let pieces = content.chunks(piece_bytes).flat_map(|it| [Bytes::copy_from_slice(it), Bytes::new()]);
                let (done, hashed) = oneshot::channel();
                let turn = HashingTurn { md5: Md5::new(), piece: Bytes::new(), pieces: pieces.collect(), done };
                firsts.extend(threads.join(turn, spare_cores));
                results.push((hashed, <[u8; 16]>::from(md5::Md5::digest(content))));
            }
            assert_eq!(firsts.len(), thread_count);
            firsts.into_iter().for_each(|first| threads.work(first));
            for (mut hashed, expected) in results {
                assert_eq!(hashed.try_recv().unwrap().unwrap().finalize(), expected, "{uploads} uploads");
            }
            let schedule = threads.0.lock();
            assert_eq!((schedule.threads, schedule.turns), (0, 0));
        }
    }
}
