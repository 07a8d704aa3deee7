//! Follows a table by logical replication, as the connector `postgres` of a source. See `docs/design/replication.md`.
//!
//! | module | job |
//! |---|---|
//! | `spec`, `table` | what the source asks for, and what the server's catalogue says of that |
//! | `control` | the publication and the slot |
//! | `progress` | the position, and what a changed table means for it |
//! | `replica` | alternates between `copy`, which reads a snapshot, and `follow`, which reads the slot |
//! | `changes`, `json` | turn rows into records |
//! | `handover` | gives those to the source |
//! | `wire`, `pgoutput` | the replication protocol, and the messages inside it |

mod changes;
mod control;
mod copy;
mod follow;
mod handover;
pub(crate) mod json;
pub(crate) mod pgoutput;
mod progress;
mod replica;
mod spec;
mod table;
mod wire;

use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt, ready};
use shoal_ports::{Connector, Direction, Endpoint, Offsets, RecordReader, RowWriter};
use shoal_types::{Error, Result};

use self::control::Control;
use self::replica::Replica;
use self::spec::SourceSpec;
use crate::DatabaseAccess;

type UrlGuard = Box<dyn Fn(&str) -> Result<()> + Send + Sync>;

/// The connector `postgres`. Its futures need a Tokio runtime.
pub struct PostgresSources {
    access: Arc<dyn DatabaseAccess>,
    guard: UrlGuard,
}

impl PostgresSources {
    /// `guard` tells without a request whether the peer's owner allows a URL.
    pub fn new(access: Arc<dyn DatabaseAccess>, guard: impl Fn(&str) -> Result<()> + Send + Sync + 'static) -> Self {
        Self { access, guard: Box::new(guard) }
    }

    fn connect(&self, source: &Endpoint) -> BoxFuture<'static, Result<Control>> {
        let (spec, access) = (SourceSpec::of(source), Arc::clone(&self.access));
        async move { Control::open(spec?, access).await }.boxed()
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
        let control = self.connect(source);
        Box::pin(async move {
            let control = control.await?;
            control.take_over().await?;
            Ok(handover::reader(&from.clone(), |handover| Replica { control, handover }.run(from).boxed()))
        })
    }

    fn write(&self, _: &Endpoint) -> BoxFuture<'static, Result<Box<dyn RowWriter>>> {
        ready(Err(Error::bug("a source's connector was asked to write"))).boxed()
    }

    fn verify(&self, source: &Endpoint) -> BoxFuture<'static, Result<()>> {
        let control = self.connect(source);
        async move { control.await?.verify().await }.boxed()
    }

    fn release(&self, source: &Endpoint) -> BoxFuture<'static, Result<()>> {
        let (control, slot) = (self.connect(source), spec::slot_name(source));
        Box::pin(async move {
            async { control.await?.release().await }.await.map_err(|error| {
                Error::invalid(
                    format!("its replication slot and its publication may be left: {error}"),
                    format!(
                        "a slot fills the server's disk; run there: DROP PUBLICATION IF EXISTS {slot}; SELECT \
                         pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{slot}'"
                    ),
                )
            })
        })
    }
}
