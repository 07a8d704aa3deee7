//! Stops a build of the binary for Windows with one clear error.
//!
//! On Windows, every crate that needs Unix depends on this one, directly or through another. Cargo therefore never
//! compiles those crates there, and their own errors do not bury this message.
//!
//! This crate is internal to Shoal and may change in any release.

#[cfg(windows)]
compile_error!(
    "the shoal binary and its SQL engine need Linux or macOS. On Windows, build them in WSL 2 (`wsl --install`); \
     see docs/start/install.md#windows. The shoal-mesh library runs natively: try `cargo run -p pipelines join 5000`"
);
