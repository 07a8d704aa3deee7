//! Gives the dependencies of the mesh the features that they have in the binary `shoal`.
//!
//! Cargo compiles a crate again for each set of features, and so all that depends on it. With this crate beside it, a
//! build of the mesh alone is the first part of the whole build. `tests/features.rs` names what is missing here.
//!
//! Programs that depend on `shoal-mesh` do not get it.
