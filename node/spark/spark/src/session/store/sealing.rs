//! Encrypts what is stored of a session, since its settings and plans may hold passwords.

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use shoal_types::{Error, Result, SecretText, Secrets, wire};

/// The key follows from this and the mesh's secret. A release that stores sessions in another way changes the number.
const PURPOSE: &str = "shoal: sessions of Spark, format 1";

pub(super) fn seal(value: &impl Serialize, secrets: &Secrets) -> Result<Bytes> {
    let mut bytes = Vec::from(wire::encode(value)?);
    let sealed =
        key_of(&secrets.current).and_then(|key| key.seal_in_place_append_tag(nonce(), Aad::empty(), &mut bytes).ok());
    sealed.map(|()| bytes.into()).ok_or_else(|| Error::bug("a session cannot be encrypted"))
}

/// Returns `None` if the bytes are of another secret or another format.
pub(super) fn unseal<T: DeserializeOwned>(sealed: &[u8], secrets: &Secrets) -> Option<T> {
    [&secrets.current].into_iter().chain(&secrets.previous).find_map(|secret| {
        let mut bytes = sealed.to_vec();
        wire::decode(key_of(secret)?.open_in_place(nonce(), Aad::empty(), &mut bytes).ok()?).ok()
    })
}

fn key_of(secret: &SecretText) -> Option<LessSafeKey> {
    let key = blake3::derive_key(PURPOSE, secret.reveal().as_bytes());
    UnboundKey::new(&AES_256_GCM_SIV, &key).ok().map(LessSafeKey::new)
}

/// With AES-GCM-SIV, a repeated nonce shows only which messages are equal.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}
