//! The file operations that differ between Unix and Windows. Both modules have the same functions.
//!
//! A *private* file or directory is accessible only to the user of this process and to the system itself.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub use unix::*;
#[cfg(windows)]
pub use windows::*;

/// Identifies a directory. Another that takes its place has another id.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct DirectoryId {
    volume: u64,
    index: u64,
}

#[derive(Clone, Copy)]
pub(crate) enum LockMode {
    Shared,
    Exclusive,
}
