//! Copies an object: another name lists the same chunks.

use std::sync::Arc;

use shoal_cluster::common::ServiceFuture;
use shoal_types::{Attributes, Error, Format, Manifest, ObjectName, RequestId, Result, StoredObject};

use crate::gc::lease::Lease;
use crate::metadata::conditional_write::{ConditionalWrite, PutCondition};
use crate::metadata::names;
use crate::objects::Objects;
use crate::objects::request::CopyVersion;

impl Objects {
    /// Gives the content of `from`, or of a `version` of it, the name `to` as well.
    /// Both names list the same chunks, so no data moves unless the target bucket wants
    /// more copies.
    ///
    /// The copy keeps the attributes, and the format by which the content was cut. A CSV whose new name
    /// implies another separator becomes plain bytes, which are read as a whole. The
    /// copy's time is that of the copying.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no `from`, or the copy was made before and
    /// removed since; [`Error::Conflict`] if it is another version, or the condition on
    /// `to` does not hold; [`Error::Invalid`] if both are one name and no old version
    /// is to be restored.
    pub fn copy<'a>(
        self: &'a Arc<Self>,
        from: &'a ObjectName,
        to: &'a ObjectName,
        version: &'a CopyVersion,
        conditional: &'a ConditionalWrite,
    ) -> ServiceFuture<'a, Result<Manifest>> {
        Box::pin(async move {
            if from == to && !matches!(version, CopyVersion::Of(_)) {
                return Err(Error::invalid(
                    format!("'{from}' would be copied onto itself"),
                    "give the copy another name",
                ));
            }
            let StoredObject { manifest: found, mut attributes, .. } = match self.copy_source(from, version).await {
                Ok(found) => found,
                Err(error) if conditional.request.is_none() => return Err(error),
                // The source may have existed when this very request was first made.
                Err(error) => {
                    let there = self.metadata.read_record(to).await?;
                    return match there.is_by(conditional.request) {
                        true => there.manifest.ok_or_else(|| names::removed_since(to, "put")),
                        false => Err(error),
                    };
                }
            };
            let _charge = self.charge(to, true, found.bytes).await?;
            // The target bucket may want more copies; and the source may be removed in a
            // moment.
            let lease = self.claim(to, &found).await?;
            let format = format_under(to, from, &found);
            attributes.is_folder &= to.is_folder_marker();
            let copy = Manifest { format, modified_ms: self.ports.clock.wall_ms(), ..found };
            // A repeated copy returns the first result, even if the source has changed
            // since.
            let copied_before = self.write_described(to, &copy, &attributes, conditional, lease, to).await?;
            Ok(copied_before.map_or(copy, |earlier| earlier.manifest))
        })
    }

    /// Copies an object that was found before, also onto itself, with the attributes that a
    /// client has `given` in place of its own.
    ///
    /// If the new name says a text format that the old one did not, the copy has that format,
    /// as if it had been put there. Only then data moves: the content is cut anew.
    pub async fn copy_object(
        self: &Arc<Self>,
        from: &StoredObject,
        to: ObjectName,
        given: Option<Attributes>,
        conditional: &ConditionalWrite,
    ) -> Result<StoredObject> {
        let kept = from.attributes.clone();
        let attributes = match given {
            Some(given) => kept.with(given),
            None => kept,
        };
        attributes.check()?;
        let _charge = self.charge(&to, true, from.manifest.bytes).await?;
        let (manifest, lease) = self.content_for(&to, from).await?;
        let manifest = Manifest { modified_ms: self.ports.clock.wall_ms(), ..manifest };
        self.write_object(StoredObject { name: to, manifest, attributes }, conditional, lease).await
    }

    /// Gives an object another name, if the condition on that name holds. It keeps its time, unless the new bucket has
    /// a history. Of several renames of one object one succeeds, and the others find no object.
    ///
    /// This is a copy and a removal. For a moment both names exist, and after an error both
    /// may stay. An object that was put under the old name meanwhile stays.
    pub fn rename<'a>(
        self: &'a Arc<Self>,
        from: &'a ObjectName,
        to: ObjectName,
        condition: PutCondition,
    ) -> ServiceFuture<'a, Result<StoredObject>> {
        Box::pin(async move {
            if *from == to {
                return Err(Error::invalid(format!("'{from}' would be renamed to itself"), "give it another name"));
            }
            // A name that may be replaced is locked too, or two renames in a circle could each remove the other's
            // copy. The order prevents a deadlock.
            let mut locked = vec![from.to_string()];
            locked.extend((condition != PutCondition::IfAbsent).then(|| to.to_string()));
            locked.sort_unstable();
            let mut work: ServiceFuture<'a, Result<StoredObject>> = Box::pin(self.copy_and_remove(from, to, condition));
            for name in locked {
                work = self.while_locked(format!("a rename of '{name}'"), work);
            }
            work.await
        })
    }

    async fn copy_and_remove(
        self: &Arc<Self>,
        from: &ObjectName,
        to: ObjectName,
        condition: PutCondition,
    ) -> Result<StoredObject> {
        let source = self.copy_source(from, &CopyVersion::Now).await?;
        let added_bytes = if from.bucket() == to.bucket() { 0 } else { source.manifest.bytes };
        let _charge = self.charge(&to, true, added_bytes).await?;
        let (manifest, lease) = self.content_for(&to, &source).await?;
        let (id, is_new) = (RequestId::drawn(self.random()), condition == PutCondition::IfAbsent);
        let renamed = StoredObject { name: to, manifest, attributes: source.attributes };
        let renamed = self.write_object(renamed, &condition.asked_as(id), lease).await?;
        match self.metadata.remove(from, &PutCondition::if_unchanged(&source.manifest).into(), false).await {
            // A removal, which takes no lock, was first. The copy is taken back unless somebody has changed it.
            Ok(false) if is_new => {
                let copy = self.metadata.read_record(&renamed.name).await?;
                let is_undone = copy.is_latest(Some(id))
                    && self.metadata.compare_and_swap(&renamed.name, &copy, None, || false).await?.is_some();
                if is_undone { Err(names::missing(from)) } else { Ok(renamed) }
            }
            Ok(_) => Ok(renamed),
            Err(error @ Error::Conflict { .. }) if !error.is_in_doubt() => Ok(renamed),
            Err(error) => Err(error),
        }
    }

    /// The content of `from` as it is to be under the name `to`, and the lease on its chunks.
    async fn content_for(self: &Arc<Self>, to: &ObjectName, from: &StoredObject) -> Result<(Manifest, Lease)> {
        let (wanted, kept) = (Format::of_name(to.as_str()), format_under(to, &from.name, &from.manifest));
        let is_alike = wanted == Format::of_name(from.name.as_str()) && kept == from.manifest.format;
        // With its old time, it might expire as soon as it has the name.
        let modified_ms = if self.expires(to).await? { self.ports.clock.wall_ms() } else { from.manifest.modified_ms };
        if !wanted.is_text() || wanted == kept || is_alike {
            return Ok((
                Manifest { format: kept, modified_ms, ..from.manifest.clone() },
                self.claim(to, &from.manifest).await?,
            ));
        }
        let reading = from.manifest.reading.clone().filter(|_| wanted == from.manifest.format);
        let manifest = Manifest { format: wanted, reading, modified_ms, ..from.manifest.clone() };
        if manifest.chunks.len() > 1 {
            return self.cut_anew(to, manifest).await;
        }
        let lease = self.claim(to, &manifest).await?;
        Ok((manifest, lease))
    }

    /// The object to copy.
    async fn copy_source(&self, from: &ObjectName, version: &CopyVersion) -> Result<StoredObject> {
        if let CopyVersion::Of(version) = version {
            return self.metadata.find_object_version(from, version).await;
        }
        let found = self.metadata.find_object(from).await?.ok_or_else(|| names::missing(from))?;
        found.manifest.require_object(from.as_str())?;
        match version {
            CopyVersion::NowIf(etag) if found.manifest.etag != *etag => {
                Err(names::conflict(from, Some(&found.manifest)))
            }
            CopyVersion::Now | CopyVersion::NowIf(_) | CopyVersion::Of(_) => Ok(found),
        }
    }
}

/// The format for which the chunks of `from` are cut when they have the name `to`.
fn format_under(to: &ObjectName, from: &ObjectName, manifest: &Manifest) -> Format {
    let is_cut_otherwise = manifest.format == Format::Csv
        && Format::delimiter_of_name(from.as_str()) != Format::delimiter_of_name(to.as_str());
    if is_cut_otherwise { Format::Bytes } else { manifest.format }
}
