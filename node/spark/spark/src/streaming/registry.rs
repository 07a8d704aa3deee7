//! The streaming queries of a session, and the events that its listeners get.

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use shoal_types::{Error, Result};
use tokio::sync::{mpsc, watch};

use super::batch_views::BatchViews;
use super::handle::QueryHandle;
use super::options::illegal_argument;
use crate::messages::streaming::ListenerEvent;

/// The queries of a session that run, and those that have ended and can still be asked about.
const ACTIVE_MAX: usize = 64;
const ENDED_MAX: usize = 256;

/// A listener that is further behind loses events, as in Spark.
const EVENTS_MAX: usize = 1_000;

#[derive(Clone, Copy)]
pub(super) enum EventKind {
    Progress = 1,
    Terminated = 2,
    Idle = 3,
}

#[derive(Default)]
pub(crate) struct StreamRegistry {
    queries: Mutex<Vec<Arc<QueryHandle>>>,
    /// How a query has ended since `resetTerminated`. A failure wins.
    pub(super) last_end: watch::Sender<Option<Result<()>>>,
    pub batch_views: BatchViews,
    listener: Mutex<Option<mpsc::Sender<ListenerEvent>>>,
}

impl StreamRegistry {
    /// Whether a query keeps the session from being idle.
    pub(crate) fn is_busy(&self) -> bool {
        self.active().iter().any(|query| !query.needs_client)
    }

    pub(crate) fn stop_all(&self) {
        self.queries.lock().iter().for_each(|query| query.stopping.cancel());
    }

    pub(super) fn active(&self) -> Vec<Arc<QueryHandle>> {
        self.queries.lock().iter().filter(|query| query.is_active()).cloned().collect()
    }

    pub(super) fn find(&self, run_id: &str) -> Result<Arc<QueryHandle>> {
        let found = self.queries.lock().iter().find(|query| query.id.run_id == run_id).cloned();
        found.ok_or_else(|| {
            illegal_argument("This session has no such streaming query. Start it again from its checkpoint.")
        })
    }

    pub(super) fn check_room(&self, name: Option<&str>) -> Result<()> {
        let active = self.active();
        if let Some(name) = name.filter(|_| active.iter().any(|query| query.name.as_deref() == name)) {
            return Err(illegal_argument(format_args!(
                "A query with the name {name} is already active in this session."
            )));
        }
        if active.len() >= ACTIVE_MAX {
            return Err(Error::invalid(format!("this session runs {ACTIVE_MAX} streaming queries"), "stop some"));
        }
        Ok(())
    }

    pub(super) fn add(&self, query: Arc<QueryHandle>) {
        let mut queries = self.queries.lock();
        if let Some(oldest) = queries.iter().position(|it| !it.is_active()).filter(|_| queries.len() >= ENDED_MAX) {
            queries.remove(oldest);
        }
        queries.push(query);
    }

    pub(super) fn end(&self, query: &QueryHandle, outcome: Result<()>) {
        let outcome = outcome.map_err(|cause| query.failure(&cause));
        let exception = outcome.as_ref().err().map(ToString::to_string);
        self.post(
            EventKind::Terminated,
            &query.event(json!({ "exception": exception, "errorClassOnException": null })),
        );
        // The query and the registry record the end under one lock, so a waiter sees both.
        self.last_end.send_modify(|last| {
            if last.is_none() || outcome.is_err() {
                *last = Some(outcome.clone());
            }
            query.status.send_modify(|status| {
                status.message = if outcome.is_ok() { "Stopped" } else { "Terminated with exception" };
                (status.has_data, status.is_working, status.sample, status.end) = (false, false, None, Some(outcome));
            });
        });
    }

    pub(super) fn post(&self, kind: EventKind, event: &Json) {
        if let Some(listener) = &*self.listener.lock() {
            let _ = listener.try_send(ListenerEvent { json: event.to_string(), kind: kind as i32 });
        }
    }

    /// Returns the events from now on. Those of an earlier call end.
    pub(super) fn listen(&self) -> mpsc::Receiver<ListenerEvent> {
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        *self.listener.lock() = Some(sender);
        events
    }
}
