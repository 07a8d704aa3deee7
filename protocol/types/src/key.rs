//! Keys: what clients prove themselves with, and what they may then do.

mod caller;
mod reach;
mod token;

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use self::caller::Caller;
pub use self::reach::Reach;
pub use self::token::KeyToken;
use crate::{BucketName, Error, KeyId, Result};

/// A key as it is listed. Its secret is in its [`KeyToken`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    pub id: KeyId,
    pub name: KeyName,
    pub rights: Rights,
    /// When it was made, in ms since the epoch.
    pub created_ms: u64,
    /// From when on it is refused, in ms since the epoch.
    pub expires_ms: Option<u64>,
}

impl Key {
    pub fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|expires_ms| expires_ms <= now_ms)
    }

    pub fn label(&self) -> KeyLabel {
        KeyLabel { id: self.id, name: self.name.clone() }
    }
}

/// Tells which key has made something. A later key of the same name has another id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyLabel {
    pub id: KeyId,
    pub name: KeyName,
}

/// What a key may do. By default it reads and writes all buckets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rights {
    /// The only buckets that it reaches. `None` is all of them, and the other stores that peers reach.
    pub buckets: Option<BTreeSet<BucketName>>,
    pub is_read_only: bool,
    /// Whether it may run programs.
    pub may_exec: bool,
    /// Whether it may do all that a peer's owner may.
    pub is_admin: bool,
}

impl Rights {
    /// The most buckets that a key names.
    pub const BUCKETS_MAX: usize = 64;

    /// Checks that the rights fit together.
    pub fn check(&self) -> Result<()> {
        let buckets = self.buckets.as_ref();
        if self.is_admin && (buckets.is_some() || self.is_read_only) {
            let what = "an admin key has no limits: it could make itself a key without them";
            return Err(Error::invalid(what, "leave out --admin, or --bucket and --read-only"));
        }
        if buckets.is_some_and(|buckets| !(1..=Self::BUCKETS_MAX).contains(&buckets.len())) {
            let what = format!("a key names 1 to {} buckets", Self::BUCKETS_MAX);
            return Err(Error::invalid(what, "without --bucket it reaches all of them"));
        }
        if buckets.into_iter().flatten().any(|bucket| bucket.as_str() == BucketName::SYSTEM) {
            let what = format!("the bucket '{}' holds the mesh's own records", BucketName::SYSTEM);
            return Err(Error::invalid(what, "name another bucket"));
        }
        Ok(())
    }
}

/// The name of a key: 1–63 characters out of `a-z A-Z 0-9 . _ - @`, the first a letter or a digit.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct KeyName(String);

impl KeyName {
    pub const CHARS_MAX: usize = 63;

    pub fn new(text: impl Into<String>) -> Result<Self> {
        let text = text.into();
        // The error does not repeat the text, which may be a token given by mistake.
        if text.parse::<KeyToken>().is_ok() {
            return Err(Error::invalid("this is a key itself, and not its name", "see the names with: shoal key ls"));
        }
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-@".contains(c);
        let begins_well = text.starts_with(|c: char| c.is_ascii_alphanumeric());
        if begins_well && text.len() <= Self::CHARS_MAX && text.chars().all(is_allowed) {
            return Ok(Self(text));
        }
        Err(Error::invalid(
            "the name of a key has 1 to 63 letters, digits, '.', '_', '-' and '@', and begins with a letter or digit",
            "for example ada, or nightly-backup",
        ))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for KeyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TryFrom<String> for KeyName {
    type Error = Error;

    fn try_from(text: String) -> Result<Self> {
        Self::new(text)
    }
}

impl FromStr for KeyName {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Self::new(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_plain_and_never_a_token() {
        assert!(["ada", "ada@lab.test", "7-up_x"].into_iter().all(|name| KeyName::new(name).is_ok()));
        let token = KeyToken::of_random([1; 10], [2; 20]).reveal();
        for name in ["", "-a", ".", "a b", "a/b", "é", "a\n", &"a".repeat(64), &token] {
            assert!(!KeyName::new(name).unwrap_err().to_string().contains(&token));
        }
    }

    #[test]
    fn rights_that_contradict_each_other_are_refused() {
        let of = |names: &[&str]| Some(names.iter().map(|name| BucketName::new(*name).unwrap()).collect());
        let admin = Rights { is_admin: true, ..Rights::default() };
        assert_eq!(admin.check(), Ok(()));
        for rights in [
            Rights { buckets: of(&["a"]), ..admin.clone() },
            Rights { is_read_only: true, ..admin },
            Rights { buckets: of(&[]), ..Rights::default() },
            Rights { buckets: of(&[BucketName::SYSTEM]), ..Rights::default() },
        ] {
            assert!(rights.check().is_err(), "{rights:?}");
        }
    }
}
