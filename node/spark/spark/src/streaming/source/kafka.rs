//! The records of Kafka's topics. The session's peer fetches them, and the checkpoint keeps a batch until it is done.

mod records;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use shoal_ports::{Connector, Direction, Endpoint, Fetch, Offsets, RecordReader};
use shoal_spark_plan::{Read, RelationKind, unsupported};
use shoal_types::{Error, Result};
use tokio::sync::Mutex;

use self::records::KafkaRecord;
use super::{SourcePosition, SourceSlice};
use crate::streaming::context::StreamContext;
use crate::streaming::kafka::{ATTEMPTS_MAX, RETRY_PAUSE, connector, endpoint};
use crate::streaming::options::{StreamOptions, illegal_argument, invalid_value};
use crate::streaming::progress::time_text;
use crate::streaming::trigger::Trigger;

/// A batch takes no further fetch once it is so large.
const BATCH_BYTES: usize = 16 << 20;

pub(in crate::streaming) struct KafkaSource {
    endpoint: Endpoint,
    has_headers: bool,
    fails_on_loss: bool,
    records_max: usize,
    is_bounded: bool,
    connector: Option<Arc<dyn Connector>>,
    /// The lock only makes it `Sync`.
    reader: Option<Mutex<Box<dyn RecordReader>>>,
    /// The offsets behind `unread`.
    fetched: Offsets,
    unread: VecDeque<KafkaRecord>,
    /// The partitions whose end has not been seen: in this poll, or if the run is bounded, in all of it.
    lagging: Option<BTreeSet<String>>,
}

impl KafkaSource {
    pub(super) fn new(read: &Read) -> Result<Self> {
        let mut options = StreamOptions(read.options.clone());
        if read.schema.is_some() {
            return Err(illegal_argument("Kafka's source has a fixed schema."));
        }
        let no_topics = || unsupported("reading Kafka by assign or subscribePattern", "give the option subscribe");
        let topics = options.text("subscribe").ok_or_else(no_topics)?;
        let topics = Vec::from_iter(BTreeSet::from_iter(topics.split(',').map(str::trim))).join(",");
        let given = options.text("startingOffsets").unwrap_or_else(|| "latest".into());
        let (start, fetched) = match (options.parsed("startingTimestamp")?, given.trim().to_lowercase()) {
            (Some(ms), _) => (time_text(ms), Offsets::new()),
            (None, word) if word == "earliest" || word == "latest" => (word, Offsets::new()),
            _ => (
                "earliest".into(),
                parse_offsets(&given, &topics).ok_or_else(|| invalid_value("startingOffsets", &given))?,
            ),
        };
        let mut source = Self {
            has_headers: options.flag("includeHeaders")?,
            fails_on_loss: options.parsed("failOnDataLoss")?.unwrap_or(true),
            records_max: options.positive("maxOffsetsPerTrigger")?.map_or(usize::MAX, |most| most as usize),
            endpoint: endpoint(options, topics)?,
            is_bounded: false,
            connector: None,
            reader: None,
            fetched,
            unread: VecDeque::new(),
            lagging: None,
        };
        source.endpoint.options.insert("start".into(), start);
        Ok(source)
    }

    pub(super) async fn open(
        &mut self,
        context: &StreamContext,
        trigger: Trigger,
        stored: Option<&SourcePosition>,
    ) -> Result<SourcePosition> {
        self.connector = Some(connector(context, &self.endpoint, Direction::In)?);
        self.is_bounded = trigger.is_bounded();
        self.records_max = if trigger == Trigger::Once { usize::MAX } else { self.records_max };
        if let Some(SourcePosition::Kafka { offsets, .. }) = stored {
            self.fetched = offsets.clone();
        } else {
            // This fixes what `latest` means.
            let fetch = self.fetch().await?;
            self.take(fetch)?;
        }
        Ok(SourcePosition::Kafka { topics: self.endpoint.options["topic"].clone(), offsets: self.offsets() })
    }

