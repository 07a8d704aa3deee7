//! Sources, materialized views and sinks.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{Either, select};
use futures::stream::BoxStream;
use shoal_budget::Purpose;
use shoal_cluster::common::client_load::ClientRequest;
use shoal_objects::metadata::conditional_write::{ConditionalWrite, PutCondition};
use shoal_types::{AppendReceipt, Error, Format, Live, LiveDefinition, ObjectName, RequestId, Result};

use super::Peer;
use crate::streams::catalog::check_rows;
use crate::streams::status::LiveReport;
use crate::streams::tail::LogRows;
use crate::streams::watch::LiveVersion;

impl Peer {
    /// The whole value of a live name; `None` for an object, or nothing.
    pub async fn live_value(&self, name: ObjectName) -> Result<Option<Arc<Live>>> {
        self.check_read(name.as_str())?;
        let live = self.services.streams.read(&name).await?;
        live.iter().try_for_each(|live| check_rows(&self.caller, live))?;
        Ok(live)
    }

    /// Creates a live name without a statement. Returns `false` if one of this kind is there already.
    pub async fn create_live(&self, name: ObjectName, definition: LiveDefinition) -> Result<bool> {
        self.services.streams.create(&self.caller, &name.for_clients()?, self.services.random(), definition).await
    }

    /// Appends the records of `body` to a source, all or none. Every query that begins afterwards
    /// sees them. A repeated request with the same `id` adds nothing. It waits while this peer has
    /// too many appends in memory.
    ///
    /// # Errors
    /// [`Error::NotFound`] before the body is read, if this is no live name; [`Error::BadData`] with
    /// the line of a bad record; [`Error::Invalid`] beyond [`APPEND_BYTES_MAX`](crate::APPEND_BYTES_MAX),
    /// or for other rows under a used `id`.
    pub async fn append_rows(
        &self,
        name: ObjectName,
        format: Option<Format>,
        id: Option<RequestId>,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<AppendReceipt> {
        self.check_write("append", name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        let source = self.services.streams.require_shared(&name).await?;
        self.services.streams.push(&name, &source, format, id.map(|id| self.caller.scoped(id)), body).await
    }

    /// The rows of a source or an append-only view after an append, or all that are kept. If it
    /// `follows`, the stream waits for more. After an error any peer goes on behind the last [`LogRows::end`].
    pub async fn tail(
        &self,
        name: ObjectName,
        after: Option<u64>,
        follows: bool,
    ) -> Result<BoxStream<'static, Result<LogRows>>> {
        self.check_read(name.as_str())?;
        let live = self.services.streams.require(&name).await?;
        check_rows(&self.caller, &live)?;
        Ok(self.while_key_lasts(self.services.streams.tail(
            name,
            live,
            after,
            follows,
            self.account(Purpose::Tails),
        )?))
    }

    /// How far the [tables of a query](Peer::tables_of) are. Take it before the query runs.
    pub async fn live_version(&self, tables: Vec<String>) -> Result<LiveVersion> {
        self.services.streams.version_of(&self.caller, tables).await
    }

    /// Waits until the query may have another answer. If it reads other tables than live names,
    /// that is a second at most.
    pub async fn live_changed(&self, seen: &LiveVersion) -> Result<()> {
        match select(self.clone().key_ended().boxed(), self.services.streams.changed(seen).boxed()).await {
            Either::Left((error, _)) => Err(error),
            Either::Right((changed, _)) => changed,
        }
    }

    /// The state of a live name; [`Error::NotFound`] for an object, or nothing.
    pub async fn live_report(&self, name: ObjectName) -> Result<LiveReport> {
        self.check_read(name.as_str())?;
        self.services.streams.status_of(&self.caller, &name).await
    }

    /// The state of all live names in the caller's buckets, by name.
    pub async fn live_reports(&self) -> Result<Vec<LiveReport>> {
        self.services.streams.statuses(&self.caller).await
    }

    /// Like [`Peer::live_reports`], for frequent calls. A name that another peer has just created may be missing.
    pub async fn monitored_live_reports(&self) -> Result<Vec<LiveReport>> {
        self.services.streams.monitored_statuses(&self.caller).await
    }

    /// Moves a live name that nothing reads. If it `replaces`, one of the same kind at `to` is dropped.
    pub async fn rename_live(&self, from: ObjectName, to: ObjectName, replaces: bool) -> Result<()> {
        self.services.streams.rename(&self.caller, &from.for_clients()?, &to.for_clients()?, replaces).await
    }

    /// Removes an object, or a live name that nothing reads.
    pub(super) async fn remove_any(
        &self,
        name: &ObjectName,
        conditional: &ConditionalWrite,
        for_good: bool,
    ) -> Result<bool> {
        let refusal = match self.services.metadata.remove(name, conditional, for_good).await {
            Err(refusal @ Error::Invalid { .. }) => refusal,
            removed => return removed,
        };
        let Some(live) = self.services.streams.read(name).await? else { return Err(refusal) };
        let etag = live.stand_in().etag;
        match &conditional.condition {
            PutCondition::IfAbsent => Err(refusal),
            PutCondition::IfMatch(wanted) if *wanted != etag => {
                Err(Error::conflict(name.to_string(), format!("it has ETag {etag}")))
            }
            _ => self.services.streams.drop_live(&self.caller, name, live, false, conditional.request).await,
        }
    }
}
