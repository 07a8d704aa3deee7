//! `aes_encrypt` and `aes_decrypt`. An encrypted value is its initialization vector, its ciphertext and, in GCM, its tag.

use arrow::array::ArrayRef;
use arrow::datatypes::Float64Type;
use aws_lc_rs::aead::{self, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::cipher::{
    self, EncryptionContext, PaddedBlockDecryptingKey, PaddedBlockEncryptingKey, UnboundCipherKey,
};
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::hmac;
use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_functions::volatile::random;
use shoal_spark_plan::Literal;
use shoal_spark_plan::SparkType::Binary;

use super::calls::TEXT;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["aes_encrypt"], encrypt),
        SparkFunction::scalar(&["aes_decrypt"], |call| decrypt(call, &DECRYPT)),
        SparkFunction::scalar(&["try_aes_decrypt"], |call| decrypt(call, &TRY_DECRYPT)),
    ],
    kernels: &[ENCRYPT, DECRYPT, TRY_DECRYPT],
};

const ENCRYPT: Kernel = Kernel { name: "spark_aes_encrypt", run: encrypt_rows };
const DECRYPT: Kernel = Kernel { name: "spark_aes_decrypt_or_fail", run: |arguments| decrypt_rows(arguments, false) };
const TRY_DECRYPT: Kernel = Kernel { name: "spark_try_aes_decrypt", run: |arguments| decrypt_rows(arguments, true) };

fn encrypt(call: &mut FunctionCall<'_>) -> Result<Expr> {
    add_defaults(call, &["GCM", "DEFAULT", "", ""])?;
    let [value, key, mode, padding, vector, aad] = call.arguments_as([Binary, Binary, TEXT, TEXT, Binary, Binary])?;
    let has_vector = matches!(vector.as_literal(), Some(ScalarValue::Binary(Some(bytes))) if !bytes.is_empty());
    let is_ecb = call.constant_text(2).is_ok_and(|mode| mode.eq_ignore_ascii_case("ECB"));
    let drawn = if has_vector || is_ecb { lit(0.0) } else { random() };
    Ok(ENCRYPT.call(vec![value, key, mode, padding, aad, vector, drawn], &Binary))
}

fn decrypt(call: &mut FunctionCall<'_>, kernel: &Kernel) -> Result<Expr> {
    add_defaults(call, &["GCM", "DEFAULT", ""])?;
    Ok(kernel.call(call.arguments_as([Binary, Binary, TEXT, TEXT, Binary])?.into(), &Binary))
}

fn add_defaults(call: &mut FunctionCall<'_>, defaults: &[&str]) -> Result<()> {
    call.expect(2..=2 + defaults.len())?;
    (2..).zip(defaults).try_for_each(|(index, text)| call.default(index, Literal::String((*text).into())))
}

fn encrypt_rows(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (values, vectors) = (arguments.byte_views(0)?, arguments.byte_views(5)?);
    let drawn = arguments.primitive::<Float64Type>(6)?;
    with_ciphers(arguments, |cipher, row, out| {
        let (cipher, value) = (cipher?, values.value(row));
        let vector = match (vectors.value(row), cipher.mode.vector_bytes()) {
            (given, wanted) if given.len() == wanted => given.to_vec(),
            ([], _) => cipher.synthetic_vector(value, drawn.value(row)),
            (_, 0) => return Err(error("UNSUPPORTED_FEATURE.AES_MODE_IV", "ECB takes no initialization vector.")),
            (given, wanted) => {
                let what = format!("The initialization vector must have {wanted} bytes, but has {}.", given.len());
                return Err(error("INVALID_PARAMETER_VALUE.AES_IV_LENGTH", what));
            }
        };
        cipher.encrypt(value, &vector, out).map_err(cipher_error)?;
        Ok(true)
    })
}

fn decrypt_rows(arguments: &KernelArguments<'_>, is_lenient: bool) -> Result<ArrayRef> {
    let values = arguments.byte_views(0)?;
    with_ciphers(arguments, |cipher, row, out| {
        let outcome = cipher.and_then(|cipher| cipher.decrypt(values.value(row), out).map_err(cipher_error));
        if is_lenient { Ok(outcome.is_ok()) } else { outcome.map(|()| true) }
    })
}

fn with_ciphers(
    arguments: &KernelArguments<'_>,
    write: impl Fn(Result<Cipher<'_>>, usize, &mut Vec<u8>) -> Result<bool>,
) -> Result<ArrayRef> {
    let (keys, aads) = (arguments.byte_views(1)?, arguments.byte_views(4)?);
    let (modes, paddings) = (arguments.text(2)?, arguments.text(3)?);
    arguments.bytes_by_row(|row, out| {
        write(Cipher::new(keys.value(row), modes.value(row), paddings.value(row), aads.value(row)), row, out)
    })
}

fn cipher_error(_: Unspecified) -> DataFusionError {
    let what = "AES failed: the value is damaged, or its key, mode or additional data is another. \
                `try_aes_decrypt` gives NULL instead.";
    error("INVALID_PARAMETER_VALUE.AES_CRYPTO_ERROR", what)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Ecb,
    Cbc,
    Gcm,
}

impl Mode {
    fn vector_bytes(self) -> usize {
        match self {
            Self::Ecb => 0,
            Self::Cbc => 16,
            Self::Gcm => 12,
        }
    }
}

struct Cipher<'a> {
    key: &'a [u8],
    mode: Mode,
    /// Additional data, which GCM authenticates.
    aad: &'a [u8],
    block: &'static cipher::Algorithm,
    gcm: &'static aead::Algorithm,
}

