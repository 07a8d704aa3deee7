//! [`Connectors`] implements the [`Connector`] port.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use shoal_ports::{Connector, Direction, Endpoint, Fetch, Offsets, RecordReader, RowWriter};
use shoal_remote::Dialer;
use shoal_types::{Error, LiveDefinition, Result};

use crate::configured::ConfiguredConnector;
use crate::freeze::StopAfterFreeze;
use crate::options::Options;
use crate::registry::SchemaRegistry;

/// All connectors of this build. It starts nothing until it is used.
pub struct Connectors {
    dialer: Dialer,
    postgres: Arc<dyn Connector>,
}

type Configure = fn(&Options<'_>, Direction) -> Result<Box<dyn ConfiguredConnector>>;

/// The kinds in this build.
const KINDS: &[(&str, Configure)] = &[
    #[cfg(feature = "http")]
    ("http", crate::http::configure),
    #[cfg(feature = "kafka")]
    ("kafka", crate::kafka::configure),
    #[cfg(feature = "mqtt")]
    ("mqtt", crate::mqtt::configure),
    #[cfg(feature = "nats")]
    ("nats", crate::nats::configure),
];

impl Connectors {
    /// `postgres` serves the sources of that kind. It shares its client with queries, and so is not in this crate.
    pub fn new(dialer: Dialer, postgres: Arc<dyn Connector>) -> Self {
        Self { dialer, postgres }
    }

    fn postgres_for(&self, endpoint: &Endpoint, direction: Direction) -> Option<&dyn Connector> {
        (endpoint.connector == "postgres" && direction == Direction::In).then_some(&*self.postgres)
    }
}

impl Connector for Connectors {
    fn check(&self, endpoint: &Endpoint, direction: Direction) -> Result<()> {
        if let Some(postgres) = self.postgres_for(endpoint, direction) {
            return postgres.check(endpoint, direction);
        }
        configure(endpoint, direction).map(drop)
    }

    fn check_allowed(&self, endpoint: &Endpoint, direction: Direction) -> Result<()> {
        if let Some(postgres) = self.postgres_for(endpoint, direction) {
            return postgres.check_allowed(endpoint, direction);
        }
        let registry = SchemaRegistry::of(endpoint)?.map(|registry| registry.url);
        configure(endpoint, direction)?.urls().iter().chain(&registry).try_for_each(|url| self.dialer.check(url))
    }

    fn read(&self, endpoint: &Endpoint, from: Offsets) -> BoxFuture<'static, Result<Box<dyn RecordReader>>> {
        if let Some(postgres) = self.postgres_for(endpoint, Direction::In) {
            let reader = postgres.read(endpoint, from);
            return Dialer::run(async { Ok(Box::new(OnRemoteThreads(Some(reader.await?))) as Box<dyn RecordReader>) });
        }
        let (configured, dialer) = (configure(endpoint, Direction::In), self.dialer.clone());
        let registry = SchemaRegistry::of(endpoint);
        Dialer::run(async move {
            let mut reader = configured?.read(dialer.clone(), from).await?;
            if let Some(registry) = registry? {
                reader = registry.reader(reader, dialer);
            }
            Ok(Box::new(OnRemoteThreads(Some(reader))) as Box<dyn RecordReader>)
        })
    }

    fn keep_log_for(&self, sources: &[(Endpoint, Offsets)]) {
        self.postgres.keep_log_for(sources);
    }

    fn retained_bytes(&self, source: &Endpoint) -> BoxFuture<'static, Result<Option<u64>>> {
        match self.postgres_for(source, Direction::In) {
            Some(postgres) => Dialer::run(postgres.retained_bytes(source)),
            None => async { Ok(None) }.boxed(),
        }
    }

    fn verify(&self, source: &Endpoint) -> BoxFuture<'static, Result<()>> {
        match self.postgres_for(source, Direction::In) {
            Some(postgres) => Dialer::run(postgres.verify(source)),
            None => async { Ok(()) }.boxed(),
        }
    }

    fn release(&self, source: &Endpoint) -> BoxFuture<'static, Result<()>> {
        match (self.postgres_for(source, Direction::In), configure(source, Direction::In)) {
            (Some(postgres), _) => Dialer::run(postgres.release(source)),
            (None, Ok(configured)) => Dialer::run(configured.release(self.dialer.clone())),
            // A source that this build cannot run can still be dropped.
            (None, Err(_)) => async { Ok(()) }.boxed(),
        }
    }

    fn write(&self, endpoint: &Endpoint) -> BoxFuture<'static, Result<Box<dyn RowWriter>>> {
        let (configured, dialer) = (configure(endpoint, Direction::Out), self.dialer.clone());
        let has_changes = endpoint.options.contains_key(LiveDefinition::PRIMARY_KEY);
        Dialer::run(async move {
            let mut writer = configured?.write(dialer).await?;
            if has_changes && !writer.fences() {
                writer = Box::new(StopAfterFreeze(writer));
            }
            Ok(Box::new(OnRemoteThreads(Some(writer))) as Box<dyn RowWriter>)
        })
    }
}

