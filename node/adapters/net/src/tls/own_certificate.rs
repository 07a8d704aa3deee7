//! Creates this peer's certificate, as the libp2p TLS specification defines it.
//!
//! That of `libp2p-tls` is valid from 1975 on. A machine without a clock battery starts in 1970, and would refuse it.

use futures_rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use libp2p::identity::Keypair;
use rcgen::{CertificateParams, CustomExtension, DistinguishedName, KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData};

/// The extension that binds a certificate's key to a peer's identity.
const EXTENSION_OID: [u64; 9] = [1, 3, 6, 1, 4, 1, 53594, 1, 1];

/// The identity signs this, followed by the certificate's key.
const SIGNED_PREFIX: &[u8] = b"libp2p-tls-handshake:";

/// Returns a self-signed certificate that is valid from 1970 to 4096, and its new private key.
pub(super) fn generate(
    identity: &Keypair,
) -> Result<(CertificateDer<'static>, PrivateKeyDer<'static>), Box<dyn std::error::Error>> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let signature = identity.sign(&[SIGNED_PREFIX, &key.subject_public_key_info()].concat())?;
    let signed_key = yasna::encode_der(&(identity.public().encode_protobuf(), signature));
    let mut extension = CustomExtension::from_oid_content(&EXTENSION_OID, signed_key);
    extension.set_criticality(true);

    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.not_before = rcgen::date_time_ymd(1970, 1, 1);
    params.custom_extensions.push(extension);
    Ok((params.self_signed(&key)?.into(), PrivatePkcs8KeyDer::from(key.serialize_der()).into()))
}
