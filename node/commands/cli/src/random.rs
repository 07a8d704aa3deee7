//! Cryptographic randomness from the operating system, for keys, secrets and request ids.

use rand::rngs::{StdRng, SysRng};
use rand::{Rng, SeedableRng};
use shoal_types::{Error, RequestId, Result};

/// Draws an id under which a write takes effect once, however often it is sent.
pub fn request_id() -> Result<RequestId> {
    bytes().map(RequestId::from_bytes)
}

/// Draws an id for a job. The mesh forgets such an id an hour after the client has its answer.
pub fn job_request_id() -> Result<RequestId> {
    bytes().map(|random| RequestId::drawn(u64::from_le_bytes(random)))
}

pub(crate) fn bytes<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    generator()?.fill_bytes(&mut bytes);
    Ok(bytes)
}

/// Seeds a cryptographic generator from the operating system.
pub(crate) fn generator() -> Result<StdRng> {
    StdRng::try_from_rng(&mut SysRng)
        .map_err(|error| Error::invalid(format!("the operating system gives no randomness: {error}"), ""))
}