fn configure(endpoint: &Endpoint, direction: Direction) -> Result<Box<dyn ConfiguredConnector>> {
    let kind = endpoint.connector.as_str();
    let (is_known, hint) = match direction {
        Direction::In => {
            (["kafka", "nats", "mqtt"].contains(&kind), "sources have: kafka, nats, mqtt, files, postgres")
        }
        Direction::Out => (["kafka", "nats", "http"].contains(&kind), "sinks have: kafka, nats, http, delta"),
    };
    if !is_known {
        let what = if direction == Direction::In { "source" } else { "sink" };
        return Err(Error::invalid(format!("a {what} has no connector '{kind}'"), hint));
    }
    let Some((_, configure)) = KINDS.iter().find(|(name, _)| *name == kind) else {
        let hint = format!("build it with the feature '{kind}'");
        return Err(Error::invalid(format!("this build has no connector '{kind}'"), hint));
    };
    let own = if direction == Direction::In { SchemaRegistry::remove_from(endpoint)? } else { endpoint.clone() };
    let options = Options::new(&own);
    let configured = configure(&options, direction)?;
    configured.urls().iter().try_for_each(|url| Dialer::check_form(url))?;
    Ok(configured)
}

/// A reader or writer that works on the threads for other systems, so that decoding delays no
/// heartbeat of the peer. It is `None` after a call that was cancelled.
struct OnRemoteThreads<T>(Option<T>);

impl<T: Send + 'static> OnRemoteThreads<T> {
    async fn run<R: Send + 'static>(
        &mut self,
        work: impl for<'a> FnOnce(&'a mut T) -> BoxFuture<'a, Result<R>> + Send + 'static,
    ) -> Result<R> {
        let mut inner = self.0.take().ok_or_else(|| Error::bug("a connector was used after it was cancelled"))?;
        let done = Dialer::run(async move {
            let outcome = work(&mut inner).await;
            Ok((inner, outcome))
        });
        let (inner, outcome) = done.await?;
        self.0 = Some(inner);
        outcome
    }
}

impl RecordReader for OnRemoteThreads<Box<dyn RecordReader>> {
    fn fetch(&mut self) -> BoxFuture<'_, Result<Fetch>> {
        self.run(|reader| reader.fetch()).boxed()
    }

    fn acknowledge(&mut self) -> BoxFuture<'_, Result<()>> {
        self.run(|reader| reader.acknowledge()).boxed()
    }
}

impl RowWriter for OnRemoteThreads<Box<dyn RowWriter>> {
    fn deliver(&mut self, rows: Bytes) -> BoxFuture<'_, Result<()>> {
        self.run(move |writer| writer.deliver(rows)).boxed()
    }

    fn unconfirmed_rows(&self) -> Option<usize> {
        self.0.as_ref()?.unconfirmed_rows()
    }

    fn fences(&self) -> bool {
        self.0.as_ref().is_some_and(|writer| writer.fences())
    }
}
