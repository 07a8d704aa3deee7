//! Attributes: what S3 and WebHDFS keep with an object beside its bytes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Error, Manifest, ObjectName};

/// What is kept with an object, its versions and its copies. An object of `shoal put` has none.
///
/// Clients give the first four fields. The others follow from how the object was stored.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Attributes {
    /// HTTP headers by their names in lower case, such as `content-type`.
    pub headers: BTreeMap<String, String>,
    /// The user's metadata.
    pub user: BTreeMap<String, String>,
    pub tags: BTreeMap<String, String>,
    pub checksum: Option<Checksum>,
    /// The ETag `MD5-N` of an upload in parts.
    pub s3_etag: Option<String>,
    /// The lengths of the parts of such an upload.
    pub part_bytes: Vec<u64>,
    /// Whether the object is a [folder marker](ObjectName::of_key).
    pub is_folder: bool,
}

/// A checksum of an object or a part, which was verified when it was put.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum {
    pub algorithm: String,
    pub value: String,
}

impl Attributes {
    /// The most bytes of headers and user metadata together, and of tags.
    pub const TEXT_BYTES_MAX: usize = 8 << 10;

    /// The most bytes of a checksum.
    const CHECKSUM_BYTES_MAX: usize = 256;

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Checks the size of what a client has given.
    ///
    /// # Errors
    /// [`Error::Invalid`] if there is too much.
    pub fn check(&self) -> Result<(), Error> {
        let checksum = self.checksum.as_ref().map_or(0, |it| it.algorithm.len() + it.value.len());
        for (what, bytes, most) in [
            ("headers and metadata", text_bytes(&self.headers) + text_bytes(&self.user), Self::TEXT_BYTES_MAX),
            ("tags", text_bytes(&self.tags), Self::TEXT_BYTES_MAX),
            ("checksums", checksum, Self::CHECKSUM_BYTES_MAX),
        ] {
            if bytes > most {
                let what = format!("the {what} of an object have at most {most} bytes, and these have {bytes}");
                return Err(Error::invalid(what, "put longer descriptions into an object of their own"));
            }
        }
        Ok(())
    }

    /// These attributes with the fields that a client has `given` in place of their own.
    #[must_use]
    pub fn with(self, given: Self) -> Self {
        Self { headers: given.headers, user: given.user, tags: given.tags, checksum: given.checksum, ..self }
    }

    /// Those that still hold when bytes are appended.
    #[must_use]
    pub fn after_append(&self) -> Self {
        Self { checksum: None, s3_etag: None, part_bytes: Vec::new(), ..self.clone() }
    }

    /// The ETag of this content for S3 clients, without quotes.
    ///
    /// Clients verify a download against an ETag without a dash. So content whose MD5 is not
    /// known gets one in the form of an upload of one part.
    pub fn s3_etag_of(&self, manifest: &Manifest) -> String {
        let known = self.s3_etag.as_ref().or(manifest.md5.as_ref()).cloned();
        known.unwrap_or_else(|| format!("{}-1", manifest.etag.0.get(..32).unwrap_or(&manifest.etag.0)))
    }
}

fn text_bytes(map: &BTreeMap<String, String>) -> usize {
    map.iter().map(|(name, value)| name.len() + value.len()).sum()
}

/// An object with all that is kept of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredObject {
    pub name: ObjectName,
    pub manifest: Manifest,
    pub attributes: Attributes,
}

impl StoredObject {
    /// Its key for S3 clients. That of a folder marker ends in `/`.
    pub fn key(&self) -> &str {
        if self.attributes.is_folder { self.name.folder_key() } else { self.name.key() }
    }

    /// See [`Attributes::s3_etag_of`].
    pub fn s3_etag(&self) -> String {
        self.attributes.s3_etag_of(&self.manifest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Etag, Format};

    fn manifest(md5: Option<&str>) -> Manifest {
        Manifest {
            bytes: 0,
            etag: Etag("ab".repeat(32)),
            md5: md5.map(str::to_owned),
            format: Format::Csv,
            modified_ms: 1,
            chunks: Vec::new(),
            inline: None,
            reading: None,
        }
    }

    fn tagged(bytes: usize) -> Attributes {
        Attributes { tags: [("k".into(), "v".repeat(bytes - 1))].into(), ..Attributes::default() }
    }

    #[test]
    fn an_etag_without_a_dash_is_the_md5_of_the_content() {
        let parts = Attributes { s3_etag: Some("cd-2".into()), ..Attributes::default() };
        assert_eq!(parts.s3_etag_of(&manifest(None)), "cd-2");
        assert_eq!(Attributes::default().s3_etag_of(&manifest(Some("ef"))), "ef");
        assert_eq!(parts.after_append().s3_etag_of(&manifest(None)), format!("{}-1", "ab".repeat(16)));
    }

    #[test]
    fn attributes_are_bounded() {
        assert!(tagged(Attributes::TEXT_BYTES_MAX).check().is_ok());
        assert!(tagged(Attributes::TEXT_BYTES_MAX + 1).check().unwrap_err().to_string().contains("tags"));
    }
}
