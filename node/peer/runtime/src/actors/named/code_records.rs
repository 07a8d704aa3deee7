//! Stores the executables of shipped actors durably, and protects any code from collection while an actor takes it.
//!
//! A code record lists the chunks that the program has already uploaded, followed by one chunk that describes them.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::BytesMut;
use futures::TryStreamExt;
use parking_lot::Mutex;
use shoal_actor::{ActorCode, ShippedCode, ShippedFiles};
use shoal_objects::chunks::temporary;
use shoal_objects::gc::holds::Hold;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_types::{ChunkId, Error, Etag, Format, Manifest, ObjectName, Result, Shipment, units};

use super::NamedActors;
use super::records::{code_name, no_code};

/// Precedes the id in the name of a record. The ids of Python code cannot begin with it.
const SHIPPED: &str = "rust-";

/// The shortest life of a pin. Actors that take the same code meanwhile share one write of its record.
pub(super) const PIN_TIME: Duration = Duration::from_secs(4);

/// The descriptions that a peer caches.
const SHIPMENTS_MAX: usize = 256;

/// What a peer knows of code records.
#[derive(Default)]
pub(super) struct CodeRecords {
    shipments: Mutex<BTreeMap<String, Arc<Shipment>>>,
    pins: tokio::sync::Mutex<BTreeMap<ObjectName, Weak<Hold>>>,
}

impl NamedActors {
    /// Writes or renews a code record, and protects it from collection until the result is dropped.
    ///
    /// The hold stops collections that start later. The new ETag stops those that are under way.
    pub(super) async fn pin_code(
        self: &Arc<Self>,
        bucket: &str,
        code: &ShippedCode,
        files: Option<&ShippedFiles>,
    ) -> Result<Arc<Hold>> {
        let name = record_name(bucket, code)?;
        let mut pins = self.code_records.pins.lock().await;
        if let Some(pin) = pins.get(&name).and_then(Weak::upgrade) {
            return Ok(pin);
        }
        let stored = self.metadata.read(&name).await?;
        let is_new = stored.is_none();
        let (chunks, hold) = match (stored, files) {
            (Some(Manifest { chunks, .. }), _) => {
                let hold = self.gc.holds.hold(chunks.iter().map(|chunk| chunk.id).collect());
                (chunks, hold)
            }
            (None, Some(files)) => {
                let (description, hold) = self.gc.put_temporary(files.description.clone()).await?;
                (files.chunks.iter().cloned().chain([description]).collect(), hold)
            }
            (None, None) => return Err(missing(code)),
        };
        let record = Manifest {
            bytes: chunks.iter().map(|chunk| u64::from(chunk.bytes)).sum(),
            etag: Etag(format!("{:016x}", self.random())),
            md5: None,
            format: Format::Bytes,
            modified_ms: self.ports.clock.wall_ms(),
            chunks,
            inline: None,
            reading: None,
        };
        let _charge = match is_new {
            true => {
                self.objects.charge(&name, false, record.bytes).await.map_err(|it| explain_quota(it, record.bytes))?
            }
            false => None,
        };
        self.objects.name(&name, &record).await?;

        let pin = Arc::new(hold);
        pins.retain(|_, pin| pin.strong_count() > 0);
        pins.insert(name, Arc::downgrade(&pin));
        self.hold_briefly(pin.clone());
        // The code may turn out to be unfit, so that no head ever names it.
        self.collect_code_soon(bucket);
        Ok(pin)
    }

    /// Like [`NamedActors::pin_code`], for a file of Python code. It gets a new time, because workers cache it by its ETag.
    pub(super) async fn pin_program(&self, bucket: &str, id: &str) -> Result<Arc<Hold>> {
        let name = code_name(bucket, id)?;
        let mut pins = self.code_records.pins.lock().await;
        if let Some(pin) = pins.get(&name).and_then(Weak::upgrade) {
            return Ok(pin);
        }
        let pin = Arc::new(self.gc.holds.hold(vec![pin_id_of(&name)]));
        let mut record = self.metadata.read(&name).await?.ok_or_else(|| no_code(bucket, id))?;
        record.modified_ms = self.ports.clock.wall_ms().max(record.modified_ms + 1);
        self.objects.name_if(&name, &record, PutCondition::Always).await?;
        pins.retain(|_, pin| pin.strong_count() > 0);
        pins.insert(name, Arc::downgrade(&pin));
        self.hold_briefly(pin.clone());
        Ok(pin)
    }

    pub(super) fn hold_briefly(&self, pin: Arc<Hold>) {
        let expiry = self.ports.clock.sleep(PIN_TIME);
        self.spawn("actor code pin", async move {
            expiry.await;
            drop(pin);
        });
    }

    pub(super) async fn read_shipment(&self, bucket: &str, code: &ShippedCode) -> Result<Arc<Shipment>> {
        if let Some(known) = self.code_records.shipments.lock().get(&code.record) {
            return Ok(known.clone());
        }
        let record = self.metadata.read(&record_name(bucket, code)?).await?.ok_or_else(|| missing(code))?;
        let range = record.offsets().last().map(|(offset, chunk)| (offset, u64::from(chunk.bytes)));
        let chunk = self.objects.read(&record, range).try_collect::<BytesMut>().await?.freeze();
        let shipment: Arc<Shipment> = serde_json::from_slice(&temporary::content_of(&chunk)?).map_err(|error| {
            Error::invalid(format!("the description of the build {} cannot be read: {error}", code.build), REBUILD)
        })?;
        let mut known = self.code_records.shipments.lock();
        if known.len() >= SHIPMENTS_MAX {
            known.clear();
        }
        known.insert(code.record.clone(), shipment.clone());
        Ok(shipment)
    }
}

const REBUILD: &str = "rebuild the program and call the actor, which then takes that build";

fn explain_quota(error: Error, bytes: u64) -> Error {
    if !error.is_over_quota() {
        return error;
    }
    let cause = format!("a new build of an actor needs {} beside the old one", units::bytes(bytes));
    let hint = format!("{cause}: use a release build, or {}", error.hint());
    error.with_hint(hint)
}

fn missing(code: &ShippedCode) -> Error {
    Error::not_found(format!("the mesh does not have the executable of the build {}", code.build), REBUILD)
}

fn record_name(bucket: &str, code: &ShippedCode) -> Result<ObjectName> {
    SystemRecord::ActorCode.name(format_args!("{bucket}/{SHIPPED}{}", code.record))
}

/// Returns the name of the record that has this code, unless it is part of a program.
pub(super) fn record_of(bucket: &str, code: &ActorCode) -> Option<ObjectName> {
    match code {
        ActorCode::Program(program) => code_name(bucket, &program.file).ok(),
        ActorCode::Shipped(code) => record_name(bucket, code).ok(),
        ActorCode::Rust { .. } => None,
    }
}

/// Returns the bucket of a code record, and whether it is shipped code.
pub(super) fn parse_record_name(name: &ObjectName) -> Option<(&str, bool)> {
    let (bucket, id) = SystemRecord::of(name)?.1.split_once('/')?;
    Some((bucket, id.starts_with(SHIPPED)))
}

/// The id that a pin of Python code holds. Such a record may have no chunk of its own.
pub(super) fn pin_id_of(name: &ObjectName) -> ChunkId {
    ChunkId::of(name.as_str().as_bytes())
}
