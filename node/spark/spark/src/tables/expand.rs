//! Puts permanent views, the locations of tables, and reports about tables into a plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::BoxFuture;
use shoal_spark_plan::{
    Expression, ExternalTable, FormatOptions, Plan, RelationKind, StoredDefinition, TableAddress, TableReport,
    spark_error,
};
use shoal_spark_resolver::defined_rows;
use shoal_types::Result;

use super::StoredEntry;
use super::change_feed::feed_request;
use crate::catalog::CATALOG;
use crate::runner::PlanRunner;

/// Views nest at most this deep, as in Spark.
const NESTING_MAX: usize = 100;

#[derive(Default)]
pub(super) struct Expansion {
    /// What each folder stands for with a reader's options. `None` leaves it to the engine.
    known: BTreeMap<(String, FormatOptions), Option<RelationKind>>,
    /// The folders of the views that are being expanded.
    open: Vec<String>,
}

impl PlanRunner {
    /// Costs one look-up for each name of a table. Temporary views must be bound already.
    pub(crate) async fn expand_stored(&self, plan: &mut Plan) -> Result<()> {
        self.expand(plan, &mut Expansion::default()).await?;
        plan.all_relations().map(drop)
    }

    fn expand<'a>(&'a self, plan: &'a mut Plan, state: &'a mut Expansion) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let limit = only_limit(plan);
            let relations: Vec<_> = plan.relations_mut().collect();
            for (_, relation) in relations {
                if let Some((table, options)) = feed_request(&relation.kind)? {
                    relation.kind = Box::pin(self.change_feed(table, options)).await?;
                    continue;
                }
                let expanded = match &mut relation.kind {
                    RelationKind::Table { name, options } => self.expand_name(name, options, state).await?,
                    RelationKind::View { plan, .. } if may_expand(plan)? => {
                        self.expand(Arc::make_mut(plan), state).await.map(|()| None)?
                    }
                    kind => match TableReport::of(kind) {
                        Some((report, table)) => Some(Box::pin(self.report(report, &table, limit)).await?),
                        None => None,
                    },
                };
                if let Some(kind) = expanded {
                    relation.kind = kind;
                }
            }
            Ok(())
        })
    }

    async fn expand_name(
        &self,
        name: &[String],
        options: &FormatOptions,
        state: &mut Expansion,
    ) -> Result<Option<RelationKind>> {
        let table = TableAddress::of(name.to_vec());
        if let TableAddress::Path(path) = table {
            return Ok(Some(RelationKind::Read(ExternalTable::delta(path).reader(options))));
        }
        // The resolver words the error of a name that cannot be.
        let Ok(folder) = self.folder_of(&table) else { return Ok(None) };
        if state.open.contains(&folder) {
            return Err(spark_error(
                "RECURSIVE_VIEW",
                format_args!("The view `{}` would read itself.", name.join(".")),
            ));
        }
        let key = (folder, options.clone());
        if !state.known.contains_key(&key) {
            let expanded = match self.entry(&key.0).await? {
                StoredEntry::Defined(definition) => {
                    Some(self.expand_definition(&key.0, &definition, options, state).await?)
                }
                _ => None,
            };
            state.known.insert(key.clone(), expanded);
        }
        Ok(state.known[&key].clone())
    }

    pub(super) async fn expand_definition(
        &self,
        folder: &str,
        definition: &StoredDefinition,
        options: &FormatOptions,
        state: &mut Expansion,
    ) -> Result<RelationKind> {
        if state.open.len() >= NESTING_MAX {
            return Err(spark_error(
                "VIEW_EXCEED_MAX_NESTED_DEPTH",
                format!("Views nest more than {NESTING_MAX} deep."),
            ));
        }
        let mut plan = Plan::default();
        let root = defined_rows(definition, options, &mut plan)?;
        state.open.push(folder.into());
        self.expand(&mut plan, state).await?;
        state.open.pop();
        let name = [CATALOG].into_iter().chain(folder.split('/')).map(Into::into).collect();
        Ok(RelationKind::View { name, plan: plan.into(), root })
    }
}

fn may_expand(plan: &Plan) -> Result<bool> {
    let is_named = |kind: &RelationKind| {
        matches!(kind, RelationKind::Table { .. })
            || TableReport::of(kind).is_some()
            || !matches!(feed_request(kind), Ok(None))
    };
    Ok(plan.all_relations()?.iter().any(|relation| is_named(&relation.kind)))
}

/// Returns the rows that a plan takes of its first relation, if a limit is its only reader. So `history(1)` reads one
/// entry of a log.
fn only_limit(plan: &Plan) -> Option<u64> {
    use RelationKind::*;
    let mut relations = plan.relations();
    let (first, (_, second)) = (relations.next()?.0, relations.next()?);
    let Limit { rows, .. } = second.kind else { return None };
    let reads_later = |kind: &RelationKind| matches!(kind, Project { input, .. } | Limit { input, .. } | Show { input, .. } | AsText { input } if *input != first);
    let is_chain = relations.all(|(_, relation)| reads_later(&relation.kind))
        && !plan.all_expressions().ok()?.any(|it| matches!(it, Expression::Subquery { .. }));
    is_chain.then_some(rows)
}
