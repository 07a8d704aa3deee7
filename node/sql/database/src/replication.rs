//! Follows a table by logical replication, as the connector `postgres` of a source. See `docs/design/replication.md`.
//!
//! | module | job |
//! |---|---|
//! | `spec`, `table` | what the source asks for, and what the server's catalogue says of that |
//! | `control`, `publication` | the slot, and the tables that it tells of |
//! | `shared_slot`, `feed`, `tap` | one stream for all sources of a slot |
//! | `progress` | the position, and what a changed table means for it |
//! | `replica` | alternates between `copy`, which reads a snapshot, and `follow`, which reads the slot |
//! | `changes`, `json` | turn rows into records |
//! | `handover` | gives those to the source |
//! | `wire`, `pgoutput` | the replication protocol, and the messages inside it |

mod changes;
mod control;
mod copy;
mod feed;
mod follow;
mod handover;
pub(crate) mod json;
pub(crate) mod pgoutput;
mod progress;
mod publication;
mod replica;
mod shared_slot;
mod spec;
mod table;
mod tap;
mod wire;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt, ready};
use parking_lot::Mutex;
use shoal_ports::{Connector, Direction, Endpoint, Offsets, RecordReader, RowWriter};
use shoal_types::{Error, Result};

use self::control::Control;
use self::progress::Progress;
use self::replica::Replica;
use self::shared_slot::SharedSlot;
use self::spec::SourceSpec;
use crate::DatabaseAccess;

type UrlGuard = Box<dyn Fn(&str) -> Result<()> + Send + Sync>;

/// The connector `postgres`. Its futures need a Tokio runtime.
pub struct PostgresSources {
    access: Arc<dyn DatabaseAccess>,
    guard: UrlGuard,
    /// By their names.
    slots: Mutex<BTreeMap<String, Arc<SharedSlot>>>,
}

impl PostgresSources {
    /// `guard` tells without a request whether the peer's owner allows a URL.
    pub fn new(access: Arc<dyn DatabaseAccess>, guard: impl Fn(&str) -> Result<()> + Send + Sync + 'static) -> Self {
        Self { access, guard: Box::new(guard), slots: Mutex::default() }
    }

    fn connect(&self, source: &Endpoint, shared: Arc<SharedSlot>) -> BoxFuture<'static, Result<Control>> {
        let (spec, access) = (SourceSpec::of(source), Arc::clone(&self.access));
        async move { Control::open(spec?, access, shared).await }.boxed()
    }

    fn slot_of(&self, source: &Endpoint) -> Arc<SharedSlot> {
        Arc::clone(self.slots.lock().entry(spec::slot_name(source)).or_default())
    }
}

impl Connector for PostgresSources {
    fn check(&self, source: &Endpoint, _: Direction) -> Result<()> {
        SourceSpec::of(source).map(drop)
    }

    fn check_allowed(&self, source: &Endpoint, _: Direction) -> Result<()> {
        (self.guard)(&SourceSpec::of(source)?.server.url)
    }

    fn read(&self, source: &Endpoint, from: Offsets) -> BoxFuture<'static, Result<Box<dyn RecordReader>>> {
        let (control, id) = (self.connect(source, self.slot_of(source)), source.id.clone());
        Box::pin(async move {
            let control = control.await?;
            control.take_over().await?;
            let positions = Arc::clone(&control.shared.positions);
            let enter = |lsn| positions.enter(&id, lsn);
            Ok(handover::reader(&from.clone(), enter, |handover| Replica { control, handover }.run(from).boxed()))
        })
    }

    fn keep_log_for(&self, sources: &[(Endpoint, Offsets)]) {
        let needed = |(source, at): &(Endpoint, Offsets)| Some((source.id.clone(), Progress::decode(at)?.log.lsn));
        if let Some((first, _)) = sources.first() {
            self.slot_of(first).positions.tell(sources.iter().filter_map(needed));
        }
    }

    fn retained_bytes(&self, source: &Endpoint) -> BoxFuture<'static, Result<Option<u64>>> {
        let control = self.connect(source, Arc::default());
        async move { Ok(Some(control.await?.slot_state().await?.retained_bytes())) }.boxed()
    }

    fn write(&self, _: &Endpoint) -> BoxFuture<'static, Result<Box<dyn RowWriter>>> {
        ready(Err(Error::bug("a source's connector was asked to write"))).boxed()
    }

    fn verify(&self, source: &Endpoint) -> BoxFuture<'static, Result<()>> {
        let control = self.connect(source, Arc::default());
        async move { control.await?.verify().await }.boxed()
    }

    fn release(&self, source: &Endpoint) -> BoxFuture<'static, Result<()>> {
        let (control, slot) = (self.connect(source, Arc::default()), spec::slot_name(source));
        let others = source.options.get(Endpoint::OTHER_TABLES).cloned();
        let (left, hint) = match (&others, source.options.get("table")) {
            (Some(_), Some(table)) => (
                "its table may be left in the publication",
                format!("unless another source reads it, run there: ALTER PUBLICATION {slot} DROP TABLE {table}"),
            ),
            _ => {
                self.slots.lock().remove(&slot);
                let hint = format!(
                    "a slot fills the server's disk; run there: DROP PUBLICATION IF EXISTS {slot}; SELECT \
                     pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{slot}'"
                );
                ("its replication slot and its publication may be left", hint)
            }
        };
        Box::pin(async move {
            let released = async { control.await?.release(others.as_deref()).await };
            released.await.map_err(|error| Error::invalid(format!("{left}: {error}"), hint))
        })
    }
}
