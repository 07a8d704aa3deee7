//! Read-only values that each peer fetches and decodes once.

use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use shoal_types::{Error, Manifest, Result};

use super::blob::Blob;
use super::decoded_cache::Residency;
use super::loading::Load;
use super::measure::Measure;
use super::{Handle, HandleStore, Lease, StoredValue};
use crate::Value;
use crate::encoding::{compare, encode};
use crate::task::signature_of;

/// The shape of an object, whose structure only its decoder knows.
const OPAQUE: u64 = 0;

/// A handle to a read-only value that each peer fetches and decodes once. `Mesh::broadcast` creates it.
///
/// Pass it in the arguments of a pipeline or function. It is cheap to clone and to serialize. The value stays in the
/// mesh until the last clone is dropped and the jobs that were given one have ended.
pub struct Broadcast<T>(Arc<LazyValue<T>>);

/// Like [`Broadcast`], for a stored object in a format of its own. `Mesh::broadcast_object` creates it.
pub struct BroadcastObject<T>(Arc<LazyValue<T>>);

/// A value that is built from the bytes of an object, such as a model. It need not be serializable.
pub trait FromObject: Sized + Send + Sync + 'static {
    /// Builds the value. It runs once on each peer, and may block.
    fn from_object(bytes: Vec<u8>) -> Result<Self, Box<dyn std::error::Error + Send + Sync>>;
}

impl FromObject for Vec<u8> {
    fn from_object(bytes: Vec<u8>) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        Ok(bytes)
    }
}

impl FromObject for String {
    fn from_object(bytes: Vec<u8>) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        Ok(Self::from_utf8(bytes)?)
    }
}

/// A value that is ready to be stored.
pub struct EncodedValue<T> {
    bytes: Bytes,
    measure: Measure,
    /// Keeps the data of the handles within the value.
    nested: Lease,
    value: PhantomData<fn() -> T>,
}

struct LazyValue<T> {
    stored: StoredValue,
    value: OnceLock<Arc<T>>,
    /// The store of the peer that deserialized the handle, so that a task's own threads can also load the value.
    store: Weak<HandleStore>,
    lease: Lease,
}

type Decoder<T> = fn(&StoredValue, Bytes) -> Result<T>;

impl<T: Value + Sync> EncodedValue<T> {
    pub fn new(value: &T, store: &HandleStore) -> Result<Self> {
        let mut measure = Measure::default();
        measure.add(value)?;
        store.check_size(&signature_of::<T>(), measure.memory_bytes)?;
        let mut bytes = Vec::new();
        let (encoded, nested) = Lease::capture(|| encode(value, &mut bytes));
        encoded.map(|()| Self { bytes: bytes.into(), measure, nested, value: PhantomData })
    }

    pub async fn broadcast(&self, store: &Arc<HandleStore>) -> Result<Broadcast<T>> {
        let (stored, lease) = self.write(store).await?;
        let loaded = LazyValue::loaded(store, stored, lease, Some(self.bytes.clone()), decode_value).await?;
        loaded.value.get().map_or(Ok(()), |value| compare::<T>(value, &self.bytes))?;
        Ok(Broadcast(loaded))
    }

    pub(super) async fn write(&self, store: &HandleStore) -> Result<(StoredValue, Lease)> {
        let (blob, mut lease) = store.write(self.bytes.clone()).await?;
        lease.merge(self.nested.clone());
        Ok((StoredValue { blob, measure: self.measure, type_name: signature_of::<T>() }, lease))
    }
}

impl HandleStore {
    /// Broadcasts one version of an object, without copying its chunks.
    pub async fn broadcast_object<T: FromObject>(self: &Arc<Self>, object: Manifest) -> Result<BroadcastObject<T>> {
        let (blob, lease) = match object.inline {
            Some(bytes) => self.write(bytes).await?,
            None => {
                let blob = Blob::Object(object.chunks);
                let lease = self.lease_blob(&blob).await?;
                (blob, lease)
            }
        };
        let measure = Measure { shape: OPAQUE, memory_bytes: object.bytes };
        let stored = StoredValue { blob, measure, type_name: signature_of::<T>() };
        LazyValue::loaded(self, stored, lease, None, decode_object).await.map(BroadcastObject)
    }

