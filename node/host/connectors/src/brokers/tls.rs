//! Which brokers a peer trusts, and the certificate that it shows them.

use std::fmt::Display;
use std::sync::{Arc, LazyLock};

use shoal_types::{Error, Result};
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use super::Broker;

/// The system's authorities, or those that `SSL_CERT_FILE` and `SSL_CERT_DIR` name.
static SYSTEM_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

impl Broker {
    /// `None` without TLS.
    pub(crate) fn tls_config(&self) -> Result<Option<ClientConfig>> {
        let (authorities, chain) = (self.certificates("sslrootcert")?, self.certificates("sslcert")?);
        if !self.uses_tls {
            return match authorities.or(chain) {
                Some(_) => {
                    Err(self.error("has a credential with certificates, and no TLS", "add the option tls = true"))
                }
                None => Ok(None),
            };
        }
        let roots = match authorities {
            Some(authorities) => {
                let mut roots = RootCertStore::empty();
                let added = authorities.into_iter().try_for_each(|authority| roots.add(authority));
                added.map_err(|error| self.unusable("sslrootcert", error))?;
                Arc::new(roots)
            }
            None => SYSTEM_ROOTS.clone(),
        };
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| Error::bug(format!("cannot configure TLS: {error}")))?
            .with_root_certificates(roots);
        let Some(chain) = chain else { return Ok(Some(config.with_no_client_auth())) };
        let key = PrivateKeyDer::from_pem_slice(self.login.get("sslkey").unwrap_or_default().as_bytes());
        let key = key.map_err(|_| self.unusable("sslkey", "it holds no key in PEM"))?;
        config.with_client_auth_cert(chain, key).map(Some).map_err(|error| self.unusable("sslcert", error))
    }

    fn certificates(&self, setting: &str) -> Result<Option<Vec<CertificateDer<'static>>>> {
        let parse = |pem: &str| CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>();
        self.login.get(setting).map(parse).transpose().map_err(|_| self.unusable(setting, "its PEM is malformed"))
    }

    fn unusable(&self, setting: &str, why: impl Display) -> Error {
        let hint = "give certificates of X.509 version 3, and the key that belongs to 'sslcert'";
        self.error(format_args!("has a credential whose '{setting}' cannot be used: {why}"), hint)
    }
}
