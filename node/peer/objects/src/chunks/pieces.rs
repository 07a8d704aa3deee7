//! Reads and sends large chunks in small pieces, for readers that have no memory for whole ones.

use std::ops::Range;

use bytes::Bytes;
use shoal_cluster::common::disks::DiskCall;
use shoal_ports::FlowWriter;
use shoal_types::{ChunkId, Error, Result, SliceProof};

use crate::chunks::Chunks;

/// The length of a piece. It fits into the window of a flow, so a reader that stalls leaves no flow open.
pub(crate) const PIECE_BYTES: u32 = 2 * SliceProof::GROUP_BYTES;

/// The first pieces that are read at once. For each, a holder may load the whole chunk to learn the hashes of its parts.
pub(super) const FIRST_PIECES_AT_ONCE: usize = 2;

/// Cuts a range of a chunk at the multiples of [`PIECE_BYTES`].
pub(crate) fn pieces_of(range: Range<u32>) -> impl Iterator<Item = (u32, u32)> {
    let starts = (range.start - range.start % PIECE_BYTES..range.end).step_by(PIECE_BYTES as usize);
    starts.map(move |start| (start.max(range.start), (start + PIECE_BYTES).min(range.end)))
}

impl Chunks {
    /// Reads one of the [pieces](pieces_of) of a chunk from any holder, without fetching the rest.
    pub(crate) async fn read_piece(&self, chunk: ChunkId, piece: (u32, u32), is_first: bool) -> Result<Bytes> {
        let _turn = if is_first { self.first_piece_permits.acquire().await.ok() } else { None };
        Ok(self.scan(chunk, Some(piece)).await?.bytes)
    }

    /// Sends a range of a chunk from the disk here, with one piece in memory at a time.
    pub(super) async fn send_pieces(
        &self,
        chunk: ChunkId,
        range: Range<u32>,
        mut writer: Box<dyn FlowWriter>,
    ) -> Result<()> {
        for (at, piece) in pieces_of(range).enumerate() {
            let turn = if at == 0 { self.first_piece_permits.acquire().await.ok() } else { None };
            let store = self.ports.store.clone();
            let bytes = self.on_disk(DiskCall::ChunkRead, move || store.chunk_get(chunk, Some(piece))).await?;
            drop(turn);
            writer.send(bytes.ok_or(Error::ChunkLost { chunk })?).await?;
        }
        writer.finish().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_cover_their_range_and_end_at_multiples_of_their_length() {
        const PIECE: u32 = PIECE_BYTES;
        assert_eq!(
            Vec::from_iter(pieces_of(5..2 * PIECE + 1)),
            [(5, PIECE), (PIECE, 2 * PIECE), (2 * PIECE, 2 * PIECE + 1)]
        );
        assert_eq!(Vec::from_iter(pieces_of(PIECE..2 * PIECE)), [(PIECE, 2 * PIECE)]);
    }
}
