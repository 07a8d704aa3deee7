//! The queries of a DELETE, UPDATE or MERGE, with Spark's expressions. The engine runs them as it does SQL's.
//!
//! ```text
//! files:  target ⋈ source ─▶ count the matches of each row ─▶ sum them for each file
//! rows:   target ⟗ source ─▶ the clause that applies ─▶ each column's new value, and the row's action
//! ```

mod files;
mod rows;
mod values;

use datafusion::common::{JoinType, Result, internal_err};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, lit};
use shoal_engine::{ChangeShape, FILE_ID_COLUMN, QueryPart, ROW_ID_COLUMN, TargetDefinition};
use shoal_spark_functions::error;
use shoal_spark_plan::{
    ChangeClause, ChangePart, ClauseEffect, ClauseRows, Expression, Query, RelationKind, RowChange, TableAddress,
    WriteTarget,
};

use crate::column::SparkColumn;
use crate::expression::predicate;
use crate::read::StoredName;
use crate::resolved::{ResolvedRelation, tag};
use crate::resolver::Resolver;

/// A change with both its sides resolved.
struct ChangeSides<'c> {
    change: &'c RowChange,
    expressions: &'c [Expression],
    evolves_schema: bool,
    target: ResolvedRelation,
    source: ResolvedRelation,
    /// The file and the position of a row of the target, if the engine gives them.
    ids: Vec<Expr>,
}

pub(super) fn change_shape(change: &RowChange) -> ChangeShape {
    let first = |rows| change.clauses_about(rows).next();
    let deletes_all = |clause: &ChangeClause<usize>| {
        clause.effect == ClauseEffect::Delete && (change.on.is_none() || clause.condition.is_none())
    };
    ChangeShape {
        operation: change.operation(),
        has_source: change.on.is_some(),
        removes_rows: first(ClauseRows::Matched).or(first(ClauseRows::OnlyInTarget)).is_some(),
        assigns: change.assigns(),
        inserts: first(ClauseRows::OnlyInSource).is_some(),
        deletes_all_matches: first(ClauseRows::Matched).is_some_and(deletes_all),
        changes_unmatched_rows: first(ClauseRows::OnlyInTarget).is_some(),
        limits_unmatched_rows: change.clauses_about(ClauseRows::OnlyInTarget).all(|clause| clause.condition.is_some()),
    }
}

/// Returns the query of a change that the engine asks for.
pub(crate) fn change_query(query: &Query, part: &QueryPart, table: Option<&TargetDefinition>) -> Option<Query> {
    let mut query = query.clone();
    let WriteTarget::Change(change) = &mut query.write.as_mut()?.target else { return None };
    change.part = match part {
        QueryPart::Columns => ChangePart::Columns,
        QueryPart::TouchedFiles => ChangePart::TouchedFiles,
        QueryPart::MatchedFiles => ChangePart::MatchedFiles,
        QueryPart::UnmatchedFiles => ChangePart::UnmatchedFiles,
        QueryPart::ChangedRows(_) => ChangePart::ChangedRows,
        QueryPart::MergedRows(_, it) => {
            ChangePart::MergedRows { rewritten_files: it.rewritten_files, ranks_matches: it.ranks_matches }
        }
        _ => return None,
    };
    if let Some(TargetDefinition { columns, needs_old_values, .. }) = table {
        change.generated_columns = columns.iter().filter(|it| it.is_generated).map(|it| it.name.clone()).collect();
        change.defaults = columns.iter().filter_map(|it| Some((it.name.clone(), it.default.clone()?))).collect();
        change.shows_old_values = *needs_old_values;
    }
    Some(query)
}

