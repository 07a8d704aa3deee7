//! Which accounts of the machine need no key.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Who may use the gateway on loopback without a key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LocalAccess {
    /// Every account of the machine.
    All,
    /// The account that the peer runs as, and root, which could read its secret anyway. Where the kernel cannot name
    /// the account of a connection, it means [`Self::Token`].
    #[default]
    Owner,
    /// Clients that can read the token which the gateway stores in its account's data directory.
    Token,
}

impl FromStr for LocalAccess {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "all" => Ok(Self::All),
            "owner" => Ok(Self::Owner),
            "token" => Ok(Self::Token),
            _ => Err("'owner', 'token' or 'all' is wanted"),
        }
    }
}
