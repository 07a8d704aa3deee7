//! Encrypts the password that a Spark program gives, since plans and the records of jobs are stored.
//!
//! The key follows from the mesh's secret. One password always gives the same text, so a repeated request is the same
//! request. AES-GCM-SIV allows that.

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hmac;
use data_encoding::HEXLOWER;
use shoal_types::{Error, Result, SecretText};

/// Returns a text from which only the peers that know `secret` get the password.
pub fn seal_password(password: &str, secret: &SecretText) -> Result<String> {
    let mut bytes = password.as_bytes().to_vec();
    let sealed = key_of(secret).and_then(|key| key.seal_in_place_append_tag(nonce(), Aad::empty(), &mut bytes).ok());
    sealed.map(|()| HEXLOWER.encode(&bytes)).ok_or_else(|| Error::bug("a password cannot be encrypted"))
}

pub(crate) fn open_password(sealed: &SecretText, secrets: &[SecretText]) -> Result<SecretText> {
    let open = |secret| {
        let mut bytes = HEXLOWER.decode(sealed.reveal().as_bytes()).ok()?;
        let password = key_of(secret)?.open_in_place(nonce(), Aad::empty(), &mut bytes).ok()?;
        str::from_utf8(password).ok().map(SecretText::new)
    };
    secrets.iter().find_map(open).ok_or_else(|| {
        let what = "the job has lost its password for the database, because the mesh's secret has changed";
        Error::invalid(what, "run it again; a named credential outlasts such a change")
    })
}

fn key_of(secret: &SecretText) -> Option<LessSafeKey> {
    let secret = hmac::Key::new(hmac::HMAC_SHA256, secret.reveal().as_bytes());
    let key = hmac::sign(&secret, b"shoal: passwords of databases");
    UnboundKey::new(&AES_256_GCM_SIV, key.as_ref()).ok().map(LessSafeKey::new)
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}
