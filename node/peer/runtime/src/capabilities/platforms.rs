//! Collects the platforms of the peers that run programs.

use std::collections::BTreeMap;
use std::env::consts::{ARCH, OS};

use futures::{StreamExt, stream};
use shoal_messages::{HostPlatform, Request, Response};
use shoal_types::PeerId;

use super::KnownCapabilities;

/// Peers asked at once.
const ASKED_AT_ONCE: usize = 64;

impl KnownCapabilities {
    /// Asks the live peers that run programs. It omits those that do not answer.
    pub(crate) async fn program_platforms(&self) -> BTreeMap<PeerId, HostPlatform> {
        let peers = self.program_peers().await;
        let answers = stream::iter(peers).map(|peer| self.ask_platform(peer)).buffer_unordered(ASKED_AT_ONCE);
        answers.filter_map(std::future::ready).collect().await
    }

    async fn ask_platform(&self, peer: PeerId) -> Option<(PeerId, HostPlatform)> {
        let Ok(Response::Platform(platform)) = self.call(peer, Request::Platform).await else { return None };
        Some((peer, platform))
    }
}

pub(crate) fn own_platform() -> HostPlatform {
    HostPlatform { os: OS.to_owned(), arch: ARCH.to_owned(), glibc: glibc_version() }
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(unsafe_code)] // The standard library has no wrapper for this call.
fn glibc_version() -> Option<String> {
    unsafe extern "C" {
        fn gnu_get_libc_version() -> *const std::ffi::c_char;
    }
    // SAFETY: the function returns a static, null-terminated string.
    let version = unsafe { std::ffi::CStr::from_ptr(gnu_get_libc_version()) };
    version.to_str().ok().map(str::to_owned)
}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
fn glibc_version() -> Option<String> {
    None
}
