//! Cryptographic randomness from the operating system, for keys, secrets and request ids.

use rand::rngs::{StdRng, SysRng};
use rand::{Rng, SeedableRng};
use shoal_types::{Error, RequestId, Result};

/// Draws an id under which a write takes effect once, however often it is sent.
pub fn request_id() -> Result<RequestId> {
    bytes().map(RequestId::from_bytes)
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
