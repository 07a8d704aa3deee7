//! The two spellings of a key's secret: one string, and the pair that S3 clients take.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{Error, KeyId, Result, SecretText};

const TOKEN_PREFIX: &str = "shoal_";
const ACCESS_KEY_PREFIX: &str = "SHOAL";

/// The characters of a secret: its random bytes in base32.
const SECRET_CHARS: usize = SecretText::RANDOM_BYTES * 8 / 5;

/// The id and the secret of a key. `Debug` does not print the secret.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct KeyToken {
    id: KeyId,
    secret: SecretText,
}

impl KeyToken {
    pub fn of_random(id: [u8; 10], secret: [u8; SecretText::RANDOM_BYTES]) -> Self {
        Self { id: KeyId::from_bytes(id), secret: SecretText::of_random(secret) }
    }

    pub fn id(&self) -> KeyId {
        self.id
    }

    /// The token as one string, `shoal_ID_SECRET`. It is also a valid user name for Hadoop.
    pub fn reveal(&self) -> String {
        format!("{TOKEN_PREFIX}{}_{}", self.id, self.secret.reveal())
    }

    /// S3's secret access key.
    pub fn secret(&self) -> &SecretText {
        &self.secret
    }
}

/// Compares the secrets in constant time, as BLAKE3 does its hashes.
impl PartialEq for KeyToken {
    fn eq(&self, other: &Self) -> bool {
        let hash = |token: &Self| blake3::hash(token.secret.reveal().as_bytes());
        self.id == other.id && hash(self) == hash(other)
    }
}

impl Eq for KeyToken {}

impl FromStr for KeyToken {
    type Err = Error;

    /// The error does not repeat the text.
    fn from_str(text: &str) -> Result<Self> {
        let parse = || {
            let (id, secret) = text.strip_prefix(TOKEN_PREFIX)?.split_once('_')?;
            let is_secret = secret.len() == SECRET_CHARS && secret.bytes().all(|byte| byte.is_ascii_alphanumeric());
            Some(Self { id: id.parse().ok().filter(|_| is_secret)?, secret: SecretText::new(secret) })
        };
        parse().ok_or_else(|| {
            let hint = "a key begins with shoal_ and has 55 characters; make one with: shoal key new NAME";
            Error::unauthenticated("what was given as a key is none", hint)
        })
    }
}

impl KeyId {
    /// S3's access key id. It is no secret.
    pub fn access_key_id(&self) -> String {
        format!("{ACCESS_KEY_PREFIX}{}", self.to_string().to_ascii_uppercase())
    }

    pub fn of_access_key_id(text: &str) -> Option<Self> {
        text.strip_prefix(ACCESS_KEY_PREFIX)?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_token_is_read_as_it_was_written_and_printed_by_nobody(id: [u8; 10], secret: [u8; 20], cut in 0..55usize) {
            let token = KeyToken::of_random(id, secret);
            let text = token.reveal();
            prop_assert_eq!(text.len(), 55);
            prop_assert!(text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_'));
            prop_assert_eq!(&text.parse::<KeyToken>().unwrap(), &token);
            prop_assert_eq!(KeyId::of_access_key_id(&token.id().access_key_id()), Some(token.id()));
            prop_assert!(text[..cut].parse::<KeyToken>().is_err());
            let printed = format!("{token:?}");
            prop_assert!(!printed.contains(token.secret().reveal()));
            prop_assert_ne!(KeyToken::of_random(id, secret.map(|byte| !byte)), token);
        }
    }
}
