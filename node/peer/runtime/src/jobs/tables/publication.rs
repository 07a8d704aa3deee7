//! The names of a job's output, given as one.
//!
//! Names are written one by one, and the peer that does it may die. So they are listed
//! first, in a hidden object of the folder. From then on the output is decided: a listing
//! of the folder waits until the hidden object is gone, and after a while writes the
//! names that are missing itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures::channel::oneshot;
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_cluster::common::ServiceFuture;
use shoal_messages::ScanDetail;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_stored::{Kind, Stored};
use shoal_types::{
    BucketName, Error, ErrorClass, ErrorCode, Etag, JobId, ListPage, ListQuery, Manifest, ObjectEntry, ObjectName,
    ProgramOutput, Result,
};

use crate::jobs::tables::output::{JobFiles, in_folder};

/// The key of the hidden object, below the folder.
const LIST: &str = "_shoal-output";

/// How long a listing leaves the names to the peer that began with them.
const ALONE: Duration = Duration::from_secs(2);

/// How often a listing looks whether all names are there.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// How often a listing tries to write the names itself.
const TRIES: u32 = 4;

/// Names that are written at the same time.
const NAMES_AT_ONCE: usize = 16;

/// Names that are written before it is looked again whether they are still to be.
const NAMES_PER_LOOK: usize = 256;

/// Objects that are listed in one page.
const PAGE: u32 = 1_000;

/// The output of a job.
#[derive(Debug, Serialize, Deserialize)]
struct Publication {
    job: JobId,
    /// Whether all else in the folder is removed.
    overwrites: bool,
    objects: BTreeMap<ObjectName, Manifest>,
}

impl Stored for Publication {
    const KIND: Kind = Kind::Publication;
}

impl JobFiles {
    /// Gives all objects of a job's output their names, and removes what else is in the
    /// folder if it is overwritten. It can be done again, by a task that takes the place
    /// of one that died.
    pub(crate) async fn publish(
        self: &Arc<Self>,
        job: JobId,
        output: ProgramOutput,
        objects: Vec<(String, Manifest)>,
    ) -> Result<()> {
        if let Some(files) = self.node.ports.files.clone() {
            return self.node.blocking(move || files.publish(job, &output.folder, output.overwrites)).await;
        }
        let objects = objects
            .into_iter()
            .map(|(name, manifest)| Ok((in_folder(&output.folder, &name)?, self.dated_now(manifest))))
            .collect::<Result<BTreeMap<_, _>>>()?;
        let list = in_folder(&output.folder, LIST)?;
        let others = self.others_in(&list, &objects, output.overwrites).await?;
        if others.contains(&list)
            && let Some((etag, begun)) = self.publication(&list).await?
            && begun.job == job
        {
            return self.name_all(&list, &etag, &begun).await;
        }
        if let Some(other) = others.first().filter(|_| !output.overwrites) {
            return Err(put_meanwhile(other));
        }
        if let (1, true, Some((name, manifest))) = (objects.len(), others.is_empty(), objects.first_key_value()) {
            return match output.overwrites {
                true => self.objects.name(name, manifest).await,
                false => self.name_if_free(name, manifest).await,
            };
        }
        let publication = Publication { job, overwrites: output.overwrites, objects };
        let etag = self.decide(&list, &publication).await?;
        // It goes on even if the task is cancelled.
        let (told, outcome) = oneshot::channel();
        let job_files = self.clone();
        self.node.spawn("publish", async move {
            let outcome = job_files.name_all(&list, &etag, &publication).await;
            // The task may be gone.
            let _ = told.send(outcome);
        });
        outcome.await.map_err(|_| self.node.not_ready("it is stopping"))?
    }

    /// Gives an object its name, unless other content has it. An earlier attempt may have named it.
    async fn name_if_free(&self, name: &ObjectName, manifest: &Manifest) -> Result<()> {
        match self.objects.name_if(name, manifest, PutCondition::IfAbsent).await {
            Err(Error::Conflict { .. }) => match self.metadata.read(name).await? {
                Some(there) if there.etag == manifest.etag => Ok(()),
                Some(_) => Err(put_meanwhile(name)),
                None => self.objects.name(name, manifest).await,
            },
            named => named,
        }
    }

