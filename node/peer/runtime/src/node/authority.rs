//! The mesh's certificate authority: one object in the system bucket, written once.

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_objects::objects::request::ContentOptions;
use shoal_types::{Error, ObjectName, Result, SecretText};

use crate::services::Services;

const KEY: &str = SystemRecord::CertificateAuthority.prefix();

impl Services {
    pub(crate) async fn certificate_authority(&self, proposal: Option<SecretText>) -> Result<Option<SecretText>> {
        let stored = self.read_authority().await?;
        let (None, Some(proposal)) = (&stored, proposal) else { return Ok(stored) };
        let body = stream::iter([Ok(Bytes::copy_from_slice(proposal.reveal().as_bytes()))]).boxed();
        let name = ObjectName::system(KEY)?;
        match self.objects.put(name, ContentOptions::default(), PutCondition::IfAbsent.into(), body).await {
            Ok(_) | Err(Error::Conflict { .. }) => self.read_authority().await,
            Err(error) => Err(error),
        }
    }

    async fn read_authority(&self) -> Result<Option<SecretText>> {
        let Some(manifest) = self.metadata.read(&ObjectName::system(KEY)?).await? else { return Ok(None) };
        let bytes: BytesMut = self.objects.read(&manifest, None).try_collect().await?;
        Ok(Some(SecretText::new(String::from_utf8_lossy(&bytes).into_owned())))
    }
}
