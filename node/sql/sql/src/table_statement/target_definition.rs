//! Completes a statement by what its table declares: the word DEFAULT, and the columns that a MERGE leaves out.

use arrow::datatypes::{DataType, Schema};
use datafusion::sql::sqlparser::ast::{Expr, Ident, SetExpr};
use serde::{Deserialize, Serialize};
use shoal_types::Result;

use super::new_values::{default_mark, prepare_values};
use super::row_change::{ClauseEffect, ClauseRows, NewValues};
use super::tree::column;
use super::{Insert, InsertColumns, RowChange, TableAction, TableStatement};
use crate::rule::{RuleExpression, RuleUse};

/// What the queries of a statement depend on of the table that it writes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetDefinition {
    pub columns: Vec<TargetColumn>,
    /// Whether changed rows have their old values behind their action.
    pub needs_old_values: bool,
    /// Whether the file of a COPY begins with the names of these columns.
    pub has_header: bool,
    /// The columns of the source of a MERGE that has `*`.
    pub source_columns: Vec<String>,
    /// Set if an INSERT with ON CONFLICT runs as a MERGE.
    pub conflict: Option<super::on_conflict::ConflictKeys>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetColumn {
    pub name: String,
    /// As the log has it.
    pub default: Option<String>,
    pub is_generated: bool,
}

impl TableStatement {
    /// Puts the defaults of the table into the statement. Without this, each default is NULL.
    pub fn complete_for(&mut self, target: &TargetDefinition) -> Result<()> {
        match &mut self.action {
            TableAction::Insert(insert) if target.conflict.is_some() => {
                target.complete_insert(insert)?;
                let mut change = insert.as_merge(target)?;
                target.complete_change(&mut change).map(|()| self.action = TableAction::ChangeRows(change))
            }
            TableAction::Insert(insert) => target.complete_insert(insert),
            TableAction::ChangeRows(change) => target.complete_change(change),
            _ => Ok(()),
        }
    }
}

impl TargetDefinition {
    fn complete_insert(&self, insert: &mut Insert) -> Result<()> {
        if self.has_header {
            insert.read_header();
        }
        let SetExpr::Values(values) = insert.query.body.as_mut() else { return Ok(()) };
        let mut columns: Vec<_> = self.columns.iter().filter(|it| !insert.partitions.fixes(&it.name)).collect();
        if values.rows.first().is_some_and(|row| row.len() < columns.len()) {
            columns.retain(|column| !column.is_generated);
        }
        for (place, column) in columns.into_iter().enumerate() {
            let place = match &insert.columns {
                InsertColumns::Listed(names) => names.iter().position(|name| column.is_named(name)),
                InsertColumns::ByPosition => Some(place),
                InsertColumns::ByName => None,
            };
            column.fill(values.rows.iter_mut().filter_map(|row| row.get_mut(place?)).collect())?;
        }
        Ok(())
    }

    fn complete_change(&self, change: &mut RowChange) -> Result<()> {
        change.shows_old_values = self.needs_old_values;
        let (source, may_lack) = (change.source_name(), change.adds_columns);
        for clause in &mut change.clauses {
            let ClauseEffect::Assign(values) = &mut clause.effect else { continue };
            if *values == NewValues::FromSource && !self.columns.is_empty() {
                *values = NewValues::ByName(self.values_of_star(&source, may_lack));
            }
            for (place, column) in self.columns.iter().enumerate() {
                match values {
                    NewValues::ByPosition(values) => column.fill(values.get_mut(place).into_iter().collect())?,
                    NewValues::ByName(values) => {
                        let is_due =
                            column.is_generated || column.default.is_some() && clause.rows == ClauseRows::OnlyInSource;
                        if is_due && values.iter().all(|(name, _)| !column.is_named(name)) {
                            values.push((column.name.clone(), default_mark()));
                        }
                        column.fill(
                            values.iter_mut().filter(|it| column.is_named(&it.0)).map(|it| &mut it.1).collect(),
                        )?;
                    }
                    NewValues::FromSource => {}
                }
            }
        }
        Ok(())
    }

    /// Gives each column that is not generated the source's column of its name, in any capitals.
    fn values_of_star(&self, source: &Ident, may_lack: bool) -> Vec<(String, Expr)> {
        let value = |it: &TargetColumn| {
            let alike: Vec<_> = self.source_columns.iter().filter(|name| it.is_named(name)).collect();
            let name = match alike[..] {
                [] if may_lack => return None,
                [only] => only,
                _ => &it.name,
            };
            Some((it.name.clone(), column(source, name)))
        };
        self.columns.iter().filter(|it| !it.is_generated).filter_map(value).collect()
    }
}

impl TargetColumn {
    fn is_named(&self, name: &str) -> bool {
        self.name.to_lowercase() == name.to_lowercase()
    }

    /// Replaces the word DEFAULT among the column's values.
    pub(super) fn fill(&self, mut values: Vec<&mut Expr>) -> Result<()> {
        let mark = default_mark();
        let Some(text) = self.default.as_ref().filter(|_| values.iter().any(|value| **value == mark)) else {
            return Ok(());
        };
        let default =
            RuleExpression::stored(text, RuleUse::Default(&DataType::Null), &Schema::empty()).map_err(|error| {
                let what = format!("the default of {} cannot be evaluated: {error}", self.name);
                error.reworded(what).with_hint("give it a value")
            })?;
        values.iter_mut().filter(|value| ***value == mark).for_each(|value| (**value).clone_from(&default.0));
        prepare_values(values);
        Ok(())
    }
}
