//! The WebHDFS protocol on a peer.
