//! Uploads in parts. Each step may go to another peer.

use bytes::Bytes;
use futures::stream::BoxStream;
use shoal_cluster::common::client_load::ClientRequest;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::objects::multipart::Upload;
use shoal_objects::objects::multipart::part::{Part, StagedPart};
use shoal_objects::objects::request::ContentMd5;
use shoal_types::{Attributes, BucketName, Checksum, ObjectName, Result, StoredObject, UploadId};

use super::Peer;

impl Peer {
    /// Begins an upload. One that gets no part for seven days is aborted.
    pub async fn begin_upload(&self, name: ObjectName, given: Attributes) -> Result<Upload> {
        self.check_write("begin an upload", name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.begin_upload(name.for_clients()?, given).await
    }

    /// The upload with this id, if it is under way and is one of this name.
    pub async fn find_upload(&self, name: &ObjectName, id: UploadId) -> Result<Option<Upload>> {
        self.check_read(name.as_str())?;
        self.services.objects.find_upload(name, id).await
    }

    /// Stores the bytes of a part, and computes their MD5. The upload is unchanged until [`Peer::commit_part`].
    pub async fn stage_part(
        &self,
        upload: &Upload,
        number: u32,
        md5: ContentMd5,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<StagedPart> {
        self.check_write("put a part", upload.name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.stage_part(upload, number, md5, body).await
    }

    /// Adds a staged part to its upload, in the place of an earlier one with its number.
    pub async fn commit_part(&self, staged: StagedPart, checksum: Option<Checksum>) -> Result<Part> {
        self.caller.check_write(staged.name().as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.commit_part(staged, checksum).await
    }

    /// The parts of an upload by number, after the number `after`; and whether more follow.
    pub async fn parts(&self, upload: &Upload, after: u32, limit: u32) -> Result<(Vec<Part>, bool)> {
        self.check_read(upload.name.as_str())?;
        self.services.objects.parts(upload.id, after, limit).await
    }

    /// Reads those of these parts that exist, in the given order. Unlike [`Peer::parts`], it needs no listing.
    pub async fn find_parts(&self, upload: &Upload, numbers: Vec<u32>) -> Result<Vec<Part>> {
        self.check_read(upload.name.as_str())?;
        self.services.objects.find_parts(upload.id, numbers).await
    }

    /// The uploads of a bucket whose keys begin with `prefix`, by key and then by time; and
    /// whether more follow. They begin after an upload, or without its id after all of its key.
    pub async fn uploads(
        &self,
        bucket: &BucketName,
        prefix: &str,
        after: Option<(String, Option<UploadId>)>,
        limit: u32,
    ) -> Result<(Vec<Upload>, bool)> {
        self.check_read(bucket.as_str())?;
        self.services.objects.uploads(bucket, prefix, after, limit).await
    }

    /// Makes these parts the object, if the condition holds, and ends the upload. After an error
    /// the upload goes on. CSV, JSON and text take as long as a put: they are cut anew, at their records.
    pub async fn complete_upload(
        &self,
        upload: &Upload,
        parts: Vec<Part>,
        given: Attributes,
        condition: PutCondition,
    ) -> Result<StoredObject> {
        self.check_write("complete an upload", upload.name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.complete_upload(upload, parts, given, condition).await
    }

    /// The object that this upload has become, if the name still has it.
    pub async fn completed_upload(&self, name: &ObjectName, id: UploadId) -> Result<Option<StoredObject>> {
        self.check_read(name.as_str())?;
        self.services.objects.completed_upload(name, id).await
    }

    /// Ends an upload and removes its parts.
    pub async fn abort_upload(&self, upload: &Upload) -> Result<()> {
        self.check_write("abort an upload", upload.name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.abort_upload(upload).await
    }
}
