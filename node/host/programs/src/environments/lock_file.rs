//! A lock file: the version of Python, and the wheels of one environment.

use std::env::consts::{ARCH, OS};
use std::fmt;

use data_encoding::HEXLOWER;
use serde::Deserialize;
use sha2::{Digest, Sha256};
use shoal_types::{Error, Result, is_remote_url};

/// The only format so far.
const FORMAT: u32 = 1;

/// `FOLDER/HASH.lock`, with the SHA-256 of the file. Each wheel is `FOLDER/ITS_HASH/FILE`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LockName {
    folder: String,
    pub(super) hash: String,
}

#[derive(Debug, Deserialize)]
pub(super) struct LockFile {
    format: u32,
    /// The major and the minor version.
    pub(super) python: String,
    /// The Python to build on, if the user has named one.
    pub(super) interpreter: Option<String>,
    pub(super) wheels: Vec<Wheel>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Wheel {
    pub(super) file: String,
    sha256: String,
    pub(super) bytes: u64,
    /// The platforms that install the wheel, such as `linux-aarch64`. By default, all do.
    platforms: Option<Vec<String>>,
}

impl LockName {
    pub(super) fn parse(name: &str) -> Result<Self> {
        match name.strip_suffix(".lock").and_then(|stem| stem.rsplit_once('/')) {
            Some((folder, hash)) if is_hash(hash) && !is_remote_url(name) => {
                Ok(Self { folder: folder.into(), hash: hash.into() })
            }
            _ => Err(Error::invalid(
                "the packages are not named by a stored lock file",
                "this stores one, and prints its name: shoal packages numpy pandas",
            )),
        }
    }

    pub(super) fn name_of(&self, wheel: &Wheel) -> String {
        format!("{}/{}/{}", self.folder, wheel.sha256, wheel.file)
    }
}

impl fmt::Display for LockName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}.lock", self.folder, self.hash)
    }
}

impl LockFile {
    /// Enough for several thousand wheels.
    pub(super) const BYTES_MAX: u64 = 1 << 20;

    /// Wheels are read without a check of rights, so none may lie outside the lock file's folder.
    pub(super) fn parse(name: &LockName, bytes: &[u8]) -> Result<Self> {
        if HEXLOWER.encode(&Sha256::digest(bytes)) != name.hash {
            return Err(changed(&name.to_string()));
        }
        let is_valid = |lock: &Self| {
            lock.format == FORMAT
                && lock.python.strip_prefix("3.").is_some_and(|minor| minor.parse::<u8>().is_ok())
                && lock.wheels.iter().all(Wheel::is_plain)
        };
        serde_json::from_slice::<Self>(bytes).ok().filter(is_valid).ok_or_else(|| {
            Error::invalid(
                format!("'{name}' is no lock file of this version of Shoal"),
                "make one with: shoal packages",
            )
        })
    }
}

impl Wheel {
    pub(super) fn is_for_this_platform(&self) -> bool {
        self.platforms.as_ref().is_none_or(|platforms| platforms.contains(&this_platform()))
    }

    fn is_plain(&self) -> bool {
        is_hash(&self.sha256)
            && self.file.ends_with(".whl")
            && self.file.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-+!".contains(&byte))
    }
}

/// Returns the name that lock files use for this peer's platform.
pub(super) fn this_platform() -> String {
    format!("{OS}-{ARCH}")
}

pub(super) fn is_hash(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// The error for a file whose content does not have the hash in its name.
pub(super) fn changed(name: &str) -> Error {
    Error::invalid(format!("'{name}' has changed since it was pinned"), "remove it, and send the packages again")
}
