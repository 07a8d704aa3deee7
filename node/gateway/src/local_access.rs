//! Which accounts of the machine need no key.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Who may use the gateway on loopback without a key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LocalAccess {
    /// Every account of the machine.
    #[default]
    All,
    /// The account that the peer runs as, and root, which could read its secret anyway.
    Owner,
}

impl FromStr for LocalAccess {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "all" => Ok(Self::All),
            "owner" => Ok(Self::Owner),
            _ => Err("'all' or 'owner' is wanted"),
        }
    }
}
