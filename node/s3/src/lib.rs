//! The S3 protocol on a peer.
