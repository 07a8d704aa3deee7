//! Databases: the schemas of Shoal's catalogue, and `default`, which is always there.

use std::collections::BTreeSet;
use std::iter::repeat;

use shoal_engine::{CatalogChange, schema_drop_check};
use shoal_spark_plan::{spark_error, unsupported};
use shoal_types::{Error, Result};

use super::{CATALOG, CatalogListing, Dropped, NamePattern, RequestForm, check_catalog};
use crate::answer::LocalTable;
use crate::runner::PlanRunner;
use crate::session::GLOBAL_DATABASE;

const DEFAULT: &str = "default";

impl PlanRunner {
    pub(super) fn current_database(&self, form: RequestForm) -> Result<LocalTable> {
        let (listing, database) = (CatalogListing::of_one_row(), self.session.settings().database);
        match form {
            RequestForm::Method => listing.text("value", [database]).table(),
            RequestForm::Statement => listing.text("catalog", [CATALOG]).text("namespace", [database]).table(),
        }
    }

    pub(super) async fn has_database(&self, name: &[String]) -> Result<bool> {
        let Ok(name) = database_name(name) else { return Ok(false) };
        Ok(name == DEFAULT || self.databases().await?.contains(&name))
    }

    /// Returns the name of a database that exists.
    pub(crate) async fn require_database(&self, name: &[String]) -> Result<String> {
        if self.has_database(name).await? {
            return database_name(name);
        }
        if let Ok(bucket) = database_name(name) {
            self.peer.check_read(&bucket)?;
        }
        let what = format!("[SCHEMA_NOT_FOUND] The schema `{}` cannot be found.", name.join("`.`"));
        Err(Error::invalid(what, "see what there is with: SHOW DATABASES"))
    }

    pub(super) async fn list_databases(&self, pattern: &NamePattern, form: RequestForm) -> Result<LocalTable> {
        let names: Vec<_> = self.databases().await?.into_iter().filter(|name| pattern.matches(name)).collect();
        match form {
            RequestForm::Method => listing(&names),
            RequestForm::Statement => CatalogListing::of(names.len()).text("namespace", names).table(),
        }
    }

    pub(super) async fn get_database(&self, name: &[String], form: RequestForm) -> Result<LocalTable> {
        let name = self.require_database(name).await?;
        if form == RequestForm::Method {
            return listing(&[name]);
        }
        CatalogListing::of(4)
            .text("info_name", ["Catalog Name", "Namespace Name", "Comment", "Location"])
            .optional_text("info_value", [CATALOG, &name, description(&name), &location(&name)].into_iter().map(Some))
            .table()
    }

    pub(super) async fn create_database(&self, name: &[String], if_not_exists: bool) -> Result<()> {
        let (exists, name) = (self.has_database(name).await?, database_name(name)?);
        if name == GLOBAL_DATABASE {
            return Err(unsupported(format_args!("a database `{name}`"), "the name is that of global temporary views"));
        }
        if exists && !if_not_exists {
            let message = format!("Cannot create schema `{name}` because it already exists.");
            return Err(spark_error("SCHEMA_ALREADY_EXISTS", message));
        }
        let title = format!("create database {name}");
        if exists { Ok(()) } else { self.change(CatalogChange::CreateSchema { name, if_not_exists }, title).await }
    }

    pub(super) async fn drop_database(&self, name: &[String], if_exists: bool, cascades: bool) -> Result<()> {
        if if_exists && !self.has_database(name).await? {
            return Ok(());
        }
        let name = self.require_database(name).await?;
        if name == DEFAULT {
            return Err(unsupported("dropping the database `default`", "drop its tables"));
        }
        let tables = self.stored_tables(&name).await?;
        if !cascades && !tables.is_empty() {
            let what = format!("[SCHEMA_NOT_EMPTY] Cannot drop the schema `{name}` because it contains objects.");
            return Err(Error::invalid(what, "DROP SCHEMA … CASCADE drops them too"));
        }
        if !tables.is_empty() {
            self.submit(schema_drop_check(&name), "Spark: check a drop", None).await?.collect().await?;
        }
        for table in &tables {
            let kind = if table.is_view() { Dropped::View } else { Dropped::Table { purges: false } };
            self.drop_stored(&name, &table.name, true, kind).await?;
        }
        let title = format!("drop database {name}");
        self.change(CatalogChange::DropSchema { name, if_exists: true }, title).await
    }

    async fn databases(&self) -> Result<BTreeSet<String>> {
        let rows = self.look_up("SELECT schema_name FROM information_schema.schemata").await?;
        Ok(rows.into_iter().flatten().flatten().chain([DEFAULT.to_owned()]).collect())
    }
}

pub(super) fn database_name(name: &[String]) -> Result<String> {
    match name {
        [name] => Ok(name.to_lowercase()),
        [catalog, name] => check_catalog(catalog).map(|()| name.to_lowercase()),
        _ => Err(spark_error("REQUIRES_SINGLE_PART_NAMESPACE", format_args!("`{}` is no database.", name.join(".")))),
    }
}

fn listing(names: &[String]) -> Result<LocalTable> {
    CatalogListing::of(names.len())
        .text("name", names)
        .text("catalog", repeat(CATALOG))
        .text("description", names.iter().map(|name| description(name)))
        .text("locationUri", names.iter().map(|name| location(name)))
        .table()
}

fn description(name: &str) -> &'static str {
    if name == DEFAULT { "default database" } else { "" }
}

/// The path by which `spark.read` reaches the database's folder.
fn location(name: &str) -> String {
    format!("{name}/")
}
