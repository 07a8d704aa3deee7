//! Decides which clients on loopback act as the peer's owner without a key.

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};
use shoal_types::SecretText;

use crate::{Connection, account};

/// The end of the hint for a client that [`LoopbackAccess`] refuses.
pub const OTHER_ACCOUNTS_HINT: &str =
    "to serve every account without a key, start the peer with --local-access all, or SHOAL_LOCAL_ACCESS=all";

/// The clients that may act as the peer's owner on loopback without a key. Over TLS, none may.
#[derive(Debug, Clone)]
pub enum LoopbackAccess {
    /// Every account of the machine.
    All,
    /// The account of this process, and root, as the kernel reports them.
    Owner,
    /// Clients that send this token.
    Token(SecretText),
}

impl LoopbackAccess {
    /// Admits only the owner: by its account, or by a new token where the kernel cannot name accounts.
    pub fn owner() -> Self {
        if account::can_identify_accounts() { Self::Owner } else { Self::new_token() }
    }

    /// Admits only clients that send a new random token.
    pub fn new_token() -> Self {
        Self::Token(SecretText::new(HEXLOWER.encode(&rand::random::<[u8; 32]>())))
    }

    pub fn token(&self) -> Option<&SecretText> {
        match self {
            Self::Token(token) => Some(token),
            Self::All | Self::Owner => None,
        }
    }

    /// Whether the client acts as the owner. `offered` is what it has sent as a token or password.
    pub async fn admits(&self, connection: &Connection, offered: Option<&str>) -> bool {
        if connection.is_tls() {
            return false;
        }
        match (self, offered) {
            (Self::All, None) => true,
            (Self::Owner, None) => {
                connection.account().await.is_some_and(|account| account == 0 || account == account::own())
            }
            // Comparing digests takes a time that reveals nothing about the token.
            (Self::Token(token), Some(offered)) => Sha256::digest(token.reveal()) == Sha256::digest(offered),
            // What else a client offers is a key, with rights of its own.
            (Self::All | Self::Owner, Some(_)) | (Self::Token(_), None) => false,
        }
    }
}