impl Resolver<'_> {
    pub(super) fn change_plan(
        &mut self,
        query: &Query,
        change: &RowChange,
        evolves_schema: bool,
    ) -> Result<LogicalPlan> {
        let table = std::sync::Arc::clone(&self.tables.target);
        let (RelationKind::Project { input, expressions }, Some(mut target)) =
            (&query.plan[query.root].kind, self.stored(&table)?)
        else {
            return internal_err!("a change of rows lacks its expressions or its table");
        };
        let is_id = |column: &mut SparkColumn| [FILE_ID_COLUMN, ROW_ID_COLUMN].contains(&column.name.as_str());
        let ids = target.columns.extract_if(.., is_id).map(|column| column.expr()).collect();
        let qualifier = match (&change.target.alias, &change.target.table) {
            (Some(alias), _) => vec![alias.clone()],
            (None, TableAddress::Name(name)) => StoredName::of(name, self.settings)?.qualifier(),
            (None, path) => path.to_name(),
        };
        target.columns.iter_mut().for_each(|column| column.qualifier.clone_from(&qualifier));
        change.target.plan_ids.iter().for_each(|plan_id| tag(&mut target.columns, *plan_id, 0));
        let source = self.relation(*input)?.only_visible()?;
        let sides = ChangeSides { change, expressions, evolves_schema, target, source, ids };
        match change.part {
            ChangePart::Columns => self.evolved_columns(sides),
            ChangePart::UnmatchedFiles => self.files_with_rows(sides, ClauseRows::OnlyInTarget),
            ChangePart::TouchedFiles | ChangePart::MatchedFiles => match change.on {
                Some(_) => self.files_with_matches(sides),
                None => self.files_with_rows(sides, ClauseRows::Matched),
            },
            ChangePart::ChangedRows | ChangePart::MergedRows { .. } => self.changed_rows(sides),
        }
    }

    /// Joins the source to the target. Afterwards both sides have that plan, each with its own columns.
    fn join_sides(&mut self, sides: &mut ChangeSides<'_>, kind: JoinType) -> Result<()> {
        if let Some(on) = sides.change.on {
            let on = self.condition(&sides.expressions[on], &[&sides.target, &sides.source])?;
            if on.is_volatile() {
                let what = "Non-deterministic functions are not supported in the search condition of a MERGE.";
                return Err(error("DELTA_NON_DETERMINISTIC_FUNCTION_NOT_SUPPORTED", what));
            }
            let (target, source) = (std::mem::take(&mut sides.target.plan), std::mem::take(&mut sides.source.plan));
            sides.target.plan = LogicalPlanBuilder::from(target).join_on(source, kind, [on])?.build()?;
            sides.source.plan = sides.target.plan.clone();
        }
        Ok(())
    }

    fn clause_condition(&mut self, sides: &ChangeSides<'_>, clause: &ChangeClause<usize>) -> Result<Expr> {
        let Some(at) = clause.condition else { return Ok(lit(true)) };
        predicate(self.value(&sides.expressions[at], &sides.seen_by(clause.rows))?)
    }
}

impl ChangeSides<'_> {
    /// Returns the joined rows with the columns that a clause may name.
    fn seen_by(&self, rows: ClauseRows) -> ResolvedRelation {
        let columns = match rows {
            ClauseRows::Matched => [&self.target.columns[..], &self.source.columns].concat(),
            ClauseRows::OnlyInSource => self.source.columns.clone(),
            ClauseRows::OnlyInTarget => self.target.columns.clone(),
        };
        ResolvedRelation::new(self.target.plan.clone(), columns)
    }

    fn file(&self) -> Result<Expr> {
        self.ids.first().cloned().map_or_else(|| internal_err!("the rows of a changed table have no ids"), Ok)
    }
}

/// Returns the value of the first arm whose condition holds.
fn case(arms: Vec<(Expr, Expr)>, otherwise: Expr) -> Expr {
    if arms.is_empty() {
        return otherwise;
    }
    let arms = arms.into_iter().map(|(condition, value)| (condition.into(), value.into())).collect();
    Expr::Case(datafusion::logical_expr::Case::new(None, arms, Some(otherwise.into())))
}

/// Projects values that the engine takes by position.
fn numbered(plan: LogicalPlan, values: impl IntoIterator<Item = Expr>) -> Result<LogicalPlan> {
    super::named(plan, values.into_iter().enumerate().map(|(at, value)| (format!("changed {at}"), value)))
}
