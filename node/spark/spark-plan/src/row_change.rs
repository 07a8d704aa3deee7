//! `DELETE`, `UPDATE` and `MERGE` in one form: clauses over a table and an optional source.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_types::Result;

use crate::{
    Command, Expression, FormatOptions, Plan, RelationId, RelationKind, SaveMode, TableAddress, Write, WriteTarget,
    spark_error,
};

/// A change of a table's rows.
///
/// The root of its query projects all its expressions over the source, so that each walk of the plan finds them.
/// Conditions and values here are positions in that projection.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RowChange {
    pub target: ChangeTarget,
    /// The condition on which the source matches. Without it, all rows count as matched.
    pub on: Option<usize>,
    /// The first one that applies to a row counts.
    pub clauses: Vec<ChangeClause<usize>>,
    /// The engine sets this and what follows.
    pub part: ChangePart,
    pub generated_columns: Vec<String>,
    pub defaults: BTreeMap<String, String>,
    pub shows_old_values: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ChangeTarget {
    pub table: TableAddress,
    pub alias: Option<String>,
    /// The DataFrames that stand for the table.
    pub plan_ids: Vec<i64>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ChangeClause<E = Expression> {
    pub rows: ClauseRows,
    pub condition: Option<E>,
    pub effect: ClauseEffect<E>,
}

/// The rows that a clause is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClauseRows {
    Matched,
    OnlyInSource,
    OnlyInTarget,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ClauseEffect<E = Expression> {
    Delete,
    /// Each column gets the source's column of its name.
    AssignAll,
    /// Columns or fields, with their values.
    Assign(Vec<(Vec<String>, E)>),
}

/// The queries of a change, as the engine's `QueryPart` describes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangePart {
    /// The columns that the table has after schema evolution.
    Columns,
    TouchedFiles,
    MatchedFiles,
    UnmatchedFiles,
    ChangedRows,
    MergedRows {
        rewritten_files: usize,
        ranks_matches: bool,
    },
}

/// The other side of a MERGE.
pub struct MergeSource {
    pub input: RelationId,
    pub on: Expression,
    pub evolves_schema: bool,
}

impl RowChange {
    /// Checks the clauses, and returns the write that applies them.
    pub fn command(
        target: ChangeTarget,
        source: Option<MergeSource>,
        clauses: Vec<ChangeClause>,
        plan: &mut Plan,
    ) -> Result<Command> {
        check_clauses(&clauses)?;
        let (mut expressions, mut options) = (Vec::new(), FormatOptions::new());
        let mut place = |expression| {
            expressions.push(expression);
            expressions.len() - 1
        };
        if source.as_ref().is_some_and(|source| source.evolves_schema) {
            options.insert("mergeschema".into(), "true".into());
        }
        let (input, on) = match source {
            Some(source) => (source.input, Some(place(source.on))),
            None => (plan.add(RelationKind::OneRow)?, None),
        };
        let placed = |ChangeClause { rows, condition, effect }| {
            let effect = match effect {
                ClauseEffect::Delete => ClauseEffect::Delete,
                ClauseEffect::AssignAll => ClauseEffect::AssignAll,
                ClauseEffect::Assign(all) => {
                    ClauseEffect::Assign(all.into_iter().map(|(name, value)| (name, place(value))).collect())
                }
            };
            ChangeClause { rows, condition: Option::map(condition, &mut place), effect }
        };
        let (clauses, part) = (clauses.into_iter().map(placed).collect(), ChangePart::ChangedRows);
        let (generated_columns, defaults, shows_old_values) = Default::default();
        let change = Self { target, on, clauses, part, generated_columns, defaults, shows_old_values };
        let (target, format) = (WriteTarget::Change(change.into()), Some("delta".into()));
        let write = Write { target, format, mode: SaveMode::Append, partition_by: Vec::new(), options };
        Ok(Command::Write { input: plan.add(RelationKind::Project { input, expressions })?, write })
    }

    /// The statement's verb.
    pub fn operation(&self) -> &'static str {
        match self.on {
            Some(_) => "MERGE",
            None if self.assigns() => "UPDATE",
            None => "DELETE",
        }
    }

    pub fn assigns(&self) -> bool {
        self.clauses.iter().any(|clause| clause.effect != ClauseEffect::Delete)
    }

    pub fn clauses_about(&self, rows: ClauseRows) -> impl Iterator<Item = &ChangeClause<usize>> {
        self.clauses.iter().filter(move |clause| clause.rows == rows)
    }
}

fn check_clauses(clauses: &[ChangeClause]) -> Result<()> {
    if clauses.is_empty() {
        return Err(spark_error("MERGE_WITHOUT_WHEN", "There must be at least one WHEN clause in a MERGE statement."));
    }
    for (rows, name) in [
        (ClauseRows::Matched, "MATCHED"),
        (ClauseRows::OnlyInSource, "NOT_MATCHED_BY_TARGET"),
        (ClauseRows::OnlyInTarget, "NOT_MATCHED_BY_SOURCE"),
    ] {
        if clauses.iter().rev().filter(|clause| clause.rows == rows).skip(1).any(|clause| clause.condition.is_none()) {
            let what = format!("Only the last {} clause can omit the condition.", name.replace('_', " "));
            return Err(spark_error(&format!("NON_LAST_{name}_CLAUSE_OMIT_CONDITION"), what));
        }
    }
    Ok(())
}
