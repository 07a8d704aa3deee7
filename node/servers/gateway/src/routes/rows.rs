//! The answer of a query as one JSON document, for the page and for scripts:
//! `POST /v1/sql` with `Accept: application/json`.

use std::time::Duration;

use arrow::array::{Array, RecordBatch};
use arrow::buffer::Buffer;
use arrow::datatypes::{DataType, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamDecoder;
use arrow::json::writer::{EncoderOptions, make_encoder};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use serde::Serialize;
use serde_json::{Number, Value};
use shoal_listener::Repeatable;
use shoal_runtime::Update;
use shoal_types::{Error, Result};
use tokio::time::{Instant, timeout_at};

use crate::view::{ColumnView, JobView, RowsView};

/// Rows that are sent. The Arrow stream has all of them.
const ROWS_MAX: usize = 1_000;

/// Text in these rows, in bytes, behind which no further row is sent.
const TEXT_BYTES_MAX: usize = 8 << 20;

/// For so long the rows behind those are counted; then the query is ended.
const COUNTED_FOR: Duration = Duration::from_secs(2);

/// What ends a stream of Arrow, and is left out of an answer's frames.
const END_MARK: [u8; 8] = [255, 255, 255, 255, 0, 0, 0, 0];

/// Whole numbers up to this are the same in every program that reads JSON.
const EXACT_MAX: u64 = (1 << 53) - 1;

/// The key of the next session in the metadata of an answer's schema.
const SESSION_KEY: &str = "shoal.session";

#[derive(Serialize)]
pub(super) struct JsonAnswer {
    #[serde(flatten)]
    rows: RowsView,
    /// The session after the statement, if that has changed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<String>,
}

impl IntoResponse for JsonAnswer {
    fn into_response(self) -> Response {
        // Only a query has many rows. A statement that changes something answers with a count, or with its session.
        let repeatable = (self.session.is_none() && self.rows.rows.len() > 1).then_some(Extension(Repeatable));
        (repeatable, Json(self)).into_response()
    }
}

/// Gathers the first rows of an answer.
pub(super) async fn gather(mut updates: BoxStream<'static, Result<Update>>) -> Result<JsonAnswer> {
    let mut rows = RowCollector::default();
    let mut until: Option<Instant> = None;
    loop {
        let next = updates.next();
        let update = match until {
            None => next.await,
            Some(until) => match timeout_at(until, next).await {
                Ok(update) => update,
                Err(_) => return Ok(rows.view(None)),
            },
        };
        match update.transpose()? {
            Some(Update::Event(..)) => {}
            Some(Update::Frame(frame)) if until.is_none() => {
                rows.push(frame).map_err(|error| Error::bug(format!("the answer is no Arrow stream: {error}")))?;
                until = rows.is_full().then(|| Instant::now() + COUNTED_FOR);
            }
            Some(Update::Frame(_)) => {}
            Some(Update::Summary(job)) => return Ok(rows.view(Some(JobView::brief(&job)))),
            None => return Err(Error::bug("the answer ended before it was whole")),
        }
    }
}

#[derive(Default)]
struct RowCollector {
    decoder: StreamDecoder,
    rows: Vec<Vec<Value>>,
    text_bytes: usize,
}

impl RowCollector {
    fn is_full(&self) -> bool {
        self.rows.len() >= ROWS_MAX || self.text_bytes >= TEXT_BYTES_MAX
    }

    fn push(&mut self, frame: Bytes) -> Result<(), ArrowError> {
        // The copy is aligned: Arrow panics on the offsets of a union that are not.
        let mut left = Buffer::from_slice_ref(frame);
        while !left.is_empty() {
            if let Some(batch) = self.decoder.decode(&mut left)? {
                self.read(&batch)?;
            }
        }
        Ok(())
    }

    fn read(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        let wanted = batch.num_rows().min(ROWS_MAX - self.rows.len());
        let first = self.rows.len();
        self.rows.resize_with(first + wanted, || Vec::with_capacity(batch.num_columns()));
        let batch = batch.slice(0, wanted);
        for (column, field) in batch.columns().iter().zip(batch.schema_ref().fields()) {
            let nulls = column.logical_nulls();
            let is_null = |row| nulls.as_ref().is_some_and(|nulls| nulls.is_null(row));
            if field.data_type().is_nested() {
                let options = EncoderOptions::default().with_explicit_nulls(true);
                let mut encoder = make_encoder(field, column, &options)?;
                for row in 0..wanted {
                    let mut json = Vec::new();
                    if !is_null(row) {
                        encoder.encode(row, &mut json);
                    }
                    self.text_bytes += json.len();
                    self.rows[first + row].push(serde_json::from_slice(&json).unwrap_or(Value::Null));
                }
                continue;
            }
            let formatter = ArrayFormatter::try_new(column, &FormatOptions::default())?;
            for row in 0..wanted {
                let value = match is_null(row) {
                    true => Value::Null,
                    false => cell(field.data_type(), formatter.value(row).try_to_string()?),
                };
                self.text_bytes += value.as_str().map_or(size_of::<Value>(), str::len);
                self.rows[first + row].push(value);
            }
        }
        Ok(())
    }

    fn view(mut self, job: Option<JobView>) -> JsonAnswer {
        // Until something follows the schema, the decoder does not read it. What
        // else may be wrong with a frame was found when it came.
        let _ = self.decoder.decode(&mut Buffer::from(&END_MARK));
        let total = job.as_ref().and_then(|job| job.rows);
        let columns = self.decoder.schema().map(columns).unwrap_or_default();
        let session = self.decoder.schema().and_then(|schema| schema.metadata().get(SESSION_KEY).cloned());
        let cut = total.is_none_or(|total| total > self.rows.len() as u64);
        JsonAnswer { rows: RowsView { columns, cut, rows: self.rows, total, job }, session }
    }
}

fn columns(schema: SchemaRef) -> Vec<ColumnView> {
    let column = |field: &arrow::datatypes::FieldRef| ColumnView {
        name: field.name().clone(),
        kind: field.data_type().to_string(),
        numeric: field.data_type().is_numeric(),
    };
    schema.fields().iter().map(column).collect()
}

/// A value as JSON has it: what would lose digits on the way stays text.
fn cell(kind: &DataType, text: String) -> Value {
    let number = match kind {
        DataType::Boolean => return Value::Bool(text == "true"),
        _ if kind.is_integer() => match text.parse::<i64>() {
            Ok(number) if number.unsigned_abs() <= EXACT_MAX => Some(Number::from(number)),
            _ => None,
        },
        _ if kind.is_floating() => text.parse().ok().and_then(Number::from_f64),
        _ => None,
    };
    number.map_or(Value::String(text), Value::Number)
}
