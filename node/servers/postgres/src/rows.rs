//! The rows of a statement on their way to the client.

use std::collections::VecDeque;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::{FieldRef, Schema};
use shoal_sql::postgres::{ColumnType, PgType};

use crate::error::{PgError, Result};
use crate::job::Job;

/// How much a cursor reads ahead. A shorter answer holds no place among the peer's running jobs.
const READ_AHEAD_BYTES: usize = 1 << 20;

/// A message counts its columns in 16 bits.
const COLUMNS_MAX: usize = i16::MAX as usize;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Column {
    pub name: String,
    pub pg_type: ColumnType,
}

impl Column {
    pub(crate) fn all_of(schema: &Schema) -> Result<Vec<Self>> {
        if schema.fields().len() > COLUMNS_MAX {
            return Err(PgError::limit(format!("the answer has more than {COLUMNS_MAX} columns"), "select fewer"));
        }
        let column = |field: &FieldRef| {
            // The engine numbers repeated names, as in `count:1`.
            let is_repeat =
                |(name, number): &(&str, &str)| number.parse::<u16>().is_ok() && schema.fields().find(name).is_some();
            let name = field.name().rsplit_once(':').filter(is_repeat).map_or(field.name().as_str(), |(name, _)| name);
            Self { name: name.to_owned(), pg_type: ColumnType::of_field(field) }
        };
        Ok(schema.fields().iter().map(column).collect())
    }

    /// Whether its values can be sent as another type, into which each either fits or fails.
    fn converts_to(&self, other: ColumnType) -> bool {
        let is_whole = |base| matches!(base, PgType::INT2 | PgType::INT4 | PgType::INT8 | PgType::OID);
        let (own, other) = (self.pg_type.without_vector(), other.without_vector());
        let (from, to) = (own.base, other.base);
        let converts = from == to
            || is_whole(from) && (is_whole(to) || to == PgType::NUMERIC)
            || from.category == 'N' && to == PgType::FLOAT8
            || from.category == 'S'
                && (to.category == 'S' || matches!(to, PgType::CHAR | PgType::JSON | PgType::JSONB));
        converts && own.is_array == other.is_array
    }
}

pub(crate) struct Rows {
    pub columns: Vec<Column>,
    ready: VecDeque<RecordBatch>,
    job: Option<Job>,
    failure: Option<PgError>,
}

impl Rows {
    /// `first` is what the job has given so far.
    pub(crate) fn of_job(job: Job, first: Option<RecordBatch>) -> Result<Self> {
        let columns = Column::all_of(&*job.schema()?)?;
        Ok(Self { columns, job: first.is_some().then_some(job), ready: first.into_iter().collect(), failure: None })
    }

    pub(crate) fn of_batches(columns: Vec<Column>, batches: Vec<RecordBatch>) -> Self {
        Self { columns, ready: batches.into(), job: None, failure: None }
    }

    pub(crate) fn of_column(name: &str, values: ArrayRef) -> Result<Self> {
        let batch = RecordBatch::try_from_iter([(name, values)])?;
        Ok(Self { columns: Column::all_of(&batch.schema())?, ready: [batch].into(), job: None, failure: None })
    }

    pub(crate) fn is_running(&self) -> bool {
        self.job.is_some()
    }

    /// Takes the columns that the client was told. With parameters, names and widths may depend on the values.
    pub(crate) fn conform_to(&mut self, told: &[Column], has_parameters: bool) -> Result<()> {
        let fits = |(at, (own, told)): (usize, (&Column, &Column))| match has_parameters {
            true => own.converts_to(told.pg_type) || self.ready.front().is_none_or(|it| has_no_type(it.column(at))),
            false => own.name == told.name && own.converts_to(told.pg_type) && is_alike(own.pg_type, told.pg_type),
        };
        if self.columns.len() != told.len() || !self.columns.iter().zip(told).enumerate().all(fits) {
            return Err(PgError::stale_statement());
        }
        self.columns = told.to_vec();
        Ok(())
    }

    /// Returns up to `rows_max` rows, or `None` after the last.
    pub(crate) async fn next(&mut self, rows_max: usize) -> Result<Option<RecordBatch>> {
        if self.ready.is_empty() {
            self.read().await;
        }
        let Some(batch) = self.ready.pop_front() else { return self.failure.clone().map_or(Ok(None), Err) };
        if batch.num_rows() <= rows_max {
            return Ok(Some(batch));
        }
        self.ready.push_front(batch.slice(rows_max, batch.num_rows() - rows_max));
        Ok(Some(batch.slice(0, rows_max)))
    }

    pub(crate) async fn read_ahead(&mut self) {
        while self.is_running() && self.held_bytes() < READ_AHEAD_BYTES {
            self.read().await;
        }
    }

    pub(crate) fn held_bytes(&self) -> usize {
        let columns = self.ready.iter().flat_map(RecordBatch::columns);
        columns.map(|it| it.to_data().get_slice_memory_size().unwrap_or(READ_AHEAD_BYTES)).sum()
    }

    async fn read(&mut self) {
        let Some(job) = &mut self.job else { return };
        match job.next().await {
            Ok(Some(batch)) => self.ready.push_back(batch),
            end => (self.job, self.failure) = (None, end.err().map(PgError::from)),
        }
    }
}

/// Whether two types differ at most by a column's metadata, which a plan may lose.
fn is_alike(one: ColumnType, other: ColumnType) -> bool {
    let (one, other) = (one.without_vector().base, other.without_vector().base);
    one == other || other == PgType::OID || one == PgType::TEXT
}

/// Whether the values are untyped NULLs, or lists of them.
fn has_no_type(values: &ArrayRef) -> bool {
    match values.data_type() {
        arrow::datatypes::DataType::List(item) => item.data_type().is_null(),
        other => other.is_null(),
    }
}