    /// Gives one object of a job's output its name, whatever else is in the folder.
    pub(crate) async fn publish_one(
        self: &Arc<Self>,
        job: JobId,
        folder: String,
        name: String,
        manifest: Manifest,
    ) -> Result<()> {
        match self.node.ports.files.clone() {
            Some(files) => self.node.blocking(move || files.publish_one(job, &folder, &name)).await,
            None => self.objects.name(&in_folder(&folder, &name)?, &self.dated_now(manifest)).await,
        }
    }

    /// An output's age begins with its name. Otherwise the first files of a long job would expire at once.
    pub(crate) fn dated_now(&self, manifest: Manifest) -> Manifest {
        Manifest { modified_ms: self.node.ports.clock.wall_ms(), ..manifest }
    }

    /// Objects by name, as those of [`Metadata::list`](shoal_objects::metadata::Metadata::list).
    /// Of an output that is being published all are there: this waits for them, or
    /// writes the names that a peer has left unwritten.
    pub(crate) fn list<'a>(
        &'a self,
        detail: ScanDetail,
        prefix: &'a str,
        after: Option<&'a str>,
        limit: u32,
    ) -> ServiceFuture<'a, Result<(Vec<ObjectEntry>, bool)>> {
        Box::pin(async move {
            let (mut alone_until, mut tries) = (None, 0);
            loop {
                let page = self.metadata.list_in(detail, prefix, after, limit).await?;
                let Some(list) = self.list_among(&page.0, prefix).await else { return Ok(page) };
                let now = self.node.ports.clock.now();
                if now < *alone_until.get_or_insert(now + ALONE) {
                    self.node.ports.clock.sleep(LOOK_EVERY).await;
                    continue;
                }
                let finished = async {
                    let Some((etag, publication)) = self.publication(&list).await? else { return Ok(()) };
                    tracing::info!(job = %publication.job, %list, "names the output of a job that did not get to it");
                    self.name_all(&list, &etag, &publication).await
                };
                tries += 1;
                match finished.await {
                    Ok(()) => {}
                    Err(error) if error.class() == ErrorClass::Retry && tries < TRIES => {
                        tracing::info!(%error, %list, "tries again to name the output of a job");
                    }
                    Err(error) => {
                        tracing::warn!(%error, %list, "the output of a job is not complete");
                        return Ok(page);
                    }
                }
            }
        })
    }

    /// A page of a bucket as S3 lists it. Like [`Jobs::list`], it waits for an output that is being published.
    pub(crate) async fn list_keys(&self, bucket: &BucketName, query: &ListQuery) -> Result<ListPage> {
        let root = format!("{bucket}/");
        let page = self.metadata.list_keys(&root, query).await?;
        let Some(list) = page.entries.iter().find(|entry| entry.key().rsplit('/').next() == Some(LIST)) else {
            return Ok(page);
        };
        self.list(ScanDetail::Whole, &format!("{root}{}", list.key()), None, 1).await?;
        self.metadata.list_keys(&root, query).await
    }

    /// The list of an output that is being published among these objects. For a prefix
    /// within a folder, as `counts/part-`, it is looked for in the folder.
    async fn list_among(&self, entries: &[ObjectEntry], prefix: &str) -> Option<ObjectName> {
        let is_list = |entry: &&ObjectEntry| entry.name.key().rsplit('/').next() == Some(LIST);
        if let Some(list) = entries.iter().find(is_list) {
            return Some(list.name.clone());
        }
        let (folder, _) = prefix.rsplit_once('/').filter(|(_, rest)| !rest.is_empty() && !entries.is_empty())?;
        let list = in_folder(folder, LIST).ok()?;
        // What cannot be asked for is no reason to fail a listing.
        self.metadata.read(&list).await.ok()?.map(|_| list)
    }

    /// Stores the list of an output. It is as long as a chunk, and all chunks of the output
    /// count as its own: they are kept while it is there.
    async fn decide(&self, list: &ObjectName, publication: &Publication) -> Result<Etag> {
        let frame = shoal_stored::encode(publication)?;
        let mut content = BytesMut::with_capacity(frame.len() + Manifest::INLINE_BYTES_MAX);
        content.put_u64(frame.len() as u64);
        content.extend_from_slice(&frame);
        content.resize(content.len().max(Manifest::INLINE_BYTES_MAX + 1), 0);
        let stored = self.objects.store_unnamed(list, stream::iter([Ok(content.freeze())]).boxed()).await?;
        let mut manifest = stored.content.clone();
        // Of more than fit, the rest is only kept for the time that any upload has.
        let room = Manifest::CHUNKS_MAX.saturating_sub(manifest.chunks.len());
        let chunks = publication.objects.values().flat_map(|object| &object.chunks).take(room);
        manifest.chunks.extend(chunks.cloned());
        manifest.bytes = manifest.chunks.iter().map(|chunk| u64::from(chunk.bytes)).sum();
        manifest.etag = Etag(format!("{}-{}", manifest.etag, manifest.chunks.len()));
        self.objects.name(list, &manifest).await?;
        Ok(manifest.etag)
    }

    /// The output that is being published in a folder.
    async fn publication(&self, list: &ObjectName) -> Result<Option<(Etag, Publication)>> {
        let Some(manifest) = self.metadata.read(list).await? else { return Ok(None) };
        let mut length = self.bytes_of(&manifest, 0, 8).await?;
        let length = bytes::Buf::try_get_u64(&mut length).unwrap_or(0);
        let mut publication: Publication = shoal_stored::decode(&self.bytes_of(&manifest, 8, length).await?)?;
        // Any writer of the folder can put such a list. It must not reach beyond that.
        publication.objects.retain(|name, _| name.as_str().starts_with(list.as_str().trim_end_matches(LIST)));
        Ok(Some((manifest.etag, publication)))
    }

    async fn bytes_of(&self, manifest: &Manifest, offset: u64, length: u64) -> Result<Bytes> {
        let pieces = self.objects.read(manifest, Some((offset, length)));
        Ok(pieces.try_collect::<BytesMut>().await?.freeze())
    }

    /// Writes the names of an output, unless others have or it was replaced.
    async fn name_all(&self, list: &ObjectName, etag: &Etag, publication: &Publication) -> Result<()> {
        let objects: Vec<_> =
            publication.objects.iter().map(|(name, manifest)| (name.clone(), manifest.clone())).collect();
        for some in objects.chunks(NAMES_PER_LOOK) {
            if self.metadata.read(list).await?.is_none_or(|there| there.etag != *etag) {
                return Ok(());
            }
            let name = |(name, manifest)| {
                let objects = self.objects.clone();
                async move { objects.name(&name, &manifest).await }
            };
            stream::iter(some.to_vec()).map(name).buffer_unordered(NAMES_AT_ONCE).try_collect::<()>().await?;
        }
        if publication.overwrites {
            let mut others = self.others_in(list, &publication.objects, true).await?;
            others.remove(list);
            let remove = |other: ObjectName| {
                let metadata = self.metadata.clone();
                async move { metadata.remove(&other, &PutCondition::Always.into(), false).await.map(drop) }
            };
            stream::iter(others).map(remove).buffer_unordered(NAMES_AT_ONCE).try_collect::<()>().await?;
        }
        match self.metadata.remove(list, &PutCondition::IfMatch(etag.clone()).into(), true).await {
            // The next output has taken its place.
            Ok(_) | Err(Error::Conflict { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// What else is in the folder of an output. Unless it overwrites, that includes other content under its own names.
    async fn others_in(
        &self,
        list: &ObjectName,
        ours: &BTreeMap<ObjectName, Manifest>,
        overwrites: bool,
    ) -> Result<BTreeSet<ObjectName>> {
        let folder = list.as_str().trim_end_matches(LIST);
        let (mut others, mut after) = (BTreeSet::new(), None::<String>);
        loop {
            let (entries, more) = self.metadata.list(folder, after.as_deref(), PAGE).await?;
            after = entries.last().map(|entry| entry.name.to_string());
            let is_ours = |entry: &ObjectEntry| {
                ours.get(&entry.name).is_some_and(|manifest| overwrites || manifest.etag == entry.manifest.etag)
            };
            others.extend(entries.into_iter().filter(|entry| !is_ours(entry)).map(|entry| entry.name));
            if !more || after.is_none() {
                return Ok(others);
            }
        }
    }
}

fn put_meanwhile(name: &ObjectName) -> Error {
    Error::invalid(
        format!("'{name}' was put while the job ran, and its output goes to an empty folder"),
        "name another folder, or replace what is there with --overwrite, in Rust with overwrite()",
    )
    .with_code(ErrorCode::OutputExists)
}