impl<'a> Cipher<'a> {
    fn new(key: &'a [u8], mode: &str, padding: &str, aad: &'a [u8]) -> Result<Self> {
        let (block, gcm) = match key.len() {
            16 => (&cipher::AES_128, &aead::AES_128_GCM),
            24 => (&cipher::AES_192, &aead::AES_192_GCM),
            32 => (&cipher::AES_256, &aead::AES_256_GCM),
            other => {
                let what = format!("A key of AES must have 16, 24 or 32 bytes, but has {other}.");
                return Err(error("INVALID_PARAMETER_VALUE.AES_KEY_LENGTH", what));
            }
        };
        let mode = match (mode.to_ascii_uppercase().as_str(), padding.to_ascii_uppercase().as_str()) {
            ("ECB", "PKCS" | "DEFAULT") => Mode::Ecb,
            ("CBC", "PKCS" | "DEFAULT") => Mode::Cbc,
            ("GCM", "NONE" | "DEFAULT") => Mode::Gcm,
            _ => {
                let what = "AES takes the mode GCM with the padding NONE, or CBC or ECB with PKCS.";
                return Err(error("UNSUPPORTED_FEATURE.AES_MODE", what));
            }
        };
        if mode != Mode::Gcm && !aad.is_empty() {
            return Err(error("UNSUPPORTED_FEATURE.AES_MODE_AAD", "Only GCM takes additional authenticated data."));
        }
        Ok(Self { key, mode, aad, block, gcm })
    }

    /// A retried task must give the same bytes, so `drawn` follows from the job's seed. A keyed hash of it and the
    /// message cannot be predicted, and differs between messages even if `drawn` repeats.
    fn synthetic_vector(&self, value: &[u8], drawn: f64) -> Vec<u8> {
        let mut hash = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, self.key));
        let aad_length = (self.aad.len() as u64).to_le_bytes();
        for part in [&b"shoal aes iv"[..], &[self.mode as u8], &drawn.to_le_bytes(), &aad_length, self.aad, value] {
            hash.update(part);
        }
        hash.sign().as_ref()[..self.mode.vector_bytes()].to_vec()
    }

    fn encrypt(&self, value: &[u8], vector: &[u8], out: &mut Vec<u8>) -> Result<(), Unspecified> {
        value.clone_into(out);
        if self.mode == Mode::Gcm {
            let nonce = Nonce::try_assume_unique_for_key(vector)?;
            self.gcm_key()?.seal_in_place_append_tag(nonce, Aad::from(self.aad), out)?;
        } else {
            let key = UnboundCipherKey::new(self.block, self.key)?;
            let key = match self.mode {
                Mode::Cbc => PaddedBlockEncryptingKey::cbc_pkcs7(key)?,
                _ => PaddedBlockEncryptingKey::ecb_pkcs7(key)?,
            };
            key.less_safe_encrypt(out, block_context(vector))?;
        }
        out.splice(..0, vector.iter().copied());
        Ok(())
    }

    fn decrypt(&self, value: &[u8], out: &mut Vec<u8>) -> Result<(), Unspecified> {
        let (vector, encrypted) = value.split_at_checked(self.mode.vector_bytes()).ok_or(Unspecified)?;
        encrypted.clone_into(out);
        let length = if self.mode == Mode::Gcm {
            self.gcm_key()?.open_in_place(Nonce::try_assume_unique_for_key(vector)?, Aad::from(self.aad), out)?.len()
        } else {
            let key = UnboundCipherKey::new(self.block, self.key)?;
            let key = match self.mode {
                _ if encrypted.is_empty() => return Ok(()),
                _ if !encrypted.len().is_multiple_of(self.block.block_len()) => return Err(Unspecified),
                Mode::Cbc => PaddedBlockDecryptingKey::cbc_pkcs7(key)?,
                _ => PaddedBlockDecryptingKey::ecb_pkcs7(key)?,
            };
            key.decrypt(out, block_context(vector).into())?.len()
        };
        out.truncate(length);
        Ok(())
    }

    fn gcm_key(&self) -> Result<LessSafeKey, Unspecified> {
        UnboundKey::new(self.gcm, self.key).map(LessSafeKey::new)
    }
}

/// The vector is empty in ECB.
fn block_context(vector: &[u8]) -> EncryptionContext {
    vector.try_into().map_or(EncryptionContext::None, EncryptionContext::Iv128)
}
