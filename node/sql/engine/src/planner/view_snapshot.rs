//! Views in another language than the query that reads them. They are planned apart, and read like tables.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde::{Deserialize, Serialize};
use shoal_tables::snapshot::FileSnapshot;
use shoal_tables::table::{PathReference, TableSnapshot};
use shoal_types::{Error, QuerySource, Result};

use super::PreparedQuery;
use super::live::LiveSnapshot;
use crate::catalog::{Catalog, CatalogEntry, ViewDefinition};
use crate::front_end::{OptionalTable, QueryDerivation, TableRequest};

/// The most such views below each other. This also ends a cycle.
const DEPTH_MAX: usize = 12;

/// The most such views below one of them.
const USES_MAX: usize = 500;

tokio::task_local! {
    /// The depth of the view that is being prepared, and the views so far below the outermost one.
    static NESTING: (usize, Arc<AtomicUsize>);
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ViewSnapshot {
    pub reference: PathReference,
    pub source: QuerySource,
    pub derivation: QueryDerivation,
    pub tables: Vec<TableSnapshot>,
    pub live: Vec<LiveSnapshot>,
    pub views: Vec<ViewSnapshot>,
}

impl ViewSnapshot {
    /// Returns this view and all below it.
    pub(crate) fn with_nested(&self) -> Vec<&Self> {
        [self].into_iter().chain(self.views.iter().flat_map(Self::with_nested)).collect()
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &FileSnapshot> {
        self.with_nested().into_iter().flat_map(|view| {
            view.tables.iter().flat_map(|table| &table.snapshots).chain(view.live.iter().flat_map(LiveSnapshot::files))
        })
    }
}

impl Catalog<'_> {
    /// Returns what a request reads if it names a view that its front end has not inlined.
    pub(super) async fn view_snapshot(&self, request: &TableRequest) -> Result<Option<ViewSnapshot>> {
        let folder = match request.optional {
            Some(OptionalTable::Stored) if !request.is_delta => request.folder.clone(),
            None if request.may_be_view() && request.version.is_none() => self.folder_of(request),
            _ => None,
        };
        let Some(folder) = folder else { return Ok(None) };
        let Some(CatalogEntry::View(view, _)) = self.entry(&folder).await? else { return Ok(None) };
        if request.optional.is_none() && !view.is_opaque {
            return Ok(None);
        }
        let PreparedQuery { source, derivation, tables, live, views, .. } =
            self.prepare_view(&view, QueryDerivation::rows()).await?;
        Ok(Some(ViewSnapshot { reference: request.reference.clone(), source, derivation, tables, live, views }))
    }

    /// Prepares the query of a view in any language, with the caller's rights. `derivation` is for one of SQL.
    pub(crate) async fn prepare_view(
        &self,
        view: &ViewDefinition,
        derivation: QueryDerivation,
    ) -> Result<PreparedQuery> {
        let (depth, uses) = NESTING.try_with(Clone::clone).unwrap_or_default();
        if depth >= DEPTH_MAX || uses.fetch_add(1, Ordering::Relaxed) >= USES_MAX {
            let what = format!("a view reads itself, or Spark's views nest over {DEPTH_MAX} deep or {USES_MAX} times");
            return Err(Error::invalid(what, "store one of them as a table"));
        }
        let (nesting, front_ends) = ((depth + 1, uses), &self.planner.front_ends);
        match view.foreign.as_ref().filter(|_| view.is_opaque).and_then(|it| front_ends.stored_query(it)).transpose()? {
            Some(source) => {
                NESTING.scope(nesting, Box::pin(self.prepare_settled(&source, front_ends.parse(&source)?))).await
            }
            None => Ok(NESTING.scope(nesting, Box::pin(self.prepare_sql(&view.source()?, derivation, None))).await?.0),
        }
    }
}