    pub(super) async fn poll(&mut self, offsets: &mut Offsets) -> Result<Option<SourceSlice>> {
        self.lagging.take_if(|_| !self.is_bounded);
        let mut failures = 0;
        while self.lagging.as_ref().is_none_or(|lagging| !lagging.is_empty())
            && self.unread.len() < self.records_max
            && self.unread.iter().map(KafkaRecord::bytes).sum::<usize>() < BATCH_BYTES
        {
            let obstacle = match self.fetch().await {
                Ok(fetch) => self.take(fetch)?,
                Err(error) => Some(error),
            };
            let Some(obstacle) = obstacle else { continue };
            failures += 1;
            if !self.unread.is_empty() {
                break;
            } else if failures == ATTEMPTS_MAX {
                return Err(obstacle);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        let taken: Vec<_> = self.unread.drain(..self.unread.len().min(self.records_max)).collect();
        *offsets = self.offsets();
        let rows = (!taken.is_empty()).then(|| records::encode(&taken, self.has_headers)).transpose()?;
        Ok(rows.map(|rows| SourceSlice::Records { data: String::new(), rows }))
    }

    pub(super) fn rows(&self, streams: Vec<Bytes>) -> RelationKind {
        RelationKind::Local { streams, schema: Some(records::schema(self.has_headers)) }
    }

    /// After an error the next call opens another reader.
    async fn fetch(&mut self) -> Result<Fetch> {
        let mut reader = match (self.reader.take(), &self.connector) {
            (Some(reader), _) => reader.into_inner(),
            (None, Some(connector)) => connector.read(&self.endpoint, self.fetched.clone()).await?,
            (None, None) => return Err(Error::bug("a source was not opened")),
        };
        let fetch = reader.fetch().await?;
        self.reader = Some(reader.into());
        Ok(fetch)
    }

    /// Keeps the records. Returns why a partition has long not been read, if one has not.
    fn take(&mut self, fetch: Fetch) -> Result<Option<Error>> {
        let lagging =
            self.lagging.get_or_insert_with(|| fetch.partitions.iter().map(|it| it.partition.clone()).collect());
        let mut envelopes = fetch.envelopes.into_iter();
        self.fetched.retain(|key, _| !key.starts_with(Fetch::NOTE));
        self.fetched.extend(fetch.notes);
        for part in fetch.partitions {
            if let Some(lost) = part.lost.filter(|_| self.fails_on_loss) {
                let what = format!("records of partition {} are lost: {lost}", part.partition);
                return Err(Error::invalid(what, "to go on without them, set the option failOnDataLoss to false"));
            }
            if part.behind == 0 {
                lagging.remove(&part.partition);
            }
            let partition = Arc::<str>::from(part.partition.as_str());
            let records = part.records.into_iter().zip(&mut envelopes);
            self.unread.extend(records.map(|(record, envelope)| KafkaRecord {
                partition: partition.clone(),
                record,
                envelope,
            }));
            self.fetched.insert(part.partition, part.next);
        }
        Ok(fetch.obstacle.map(|why| Error::invalid(why, "")))
    }

    /// Returns the offsets before `unread`.
    fn offsets(&self) -> Offsets {
        let mut offsets = self.fetched.clone();
        offsets.extend(self.unread.iter().rev().map(|it| (it.partition.to_string(), it.record.offset)));
        offsets
    }
}

/// Parses `{"topic": {"0": 23, "1": -2}}`. A partition at -2 is left out, and so is read from its start.
fn parse_offsets(json: &str, topics: &str) -> Option<Offsets> {
    let mut offsets = Offsets::new();
    for (topic, partitions) in serde_json::from_str::<BTreeMap<String, BTreeMap<u32, i64>>>(json).ok()? {
        topics.split(',').find(|known| *known == topic)?;
        for (number, offset) in partitions.into_iter().filter(|(_, offset)| *offset != -2) {
            let name = if topics == topic { number.to_string() } else { format!("{topic}/{number}") };
            offsets.insert(name, offset.try_into().ok()?);
        }
    }
    Some(offsets)
}

pub(super) fn offsets_by_topic<'a>(topics: &'a str, offsets: &'a Offsets) -> BTreeMap<&'a str, BTreeMap<&'a str, u64>> {
    let mut by_topic = BTreeMap::<_, BTreeMap<_, _>>::new();
    for (name, offset) in offsets.iter().filter(|(name, _)| !name.starts_with(Fetch::NOTE)) {
        let (topic, number) = name.split_once('/').unwrap_or((topics, name));
        by_topic.entry(topic).or_default().insert(number, *offset);
    }
    by_topic
}
