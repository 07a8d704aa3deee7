//! Memory that counts against an account until it is dropped.

use bytes::Bytes;
use shoal_types::Result;

use crate::Account;

/// Bytes that count against an account. Dropping it releases them.
pub struct Charge {
    account: Account,
    bytes: usize,
}

impl Charge {
    pub(crate) fn new(account: Account) -> Self {
        Self { account, bytes: 0 }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes its size. Shrinking always succeeds.
    ///
    /// # Errors
    /// A retryable error that names the cause; or a final one, if the size would not fit into an idle peer.
    pub fn resize(&mut self, bytes: usize) -> Result<()> {
        if self.try_resize(bytes) { Ok(()) } else { Err(self.account.budget.refuse(&self.account, bytes)) }
    }

    /// Like [`Charge::resize`], for memory that the caller can do without. Returns whether it has that size now.
    pub fn try_resize(&mut self, bytes: usize) -> bool {
        self.change(bytes, false)
    }

    /// Counts memory that can no longer be refused. While the account is overdrawn, its other charges cannot grow.
    pub fn force(&mut self, bytes: usize) {
        self.change(bytes, true);
    }

    /// Returns the same bytes, which keep this charge until the last slice of them is dropped.
    pub fn attach(self, bytes: Bytes) -> Bytes {
        if self.bytes == 0 { bytes } else { Bytes::from_owner(ChargedBytes { bytes, _charge: self }) }
    }

    fn change(&mut self, bytes: usize, is_forced: bool) -> bool {
        let is_granted = bytes == self.bytes || self.account.budget.change(&self.account, self.bytes, bytes, is_forced);
        if is_granted {
            self.bytes = bytes;
        }
        is_granted
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.force(0);
    }
}

struct ChargedBytes {
    bytes: Bytes,
    _charge: Charge,
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
