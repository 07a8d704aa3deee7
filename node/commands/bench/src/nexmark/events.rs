//! Nexmark's people, auctions and bids, as Arrow for Shoal and as Parquet files for Spark.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray, TimestampMicrosecondArray};
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use nexmark::EventGenerator;
use nexmark::config::NexmarkConfig;
use nexmark::event::{Auction, Bid, Event, Person};
use parquet::arrow::ArrowWriter;

/// The events that are sent together: five seconds of the auction.
const EVENTS_PER_PUSH: usize = 50_000;

/// The time of the first event, in ms since the epoch: the beginning of 2026.
const BEGINNING_MS: u64 = 1_767_225_600_000;

pub(super) const SOURCE_NAMES: [&str; 3] = ["person", "auction", "bid"];

/// The events of one kind that are sent together.
pub(super) struct Push {
    /// `person`, `auction` or `bid`.
    pub(super) source: &'static str,
    pub(super) arrow: Bytes,
}

/// Generates the pushes in order. If a folder is given, each is also written to `SOURCE/NUMBER.parquet` in it.
pub(super) fn generate(events: usize, folder: Option<&Path>) -> anyhow::Result<Vec<Push>> {
    let config = NexmarkConfig { base_time: BEGINNING_MS, ..NexmarkConfig::default() };
    let (mut generator, mut pushes) = (EventGenerator::new(config).take(events), Vec::new());
    for number in 0..events.div_ceil(EVENTS_PER_PUSH) {
        let (mut people, mut auctions, mut bids) = (Vec::new(), Vec::new(), Vec::new());
        for event in generator.by_ref().take(EVENTS_PER_PUSH) {
            match event {
                Event::Person(person) => people.push(person),
                Event::Auction(auction) => auctions.push(auction),
                Event::Bid(bid) => bids.push(bid),
            }
        }
        let columns =
            [("person", person_columns(&people)), ("auction", auction_columns(&auctions)), ("bid", bid_columns(&bids))];
        for (source, columns) in columns {
            let rows = RecordBatch::try_from_iter(columns)?;
            if let Some(folder) = folder {
                write_parquet(&rows, &folder.join(source), number)?;
            }
            let mut writer = StreamWriter::try_new(Vec::new(), &rows.schema())?;
            writer.write(&rows)?;
            pushes.push(Push { source, arrow: writer.into_inner()?.into() });
        }
    }
    Ok(pushes)
}

fn write_parquet(rows: &RecordBatch, folder: &Path, number: usize) -> anyhow::Result<()> {
    fs::create_dir_all(folder)?;
    let file = File::create(folder.join(format!("{number:06}.parquet")))?;
    let mut writer = ArrowWriter::try_new(file, rows.schema(), None)?;
    writer.write(rows)?;
    Ok(writer.close().map(drop)?)
}

fn person_columns(people: &[Person]) -> Vec<(&'static str, ArrayRef)> {
    vec![
        ("id", numbers(people, |it| it.id)),
        ("name", texts(people, |it| &it.name)),
        ("email_address", texts(people, |it| &it.email_address)),
        ("credit_card", texts(people, |it| &it.credit_card)),
        ("city", texts(people, |it| &it.city)),
        ("state", texts(people, |it| &it.state)),
        ("date_time", times(people, |it| it.date_time)),
        ("extra", texts(people, |it| &it.extra)),
    ]
}

fn auction_columns(auctions: &[Auction]) -> Vec<(&'static str, ArrayRef)> {
    vec![
        ("id", numbers(auctions, |it| it.id)),
        ("item_name", texts(auctions, |it| &it.item_name)),
        ("description", texts(auctions, |it| &it.description)),
        ("initial_bid", numbers(auctions, |it| it.initial_bid)),
        ("reserve", numbers(auctions, |it| it.reserve)),
        ("date_time", times(auctions, |it| it.date_time)),
        ("expires", times(auctions, |it| it.expires)),
        ("seller", numbers(auctions, |it| it.seller)),
        ("category", numbers(auctions, |it| it.category)),
        ("extra", texts(auctions, |it| &it.extra)),
    ]
}

fn bid_columns(bids: &[Bid]) -> Vec<(&'static str, ArrayRef)> {
    vec![
        ("auction", numbers(bids, |it| it.auction)),
        ("bidder", numbers(bids, |it| it.bidder)),
        ("price", numbers(bids, |it| it.price)),
        ("channel", texts(bids, |it| &it.channel)),
        ("url", texts(bids, |it| &it.url)),
        ("date_time", times(bids, |it| it.date_time)),
        ("extra", texts(bids, |it| &it.extra)),
    ]
}

fn numbers<T>(events: &[T], field: fn(&T) -> usize) -> ArrayRef {
    Arc::new(Int64Array::from_iter_values(events.iter().map(|event| field(event) as i64)))
}

fn texts<T>(events: &[T], field: fn(&T) -> &String) -> ArrayRef {
    Arc::new(StringArray::from_iter_values(events.iter().map(field)))
}

fn times<T>(events: &[T], field_ms: fn(&T) -> u64) -> ArrayRef {
    Arc::new(TimestampMicrosecondArray::from_iter_values(events.iter().map(|event| field_ms(event) as i64 * 1_000)))
}
