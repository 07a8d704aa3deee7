//! Transfers: one file that a peer copies from or to a URL.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{Error, ObjectName, PeerId, is_remote_url};

/// The order to copy one file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    pub from: Location,
    pub to: Location,
}

/// Where a file is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Location {
    Object(ObjectName),
    Url(String),
}

impl FromStr for Location {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        if is_remote_url(text) { Ok(Self::Url(text.into())) } else { text.parse().map(Self::Object) }
    }
}

/// What the peer that makes a transfer reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransferUpdate {
    /// The bytes that this attempt has read so far.
    Progress(u64),
    Done(TransferOutcome),
}

/// A finished transfer. A version is an object's ETag, or a [`RemoteFile::version`](crate::RemoteFile).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferOutcome {
    /// The peer that made it.
    pub peer: PeerId,
    pub bytes: u64,
    /// The version that was read.
    pub from_version: String,
    /// The version that was written.
    pub to_version: String,
}
