//! The catalogue as Spark sees it: a database is a bucket or a top folder, and there is one catalogue.

mod alter;
mod cached;
mod databases;
mod functions;
mod listing;
mod tables;

use std::iter::repeat;

use arrow::array::{AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use shoal_engine::CatalogChange;
use shoal_spark_plan::{CatalogOperation, spark_error};
use shoal_types::{Error, QuerySource, RequestId, Result};

pub(crate) use self::alter::{quoted, quoted_text, type_name};
pub(crate) use self::listing::CatalogListing;
pub(crate) use self::listing::NamePattern;
pub(crate) use self::tables::{describe, not_found};
use crate::answer::LocalTable;
use crate::listings::Place;
use crate::runner::PlanRunner;

pub(crate) const CATALOG: &str = "spark_catalog";

const NULL: Option<&str> = None;

/// How an operation was asked for, which decides the columns of its answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RequestForm {
    /// A method of `spark.catalog`.
    Method,
    Statement,
}

impl PlanRunner {
    pub(crate) async fn catalog(
        &self,
        operation: CatalogOperation,
        form: RequestForm,
        request: RequestId,
    ) -> Result<LocalTable> {
        use CatalogOperation::*;
        let answer = |is_so| CatalogListing::of_one_row().flag("value", [is_so]).table();
        match operation {
            CurrentCatalog => return CatalogListing::of_one_row().text("value", [CATALOG]).table(),
            SetCurrentCatalog(name) => check_catalog(&name)?,
            ListCatalogs { pattern } => return list_catalogs(&NamePattern::new(pattern.as_deref())?, form),

            CurrentDatabase => return self.current_database(form),
            SetCurrentDatabase(name) => {
                let database = self.require_database(&name).await?;
                self.session.state().database = database;
            }
            ListDatabases { pattern } => {
                return self.list_databases(&NamePattern::new(pattern.as_deref())?, form).await;
            }
            GetDatabase(name) => return self.get_database(&name, form).await,
            DatabaseExists(name) => return answer(self.has_database(&name).await?),
            CreateDatabase { name, if_not_exists } => self.create_database(&name, if_not_exists).await?,
            DropDatabase { name, if_exists, cascades } => self.drop_database(&name, if_exists, cascades).await?,

            ListTables { database, pattern } => return self.list_tables(database, pattern, false, form).await,
            ListViews { database, pattern } => return self.list_tables(database, pattern, true, form).await,
            GetTable(name) => return self.get_table(&name).await,
            TableExists(name) => return answer(self.has_table(&name).await?),
            ListColumns(name) => return self.list_columns(&name, form).await,
            DropTable { name, if_exists, purges } => {
                self.drop_table(&name, if_exists, Dropped::Table { purges }).await?
            }
            DropView { name, if_exists } => self.drop_table(&name, if_exists, Dropped::View).await?,
            AlterTable { name, change } => self.alter_table(&name, change, request).await?,
            TruncateTable(name) => self.truncate_table(name, request).await?,
            DropTempView { name, is_global } => return answer(self.drop_temporary_view(&name, is_global).await),

            ListFunctions { pattern } => return self.list_functions(&NamePattern::new(pattern.as_deref())?, form),
            GetFunction(name) => return self.get_function(&name, form),
            FunctionExists(name) => return answer(self.has_function(&name)),

            IsCached(name) => return answer(self.is_cached(&name).await?),
            CacheTable(name) => self.cache_table(&name, true).await?,
            UncacheTable { name, if_exists: true } if !self.has_table(&name).await? => {}
            UncacheTable { name, .. } => self.uncache_table(&name).await?,
            ClearCache => self.session.state().caches.clear(),
            RefreshTable(name) => self.refresh_table(&name).await?,
            AnalyzeTable(name) => drop(self.table_fields(&name).await?),
            RefreshPath(path) => self.session.refresh(&Place::of(&path)),
        }
        Ok(LocalTable::default())
    }

    /// Returns the rows of a query on `information_schema`.
    async fn look_up(&self, sql: &str) -> Result<Vec<Vec<Option<String>>>> {
        texts_of(&self.submit(QuerySource::sql(sql), "Spark: list the catalogue", None).await?.collect().await?)
    }

    async fn change(&self, change: CatalogChange, title: String) -> Result<()> {
        self.run_change(change.to_source(false)?, title).await
    }

    async fn run_change(&self, source: QuerySource, title: String) -> Result<()> {
        let request = self.request_for(&source);
        self.submit(source, &format!("Spark: {title}"), request).await?.collect().await.map(drop)
    }
}

pub(crate) fn texts_of(batches: &[RecordBatch]) -> Result<Vec<Vec<Option<String>>>> {
    let mut rows = Vec::new();
    for batch in batches {
        let texts = batch.columns().iter().map(|column| cast(column, &DataType::Utf8));
        let texts = texts.collect::<Result<Vec<_>, _>>().map_err(|error| Error::bug(error.to_string()))?;
        let mut columns: Vec<_> = texts.iter().map(|text| text.as_string::<i32>().iter()).collect();
        for _ in 0..batch.num_rows() {
            rows.push(columns.iter_mut().map(|column| column.next().flatten().map(Into::into)).collect());
        }
    }
    Ok(rows)
}

/// What a `DROP` says that it drops.
#[derive(Clone, Copy, PartialEq)]
enum Dropped {
    Table { purges: bool },
    View,
}

fn check_catalog(name: &str) -> Result<()> {
    if name.eq_ignore_ascii_case(CATALOG) {
        return Ok(());
    }
    Err(spark_error("CATALOG_NOT_FOUND", format_args!("The catalog `{name}` not found. There is only `{CATALOG}`.")))
}

fn list_catalogs(pattern: &NamePattern, form: RequestForm) -> Result<LocalTable> {
    let listing = CatalogListing::of(usize::from(pattern.matches(CATALOG)));
    match form {
        RequestForm::Method => listing.text("name", [CATALOG]).optional_text("description", repeat(NULL)).table(),
        RequestForm::Statement => listing.text("catalog", [CATALOG]).table(),
    }
}
