//! Keeps a column in a subquery of a view from coming to mean that of another table.
//!
//! ```text
//! SELECT * FROM users WHERE user_id IN (SELECT user_id FROM leavers)
//! ```
//!
//! Once `leavers` has no `user_id`, SQL takes that of `users`, and the view has all rows. So a view stores which of
//! its bare names reach out of a subquery, and is refused when these are others.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use shoal_sql::TableName;
use shoal_sql::{INFORMATION_SCHEMA, ViewBody};
use shoal_tables::snapshot::ByteSource;
use shoal_types::{Error, Result};

use super::system_tables::{function_list, information_schema};
use crate::catalog::{Catalog, CatalogEntry, ViewDefinition};
use crate::front_end::{OuterReferences, QueryDerivation};
use crate::planner::PreparedQuery;

impl Catalog<'_> {
    /// Returns what a name stands for if it is a view of SQL.
    pub(crate) async fn view_body(&self, folder: &str) -> Result<Option<ViewBody>> {
        if folder.split_once('/') == Some((INFORMATION_SCHEMA, "functions")) {
            return Box::pin(function_list::rows(self)).await.map(Some);
        }
        if let Some((INFORMATION_SCHEMA, table)) = folder.split_once('/') {
            return Box::pin(information_schema::rows(self, table)).await.map(Some);
        }
        Ok(match self.entry(folder).await? {
            Some(CatalogEntry::View(view, _)) if !view.is_opaque => {
                self.check_binding(folder, &view).await?;
                Some(view.body()?)
            }
            Some(CatalogEntry::View(..) | CatalogEntry::Table(_) | CatalogEntry::Live(_)) | None => None,
        })
    }

    /// Returns the bare names of a statement that a subquery takes from an outer query, sorted. `None` if its query has
    /// no subquery.
    pub(crate) async fn outer_references(&self, query: &PreparedQuery, statement: &str) -> Result<Option<Vec<String>>> {
        let source = ByteSource::Planning(Arc::clone(self.planning));
        let (session, ..) = Box::pin(self.planner.marked_plan(query, source, None)).await?;
        let Some(mut names) = session.config().get_extension::<OuterReferences>().and_then(|it| it.take()) else {
            return Ok(None);
        };
        let statement = statement.to_lowercase();
        names.retain(|name| has_bare_name(&statement, name));
        names.sort();
        Ok(Some(names))
    }

    /// Refuses a view in which a name has come to mean another column.
    pub(crate) fn check_binding<'a>(&'a self, folder: &'a str, view: &'a ViewDefinition) -> BoxFuture<'a, Result<()>> {
        async move {
            let is_new = || self.checked_views.lock().insert(folder.to_owned());
            let Some(then) = view.outer_references.as_ref().filter(|_| is_new()) else { return Ok(()) };
            // The plan of the query reports other faults.
            let Ok((query, _)) = self.prepare_sql(&view.source()?, QueryDerivation::rows(), None).await else { return Ok(()) };
            let Ok(Some(now)) = self.outer_references(&query, &view.statement).await else { return Ok(()) };
            let count = |names: &[String], name: &String| names.iter().filter(|it| *it == name).count();
            let Some(column) = then.iter().chain(&now).find(|name| count(then, name) != count(&now, name)) else {
                return Ok(());
            };
            let name = TableName::of_folder(folder);
            Err(Error::invalid(
                format!("in the view {name}, {column} would now mean the column of another table, since a table below it has changed"),
                format!("undo that change, or mend the view with CREATE OR REPLACE VIEW; see it with: SHOW CREATE VIEW {name}"),
            ))
        }
        .boxed()
    }
}

/// Whether a text has this name without a qualifier.
fn has_bare_name(text: &str, name: &str) -> bool {
    let is_in_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    text.match_indices(name).any(|(at, _)| {
        !text[..at].trim_end_matches('"').ends_with(|letter| letter == '.' || is_in_word(letter))
            && !text[at + name.len()..].starts_with(is_in_word)
    })
}
