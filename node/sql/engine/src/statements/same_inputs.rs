//! Lets the queries of one statement read the same rows, whatever others write meanwhile.

use shoal_sql::{QueryPart, TARGET_TABLE};
use shoal_types::Result;

use super::request::StatementRequest;
use crate::front_end::QueryDerivation;
use crate::planner::{PreparedQuery, TargetFiles};

impl StatementRequest<'_> {
    /// Prepares another of the statement's queries, with the views, snapshots and time of the first.
    pub(super) async fn prepare_like(
        &self,
        first: &PreparedQuery,
        part: QueryPart,
        target: Option<TargetFiles<'_>>,
    ) -> Result<PreparedQuery> {
        let query = match first.parsed.change_query(&part, None)? {
            Some(source) => {
                let parsed = self.catalog.planner.front_ends.parse(&source)?;
                Box::pin(self.catalog.prepare(&source, parsed, target)).await?
            }
            None => {
                let derivation = QueryDerivation { part: Some(part), ..first.derivation.clone() };
                Box::pin(self.catalog.prepare_sql(self.source, derivation, target)).await?.0
            }
        };
        Ok(query.with_inputs_of(first))
    }
}

impl PreparedQuery {
    fn with_inputs_of(mut self, first: &Self) -> Self {
        for table in self.tables.iter_mut().filter(|table| table.reference.path != [TARGET_TABLE]) {
            // Which remote partitions are left unopened depends on the query.
            let mut whole = first.tables.iter().filter(|known| known.skipped.is_empty());
            if let Some(known) = whole.find(|known| known.reference.path == table.reference.path) {
                table.clone_from(known);
            }
        }
        for live in &mut self.live {
            if let Some(known) = first.live.iter().find(|known| known.reference.path == live.reference.path) {
                live.clone_from(known);
            }
        }
        for view in &mut self.views {
            if let Some(known) = first.views.iter().find(|known| known.reference.path == view.reference.path) {
                view.clone_from(known);
            }
        }
        Self { now_us: first.now_us, ..self }
    }
}
