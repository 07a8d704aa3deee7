//! Live names as one statement sees them, within the rights of its caller.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use futures::FutureExt;
use parking_lot::Mutex;
use shoal_objects::gc::holds::Hold;
use shoal_ports::{BoxFuture, Intake, LiveStore};
use shoal_types::{Error, Live, LiveDefinition, LiveKind, ObjectName, RequestId, Result};

use crate::jobs::tables::PlannedJob;
use crate::keys::audit;
use crate::streams::Streams;
use crate::streams::catalog::check_rows;
use crate::streams::ownership::{HIDDEN_STATEMENT, sees_definition};

#[derive(Clone)]
struct StatementStore {
    streams: Arc<Streams>,
    job: PlannedJob,
    /// The chunks of all names that were found.
    holds: Arc<Mutex<Vec<Hold>>>,
    /// The appends that the statement has made.
    appends: Arc<AtomicU64>,
}

impl Streams {
    /// Gives the planner of each job its [`LiveStore`].
    pub(super) fn serve_statements(self: &Arc<Self>) {
        // The jobs are held here: a strong reference would never be dropped.
        let streams = Arc::downgrade(self);
        self.jobs.set_live_stores(Box::new(move |job| {
            let (streams, job) = (streams.upgrade()?, job.clone());
            Some(Arc::new(StatementStore { streams, job, holds: Arc::default(), appends: Arc::default() }) as _)
        }));
    }
}

impl StatementStore {
    /// The same bytes whenever this job is planned, and for no other job, name or `number`.
    fn derive<const N: usize>(&self, name: &str, number: u64) -> [u8; N] {
        let (mut hasher, mut id) = (blake3::Hasher::new(), [0; N]);
        hasher.update(self.job.id.as_bytes()).update(&number.to_le_bytes()).update(name.as_bytes());
        hasher.finalize_xof().fill(&mut id);
        id
    }
}

impl LiveStore for StatementStore {
    fn find(&self, name: &str) -> BoxFuture<'static, Result<Option<Arc<Live>>>> {
        let (this, name) = (self.clone(), ObjectName::new(name));
        async move {
            // Whatever is tried next refuses the caller, without telling what is there.
            let PlannedJob { caller, reach, .. } = &this.job;
            let is_reached = |name: &ObjectName| caller.may_read(name.as_str()) && reach.covers(name.as_str());
            let Some(name) = name.ok().filter(is_reached) else { return Ok(None) };
            let Some(mut live) = this.streams.read(&name).await? else { return Ok(None) };
            check_rows(caller, &live)?;
            live.origins.iter().try_for_each(|origin| reach.check(origin))?;
            if !sees_definition(caller, &live) {
                Arc::make_mut(&mut live).definition.statement = HIDDEN_STATEMENT.into();
            }
            this.holds.lock().push(this.streams.gc.holds.hold(live.chunks().map(|chunk| chunk.id).collect()));
            Ok(Some(live))
        }
        .boxed()
    }

    fn create(&self, name: &str, definition: LiveDefinition) -> BoxFuture<'static, Result<bool>> {
        let (this, id, name) = (self.clone(), u64::from_le_bytes(self.derive(name, 0)), ObjectName::new(name));
        async move { this.streams.create(&this.job.caller, &name?, id, definition).await }.boxed()
    }

    fn alter_source(&self, name: &str, seen: Arc<Live>, altered: LiveDefinition) -> BoxFuture<'static, Result<bool>> {
        let (this, name) = (self.clone(), ObjectName::new(name));
        async move { this.streams.alter_source(&this.job.caller, &name?, &seen, &altered).await }.boxed()
    }

    fn append(&self, name: &str, rows: Intake, based_on: Option<Arc<Live>>) -> BoxFuture<'static, Result<u64>> {
        let id = RequestId::from_bytes(self.derive(name, self.appends.load(Relaxed)));
        let (this, name) = (self.clone(), ObjectName::new(name));
        async move {
            let name = name?;
            audit::check_write(&this.job.caller, "append", name.as_str())?;
            let source = this.streams.require(&name).await?;
            let receipt = this.streams.append(&name, &source, id, rows, based_on).await?;
            // An attempt after a conflict keeps the id, so that the next coordinator finds it.
            this.appends.fetch_add(1, Relaxed);
            Ok(receipt.append)
        }
        .boxed()
    }

    fn remove(&self, name: &str, kind: LiveKind, cascades: bool) -> BoxFuture<'static, Result<bool>> {
        let (this, name) = (self.clone(), ObjectName::new(name));
        async move {
            let name = name?;
            this.job.caller.check_write(name.as_str())?;
            // An earlier coordinator may have dropped it.
            let Some(live) = this.streams.read(&name).await? else { return Ok(this.job.is_repeated) };
            let found = live.definition.kind;
            if found != kind {
                let hint = format!("drop it with DROP {}", found.keywords());
                return Err(Error::invalid(format!("'{name}' is a {found}, not a {kind}"), hint));
            }
            this.streams.drop_live(&this.job.caller, &name, live, cascades, None).await
        }
        .boxed()
    }
}
