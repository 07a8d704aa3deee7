//! Writes the rows of a query to a table, in one transaction and exactly once.

mod encode;
mod exec;
mod receipts;
mod target;
mod transaction;

use std::sync::Arc;

use arrow::array::{Int64Array, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};

pub use self::exec::DatabaseWriteExec;
use self::receipts::Receipts;
use self::target::Target;
use crate::connection::Fault;
use crate::{DatabaseTable, DatabaseUrl, Databases};

/// Asks that rows are written to a table of a database. A missing table is created.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DatabaseWrite {
    pub url: DatabaseUrl,
    pub if_exists: IfTableExists,
    /// The zone of local times, as Arrow names it; `None` for UTC.
    pub zone: Option<String>,
}

/// What a write does to a table that is there.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum IfTableExists {
    Fail(Error),
    Skip,
    Append,
    /// Deletes its rows.
    Overwrite,
    /// Drops it.
    Replace,
}

/// All that a task needs to make a write.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PlannedWrite {
    request: DatabaseWrite,
    /// The same for all attempts and plans of one request.
    id: String,
    target: Target,
    /// The name of each of the query's columns, and the type that a new table gives it.
    columns: Vec<(String, String)>,
}

impl DatabaseWrite {
    /// For so long [`Databases::find_write`] can tell whether a write was made.
    pub const TRACEABLE_MS: u64 = 31 * 24 * 3_600_000;

    pub fn new(url: DatabaseUrl, if_exists: IfTableExists) -> Self {
        Self { url, if_exists, zone: None }
    }

    fn answer(&self, rows: i64) -> Result<RecordBatch> {
        let (table, rows) = (StringArray::from(vec![self.url.to_string()]), Int64Array::from(vec![rows]));
        RecordBatch::try_new(answer_schema(), vec![Arc::new(table), Arc::new(rows)])
            .map_err(|it| Error::bug(it.to_string()))
    }
}

impl PlannedWrite {
    /// Refuses to drop a table that the query reads, and so has locked.
    pub fn check_input(&self, input: &DatabaseTable) -> Result<()> {
        let DatabaseWrite { url, if_exists, .. } = &self.request;
        let is_target = input.url.server.url == url.server.url && input.relation == self.target.to_string();
        if is_target && *if_exists == IfTableExists::Replace {
            let hint = "keep the table and replace its rows, with the option truncate";
            return Err(Error::invalid(format!("'{url}' cannot be dropped by a query that reads it"), hint));
        }
        Ok(())
    }
}

impl Databases {
    /// Finds the table, and checks that it takes these columns. It changes nothing.
    pub async fn plan_write(&self, request: &DatabaseWrite, id: String, given: &Schema) -> Result<PlannedWrite> {
        let columns = given.fields().iter().map(|field| Ok((field.name().clone(), encode::column_type(field)?)));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let connection = self.connect(&request.url.server).await?;
        let plan = async {
            let target = Target::resolve(&connection, &request.url).await?;
            let keeps_columns = matches!(request.if_exists, IfTableExists::Append | IfTableExists::Overwrite);
            if keeps_columns && target.exists(&connection).await? {
                target.match_columns(&connection, &columns).await?;
            }
            Ok(PlannedWrite { request: request.clone(), id, target, columns })
        };
        plan.await.map_err(|fault: Fault| connection.explain(fault))
    }

    /// Returns the answer of a write, if it was committed. It waits for an attempt that is under way.
    pub async fn find_write(&self, request: &DatabaseWrite, id: &str) -> Result<Option<RecordBatch>> {
        let connection = self.connect(&request.url.server).await?;
        let search = async {
            let target = Target::resolve(&connection, &request.url).await?;
            Receipts::beside(&target).begin(&connection, id).await
        };
        search.await.map_err(|fault| connection.explain(fault))?.map(|rows| request.answer(rows)).transpose()
    }
}

fn answer_schema() -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new("table", DataType::Utf8, true), Field::new("rows", DataType::Int64, true)]))
}
