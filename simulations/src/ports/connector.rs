//! The world's broker as a peer's `Connector`.
//!
//! No partition of the network keeps a peer from it, so keepers on both sides of one read and
//! deliver at once. It cuts its records differently for each reader, and loses some of its answers.

use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, ready};
use shoal_ports::{Connector, Direction, Endpoint, Fetch, FetchedRecords, Offsets, RecordReader, RowWriter};
use shoal_types::{Error, Result};

use crate::compute::LiveRow;
use crate::host::HostId;
use crate::random::Random;
use crate::world::World;

/// The longest that a fetch waits for records, and that a delivery takes each way.
const FETCH_TIME_MAX: Duration = Duration::from_millis(800);
const DELIVERY_TIME_MAX: Duration = Duration::from_millis(60);

/// The most records of a partition in one fetch.
const FETCH_RECORDS_MAX: u64 = 24;

/// The share of deliveries that arrive while their answer does not.
const LOST_ANSWERS: f64 = 0.1;

/// The way of one incarnation to the broker.
#[derive(Clone)]
pub(crate) struct ConnectorPort {
    pub(crate) world: World,
    pub(crate) host: HostId,
    pub(crate) incarnation: u64,
}

struct Connection {
    port: ConnectorPort,
    random: Random,
    /// A sink names its input by the option `topic`.
    topic: String,
    offsets: Offsets,
}

impl Connector for ConnectorPort {
    fn check(&self, _: &Endpoint, _: Direction) -> Result<()> {
        Ok(())
    }

    fn check_allowed(&self, _: &Endpoint, _: Direction) -> Result<()> {
        Ok(())
    }

    fn read(&self, endpoint: &Endpoint, from: Offsets) -> BoxFuture<'static, Result<Box<dyn RecordReader>>> {
        let reader: Box<dyn RecordReader> = Box::new(self.connect(endpoint, from));
        ready(Ok(reader)).boxed()
    }

    fn write(&self, endpoint: &Endpoint) -> BoxFuture<'static, Result<Box<dyn RowWriter>>> {
        let writer: Box<dyn RowWriter> = Box::new(self.connect(endpoint, Offsets::new()));
        ready(Ok(writer)).boxed()
    }
}

impl ConnectorPort {
    fn connect(&self, endpoint: &Endpoint, offsets: Offsets) -> Connection {
        let random = self.world.random(&[610, u64::from(self.host.0), self.world.now().as_micros() as u64]);
        let topic = endpoint.options.get("topic").cloned().unwrap_or_default();
        Connection { port: self.clone(), random, topic, offsets }
    }
}

impl Connection {
    /// Lets a request or an answer travel. It fails if the broker is away by then.
    async fn travel(&mut self, longest: Duration) -> Result<()> {
        let ConnectorPort { world, host, incarnation } = &self.port;
        world.sleep_at(Some(*host), *incarnation, self.random.time_below(longest) + Duration::from_millis(1)).await;
        let now = world.now();
        if now < world.state().ledger.streams.broker.away_until { Err(no_answer()) } else { Ok(()) }
    }
}

impl RecordReader for Connection {
    fn fetch(&mut self) -> BoxFuture<'_, Result<Fetch>> {
        async move {
            self.travel(FETCH_TIME_MAX).await?;
            let (state, mut fetched) = (self.port.world.state(), FetchedRecords::new());
            for (number, partition) in state.ledger.streams.broker.partitions.iter().enumerate() {
                let offset = self.offsets.entry(number.to_string()).or_default();
                let records = partition.fetch(number.to_string(), *offset, self.random.below(FETCH_RECORDS_MAX + 1));
                *offset = records.next;
                fetched.push(records);
            }
            if self.random.chance(0.5) {
                fetched.reverse();
            }
            Ok(fetched.into())
        }
        .boxed()
    }
}

impl RowWriter for Connection {
    fn deliver(&mut self, rows: Bytes) -> BoxFuture<'_, Result<()>> {
        async move {
            self.travel(DELIVERY_TIME_MAX).await?;
            let rows = LiveRow::decode(&rows)?;
            self.port.world.judge_streams(self.port.host, |streams| streams.delivered(&self.topic, &rows));
            self.travel(DELIVERY_TIME_MAX).await?;
            if self.random.chance(LOST_ANSWERS) { Err(no_answer()) } else { Ok(()) }
        }
        .boxed()
    }
}

fn no_answer() -> Error {
    Error::Timeout { what: "a request to the broker".into(), ms: 0 }
}
