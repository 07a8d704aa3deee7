//! The mesh's certificate authority. A client that trusts it can talk to every peer.

use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use data_encoding::HEXLOWER;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use sha2::{Digest, Sha256};
use shoal_types::{Error, Result};

use crate::Identity;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The years in which an authority is valid. It is never replaced, so it must not depend on one peer's clock.
const AUTHORITY_YEARS: Range<i32> = 2000..2200;

/// How long a peer's certificate is valid, in days. A peer issues itself another long before.
const CERTIFICATE_DAYS: u32 = 30;

const CERTIFICATE_BEGIN: &str = "-----BEGIN CERTIFICATE-----";

/// A self-signed certificate with its key (ECDSA P-256, which every client takes).
pub struct Authority {
    key: KeyPair,
    certificate: String,
}

impl Authority {
    pub fn generate() -> Result<Self> {
        let key = KeyPair::generate().map_err(failed)?;
        let certificate = authority_params(&key).self_signed(&key).map_err(failed)?.pem();
        Ok(Self { key, certificate })
    }

    /// The private key and the certificate.
    pub fn to_pem(&self) -> String {
        self.key.serialize_pem() + &self.certificate
    }

    /// Reads what [`Authority::to_pem`] wrote.
    pub fn from_pem(text: &str) -> Result<Self> {
        let damaged = || Error::invalid("the mesh's certificate authority is damaged", "");
        let (key, certificate) = text.split_at(text.find(CERTIFICATE_BEGIN).ok_or_else(damaged)?);
        fingerprint(certificate).ok_or_else(damaged)?;
        Ok(Self { key: KeyPair::from_pem(key).map_err(|_| damaged())?, certificate: certificate.to_owned() })
    }

    /// Makes a server's identity for these host names and IP addresses.
    pub fn issue(&self, names: &[String]) -> Result<Identity> {
        let mut params = CertificateParams::new(names).map_err(failed)?;
        params.distinguished_name.push(DnType::CommonName, "Shoal peer");
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.use_authority_key_identifier_extension = true;
        set_validity(&mut params, CERTIFICATE_DAYS);
        // Signing takes only the name and key of the issuer, and both follow from the key.
        let issuer = Issuer::new(authority_params(&self.key), &self.key);
        let key = KeyPair::generate().map_err(failed)?;
        let certificate = params.signed_by(&key, &issuer).map_err(failed)?;
        let mut identity = Identity::from_pem(certificate.pem().as_bytes(), key.serialize_pem().as_bytes())?;
        identity.authority = Some(self.certificate.clone());
        Ok(identity)
    }
}

/// The pin of a certificate: `sha256:` and the hash in hex. `None` unless `pem` holds exactly one.
pub fn fingerprint(pem: &str) -> Option<String> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().ok()?;
    let [certificate] = &certificates[..] else { return None };
    // Other readers of the text may accept more kinds of sections.
    (pem.matches("-----BEGIN").count() == 1)
        .then(|| format!("sha256:{}", HEXLOWER.encode(&Sha256::digest(certificate))))
}

fn authority_params(key: &KeyPair) -> CertificateParams {
    let mut params = CertificateParams::default();
    // A client may trust several meshes, and finds an authority by its name.
    let id = HEXLOWER.encode(&Sha256::digest(key.public_key_raw())[..8]);
    params.distinguished_name.push(DnType::CommonName, format!("Shoal mesh {id}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.not_before = date_time_ymd(AUTHORITY_YEARS.start, 1, 1);
    params.not_after = date_time_ymd(AUTHORITY_YEARS.end, 1, 1);
    params
}

/// Begins a day ago, for clients whose clocks are behind.
fn set_validity(params: &mut CertificateParams, days: u32) {
    let now = date_time_ymd(1970, 1, 1) + SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    (params.not_before, params.not_after) = (now - DAY, now + DAY * days);
}

fn failed(error: rcgen::Error) -> Error {
    Error::invalid(format!("cannot make a certificate: {error}"), "")
}
