//! The file checksum of HDFS: the MD5 of each block's MD5 of the CRC32C of each 512 bytes.
//!
//! It is computed from the content, so it equals that of the same file in an HDFS with default
//! settings.

use data_encoding::HEXLOWER;
use futures::TryStreamExt;
use md5::{Digest, Md5};
use serde_json::{Value, json};
use shoal_types::Error;

use crate::exception::Exception;
use crate::file_system::FileSystem;
use crate::path::Path;
use crate::status::BLOCK_BYTES;

/// The bytes under one CRC.
pub(crate) const CRC_BYTES: u32 = 512;

/// The longest file that gets a checksum. All of it is read, and Hadoop waits for a minute.
const FILE_BYTES_MAX: u64 = 4 << 30;

impl FileSystem {
    pub(crate) async fn checksum(&self, path: &Path) -> Result<Value, Exception> {
        let file = self.require_file(path).await?;
        if file.manifest.bytes > FILE_BYTES_MAX {
            let what = format!("{path} is too long for a checksum: the limit is {} GiB", FILE_BYTES_MAX >> 30);
            return Err(Error::invalid(what, "do without it (distcp -skipcrccheck): every read is verified").into());
        }
        let mut pieces = self.peer.read_object(&file, None)?;
        let mut checksum = Checksum::new(BLOCK_BYTES);
        while let Some(piece) = pieces.try_next().await? {
            let hashed = tokio::task::spawn_blocking(move || checksum.and(&piece)).await;
            checksum = hashed.map_err(|error| Error::bug(format!("a checksum failed: {error}")))?;
        }
        Ok(json!({ "FileChecksum": checksum.finish() }))
    }
}

#[derive(Default)]
struct Checksum {
    crcs_per_block: u64,
    /// The unfinished CRC, and the bytes under it.
    crc: u32,
    crc_bytes: usize,
    /// The unfinished block, and the CRCs in it.
    block: Md5,
    block_crcs: u64,
    /// The MD5 of each finished block.
    blocks: Vec<[u8; 16]>,
}

impl Checksum {
    fn new(block_bytes: u64) -> Self {
        Self { crcs_per_block: block_bytes / u64::from(CRC_BYTES), ..Self::default() }
    }

    fn and(mut self, mut bytes: &[u8]) -> Self {
        while !bytes.is_empty() {
            let (now, later) = bytes.split_at(bytes.len().min(CRC_BYTES as usize - self.crc_bytes));
            self.crc = crc32c::crc32c_append(self.crc, now);
            self.crc_bytes += now.len();
            if self.crc_bytes == CRC_BYTES as usize {
                self.end_crc();
            }
            bytes = later;
        }
        self
    }

    fn end_crc(&mut self) {
        self.block.update(self.crc.to_be_bytes());
        (self.crc, self.crc_bytes) = (0, 0);
        self.block_crcs += 1;
        if self.block_crcs == self.crcs_per_block {
            self.end_block();
        }
    }

    fn end_block(&mut self) {
        self.blocks.push(self.block.finalize_reset().into());
        self.block_crcs = 0;
    }

    fn finish(mut self) -> Value {
        if self.crc_bytes > 0 {
            self.end_crc();
        }
        if self.block_crcs > 0 {
            self.end_block();
        }
        let (crc, crc_bytes, crcs_per_block) = match self.blocks.len() {
            0 => ("CRC32", 0, 0),
            1 => ("CRC32C", CRC_BYTES, 0),
            _ => ("CRC32C", CRC_BYTES, self.crcs_per_block),
        };
        // Hadoop hashes the whole buffer that holds the blocks' MD5s. It starts at two, and doubles.
        self.blocks.resize(self.blocks.len().next_power_of_two().max(2), [0; 16]);
        let md5 = Md5::digest(self.blocks.concat());
        let bytes = [&crc_bytes.to_be_bytes()[..], &crcs_per_block.to_be_bytes()[..], &md5[..]].concat();
        json!({
            "algorithm": format!("MD5-of-{crcs_per_block}MD5-of-{crc_bytes}{crc}"),
            "bytes": HEXLOWER.encode(&bytes),
            "length": bytes.len(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sums are those of `hadoop fs -checksum` in an HDFS 2.7.3 with blocks of 1 MiB.
    #[test]
    fn a_checksum_equals_that_of_hdfs() {
        for (length, algorithm, bytes) in [
            (0, "MD5-of-0MD5-of-0CRC32", "00000000000000000000000070bc8f4b72a86921468bf8e8441dce51"),
            (1_000, "MD5-of-0MD5-of-512CRC32C", "0000020000000000000000005398e0bf4dd7d043de555fd13485c7ab"),
            (2_621_441, "MD5-of-2048MD5-of-512CRC32C", "0000020000000000000008003334c7dfcf09d99db1d3b3dbc3b5a2ae"),
        ] {
            let content: Vec<u8> = (0..=250).cycle().take(length).collect();
            let checksum = content.chunks(777).fold(Checksum::new(1 << 20), Checksum::and);
            assert_eq!(checksum.finish(), json!({ "algorithm": algorithm, "bytes": bytes, "length": 28 }));
        }
    }
}
