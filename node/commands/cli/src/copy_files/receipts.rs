//! Remembers finished copies, so that a command that is run again skips them.
//!
//! Stores name versions in ways that cannot be compared with each other. So a receipt holds both:
//! the version of the source that was read, and that of the copy that was written. It is valid only
//! while both are current. Receipts are a cache: without one, a file is copied again.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::place::Place;
use super::stores::FinishedCopy;

/// A BLAKE3 hash, so that the file holds no URL with a token.
type Digest = [u8; 32];

/// The versions of a source and its copy.
#[derive(Debug, Clone, Copy)]
pub(super) struct Receipt(Digest);

impl Receipt {
    pub(super) fn is_for(self, from_version: &str, to_version: &str) -> bool {
        self.0 == digest(from_version, to_version)
    }
}

/// The receipts of one destination: a log of two digests each, of the places and of the versions.
#[derive(Default)]
pub(super) struct Receipts {
    known: HashMap<Digest, Digest>,
    log: Option<File>,
}

impl Receipts {
    /// Opens the log of `target` in the user's cache. If that fails, it warns and remembers nothing.
    pub(super) fn open(target: &Place) -> Self {
        let name = blake3::hash(target.text().trim_end_matches('/').as_bytes()).to_hex();
        let opened = cache_dir().and_then(|dir| Self::open_at(&dir, &name[..32]));
        opened.unwrap_or_else(|error| {
            eprintln!("warning: this copy cannot be resumed: {error}; XDG_CACHE_HOME names a place for its receipts");
            Self::default()
        })
    }

    fn open_at(dir: &Path, name: &str) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        let mut log = File::options().create(true).append(true).open(dir.join(name))?;
        let bytes = fs::read(dir.join(name))?;
        let (digests, _) = bytes.as_chunks::<32>();
        let known: HashMap<Digest, Digest> = digests.as_chunks::<2>().0.iter().map(|[a, b]| (*a, *b)).collect();
        // Receipts that were replaced, and a torn end, are dropped.
        if known.len() * 2 * size_of::<Digest>() != bytes.len() {
            log.set_len(0)?;
            log.write_all(known.iter().flat_map(|(a, b)| [*a, *b]).collect::<Vec<_>>().as_flattened())?;
        }
        Ok(Self { known, log: Some(log) })
    }

    pub(super) fn find(&self, from: &Place, to: &Place) -> Option<Receipt> {
        self.known.get(&digest(from.text(), to.text())).copied().map(Receipt)
    }

    pub(super) fn add(&self, from: &Place, to: &Place, copied: &FinishedCopy) {
        let Some(mut log) = self.log.as_ref().filter(|_| !copied.to_version.is_empty()) else { return };
        let receipt = [digest(from.text(), to.text()), digest(&copied.from_version, &copied.to_version)];
        if let Err(error) = log.write_all(receipt.as_flattened()) {
            tracing::debug!(%error, "a receipt is lost: its file will be copied again");
        }
    }
}

fn digest(one: &str, other: &str) -> Digest {
    let mut hash = blake3::Hasher::new();
    hash.update(&(one.len() as u64).to_le_bytes()).update(one.as_bytes()).update(other.as_bytes());
    hash.finalize().into()
}

fn cache_dir() -> io::Result<PathBuf> {
    let var = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|dir| dir.is_absolute());
    let cache = var("XDG_CACHE_HOME").or_else(|| var("HOME").map(|home| home.join(".cache")));
    cache.map(|cache| cache.join("shoal/cp")).ok_or_else(|| io::Error::other("there is no home directory"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_receipt_counts_and_a_torn_log_goes_on() {
        let dir = tempfile::tempdir().unwrap();
        let open = || Receipts::open_at(dir.path(), "log").unwrap();
        let (from, to) = (Place::Url("s3://b/x".into()), Place::Mesh("b/x".into()));
        let copied = |version: &str| FinishedCopy { bytes: 1, from_version: version.into(), to_version: "c".into() };
        let receipts = open();
        receipts.add(&from, &to, &copied("1"));
        receipts.add(&from, &to, &copied("2"));
        receipts.log.unwrap().write_all(&[7; 40]).unwrap();
        open().add(&to, &from, &copied("3"));
        let receipt = open().find(&from, &to).unwrap();
        assert!(receipt.is_for("2", "c") && !receipt.is_for("1", "c") && !receipt.is_for("2", "d"));
        assert!(open().find(&to, &from).unwrap().is_for("3", "c"));
        assert!(open().find(&from, &from).is_none());
        assert_eq!(fs::read(dir.path().join("log")).unwrap().len(), 128);
    }
}