    async fn lease_blob(&self, blob: &Blob) -> Result<Lease> {
        let Blob::Object(chunks) = blob else {
            return self.explain_loss(self.lease(blob.chunks().to_vec()).await).await;
        };
        // Confirming the hold would give the chunks the default number of replicas instead of their bucket's.
        let mut lease = Lease::default();
        lease.add(self.chunks()?.hold(chunks.clone())?);
        Ok(lease)
    }
}

impl<T: Send + Sync + 'static> LazyValue<T> {
    /// Loads the value at once, since a driver cannot block for it later.
    async fn loaded(
        store: &Arc<HandleStore>,
        stored: StoredValue,
        lease: Lease,
        bytes: Option<Bytes>,
        decode: Decoder<T>,
    ) -> Result<Arc<Self>> {
        let mut load = Load::new(&stored, Residency::Required, decode)?;
        load.bytes = bytes;
        let value = OnceLock::from(store.load::<T>(load).await?);
        Ok(Arc::new(Self { stored, value, store: Weak::new(), lease }))
    }

    #[cold]
    #[track_caller]
    fn load(&self, decode: Decoder<T>) -> &T {
        let Some(store) = HandleStore::current().upgrade().or_else(|| self.store.upgrade()) else {
            panic!("this broadcast handle was deserialized outside a task: load its value with Mesh::adopt");
        };
        match Load::new(&self.stored, Residency::Required, decode).and_then(|load| store.load_blocking(load)) {
            Ok(value) => self.value.get_or_init(|| value),
            // The task fails with this very error, so the scheduler retries it if its cause may pass.
            Err(error) => std::panic::resume_unwind(Box::new(error)),
        }
    }
}

pub(super) fn decode_value<T: Value>(stored: &StoredValue, bytes: Bytes) -> Result<T> {
    stored.decode(&bytes, 1)?.pop().ok_or_else(|| Error::bug("decoding gave no value"))
}

fn decode_object<T: FromObject>(stored: &StoredValue, bytes: Bytes) -> Result<T> {
    if stored.measure.shape != OPAQUE || stored.type_name != signature_of::<T>() {
        return Err(stored.changed_type::<T>());
    }
    T::from_object(bytes.into()).map_err(|error| {
        let what = format!("the broadcast object cannot be decoded as {}: {error}", stored.type_name);
        Error::invalid(what, "check that the object has the format that FromObject::from_object expects")
    })
}

macro_rules! broadcast_handle {
    ($handle:ident, $bound:ident, $decode:ident) => {
        impl<T: $bound + Sync> $handle<T> {
            /// Returns the value. The first call on a peer waits for it, and later calls cost one atomic load.
            ///
            /// If the value cannot be fetched, the task unwinds and fails with the cause. It is run again if the cause
            /// may pass.
            ///
            /// # Panics
            /// Outside a task, if the handle was deserialized and has not gone through `Mesh::adopt`.
            #[inline]
            #[track_caller]
            pub fn get(&self) -> &T {
                match self.0.value.get() {
                    Some(value) => value,
                    None => self.0.load($decode),
                }
            }
        }

        impl<T: $bound + Sync> Handle for $handle<T> {
            fn adopt<'a>(&'a self, store: &'a Arc<HandleStore>) -> BoxFuture<'a, Result<Self>> {
                async move {
                    let lease = store.lease_blob(&self.0.stored.blob).await?;
                    LazyValue::loaded(store, self.0.stored.clone(), lease, None, $decode).await.map(Self)
                }
                .boxed()
            }
        }

        impl<T> Clone for $handle<T> {
            fn clone(&self) -> Self {
                Self(self.0.clone())
            }
        }

        impl<T> fmt::Debug for $handle<T> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(&signature_of::<Self>()).field("bytes", &self.0.stored.blob.bytes()).finish()
            }
        }

        impl<T> Serialize for $handle<T> {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                self.0.lease.note_serialized();
                self.0.stored.serialize(serializer)
            }
        }

        impl<'de, T> Deserialize<'de> for $handle<T> {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let stored = StoredValue::deserialize(deserializer)?;
                let store = HandleStore::current();
                Ok(Self(Arc::new(LazyValue { stored, value: OnceLock::new(), store, lease: Lease::default() })))
            }
        }
    };
}

broadcast_handle!(Broadcast, Value, decode_value);
broadcast_handle!(BroadcastObject, FromObject, decode_object);
