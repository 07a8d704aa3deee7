//! Finds the room that old versions of tables take.

use std::pin::pin;
use std::time::Duration;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::Int64Type;
use arrow::ipc::reader::StreamReader;
use arrow::util::display::array_value_to_string;
use futures::{StreamExt, stream};
use shoal_gateway::view::StatusView;
use shoal_gateway::{Client, SqlUpdate};
use shoal_types::{JobOptions, Query};

use super::findings::{Finding, Grade};
use crate::units;

const TABLES: &str = "SELECT table_schema || '/' || table_name FROM information_schema.tables \
    WHERE table_type = 'BASE TABLE' AND table_schema <> 'information_schema'";

/// Tables are looked at for so long, so many at a time.
const TIME_MAX: Duration = Duration::from_secs(10);
const TABLES_AT_ONCE: usize = 4;

/// Less is not mentioned.
const BYTES_MIN: u64 = 1 << 20;

/// Old versions are odd beyond this part of the free disk, or of all that the peer stores.
const FREE_SHARE: u64 = 10;
const STORED_SHARE: u64 = 2;

pub(super) async fn check(client: &Client, status: &StatusView) -> Option<Finding> {
    if status.chunk_bytes < BYTES_MIN {
        return None;
    }
    let listed = tokio::time::timeout(TIME_MAX, answer(client, TABLES.to_owned())).await.ok()??;
    let folders =
        listed.iter().flat_map(|rows| (0..rows.num_rows()).flat_map(|at| array_value_to_string(rows.column(0), at)));
    let folders = Vec::from_iter(folders);
    let measured = stream::iter(&folders).map(|folder| async move { (old_bytes(client, folder).await, folder) });
    let measured = measured.buffer_unordered(TABLES_AT_ONCE).take_until(tokio::time::sleep(TIME_MAX));
    let tables: Vec<_> = pin!(measured).collect().await;
    let (all, (most, folder)) = (tables.iter().map(|(bytes, _)| bytes).sum::<u64>(), *tables.iter().max()?);
    let what = format!(
        "old versions take {}{} before replication, {} of that in '{folder}'",
        if tables.len() < folders.len() { "at least " } else { "" },
        units::bytes(all),
        units::bytes(most),
    );
    let is_much = all > status.disk_free_bytes / FREE_SHARE || all > status.chunk_bytes / STORED_SHARE;
    let remedy = match client.settings().await.is_ok_and(|settings| settings.auto_vacuum) {
        true => "the next write deletes those of more than a week; VACUUM does it now, and can keep less",
        false => "let writers delete those of more than a week: shoal settings --auto-vacuum on; VACUUM does it once",
    };
    (all >= BYTES_MIN).then(|| Finding::new("tables", if is_much { Grade::Odd } else { Grade::Fine }, what, remedy))
}

async fn old_bytes(client: &Client, folder: &str) -> u64 {
    let files = answer(client, format!("VACUUM '{}' RETAIN 0 HOURS DRY RUN", folder.replace('\'', "''"))).await;
    let sizes = files.iter().flatten().filter_map(|rows| rows.column_by_name("bytes")?.as_primitive_opt::<Int64Type>());
    sizes.flatten().flatten().map(i64::unsigned_abs).sum()
}

/// `None` if the peer has no engine, or the key no right.
async fn answer(client: &Client, sql: String) -> Option<Vec<RecordBatch>> {
    let (mut rows, mut stream) = (client.sql(&Query::new(sql), &JobOptions::default()).await.ok()?, Vec::new());
    while let Some(update) = rows.next().await.ok()? {
        if let SqlUpdate::Frame(frame) = update {
            stream.extend_from_slice(&frame);
        }
    }
    StreamReader::try_new(&stream[..], None).ok()?.collect::<Result<_, _>>().ok()
}
