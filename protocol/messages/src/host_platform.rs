//! The platform that a peer reports.

use serde::{Deserialize, Serialize};

/// Describes a peer's machine, so that a client can choose compiled packages for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostPlatform {
    /// The operating system by Rust's name, such as `linux`.
    pub os: String,
    /// The processor architecture by Rust's name, such as `x86_64` or `aarch64`.
    pub arch: String,
    /// The version of the GNU C library, such as `2.36`, if the peer uses that library.
    #[serde(default)]
    pub glibc: Option<String>,
}
