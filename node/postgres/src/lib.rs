//! The PostgreSQL protocol on a peer.
